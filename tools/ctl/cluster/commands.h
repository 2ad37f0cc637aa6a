/* commands.h: commands for operators that etcdctl does not have. */
#ifndef TOOLS_CTL_CLUSTER_COMMANDS_H
#define TOOLS_CTL_CLUSTER_COMMANDS_H

#include "tools/ctl/cli/run.h"

/* The list ends with a command without a name. */
extern const struct ctl_command ctl_operate_commands[];

enum ctl_exit ctl_member_replace_run(struct ctl *ctl);
enum ctl_exit ctl_maintenance_run(struct ctl *ctl);
enum ctl_exit ctl_survive_run(struct ctl *ctl);
enum ctl_exit ctl_rolling_restart_run(struct ctl *ctl);
enum ctl_exit ctl_standby_status_run(struct ctl *ctl);
enum ctl_exit ctl_standby_promote_run(struct ctl *ctl);
enum ctl_exit ctl_standby_switch_run(struct ctl *ctl);
enum ctl_exit ctl_upgrade_run(struct ctl *ctl);
enum ctl_exit ctl_migrate_run(struct ctl *ctl);
enum ctl_exit ctl_top_run(struct ctl *ctl);
enum ctl_exit ctl_recover_plan_run(struct ctl *ctl);
enum ctl_exit ctl_audit_verify_run(struct ctl *ctl);
enum ctl_exit ctl_certs_run(struct ctl *ctl);

#endif
