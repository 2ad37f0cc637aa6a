/* heartbeat.h: the sign of life that a leader writes to its timeline, whether or not it is busy.
 *
 * Heartbeats are numbered, and carry no time. An observer concludes that a timeline is not live if
 * the number stays the same for the heartbeat's timeout, measured on the observer's own clock.
 * Each is a new object, because a repository may forbid overwrites. The leader removes older
 * ones if it is allowed to, and `backup prune` removes the rest.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_FORMAT_HEARTBEAT_H
#define BACKUP_FORMAT_HEARTBEAT_H

#include "backup/format/object_path.h"
#include "base/error.h"
#include "raft/types.h"

struct heartbeat {
    uint64_t number;     /* 0: none */
    uint32_t timeout_ms; /* the leader writes several in this time */
    bool is_lease;       /* the cluster stops serving within the timeout if it cannot write one */
    bool is_secondary;   /* this is not its first repository, so a record here cannot fence it */
    /* heartbeat_address of each member, by which blank members recognise their cluster. */
    uint64_t addresses[RAFT_MEMBERS_MAX];
    size_t address_count;
};

uint64_t heartbeat_address(const char *peer_url);
bool heartbeat_has_member_at(const struct heartbeat *heartbeat, const char *peer_url);

/* Reads the newest heartbeat. Fails if that is damaged, since it may announce a lease. */
bool heartbeat_find(struct repository *r, const struct timeline_id *timeline,
                    struct heartbeat *ret_heartbeat, struct error *error) MUST_USE;

/* Writes the next heartbeat. heartbeat->number is that of the caller's last one, or 0 if that is
 * unknown, and is updated. */
bool heartbeat_put(struct repository *r, const struct timeline_id *timeline,
                   struct heartbeat *heartbeat, struct error *error) MUST_USE;

/* Removes all heartbeats but the newest few, except those that are locked. Those below *floor have
 * been removed already, about duration_ms ago; it is advanced. */
bool heartbeats_prune(struct repository *r, const struct timeline_id *timeline,
                      uint64_t duration_ms, uint64_t *floor, struct error *error) MUST_USE;

#endif
