/* handlers.h: the handlers that methods.c lists, and the functions that they share. Only for
 * server/services.
 *
 * Thread: the loop's. server/api/call.h has the rules for a handler. */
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
/* Fills in all members as clients see them, in the call's arena; `members` has room for
 * RAFT_MEMBERS_MAX. False: the arena is full. */
bool service_members_fill(struct api_call *call, Etcdserverpb__Member **members, size_t *ret_count);

void service_cluster_member_add(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_remove(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_update(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_promote(struct api_call *call, const ProtobufCMessage *request);
void service_operations_member_replace(struct api_call *call, const ProtobufCMessage *request);
void service_operations_replay(struct api_call *call, const ProtobufCMessage *request);
void service_operations_log_position(struct api_call *call, const ProtobufCMessage *request);
void service_operations_maintenance(struct api_call *call, const ProtobufCMessage *request);
void service_operations_standby(struct api_call *call, const ProtobufCMessage *request);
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

/* reflection.c: frees the cached descriptors. NULL is fine. */
void service_reflection_free(struct reflection *reflection);

/* health.c: tells clients that watch the health about changes. */
void service_health_turn_end(struct services *s);

/* snapshot.c: drops the snapshots, since no client will return for the rest of a file. */
void service_snapshots_end(struct services *s);

/* read.c: runs a transaction that was checked and has only ranges. */
void service_read_txn(struct api_call *call, const Etcdserverpb__TxnRequest *request);
/* read.c: answers with the response of a write that was applied, when it has read the keys and
 * values that the response lacks. The packed response and the list are in the call's arena. */
void service_complete_write(struct api_call *call, const ProtobufCMessageDescriptor *type,
                            struct slice response, struct deferred_ops deferred);

#endif
