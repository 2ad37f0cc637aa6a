/* Permissions: :grant permission, :revoke permission, :try [permission n], where n is 1 if the
 *              request was allowed and 0 if it was denied. Only one process at a time changes a
 *              permission. A request invoked after a change has completed must reflect it. After a
 *              change of unknown outcome, the permission is no longer checked. */
#include <inttypes.h>

#include "tests/check/scan.h"

struct permission {
    bool is_granted; /* initially false */
    bool is_pending; /* a change is in progress, or its outcome is unknown */
    uint64_t since_i;
};

static bool change_check(struct check_scan *w, const struct check_event *e, bool grants)
{
    if (e->value->kind != EDN_INTEGER)
        return scan_malformed(w, ":grant and :revoke require a permission number");
    struct permission *p = scan_record(w, (uint64_t)e->value->integer, sizeof *p, NULL);
    if (!p)
        return false;
    p->is_pending = e->end == CHECK_OPEN || e->end == CHECK_INFO;
    if (e->end == CHECK_OK)
        p->is_granted = grants;
    p->since_i = e->i;
    return true;
}

static bool try_check(struct check_scan *w, const struct check_event *e)
{
    int64_t at[2];
    if (!scan_numbers(w, e->value, 2, at))
        return false;
    const struct permission *p = scan_record(w, (uint64_t)at[0], sizeof *p, NULL);
    if (!p)
        return false;
    bool is_allowed = at[1] != 0;
    if (p->is_pending || e->invoke_i < p->since_i || is_allowed == p->is_granted)
        return true;
    return scan_violation(w,
                          is_allowed ? "revoked permission allowed" : "granted permission denied",
                          "permission %" PRId64, at[0]);
}

static bool step(struct check_scan *w, const struct check_event *e)
{
    if (edn_is_keyword(e->f, "try"))
        return e->end != CHECK_OK || try_check(w, e);
    bool grants = edn_is_keyword(e->f, "grant");
    if (!grants && !edn_is_keyword(e->f, "revoke"))
        return scan_malformed(w, "unsupported :f for this model");
    return change_check(w, e, grants);
}

const struct check_scan_model check_scan_permission = {
    .name = "permission",
    .step = step,
};
