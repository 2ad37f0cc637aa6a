/* backup_init.h: the steps of `backup init`, which `init` takes too.
 *
 * Thread: main; blocking. Errors: false, with a message. */
#ifndef TOOLS_CTL_SETUP_BACKUP_INIT_H
#define TOOLS_CTL_SETUP_BACKUP_INIT_H

#include "tools/ctl/cli/output.h"

/* Tests and marks a repository, and reports that unless `o` is NULL. A caller that is about to
 * generate keys passes the `remedy` for a repository that has a signed backup, and otherwise NULL.
 */
bool backup_repository_prepare(struct output *o, const char *url, const char *remedy,
                               struct error *error) MUST_USE;

/* Creates all of these key files, or none. An empty standby_path omits that file. With an empty
 * recovery_path, the key is printed for confirmation, unless the command has --recipient. */
bool backup_keys_generate(const struct ctl *ctl, const char *path, const char *standby_path,
                          const char *recovery_path, struct ctl_error *ret_error) MUST_USE;

#endif
