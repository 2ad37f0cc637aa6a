/* restore_commands.h: commands for the repository in which backups are kept. */
#ifndef TOOLS_CTL_BACKUP_COMMANDS_H
#define TOOLS_CTL_BACKUP_COMMANDS_H

#include "tools/ctl/cli/run.h"

/* The list ends with a command without a name. */
extern const struct ctl_command ctl_backup_commands[];

enum ctl_exit ctl_backup_init_run(struct ctl *ctl);
enum ctl_exit ctl_backup_restore_point_run(struct ctl *ctl);
enum ctl_exit ctl_backup_prune_run(struct ctl *ctl);
enum ctl_exit ctl_backup_synthetic_run(struct ctl *ctl);
enum ctl_exit ctl_backup_status_run(struct ctl *ctl);
enum ctl_exit ctl_backup_verify_run(struct ctl *ctl);
enum ctl_exit ctl_backup_check_run(struct ctl *ctl);

#endif
