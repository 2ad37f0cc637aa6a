/* key_files.h: what the commands that generate backup keys share: their flags, showing a new
 * recovery key, and writing key files (backup/format/keys.h).
 *
 * Owner:    the caller, who wipes every struct backup_keys after use.
 * Thread:   main; blocking.
 * Bounds:   as in keys.h.
 * Errors:   false, with a message in `ret_error`. */
#ifndef TOOLS_CTL_BACKUP_KEY_FILES_H
#define TOOLS_CTL_BACKUP_KEY_FILES_H

#include "backup/format/keys.h"
#include "tools/ctl/cli/run.h"

extern const struct flag key_files_members_flag, key_files_recipient_flag, key_files_standby_flag;

/* Adds the comma-separated public keys in a flag to the recipients. */
bool key_files_parse_recipients(const struct ctl *ctl, const struct flag *flag,
                                struct backup_keys *keys, struct ctl_error *ret_error) MUST_USE;

bool key_files_add_recipient(struct backup_keys *keys, const struct age_recipient *recipient,
                             struct ctl_error *ret_error) MUST_USE;

/* Generates a decryption key, and adds it after the others. */
bool key_files_add_identity(struct backup_keys *keys, struct age_recipient *ret_recipient,
                            struct ctl_error *ret_error) MUST_USE;

/* Print the contents of a node's key file, and of the recovery key for the backup at `url`, which
 * may be "". The second returns the number of lines. */
bool key_files_print(const struct backup_keys *keys, FILE *file) MUST_USE;
size_t key_files_print_recovery_key(const struct backup_keys *recovery, const char *url, FILE *out);

/* Prints the signers and decryption keys. A lost recovery key would go unnoticed until a restore is
 * needed, so this fails unless the operator types the last key back in. */
bool key_files_show_recovery_key(const struct ctl *ctl, const struct backup_keys *recovery,
                                 struct ctl_error *ret_error) MUST_USE;

/* Writes the same lines to a new file, which only its owner can read, and makes it durable. Leaves
 * no file behind on failure. */
bool key_files_save_recovery_key(const struct ctl *ctl, const struct backup_keys *recovery,
                                 const char *path, struct ctl_error *ret_error) MUST_USE;

/* Both write a file for holdfastd --backup-keys, so `keys` must be able to sign. The first fails if
 * the file exists. The second replaces it atomically, and keeps its owner and mode. */
bool key_files_create(const struct backup_keys *keys, const char *path, struct ctl_error *ret_error)
    MUST_USE;
bool key_files_replace(const struct backup_keys *keys, const char *path,
                       struct ctl_error *ret_error) MUST_USE;

#endif
