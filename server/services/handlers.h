/* handlers.h: the handlers listed in methods.c, and their shared helpers. Private to
 * server/services.
 *
 * Thread: the event loop. See server/api/call.h for the rules that a handler must follow. */
#ifndef SERVER_SERVICES_HANDLERS_H
#define SERVER_SERVICES_HANDLERS_H

#include "cluster.pb-c.h"
#include "server/services/services.h"

void service_auth_authenticate(struct api_call *call, const ProtobufCMessage *request);
void service_auth_change(struct api_call *call, const ProtobufCMessage *request);
void service_auth_role_get(struct api_call *call, const ProtobufCMessage *request);
void service_auth_role_list(struct api_call *call, const ProtobufCMessage *request);
void service_auth_status(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_add(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_change_password(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_get(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_list(struct api_call *call, const ProtobufCMessage *request);
void service_kv_put(struct api_call *call, const ProtobufCMessage *request);
void service_kv_delete_range(struct api_call *call, const ProtobufCMessage *request);
void service_kv_txn(struct api_call *call, const ProtobufCMessage *request);
void service_kv_compact(struct api_call *call, const ProtobufCMessage *request);
void service_kv_range(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_status(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_defragment(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_downgrade(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_hash(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_snapshot(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_move_leader(struct api_call *call, const ProtobufCMessage *request);
/* Converts all members to API messages in the call's arena. `members` must hold RAFT_MEMBERS_MAX
 * entries. Returns false if the arena is full. */
bool service_members_fill(struct api_call *call, Etcdserverpb__Member **members, size_t *ret_count);

void service_cluster_member_add(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_remove(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_update(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_promote(struct api_call *call, const ProtobufCMessage *request);
void service_operations_member_replace(struct api_call *call, const ProtobufCMessage *request);
void service_operations_replay(struct api_call *call, const ProtobufCMessage *request);
void service_operations_log_position(struct api_call *call, const ProtobufCMessage *request);
void service_operations_maintenance(struct api_call *call, const ProtobufCMessage *request);
void service_operations_fence_status(struct api_call *call, const ProtobufCMessage *request);
void service_operations_incidents(struct api_call *call, const ProtobufCMessage *request);
void service_operations_quota_set(struct api_call *call, const ProtobufCMessage *request);
void service_operations_quotas(struct api_call *call, const ProtobufCMessage *request);
void service_operations_repair(struct api_call *call, const ProtobufCMessage *request);
void service_operations_repairs(struct api_call *call, const ProtobufCMessage *request);
void service_operations_switchover(struct api_call *call, const ProtobufCMessage *request);
void service_operations_unfence(struct api_call *call, const ProtobufCMessage *request);
void service_operations_usage(struct api_call *call, const ProtobufCMessage *request);
void service_operations_witness(struct api_call *call, const ProtobufCMessage *request);
void service_operations_standby(struct api_call *call, const ProtobufCMessage *request);
void service_operations_base_backup(struct api_call *call, const ProtobufCMessage *request);
void service_operations_finish_upgrade(struct api_call *call, const ProtobufCMessage *request);
void service_operations_member_stats(struct api_call *call, const ProtobufCMessage *request);
void service_operations_cluster_state(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_alarm(struct api_call *call, const ProtobufCMessage *request);
void service_lease_grant(struct api_call *call, const ProtobufCMessage *request);
void service_lease_revoke(struct api_call *call, const ProtobufCMessage *request);
void service_lease_keep_alive(struct api_call *call, const ProtobufCMessage *request);
void service_lease_keep_alive_end(struct api_call *call);
void service_lease_time_to_live(struct api_call *call, const ProtobufCMessage *request);
void service_lease_leases(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_list(struct api_call *call, const ProtobufCMessage *request);
void service_kv_range_stream(struct api_call *call, const ProtobufCMessage *request);
void service_watch_watch(struct api_call *call, const ProtobufCMessage *request);
void service_election_campaign(struct api_call *call, const ProtobufCMessage *request);
void service_election_leader(struct api_call *call, const ProtobufCMessage *request);
void service_election_observe(struct api_call *call, const ProtobufCMessage *request);
void service_election_proclaim(struct api_call *call, const ProtobufCMessage *request);
void service_election_resign(struct api_call *call, const ProtobufCMessage *request);
void service_lock_lock(struct api_call *call, const ProtobufCMessage *request);
void service_lock_unlock(struct api_call *call, const ProtobufCMessage *request);
void service_reflection(struct api_call *call, const ProtobufCMessage *request);
void service_reflection_end(struct api_call *call);
void service_health_check(struct api_call *call, const ProtobufCMessage *request);
void service_health_watch(struct api_call *call, const ProtobufCMessage *request);

/* reflection.c: frees the cached descriptors. Accepts NULL. */
void service_reflection_free(struct reflection *reflection);

/* health.c: notifies health watchers of changes. */
void service_health_turn_end(struct services *s);

/* snapshot.c: discards the snapshots, since no client will resume a download. */
void service_snapshots_end(struct services *s);

/* read.c: runs a validated read-only transaction. */
void service_read_txn(struct api_call *call, const Etcdserverpb__TxnRequest *request);
/* read.c: reads the deferred results of an applied write, then sends its response. The packed
 * response and the list are in the call's arena. */
void service_complete_write(struct api_call *call, const ProtobufCMessageDescriptor *type,
                            struct slice response, struct deferred_ops deferred);

/* What a Range response lacks after its first chunk. */
struct range_rest {
    struct slice key; /* of the first record */
    int64_t revision; /* that was current when the first chunk was read */
    uint64_t bytes;   /* packed, including the two fields below */
    bool more;
    int64_t count;
    struct read_pin *pin; /* of the revision that is read; the stream takes it over */
};

/* range_stream.c: takes over a Range call. Sends the first chunk, which is the job's response and
 * has `keys` records, and then the rest. `rest` is copied. */
struct api_job;
void service_range_continue(struct api_job *first, uint64_t keys, const struct range_rest *rest);

/* As in etcd, this is the older version until an upgrade is finished. The string is static. */
const char *service_storage_version(const struct node *node);

#endif
