/* lock_key.h: recognizes the keys of locks and elections, which are never restored.
 *
 * Another client may hold the lock by now, or its owner may have released it while the key was
 * gone. etcd's recipes and its Lock and Election services name such a key after its own lease.
 *
 * Thread: any; stateless. */
#ifndef TOOLS_CTL_BACKUP_LOCK_KEY_H
#define TOOLS_CTL_BACKUP_LOCK_KEY_H

#include "base/slice.h"

#define LOCK_KEY_WARNING                                                                       \
    "Locks and elections are never restored. Their holders may not know of the loss: restart " \
    "them."

/* Whether the key ends with a slash and the lease's ID in hexadecimal. 0 is no lease. */
bool lock_key_is(struct slice key, int64_t lease);

#endif
