#include "tests/sim/exempt.h"

#include <inttypes.h>
#include <sys/mman.h>

#include "base/assert.h"

static const char *const texts[EXEMPT_KINDS] = {
    [EXEMPT_ARCHIVE_DISCARDED] = "failover: the operator gave up the end of the archive",
    [EXEMPT_FAILOVER_NO_DATA] = "failover: skipped, because the second region had no data",
    [EXEMPT_AUTH_AFTER_FAILOVER] = "auth: stale users were not checked after a failover",
    [EXEMPT_OTHER_HISTORY] = "invariants: a member of another history was not checked",
    [EXEMPT_STATE_DIVERGED] = "invariants: a state hash that a scenario changed was not compared",
    [EXEMPT_PROMISES_LOST] =
        "invariants: a blank, reverted or damaged member was released from its promises",
    [EXEMPT_OPERATOR_PROFILE] = "invariants: not checked under the operator",
    [EXEMPT_HISTORY_BUDGET] =
        "history: checked by revision, but the search per key exceeded its budget",
    [EXEMPT_LEASE_UNREADABLE] = "leases: an expiry was not checked, because no view was free",
    [EXEMPT_LIVENESS_FAILOVER] =
        "liveness: the first region was not checked before an unplanned failover",
    [EXEMPT_LOAD_REDUCED] = "liveness: the clients slowed down for a member with tiny limits",
    [EXEMPT_MEMBER_EXCUSED] =
        "liveness: a member that awaits replacement or removal did not have to serve",
    [EXEMPT_MAJORITY_TOO_FEW] = "L1: skipped, because too few voters were intact",
    [EXEMPT_MAJORITY_CHANGED] = "L1: cut short by a membership change",
    [EXEMPT_MAJORITY_NEW_CLUSTER] = "L1: a new cluster was spared repository faults",
    [EXEMPT_MAJORITY_SUSPENDED] =
        "L1: a cluster was fenced, new, without its lease or changing members",
    [EXEMPT_WATCH_COMPACTED] = "L2: a watch ended because its next revision was compacted",
    [EXEMPT_RESTORE_UNCOMPARED] = "archive: a restored state had no known hash to compare with",
    [EXEMPT_RESTORE_FORK_EXPIRED] = "archive: a timeline began in history that had been pruned",
    [EXEMPT_SNAPSHOTS_DISJOINT] =
        "snapshots: two were not compared, because they share no revision",
    [EXEMPT_STORES_UNCOMPARED] = "stores: two were not compared, because their revisions differ",
    [EXEMPT_WATCH_PREV_COMPACTED] = "watches: prev_kv was missing, but may have been compacted",
    [EXEMPT_WATCH_REFUSED] = "watches: a cancellation was attributed to an invalid token",
    [EXEMPT_ORACLE_OVERLAP] = "oracle: a cluster other than the primary acknowledged a write",
    [EXEMPT_ORACLE_UNRELATED] = "oracle: an unrelated cluster became the primary after a rollback",
    [EXEMPT_ORACLE_RETURN] = "oracle: a former primary returned after a rollback",
    [EXEMPT_ORACLE_OVERRIDE] = "oracle: a new primary needed no reason, after a flag or a rollback",
    [EXEMPT_ORACLE_REWIND] =
        "oracle: a new primary or a restore was allowed to lack archived writes",
    [EXEMPT_ORACLE_RECOVERY_POINT] = "oracle: the recovery point was not enforced after a rollback",
    [EXEMPT_ORACLE_REVISION] = "oracle: a revision was reused",
    [EXEMPT_ORACLE_VANISHED] = "oracle: `standby lost` omitted a lost write",
    [EXEMPT_UNRELATED_ARCHIVE] =
        "operator: a cluster that is unrelated to the archive kept serving, or lost its lease",
};

struct counts {
    _Atomic uint64_t uses[EXEMPT_KINDS];
    _Atomic uint64_t runs[EXEMPT_KINDS];
};

static struct counts *shared;      /* NULL: nothing is counted */
static bool is_used[EXEMPT_KINDS]; /* in this process */

void exempt_setup(void)
{
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(shared != MAP_FAILED);
}

void exempt_count(enum exemption kind)
{
    if (!shared)
        return;
    shared->uses[kind]++;
    if (!is_used[kind])
        shared->runs[kind]++;
    is_used[kind] = true;
}

bool exempt_if(bool applies, enum exemption kind)
{
    if (applies)
        exempt_count(kind);
    return applies;
}

void exempt_print(FILE *to)
{
    bool has_any = false;
    for (int kind = 0; shared && kind < EXEMPT_KINDS; kind++) {
        uint64_t uses = shared->uses[kind], runs = shared->runs[kind];
        if (uses == 0)
            continue;
        fprintf(to, "exempt: %s (%" PRIu64 " in %" PRIu64 " run%s)\n", texts[kind], uses, runs,
                runs == 1 ? "" : "s");
        has_any = true;
    }
    if (!has_any)
        fputs("exempt: none\n", to);
}
