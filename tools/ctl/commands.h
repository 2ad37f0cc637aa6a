/* commands.h: the lists of commands, and the functions that run those of commands.c. */
#ifndef TOOLS_CTL_COMMANDS_H
#define TOOLS_CTL_COMMANDS_H

#include "tools/ctl/cli/run.h"

/* Each list ends with a command without a name. */
extern const struct ctl_command ctl_kv_commands[];
extern const struct ctl_command ctl_lease_commands[];
extern const struct ctl_command ctl_lock_commands[];
extern const struct ctl_command ctl_member_commands[];
extern const struct ctl_command ctl_endpoint_commands[];
extern const struct ctl_command ctl_maintenance_commands[];
extern const struct ctl_command ctl_snapshot_commands[];
extern const struct ctl_command ctl_snapshot_file_commands[];
extern const struct ctl_command ctl_auth_commands[];
extern const struct ctl_command ctl_user_commands[];
extern const struct ctl_command ctl_role_commands[];

enum ctl_exit ctl_put_run(struct ctl *ctl);
enum ctl_exit ctl_get_run(struct ctl *ctl);
enum ctl_exit ctl_del_run(struct ctl *ctl);
enum ctl_exit ctl_txn_run(struct ctl *ctl);
enum ctl_exit ctl_compaction_run(struct ctl *ctl);
enum ctl_exit ctl_watch_run(struct ctl *ctl);
enum ctl_exit ctl_move_leader_run(struct ctl *ctl);
enum ctl_exit ctl_make_mirror_run(struct ctl *ctl);
enum ctl_exit ctl_check_perf_run(struct ctl *ctl);
enum ctl_exit ctl_check_datascale_run(struct ctl *ctl);
enum ctl_exit ctl_completion_run(struct ctl *ctl);
enum ctl_exit ctl_snapshot_restore_run(struct ctl *ctl);
enum ctl_exit ctl_offline_run(struct ctl *ctl);
enum ctl_exit ctl_version_run(struct ctl *ctl);
enum ctl_exit ctl_options_run(struct ctl *ctl);
enum ctl_exit ctl_help_run(struct ctl *ctl);

#endif
