/* restore_commands.h: commands that read the archive (server/archive): restores and history. */
#ifndef TOOLS_CTL_BACKUP_RESTORE_COMMANDS_H
#define TOOLS_CTL_BACKUP_RESTORE_COMMANDS_H

#include "tools/ctl/cli/run.h"

/* The list ends with a command without a name. */
extern const struct ctl_command ctl_recover_commands[];

enum ctl_exit ctl_restore_run(struct ctl *ctl);
enum ctl_exit ctl_history_run(struct ctl *ctl);
enum ctl_exit ctl_blame_run(struct ctl *ctl);
enum ctl_exit ctl_lost_run(struct ctl *ctl);
enum ctl_exit ctl_diff_run(struct ctl *ctl);
enum ctl_exit ctl_drill_run(struct ctl *ctl);

#endif
