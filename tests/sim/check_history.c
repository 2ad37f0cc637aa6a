/* Checks that the clients' history is linearizable. */
#include <stdlib.h>

#include "base/assert.h"
#include "tests/check/checker.h"
#include "tests/sim/check.h"
#include "tests/sim/exempt.h"
#include "tests/sim/lease_clients.h"
#include "tests/sim/rbac_clients.h"

/* The lease and RBAC clients record no history, and have their own keys. */
static bool is_foreign(struct slice key)
{
    return slice_has_prefix(key, slice_of_text(LEASE_KEY_PREFIX)) ||
           slice_has_prefix(key, slice_of_text(GUEST_PREFIX));
}

void sim_check_history(struct sim *sim, const struct check_history *recorded)
{
    const struct sim_changes *changes = sim_check_changes(sim);
    int64_t *foreign = calloc(changes->count + 1, sizeof *foreign);
    ASSERT(foreign);
    struct check_history history = *recorded;
    history.foreign = foreign;
    for (size_t i = 0; i < changes->count; i++) {
        if (is_foreign(changes->all[i].key))
            foreign[history.foreign_count++] = changes->all[i].mod.main;
    }
    struct check_report report;
    const struct check_wgl_budget budget = check_wgl_budget_default();
    enum check_verdict verdict = check_all(&history, 1, &budget, &report);
    free(foreign);
    const char *rule = report.rule ? report.rule : "out of memory";
    if (verdict == CHECK_INVALID)
        sim_fail(sim, "clients: %s: %s", rule, report.text);
    else if (verdict == CHECK_UNKNOWN &&
             !exempt_if(strcmp(rule, "budget exceeded") == 0, EXEMPT_HISTORY_BUDGET))
        sim_fail(sim, "clients: could not check the history: %s", rule);
}
