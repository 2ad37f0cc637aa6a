/* probe.h: a standby polls its configured members to learn whether its users and roles are
 * outdated.
 *
 * An attacker who can write to the repository controls what the archive shows, and thus whether the
 * log receiver (log_receiver.h) may run. The probe depends on neither. Every member in --standby-of
 * has its own connection, so one that is down or stale does not hide another. The rules are:
 *   - The standby serves no clients until each member has responded or failed once.
 *   - A later lineage makes it stop serving immediately. So does a higher auth epoch in its own
 *     lineage, unless it is already serving and reaches that epoch within PROBE_GRACE_MS. Its
 *     minimum recovery point is raised to the member's position, so that this survives a restart.
 *   - Any other lineage is ignored, since the standby may be ahead of that member.
 *
 * Owner:    the standby (embedded).
 * Lifetime: probe_init; probe_stop before the node closes.
 * Thread:   the loop's.
 * Bounds:   one query per member every PROBE_INTERVAL_MS, without entries.
 * Errors:   a member that fails is polled again. The log receiver reports the reason. */
#ifndef SERVER_STANDBY_PROBE_H
#define SERVER_STANDBY_PROBE_H

#include "rpc/peer/log.h"
#include "server/node/node.h"

enum {
    PROBE_INTERVAL_MS = 1000,
    PROBE_GRACE_MS = 3000,                     /* the archive normally lags by about a second */
    PROBE_MEMBERS_MAX = PEER_LOG_CHANNELS - 1, /* channel 0 is the log receiver's */
};

struct probe_member {
    struct probe *probe;
    struct peer_log_request request;
    uint64_t not_before_ms;
    bool is_querying;
    bool is_polled; /* it has responded or failed since startup or probe_refresh */
};

/* What a member has reported. */
struct probe_report {
    struct lineage_pos applied;
    uint64_t auth_epoch;
    uint64_t at_ms;
};

struct probe {
    struct io *io;
    struct node *node;
    bool is_promoting; /* like the next two, sent with each query; the owner keeps them current */
    uint32_t timeline_in_doubt;
    struct readiness_report readiness;
    size_t member_count;
    struct probe_member members[PROBE_MEMBERS_MAX];
    bool is_ahead, is_pending;   /* whether the next two are valid */
    struct probe_report ahead;   /* the oldest position that the standby has not reached */
    struct probe_report pending; /* the oldest auth epoch that it lacks, during the grace period */
    struct probe_report raised;  /* what last raised the minimum recovery point */
};

/* `urls` are borrowed. With none, the probe does nothing. */
void probe_init(struct probe *p, struct io *io, struct node *node, const char *const *urls,
                size_t url_count);
void probe_turn_end(struct probe *p); /* after node_turn_end */
void probe_stop(struct probe *p);

/* Applies the rules to any member's response, including those that the log receiver gets. */
void probe_record(struct probe *p, const char *url, const struct peer_log_response *response);

/* Polls every member again now. */
void probe_refresh(struct probe *p);

/* Whether every member has responded or failed since probe_refresh, and no grace period is
 * running. */
bool probe_is_done(const struct probe *p);

/* Whether the minimum recovery point is merely the position of a member whose users and roles the
 * standby has by now. Members do not say where those last changed. False after a restart. */
bool probe_has_overshot(const struct probe *p);

/* Returns when a member reported a position that the standby still lacks, or UINT64_MAX. */
uint64_t probe_behind_since_ms(const struct probe *p);

#endif
