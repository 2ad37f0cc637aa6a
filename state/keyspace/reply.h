/* reply.h: the result of a command, for a caller that waits on this member.
 *
 * Owner:    the caller. Apply builds a response only if it is given a reply.
 * Lifetime: responses are in the arena, or point into the store until the batch ends.
 * Thread:   the event loop. */
#ifndef STATE_KEYSPACE_REPLY_H
#define STATE_KEYSPACE_REPLY_H

#include "state/keyspace/deferred.h"
#include "state/keyspace/lease.h"

struct command_reply {
    struct arena *arena;
    /* Optional input: the plain form of the command's only compressed value. The member that
     * received a write is the likeliest to read it again, so it keeps both. */
    struct slice plain_value;
    enum etcd_error error;
    struct deferred_ops deferred; /* operations of `txn` or `delete_range` that lack their values */
    int64_t revoke_revision;      /* the revision right after a lease revocation */
    struct slice full_prefix;     /* with ETCD_E_QUOTA; in the arena, or empty if that is full */
    union {
        Etcdserverpb__PutResponse *put;
        Etcdserverpb__DeleteRangeResponse *delete_range;
        Etcdserverpb__TxnResponse *txn;
        Etcdserverpb__CompactionResponse *compaction;
        struct keyspace_lease lease; /* the lease that was granted */
        bool quota_existed;
        struct {
            uint64_t member;
            uint32_t type; /* 0: none */
        } alarm;           /* the alarm that was raised or cleared */
    };
};

#endif
