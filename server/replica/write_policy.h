/* write_policy.h: the priority of a write, and whether space is so short that writes are paced. */
#ifndef SERVER_REPLICA_WRITE_POLICY_H
#define SERVER_REPLICA_WRITE_POLICY_H

#include "server/flow/write_order.h"
#include "server/replica/part.h"

/* The last user that was looked up, since writes come in runs. Initially zeroed. */
struct write_priority_cache {
    struct slice user; /* not copied */
    bool is_root;
};

/* `auth_epoch` and `user` are those of struct request. */
enum write_priority node_write_priority(struct node *node, struct write_priority_cache *cache,
                                        uint64_t auth_epoch, struct slice user);

/* NOSPACE is on, or the disk of this member or of any voter is low. */
bool node_space_is_short(const struct node *node);

#endif
