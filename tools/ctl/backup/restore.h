/* restore.h: point-in-time recovery from the archive, either into the data directory of a new
 * cluster's member, or of selected keys into a running cluster.
 *
 * Thread:   main; blocking.
 * Errors:   reported, and returned as the exit code. */
#ifndef TOOLS_CTL_BACKUP_RESTORE_H
#define TOOLS_CTL_BACKUP_RESTORE_H

#include "tools/ctl/backup/new_member.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/backup/services.h"
#include "tools/ctl/backup/target.h"

/* For CTL_COMMAND_FLAGS. */
#define RESTORE_FLAGS                                                                             \
    SOURCE_REWIND_FLAGS, TARGET_FLAGS, &new_member_data_dir_flag, &new_member_name_flag,          \
        &new_member_cluster_flag, &new_member_token_flag, &new_member_peer_urls_flag,             \
        &new_member_unit_flag, &new_member_bump_flag, &new_member_encryption_key_flag,            \
        &restore_prefix_flag, &restore_into_flag, &restore_dry_run_flag, &restore_overwrite_flag, \
        &restore_detach_leases_flag, &backup_services_flag

/* A way to select keys, and to write them to a running cluster. */
struct restore_keys {
    bool (*flags_check)(const struct ctl *ctl, struct ctl_error *ret_error); /* may be null */
    target_default_fn *default_target; /* null: the end of the archive */
    bool (*run)(struct source *s, const struct plan *plan, struct ctl_error *ret_error);
};

/* Restores a data directory if `keys` is null. */
enum ctl_exit restore_command_run(struct ctl *ctl, const struct restore_keys *keys);

#endif
