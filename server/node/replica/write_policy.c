#include "server/node/replica/write_policy.h"

#include "base/rate_limit.h"
#include "server/node/replica/flush.h"
#include "server/node/replica/state.h"
#include "state/keyspace/users.h"

enum {
    THROTTLE_RETRY_MS = 5,
    ENTRY_OVERHEAD_BYTES = 256, /* for an entry's header and rows */
    /* With one more batch, this is still less than the log retained on a full disk (flush.c). */
    VOTER_LAG_BYTES_MAX = 3 << 20,
    VOTER_STALL_MS = 3000, /* well below the request timeout */
};

enum write_priority node_write_priority(struct node *node, struct write_priority_cache *cache,
                                        uint64_t auth_epoch, struct slice name)
{
    if (auth_epoch == 0)
        return WRITE_PRIORITY_MEMBER;
    if (name.size == 0)
        return WRITE_PRIORITY_USER;
    if (!slice_equal(cache->user, name)) {
        const struct user *user;
        cache->user = name;
        cache->is_root =
            users_find(keyspace_users(node->keyspace), NULL, name, &user) == KV_OK && user->is_root;
    }
    return cache->is_root ? WRITE_PRIORITY_ROOT : WRITE_PRIORITY_USER;
}

static bool space_is_low(const struct node *node)
{
    const struct machine_alarms *alarms = node_alarms(node);
    const struct membership *m = &node->membership;
    for (uint32_t i = 0; i < m->member_count; i++) {
        if ((m->members[i].roles & RAFT_VOTER) &&
            machine_alarm_is_on(alarms, m->members[i].id, MACHINE_ALARM_DISK))
            return true;
    }
    return node_flush_disk_space(node) == 0 ||
           machine_alarm_is_on(alarms, 0, MACHINE_ALARM_NOSPACE);
}

/* A voter that needs entries no longer in memory is lagging. The per-entry charge bounds the
 * scan. */
static bool is_lagging(const struct node *node, uint64_t match)
{
    uint64_t bytes = 0;
    for (uint64_t index = raft_last_pos(node->raft).index; index > match; index--) {
        const struct raft_entry *entry = raft_entry_at(node->raft, index);
        if (!entry)
            return true;
        bytes += entry->bytes.size + ENTRY_OVERHEAD_BYTES;
        if (bytes > VOTER_LAG_BYTES_MAX)
            return true;
    }
    return false;
}

/* Only a voter that is catching up is worth waiting for. One that is down, or whose disk is full or
 * hung, must not block the writes of a healthy quorum. */
static bool voter_is_awaited(struct node *node, uint64_t id, struct voter_progress *seen)
{
    struct raft_member_progress progress;
    uint64_t now_ms = io_now_ms(node->io);
    if (!peer_net_is_up(node->peers, id) || !raft_member_progress(node->raft, id, &progress) ||
        progress.heard_ms == 0 || progress.repairing || progress.needs_snapshot)
        return false;
    bool lags = is_lagging(node, progress.match);
    if (!lags || seen->id != id || seen->match != progress.match)
        *seen = (struct voter_progress){ id, progress.match, now_ms };
    return lags && now_ms - seen->since_ms < VOTER_STALL_MS;
}

/* A voter that falls behind the retained log needs a snapshot, and a low disk has no space for one
 * next to the old data. The retained log shrinks with the free space, well before the disk is
 * low. */
void node_throttle_update(struct node *node, struct write_throttle *t)
{
    const struct membership *m = &node->membership;
    t->is_paced = space_is_low(node);
    t->awaits_voter = false;
    if (!t->is_paced && node_flush_disk_space(node) >= node->options.log_retain_bytes_max)
        return;
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (m->members[i].roles & RAFT_VOTER)
            t->awaits_voter |= voter_is_awaited(node, m->members[i].id, &t->voters[i]);
    }
}

/* Bytes per millisecond. While space is low, members check their disks ten times a second. At this
 * rate, no kind of request can use up a disk's margin before its member notices. */
static const struct rate_limit pace = { .burst = 1600 << 10, .units = 16 << 10, .period = 1 };

/* An entry may overdraw the bucket, so a large one never starves. Copied bytes are charged too,
 * unless NOSPACE will reject them. */
static bool pace_admits(struct node *node, uint64_t *bucket, const struct backlog_cost *cost)
{
    uint64_t now_ms = io_now_ms(node->io);
    if (rate_limit_available(&pace, *bucket, now_ms) == 0)
        return false;
    bool copies = !machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_NOSPACE);
    rate_limit_charge(&pace, bucket, now_ms,
                      cost->log_bytes + ENTRY_OVERHEAD_BYTES + (copies ? cost->copied_bytes : 0));
    return true;
}

bool node_throttle_admits(struct node *node, struct write_throttle *t,
                          const struct backlog_cost *cost)
{
    if (!t->awaits_voter && (!t->is_paced || pace_admits(node, &t->pace_bucket, cost)))
        return true;
    node_want_turn_in(node, THROTTLE_RETRY_MS);
    return false;
}
