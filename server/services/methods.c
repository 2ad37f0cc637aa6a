#include "server/services/methods.h"

#include "auth.pb-c.h"
#include "cluster.pb-c.h"
#include "election.pb-c.h"
#include "health.pb-c.h"
#include "incident.pb-c.h"
#include "lease.pb-c.h"
#include "lock.pb-c.h"
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "quota.pb-c.h"
#include "reflection.pb-c.h"
#include "server/services/handlers.h"
#include "usage.pb-c.h"
#include "watch.pb-c.h"

/* The descriptors of a pair of messages: put_request and put_response. */
#define MESSAGES(package, name) \
    &package##__##name##request__descriptor, &package##__##name##response__descriptor
#define ETCD(name)       MESSAGES(etcdserverpb, name)
#define HEALTH(name)     MESSAGES(grpc__health__v1, name)
#define LOCK(name)       MESSAGES(v3lockpb, name)
#define ELECTION(name)   MESSAGES(v3electionpb, name)
#define REFLECTION(name) MESSAGES(grpc__reflection__v1, name)
#define HOLDFAST(name)   MESSAGES(holdfastpb, name)

/* clang-format off */
static const struct api_method methods[] = {
    { "/etcdserverpb.Auth/AuthDisable", "/v3/auth/disable",
      ETCD(auth_disable_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/AuthEnable", "/v3/auth/enable",
      ETCD(auth_enable_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/AuthStatus", "/v3/auth/status",
      ETCD(auth_status_), API_OPEN, API_IGNORES_FENCE | API_ANY_MEMBER,
      .handle = service_auth_status },
    { "/etcdserverpb.Auth/Authenticate", "/v3/auth/authenticate",
      ETCD(authenticate_), API_OPEN, API_IGNORES_FENCE | API_RETRIED | API_ANY_MEMBER,
      .handle = service_auth_authenticate },
    { "/etcdserverpb.Auth/RoleAdd", "/v3/auth/role/add",
      ETCD(auth_role_add_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/RoleDelete", "/v3/auth/role/delete",
      ETCD(auth_role_delete_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/RoleGet", "/v3/auth/role/get",
      ETCD(auth_role_get_), API_ADMIN, API_HANDLER_AUTH, .handle = service_auth_role_get },
    { "/etcdserverpb.Auth/RoleGrantPermission", "/v3/auth/role/grant",
      ETCD(auth_role_grant_permission_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/RoleList", "/v3/auth/role/list",
      ETCD(auth_role_list_), API_ADMIN, 0, .handle = service_auth_role_list },
    { "/etcdserverpb.Auth/RoleRevokePermission", "/v3/auth/role/revoke",
      ETCD(auth_role_revoke_permission_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/UserAdd", "/v3/auth/user/add",
      ETCD(auth_user_add_), API_ADMIN, 0, .handle = service_auth_user_add },
    { "/etcdserverpb.Auth/UserChangePassword", "/v3/auth/user/changepw",
      ETCD(auth_user_change_password_), API_ADMIN, 0, .handle = service_auth_user_change_password },
    { "/etcdserverpb.Auth/UserDelete", "/v3/auth/user/delete",
      ETCD(auth_user_delete_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/UserGet", "/v3/auth/user/get",
      ETCD(auth_user_get_), API_ADMIN, API_HANDLER_AUTH, .handle = service_auth_user_get },
    { "/etcdserverpb.Auth/UserGrantRole", "/v3/auth/user/grant",
      ETCD(auth_user_grant_role_), API_ADMIN, 0, .handle = service_auth_change },
    { "/etcdserverpb.Auth/UserList", "/v3/auth/user/list",
      ETCD(auth_user_list_), API_ADMIN, 0, .handle = service_auth_user_list },
    { "/etcdserverpb.Auth/UserRevokeRole", "/v3/auth/user/revoke",
      ETCD(auth_user_revoke_role_), API_ADMIN, 0, .handle = service_auth_change },

    { "/etcdserverpb.Cluster/MemberAdd", "/v3/cluster/member/add",
      ETCD(member_add_), API_ADMIN, API_IGNORES_FENCE | API_ANY_MEMBER,
      .handle = service_cluster_member_add },
    { "/etcdserverpb.Cluster/MemberList", "/v3/cluster/member/list",
      ETCD(member_list_), API_USER, API_IGNORES_FENCE | API_ANY_MEMBER,
      .handle = service_cluster_member_list },
    { "/etcdserverpb.Cluster/MemberPromote", "/v3/cluster/member/promote",
      ETCD(member_promote_), API_ADMIN, API_IGNORES_FENCE | API_ANY_MEMBER,
      .handle = service_cluster_member_promote },
    { "/etcdserverpb.Cluster/MemberRemove", "/v3/cluster/member/remove",
      ETCD(member_remove_), API_ADMIN, API_IGNORES_FENCE | API_ANY_MEMBER,
      .handle = service_cluster_member_remove },
    { "/etcdserverpb.Cluster/MemberUpdate", "/v3/cluster/member/update",
      ETCD(member_update_), API_ADMIN, API_IGNORES_FENCE | API_ANY_MEMBER,
      .handle = service_cluster_member_update },

    { "/etcdserverpb.KV/Compact", "/v3/kv/compaction",
      ETCD(compaction_), API_ADMIN, 0, .handle = service_kv_compact },
    { "/etcdserverpb.KV/DeleteRange", "/v3/kv/deleterange",
      ETCD(delete_range_), API_WRITES_KEYS, 0, .handle = service_kv_delete_range },
    { "/etcdserverpb.KV/Put", "/v3/kv/put",
      ETCD(put_), API_WRITES_KEYS, API_USES_QUOTA, .handle = service_kv_put },
    { "/etcdserverpb.KV/Range", "/v3/kv/range",
      ETCD(range_), API_READS_KEYS, 0, .handle = service_kv_range },
    { "/etcdserverpb.KV/RangeStream", NULL, &etcdserverpb__range_request__descriptor,
      &etcdserverpb__range_stream_response__descriptor, API_READS_KEYS, API_SERVER_STREAMS,
      .handle = service_kv_range_stream },
    { "/etcdserverpb.KV/Txn", "/v3/kv/txn",
      ETCD(txn_), API_WRITES_KEYS, API_USES_QUOTA, .handle = service_kv_txn },

    { "/etcdserverpb.Lease/LeaseGrant", "/v3/lease/grant",
      ETCD(lease_grant_), API_USER, API_USES_QUOTA, .handle = service_lease_grant },
    { "/etcdserverpb.Lease/LeaseKeepAlive", "/v3/lease/keepalive",
      ETCD(lease_keep_alive_), API_USER,
      API_ROUTINE | API_CLIENT_STREAMS | API_SERVER_STREAMS | API_RETRIED,
      .handle = service_lease_keep_alive, .handle_end = service_lease_keep_alive_end },
    { "/etcdserverpb.Lease/LeaseLeases", "/v3/lease/leases",
      ETCD(lease_leases_), API_USER, API_ROUTINE, .handle = service_lease_leases,
      .json_path_old = "/v3/kv/lease/leases" },
    { "/etcdserverpb.Lease/LeaseRevoke", "/v3/lease/revoke",
      ETCD(lease_revoke_), API_USER, 0, .handle = service_lease_revoke,
      .json_path_old = "/v3/kv/lease/revoke" },
    { "/etcdserverpb.Lease/LeaseTimeToLive", "/v3/lease/timetolive",
      ETCD(lease_time_to_live_), API_USER, API_ROUTINE, .handle = service_lease_time_to_live,
      .json_path_old = "/v3/kv/lease/timetolive" },

    { "/etcdserverpb.Maintenance/Alarm", "/v3/maintenance/alarm",
      ETCD(alarm_), API_ADMIN, API_HANDLER_AUTH | API_IGNORES_FENCE | API_ANY_MEMBER,
      .handle = service_maintenance_alarm },
    { "/etcdserverpb.Maintenance/Defragment", "/v3/maintenance/defragment",
      ETCD(defragment_), API_ADMIN, API_IGNORES_FENCE, .handle = service_maintenance_defragment },
    { "/etcdserverpb.Maintenance/Downgrade", "/v3/maintenance/downgrade",
      ETCD(downgrade_), API_ADMIN, API_IGNORES_FENCE, .handle = service_maintenance_downgrade },
    { "/etcdserverpb.Maintenance/Hash", "/v3/maintenance/hash",
      ETCD(hash_), API_ADMIN, API_IGNORES_FENCE, .handle = service_maintenance_hash },
    { "/etcdserverpb.Maintenance/HashKV", "/v3/maintenance/hashkv",
      ETCD(hash_kv), API_ADMIN, API_IGNORES_FENCE, .handle = service_maintenance_hash },
    { "/etcdserverpb.Maintenance/MoveLeader", "/v3/maintenance/transfer-leadership",
      ETCD(move_leader_), API_ADMIN, API_IGNORES_FENCE, .handle = service_maintenance_move_leader },
    { "/etcdserverpb.Maintenance/Snapshot", "/v3/maintenance/snapshot",
      ETCD(snapshot_), API_ADMIN, API_SERVER_STREAMS | API_IGNORES_FENCE,
      .handle = service_maintenance_snapshot },
    { "/etcdserverpb.Maintenance/Status", "/v3/maintenance/status",
      ETCD(status_), API_USER, API_ROUTINE | API_IGNORES_FENCE,
      .handle = service_maintenance_status },

    { "/etcdserverpb.Watch/Watch", "/v3/watch",
      ETCD(watch_), API_READS_KEYS,
      API_HANDLER_AUTH | API_CLIENT_STREAMS | API_SERVER_STREAMS | API_RETRIED,
      .handle = service_watch_watch },

    { "/grpc.health.v1.Health/Check", NULL,
      HEALTH(health_check_), API_OPEN, API_HEALTH_CHECK | API_IGNORES_FENCE,
      .handle = service_health_check },
    { "/grpc.health.v1.Health/Watch", NULL,
      HEALTH(health_check_), API_OPEN, API_HEALTH_CHECK | API_SERVER_STREAMS | API_IGNORES_FENCE,
      .handle = service_health_watch },

    { "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", NULL,
      REFLECTION(server_reflection_), API_OPEN,
      API_CLIENT_STREAMS | API_SERVER_STREAMS | API_IGNORES_FENCE,
      .handle = service_reflection, .handle_end = service_reflection_end },
    { "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", NULL,
      REFLECTION(server_reflection_), API_OPEN,
      API_CLIENT_STREAMS | API_SERVER_STREAMS | API_IGNORES_FENCE,
      .handle = service_reflection, .handle_end = service_reflection_end },

    { "/holdfastpb.Operations/BaseBackup", NULL,
      HOLDFAST(base_backup_), API_ADMIN, 0, .handle = service_operations_base_backup },
    { "/holdfastpb.Operations/ClusterState", "/v3/holdfast/cluster/state",
      HOLDFAST(cluster_state_), API_ADMIN, API_ROUTINE | API_IGNORES_FENCE,
      .handle = service_operations_cluster_state },
    { "/holdfastpb.Operations/FenceStatus", "/v3/holdfast/cluster/fence",
      HOLDFAST(fence_status_), API_USER, API_ROUTINE | API_IGNORES_FENCE,
      .handle = service_operations_fence_status },
    { "/holdfastpb.Operations/FinishUpgrade", "/v3/holdfast/cluster/upgrade",
      HOLDFAST(finish_upgrade_), API_ADMIN, API_IGNORES_FENCE,
      .handle = service_operations_finish_upgrade },
    { "/holdfastpb.Operations/Incidents", "/v3/holdfast/incidents",
      HOLDFAST(incidents_), API_ADMIN, API_IGNORES_FENCE, .handle = service_operations_incidents },
    { "/holdfastpb.Operations/LogPosition", NULL,
      HOLDFAST(log_position_), API_ADMIN, API_ROUTINE | API_IGNORES_FENCE,
      .handle = service_operations_log_position },
    { "/holdfastpb.Operations/Maintenance", "/v3/holdfast/member/maintenance",
      HOLDFAST(maintenance_), API_ADMIN, API_IGNORES_FENCE,
      .handle = service_operations_maintenance },
    { "/holdfastpb.Operations/MemberReplace", "/v3/holdfast/member/replace",
      HOLDFAST(member_replace_), API_ADMIN, API_IGNORES_FENCE,
      .handle = service_operations_member_replace },
    { "/holdfastpb.Operations/MemberStats", "/v3/holdfast/member/stats",
      HOLDFAST(member_stats_), API_USER, API_ROUTINE | API_IGNORES_FENCE,
      .handle = service_operations_member_stats },
    { "/holdfastpb.Operations/QuotaSet", "/v3/holdfast/quota/set",
      HOLDFAST(quota_set_), API_ADMIN, 0, .handle = service_operations_quota_set },
    { "/holdfastpb.Operations/Quotas", "/v3/holdfast/quota/list",
      HOLDFAST(quotas_), API_ADMIN, API_ROUTINE | API_IGNORES_FENCE,
      .handle = service_operations_quotas },
    { "/holdfastpb.Operations/Repair", NULL,
      ETCD(txn_), API_ADMIN, API_USES_QUOTA, .handle = service_operations_repair },
    { "/holdfastpb.Operations/Repairs", NULL,
      HOLDFAST(repairs_), API_USER, API_ROUTINE | API_IGNORES_FENCE,
      .handle = service_operations_repairs },
    { "/holdfastpb.Operations/Replay", NULL,
      HOLDFAST(replay_), API_ADMIN, 0, .handle = service_operations_replay },
    { "/holdfastpb.Operations/Standby", "/v3/holdfast/standby",
      HOLDFAST(standby_), API_ADMIN, API_IGNORES_FENCE, .handle = service_operations_standby },
    { "/holdfastpb.Operations/Switchover", NULL,
      HOLDFAST(switchover_), API_ADMIN, API_IGNORES_FENCE, .handle = service_operations_switchover },
    { "/holdfastpb.Operations/Unfence", "/v3/holdfast/cluster/unfence",
      HOLDFAST(unfence_), API_ADMIN, API_IGNORES_FENCE, .handle = service_operations_unfence },
    { "/holdfastpb.Operations/Usage", "/v3/holdfast/usage",
      HOLDFAST(usage_), API_ADMIN, API_IGNORES_FENCE, .handle = service_operations_usage },
    { "/holdfastpb.Operations/Witness", "/v3/holdfast/cluster/witness",
      HOLDFAST(witness_), API_ADMIN, API_IGNORES_FENCE, .handle = service_operations_witness },

    { "/v3electionpb.Election/Campaign", "/v3/election/campaign",
      ELECTION(campaign_), API_WRITES_KEYS, API_HANDLER_AUTH,
      .handle = service_election_campaign },
    { "/v3electionpb.Election/Leader", "/v3/election/leader",
      ELECTION(leader_), API_READS_KEYS, API_HANDLER_AUTH, .handle = service_election_leader },
    { "/v3electionpb.Election/Observe", "/v3/election/observe",
      ELECTION(leader_), API_READS_KEYS, API_HANDLER_AUTH | API_SERVER_STREAMS | API_RETRIED,
      .handle = service_election_observe },
    { "/v3electionpb.Election/Proclaim", "/v3/election/proclaim",
      ELECTION(proclaim_), API_WRITES_KEYS, API_HANDLER_AUTH,
      .handle = service_election_proclaim },
    { "/v3electionpb.Election/Resign", "/v3/election/resign",
      ELECTION(resign_), API_WRITES_KEYS, API_HANDLER_AUTH, .handle = service_election_resign },

    { "/v3lockpb.Lock/Lock", "/v3/lock/lock",
      LOCK(lock_), API_WRITES_KEYS, API_HANDLER_AUTH,
      .handle = service_lock_lock },
    { "/v3lockpb.Lock/Unlock", "/v3/lock/unlock",
      LOCK(unlock_), API_WRITES_KEYS, API_HANDLER_AUTH, .handle = service_lock_unlock },
};
/* clang-format on */

_Static_assert(sizeof methods / sizeof methods[0] <= API_METHODS_MAX,
               "API_METHODS_MAX is too small");

const struct api_method *service_methods(size_t *ret_count)
{
    *ret_count = sizeof methods / sizeof methods[0];
    return methods;
}
