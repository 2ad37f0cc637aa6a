/* methods.h: the table of RPCs that the client supports. */
#ifndef CLIENT_METHODS_H
#define CLIENT_METHODS_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

struct client_method {
    const char *path;
    const ProtobufCMessageDescriptor *request;
    const ProtobufCMessageDescriptor *response;
    bool reads_only; /* safe to retry after any failure */
};

/* Not in the table, because they share their request types with Range and Txn. */
extern const struct client_method client_kv_range_stream, client_repair;

/* Columns: name, path, common prefix of the request and response types, reads_only. */
#define CLIENT_CORE_METHODS(X)                                                                \
    X(kv_range, "etcdserverpb.KV/Range", etcdserverpb__range_, true)                          \
    X(kv_put, "etcdserverpb.KV/Put", etcdserverpb__put_, false)                               \
    X(kv_delete_range, "etcdserverpb.KV/DeleteRange", etcdserverpb__delete_range_, false)     \
    X(kv_txn, "etcdserverpb.KV/Txn", etcdserverpb__txn_, false)                               \
    X(watch, "etcdserverpb.Watch/Watch", etcdserverpb__watch_, true)                          \
    X(lease_grant, "etcdserverpb.Lease/LeaseGrant", etcdserverpb__lease_grant_, false)        \
    X(lease_revoke, "etcdserverpb.Lease/LeaseRevoke", etcdserverpb__lease_revoke_, false)     \
    X(lease_keep_alive, "etcdserverpb.Lease/LeaseKeepAlive", etcdserverpb__lease_keep_alive_, \
      true)                                                                                   \
    X(auth_authenticate, "etcdserverpb.Auth/Authenticate", etcdserverpb__authenticate_, true)

/* Those that libholdfast does not link. */
#define CLIENT_TOOL_METHODS(X)                                                                     \
    X(kv_compact, "etcdserverpb.KV/Compact", etcdserverpb__compaction_, false)                     \
    X(lease_time_to_live, "etcdserverpb.Lease/LeaseTimeToLive", etcdserverpb__lease_time_to_live_, \
      true)                                                                                        \
    X(lease_leases, "etcdserverpb.Lease/LeaseLeases", etcdserverpb__lease_leases_, true)           \
    X(lock, "v3lockpb.Lock/Lock", v3lockpb__lock_, false)                                          \
    X(election_campaign, "v3electionpb.Election/Campaign", v3electionpb__campaign_, false)         \
    X(election_observe, "v3electionpb.Election/Observe", v3electionpb__leader_, true)              \
    X(cluster_member_list, "etcdserverpb.Cluster/MemberList", etcdserverpb__member_list_, true)    \
    X(cluster_member_add, "etcdserverpb.Cluster/MemberAdd", etcdserverpb__member_add_, false)      \
    X(cluster_member_remove, "etcdserverpb.Cluster/MemberRemove", etcdserverpb__member_remove_,    \
      false)                                                                                       \
    X(cluster_member_update, "etcdserverpb.Cluster/MemberUpdate", etcdserverpb__member_update_,    \
      false)                                                                                       \
    X(cluster_member_promote, "etcdserverpb.Cluster/MemberPromote", etcdserverpb__member_promote_, \
      false)                                                                                       \
    X(maintenance_alarm, "etcdserverpb.Maintenance/Alarm", etcdserverpb__alarm_, false)            \
    X(maintenance_status, "etcdserverpb.Maintenance/Status", etcdserverpb__status_, true)          \
    X(maintenance_defragment, "etcdserverpb.Maintenance/Defragment", etcdserverpb__defragment_,    \
      false)                                                                                       \
    X(maintenance_hash_kv, "etcdserverpb.Maintenance/HashKV", etcdserverpb__hash_kv, true)         \
    X(maintenance_snapshot, "etcdserverpb.Maintenance/Snapshot", etcdserverpb__snapshot_, true)    \
    X(maintenance_move_leader, "etcdserverpb.Maintenance/MoveLeader", etcdserverpb__move_leader_,  \
      false)                                                                                       \
    X(maintenance_downgrade, "etcdserverpb.Maintenance/Downgrade", etcdserverpb__downgrade_,       \
      false)                                                                                       \
    X(base_backup, "holdfastpb.Operations/BaseBackup", holdfastpb__base_backup_, true)             \
    X(incidents, "holdfastpb.Operations/Incidents", holdfastpb__incidents_, true)                  \
    X(repairs, "holdfastpb.Operations/Repairs", holdfastpb__repairs_, true)                        \
    X(log_position, "holdfastpb.Operations/LogPosition", holdfastpb__log_position_, true)          \
    X(fence_status, "holdfastpb.Operations/FenceStatus", holdfastpb__fence_status_, true)          \
    X(switchover, "holdfastpb.Operations/Switchover", holdfastpb__switchover_, true)               \
    X(unfence, "holdfastpb.Operations/Unfence", holdfastpb__unfence_, true)                        \
    X(auth_enable, "etcdserverpb.Auth/AuthEnable", etcdserverpb__auth_enable_, false)              \
    X(auth_disable, "etcdserverpb.Auth/AuthDisable", etcdserverpb__auth_disable_, false)           \
    X(auth_status, "etcdserverpb.Auth/AuthStatus", etcdserverpb__auth_status_, true)               \
    X(auth_user_add, "etcdserverpb.Auth/UserAdd", etcdserverpb__auth_user_add_, false)             \
    X(auth_user_get, "etcdserverpb.Auth/UserGet", etcdserverpb__auth_user_get_, true)              \
    X(auth_user_list, "etcdserverpb.Auth/UserList", etcdserverpb__auth_user_list_, true)           \
    X(auth_user_delete, "etcdserverpb.Auth/UserDelete", etcdserverpb__auth_user_delete_, false)    \
    X(auth_user_change_password, "etcdserverpb.Auth/UserChangePassword",                           \
      etcdserverpb__auth_user_change_password_, false)                                             \
    X(auth_user_grant_role, "etcdserverpb.Auth/UserGrantRole",                                     \
      etcdserverpb__auth_user_grant_role_, false)                                                  \
    X(auth_user_revoke_role, "etcdserverpb.Auth/UserRevokeRole",                                   \
      etcdserverpb__auth_user_revoke_role_, false)                                                 \
    X(auth_role_add, "etcdserverpb.Auth/RoleAdd", etcdserverpb__auth_role_add_, false)             \
    X(auth_role_get, "etcdserverpb.Auth/RoleGet", etcdserverpb__auth_role_get_, true)              \
    X(auth_role_list, "etcdserverpb.Auth/RoleList", etcdserverpb__auth_role_list_, true)           \
    X(auth_role_delete, "etcdserverpb.Auth/RoleDelete", etcdserverpb__auth_role_delete_, false)    \
    X(auth_role_grant_permission, "etcdserverpb.Auth/RoleGrantPermission",                         \
      etcdserverpb__auth_role_grant_permission_, false)                                            \
    X(auth_role_revoke_permission, "etcdserverpb.Auth/RoleRevokePermission",                       \
      etcdserverpb__auth_role_revoke_permission_, false)

#define X(name, path, prefix, reads_only) extern const struct client_method client_##name;
CLIENT_CORE_METHODS(X)
CLIENT_TOOL_METHODS(X)
#undef X

#define CLIENT_METHOD_DEFINE(name, method_path, prefix, only_reads) \
    const struct client_method client_##name = {                    \
        .path = "/" method_path,                                    \
        .request = &prefix##request__descriptor,                    \
        .response = &prefix##response__descriptor,                  \
        .reads_only = only_reads,                                   \
    };

#endif
