/* Fenced locks and elections: :acquire [lock token], :work [lock token]. Tokens increase in the
 * order in which the lock was requested. :work is a write that succeeds only while the lock's key
 * exists. In :revision order, once the lock is acquired with a token, no write may use an older
 * one. */
#include <inttypes.h>
#include <stdlib.h>

#include "tests/check/scan.h"

struct action {
    struct action *next;
    bool is_work;
    int64_t lock, token;
    int64_t revision;
    size_t line;
};

static bool step(struct check_scan *w, const struct check_event *e)
{
    int64_t at[2];
    bool is_work = edn_is_keyword(e->f, "work");
    if (!is_work && !edn_is_keyword(e->f, "acquire") && !edn_is_keyword(e->f, "release"))
        return scan_malformed(w, "unsupported :f for this model");
    if (e->end != CHECK_OK || edn_is_keyword(e->f, "release"))
        return true;
    if (e->revision == 0)
        return scan_malformed(w, "completion has no :revision");
    struct action *action = scan_alloc(w, sizeof *action);
    if (!action || !scan_numbers(w, e->value, 2, at))
        return false;
    *action = (struct action){ .next = w->state,
                               .is_work = is_work,
                               .lock = at[0],
                               .token = at[1],
                               .revision = e->revision,
                               .line = e->line };
    w->state = action;
    return true;
}

/* Orders by lock, then by revision. At the same revision, an acquisition precedes a write. */
static int action_order(const void *a, const void *b)
{
    const struct action *x = *(struct action *const *)a, *y = *(struct action *const *)b;
    if (x->lock != y->lock)
        return x->lock < y->lock ? -1 : 1;
    if (x->revision != y->revision)
        return x->revision < y->revision ? -1 : 1;
    return (x->is_work ? 1 : 0) - (y->is_work ? 1 : 0);
}

static bool finish(struct check_scan *w)
{
    size_t count = 0;
    for (const struct action *d = w->state; d; d = d->next)
        count++;
    struct action **actions = scan_alloc(w, (count + 1) * sizeof *actions);
    if (!actions)
        return false;
    count = 0;
    for (struct action *d = w->state; d; d = d->next)
        actions[count++] = d;
    qsort(actions, count, sizeof *actions, action_order);
    const struct action *holder = NULL;
    for (size_t i = 0; i < count; i++) {
        const struct action *d = actions[i];
        bool is_other = !holder || holder->lock != d->lock;
        if (!is_other && d->token < holder->token)
            return scan_violation(w, "mutual exclusion violated",
                                  "lock %" PRId64 ": token %" PRId64 " at revision %" PRId64
                                  " (line %zu), after token %" PRId64 " at revision %" PRId64
                                  " (line %zu)",
                                  d->lock, d->token, d->revision, d->line, holder->token,
                                  holder->revision, holder->line);
        holder = d;
    }
    return true;
}

const struct check_scan_model check_scan_lock = {
    .name = "lock",
    .step = step,
    .finish = finish,
};
