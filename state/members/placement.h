/* placement.h: decides from measurements which voter should lead, and which members are degraded.
 *
 * One member is *demonstrably slower* than another if it takes both twice as long and
 * PLACEMENT_MARGIN_US longer, so a fault that affects all members alike changes no verdict.
 * Verdicts describe one instant; the caller requires them to last. They only choose the target of a
 * leadership transfer, so wrong or forged figures cannot affect safety.
 *
 * Pure functions. Members are identified by their position in the matrix. */
#ifndef STATE_MEMBERS_PLACEMENT_H
#define STATE_MEMBERS_PLACEMENT_H

#include "raft/types.h"

enum { PLACEMENT_MARGIN_US = 20 * 1000 };

/* Special round-trip times. All real figures are lower. */
#define PLACEMENT_BROKEN  UINT32_MAX
#define PLACEMENT_UNKNOWN (UINT32_MAX - 1) /* neither end has reported on the link */

enum placement_source {
    PLACEMENT_SILENT,   /* no recent report; its disk is known only through other members */
    PLACEMENT_REPORTED, /* also for the member that holds the matrix */
};

struct placement_member {
    uint64_t id;
    bool votes;
    uint32_t priority;
    uint64_t zone; /* a hash of its --zone; 0: it has none */
    bool is_in_maintenance;
    enum placement_source source;
    uint32_t disk_us;      /* time per journal write; 0: unknown */
    uint32_t disk_peak_us; /* the slowest of the writes behind disk_us */
    uint32_t backlog_us;   /* the age of its clients' oldest write that awaits its commit */
    bool is_idle;          /* it has not written lately, so disk_us may be out of date */
};

/* The cluster as one member sees it. */
struct placement_matrix {
    uint32_t count;
    struct placement_member members[RAFT_MEMBERS_MAX];
    uint32_t rtt_us[RAFT_MEMBERS_MAX][RAFT_MEMBERS_MAX];  /* symmetric, with 0 on the diagonal */
    uint32_t peak_us[RAFT_MEMBERS_MAX][RAFT_MEMBERS_MAX]; /* the slowest pings behind rtt_us */
    bool has_witness;
    uint32_t stall_us; /* a disk that lags by this much counts as hung: the election timeout */
};

enum placement_cause {
    PLACEMENT_NONE,
    PLACEMENT_DISK,
    PLACEMENT_LINK,  /* slow or lossy links, or a lack of CPU or bandwidth */
    PLACEMENT_REACH, /* a broken link */
    PLACEMENT_PRIORITY,
    PLACEMENT_MAINTENANCE,
    PLACEMENT_ZONE, /* too few other voters are nearby */
    PLACEMENT_CAUSES,
};

/* Returns "none", "disk", "link", "reach", "priority", "maintenance" or "zone". */
const char *placement_cause_name(enum placement_cause cause);

/* Whether `us` is demonstrably slower than `than_us`. */
bool placement_is_slower(uint64_t us, uint64_t than_us);

/* Returns why the member is degraded, or PLACEMENT_NONE:
 *   DISK   it is writing, and its disk is demonstrably slower than those of a quorum;
 *   REACH  its link to a member that others reach is broken (reported for both ends);
 *   LINK   its round trip to a quorum is demonstrably slower than another voter's. This is
 *          permanent for a member in a distant site.
 * A member that nobody reaches is down, and not degraded. */
enum placement_cause placement_degradation(const struct placement_matrix *m, uint32_t member);

/* Whether writes at some member wait for much longer than its disk and a leader that commits in
 * `best_us` explain. A degraded disk may be saturated, and so explains any delay. */
bool placement_has_backlog(const struct placement_matrix *m, uint64_t best_us);

/* How well a member would lead. */
struct placement_score {
    uint32_t served;    /* voters that it reaches and that belong to a fully connected majority */
    uint32_t reached;   /* all members that it reaches, including itself */
    uint64_t commit_us; /* until it and a quorum have a write on disk */
    uint32_t link_us;   /* its round trip to a quorum */
    bool has_peers;     /* its zone and any one other voter are a quorum */
    bool is_hung;       /* its disk, while a quorum could work without it */
};

struct placement_verdict {
    struct placement_score scores[RAFT_MEMBERS_MAX];
    enum placement_cause causes[RAFT_MEMBERS_MAX]; /* why each should replace the leader */
    uint32_t successor;  /* the best of those that have a cause; the leader if none has */
    bool has_slow_links; /* the leader, compared with the successor; whatever the cause */
    bool is_needed;      /* a healthy majority is not served until the leader changes (L1) */
};

/* Makes each link count by its slowest recent ping, for a leader that suspects packet loss. Such
 * pings are rare, so the leader's links all count like its slowest minority. */
void placement_assume_loss(struct placement_matrix *m, uint32_t leader);

/* Judges the leader against the members in the bitmask `eligible`. `load_us` is the delay that the
 * leader's own workload can explain, which would follow the role to its successor. If the leader's
 * disk is hung, is_needed is set even without a successor. */
void placement_judge(const struct placement_matrix *m, uint32_t leader, uint32_t eligible,
                     uint64_t load_us, struct placement_verdict *ret_verdict);

#endif
