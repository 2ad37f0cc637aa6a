#include "server/replica/write_policy.h"

#include "server/machine/users.h"
#include "server/replica/flush.h"
#include "server/replica/state.h"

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
            users_find(machine_users(node->machine), NULL, name, &user) == KV_OK && user->is_root;
    }
    return cache->is_root ? WRITE_PRIORITY_ROOT : WRITE_PRIORITY_USER;
}

bool node_space_is_short(const struct node *node)
{
    const struct machine_alarms *alarms = node_alarms(node);
    const struct membership *m = &node->membership;
    for (uint32_t i = 0; i < m->member_count; i++) {
        if ((m->members[i].roles & RAFT_VOTER) &&
            machine_alarm_is_on(alarms, m->members[i].id, MACHINE_ALARM_DISK))
            return true;
    }
    return node_flush_disk_room(node) == 0 || machine_alarm_is_on(alarms, 0, MACHINE_ALARM_NOSPACE);
}
