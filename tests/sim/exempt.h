/* exempt.h: counts how often a checker was skipped, or accepted a result only by an exception.
 *
 * A pass means little if the checkers looked away, so every run and batch prints these counts. Some
 * checks run in every turn, so the number of affected runs is printed as well.
 * docs/internals/testing.md#exemptions gives the reason for each.
 *
 * Thread: the simulator's. Each run is assumed to have its own process. */
#ifndef TESTS_SIM_EXEMPT_H
#define TESTS_SIM_EXEMPT_H

#include <stdbool.h>
#include <stdio.h>

enum exemption {
    EXEMPT_ARCHIVE_DISCARDED,
    EXEMPT_FAILOVER_NO_DATA,
    EXEMPT_AUTH_AFTER_FAILOVER,
    EXEMPT_OTHER_HISTORY,
    EXEMPT_STATE_DIVERGED,
    EXEMPT_PROMISES_LOST,
    EXEMPT_OPERATOR_PROFILE,
    EXEMPT_HISTORY_BUDGET,
    EXEMPT_LEASE_UNREADABLE,
    EXEMPT_LIVENESS_FAILOVER,
    EXEMPT_LOAD_REDUCED,
    EXEMPT_MEMBER_EXCUSED,
    EXEMPT_MAJORITY_TOO_FEW,
    EXEMPT_MAJORITY_CHANGED,
    EXEMPT_MAJORITY_NEW_CLUSTER,
    EXEMPT_MAJORITY_SUSPENDED,
    EXEMPT_WATCH_COMPACTED,
    EXEMPT_RESTORE_UNCOMPARED,
    EXEMPT_RESTORE_FORK_EXPIRED,
    EXEMPT_SNAPSHOTS_DISJOINT,
    EXEMPT_STORES_UNCOMPARED,
    EXEMPT_WATCH_PREV_COMPACTED,
    EXEMPT_WATCH_REFUSED,
    EXEMPT_ORACLE_OVERLAP,
    EXEMPT_ORACLE_UNRELATED,
    EXEMPT_ORACLE_RETURN,
    EXEMPT_ORACLE_OVERRIDE,
    EXEMPT_ORACLE_REWIND,
    EXEMPT_ORACLE_RECOVERY_POINT,
    EXEMPT_ORACLE_REVISION,
    EXEMPT_ORACLE_VANISHED,
    EXEMPT_UNRELATED_ARCHIVE,
    EXEMPT_KINDS
};

/* Starts counting, for this process and the children that it forks from now on. */
void exempt_setup(void);

void exempt_count(enum exemption kind);

/* Returns `applies`, and counts the exemption if it does. */
bool exempt_if(bool applies, enum exemption kind);

/* Prints one line for each exemption that was used, or "exempt: none". */
void exempt_print(FILE *to);

#endif
