/* commands.h: all commands of holdfastctl. Each is defined, with its flags, in the file that
 * implements it. */
#ifndef TOOLS_CTL_COMMANDS_H
#define TOOLS_CTL_COMMANDS_H

#include "tools/ctl/cli/run.h"

/* In help order, terminated by NULL. The commands of a group must be adjacent. */
extern const struct ctl_command *const ctl_commands[];

/* A heading in the help. It covers ctl_commands from `first` up to the next heading. */
struct ctl_task {
    const char *heading;
    const struct ctl_command *first;
};

/* In the order of ctl_commands, terminated by a task without a command. */
extern const struct ctl_task ctl_tasks[];

/* etcd/: the commands of etcdctl and etcdutl */
extern const struct ctl_command ctl_put_command, ctl_get_command, ctl_del_command, ctl_txn_command,
    ctl_compaction_command, ctl_watch_command, ctl_lease_grant_command, ctl_lease_revoke_command,
    ctl_lease_timetolive_command, ctl_lease_list_command, ctl_lease_keep_alive_command,
    ctl_lock_command, ctl_elect_command, ctl_member_list_command, ctl_member_add_command,
    ctl_member_remove_command, ctl_member_update_command, ctl_member_promote_command,
    ctl_endpoint_status_command, ctl_endpoint_health_command, ctl_endpoint_hashkv_command,
    ctl_alarm_list_command, ctl_alarm_disarm_command, ctl_defrag_command,
    ctl_downgrade_validate_command, ctl_downgrade_enable_command, ctl_downgrade_cancel_command,
    ctl_snapshot_save_command, ctl_snapshot_export_command, ctl_snapshot_status_command,
    ctl_snapshot_restore_command, ctl_hashkv_command, ctl_auth_enable_command,
    ctl_auth_disable_command, ctl_auth_status_command, ctl_user_add_command,
    ctl_user_delete_command, ctl_user_get_command, ctl_user_list_command, ctl_user_passwd_command,
    ctl_user_grant_role_command, ctl_user_revoke_role_command, ctl_role_add_command,
    ctl_role_delete_command, ctl_role_get_command, ctl_role_list_command,
    ctl_role_grant_permission_command, ctl_role_revoke_permission_command, ctl_make_mirror_command,
    ctl_check_perf_command, ctl_check_datascale_command, ctl_move_leader_command;

/* cluster/: cluster administration */
extern const struct ctl_command ctl_member_replace_command, ctl_maintenance_command,
    ctl_survive_command, ctl_top_command, ctl_du_command, ctl_quota_set_command,
    ctl_quota_list_command, ctl_quota_remove_command, ctl_rolling_restart_command,
    ctl_standby_status_command, ctl_standby_forget_command, ctl_standby_switch_command,
    ctl_standby_promote_command, ctl_unfence_command, ctl_witness_add_command,
    ctl_witness_remove_command, ctl_witness_status_command, ctl_upgrade_command,
    ctl_recover_plan_command, ctl_data_dir_show_command, ctl_data_dir_accept_command,
    ctl_init_command, ctl_apply_command, ctl_pull_command, ctl_certs_command,
    ctl_audit_verify_command;

/* backup/: backups and point-in-time recovery */
extern const struct ctl_command ctl_restore_command, ctl_undo_command, ctl_history_command,
    ctl_blame_command, ctl_standby_lost_command, ctl_diff_command, ctl_backup_drill_command,
    ctl_backup_test_repository_command, ctl_backup_init_command, ctl_backup_status_command,
    ctl_backup_verify_command, ctl_backup_check_command, ctl_backup_restore_point_command,
    ctl_backup_unmark_command, ctl_backup_prune_command, ctl_backup_rotate_keys_command,
    ctl_backup_now_command;

/* convert/: the data of 1.0.0-rc.1 */
extern const struct ctl_command ctl_convert_command;

/* doctor/: checks of a running cluster */
extern const struct ctl_command ctl_doctor_command;

/* migrate/: live migration from another cluster */
extern const struct ctl_command ctl_migrate_command;

/* help.c, completion.c */
extern const struct ctl_command ctl_version_command, ctl_completion_command, ctl_options_command,
    ctl_help_command;

/* Prints the help for ctl->args: a command, a group of commands, or the whole program. */
enum ctl_exit ctl_help_run(struct ctl *ctl);

#endif
