/* probe.h: a standby keeps asking its named members whether its users and roles are superseded.
 *
 * Whoever can write to the repository decides what the archive shows, and with that whether the log
 * receiver (log_receiver.h) may run. Nothing here depends on either. Every member in --standby-of
 * has a connection of its own, so one that is down or stale does not hide another. The rules are:
 *   - The standby does not open until each of them has responded or failed once.
 *   - A later history closes it at once. So does a higher auth epoch in its own history, unless the
 *     standby is open and reaches that epoch within PROBE_GRACE_MS. Its minimum recovery point is
 *     raised to the member's position, which keeps it closed across restarts.
 *   - Any other history is ignored: the standby may be ahead of that member.
 *
 * Owner:    the standby, in place.
 * Lifetime: probe_init; probe_stop before the node closes.
 * Thread:   the loop's.
 * Bounds:   one query per member and PROBE_INTERVAL_MS, without entries.
 * Errors:   a member that fails is asked again. The log receiver reports the reason. */
#ifndef SERVER_BACKUP_STANDBY_PROBE_H
#define SERVER_BACKUP_STANDBY_PROBE_H

#include "rpc/peer/log.h"
#include "server/node/node.h"

enum {
    PROBE_INTERVAL_MS = 1000,
    PROBE_GRACE_MS = 3000,                     /* the archive normally lags by about a second */
    PROBE_MEMBERS_MAX = PEER_LOG_CHANNELS - 1, /* channel 0 is the log receiver's */
};

struct probe_member {
    struct probe *probe;
    struct peer_log_request ask;
    uint64_t not_before_ms;
    bool is_asking;
    bool is_heard; /* it has responded or failed since the start, or since probe_refresh */
};

/* What a member has reported. */
struct probe_report {
    struct history_pos applied;
    uint64_t auth_epoch;
    uint64_t at_ms;
};

struct probe {
    struct io *io;
    struct node *node;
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

/* Applies the rules to any member's response. The log receiver passes on its own. */
void probe_note(struct probe *p, const char *url, const struct peer_log_response *answer);

/* Asks every member again now. */
void probe_refresh(struct probe *p);

/* Every member has responded or failed since probe_refresh, and no grace period is running. */
bool probe_is_settled(const struct probe *p);

/* When a member reported a position that the standby still lacks; UINT64_MAX: none has. */
uint64_t probe_behind_since_ms(const struct probe *p);

#endif
