/* new_member.h: the flags that describe the member that `restore` or `snapshot restore` creates. */
#ifndef TOOLS_CTL_BACKUP_NEW_MEMBER_H
#define TOOLS_CTL_BACKUP_NEW_MEMBER_H

#include "backup/restore/directory.h"
#include "storage/disk/layout.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/run.h"

extern const struct flag new_member_data_dir_flag, new_member_name_flag, new_member_cluster_flag,
    new_member_token_flag, new_member_peer_urls_flag, new_member_bump_flag,
    new_member_encryption_key_flag, new_member_unit_flag;

/* Takes the flags that were not given from the configuration of the node on this machine, if that
 * is the one to restore: with --unit, with its --data-dir, or with neither if `is_default`. */
bool new_member_configure(struct ctl *ctl, bool is_default, struct ctl_error *ret_error) MUST_USE;

/* With --unit, stops the service. Fails instead if the node has data. */
bool new_member_stop(const struct ctl *ctl, struct loop *loop, const char *member_dir,
                     struct ctl_error *ret_error) MUST_USE;

/* Hands that node's new directory over to its user and, with --unit, starts the service. */
bool new_member_start(const struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;

/* Finds where to create the member. Fails if `data_dir` is used for anything else. */
bool new_member_path(const char *data_dir, char ret_member_dir[PATH_MAX],
                     struct ctl_error *ret_error) MUST_USE;

/* The result borrows `loop`, `member_dir` and the flags' values. */
struct directory_options new_member_directory(const struct ctl *ctl, struct loop *loop,
                                              const char *member_dir);

/* Adds the fields that identify the member to a result. */
void new_member_output(struct output *o, const char *data_dir, uint64_t member_id,
                       uint64_t cluster_id);

#endif
