#include "tools/ctl/backup/key_files.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_system.h"
#include "tools/ctl/backup/source.h"

const struct flag key_files_members_flag = FLAG("keys", FLAG_TEXT, "", "key file for members");
const struct flag key_files_recipient_flag =
    FLAG("recipient", FLAG_TEXT, "", "encrypt to these age public keys (comma-separated)");
const struct flag key_files_standby_flag =
    FLAG("standby-keys", FLAG_TEXT, "", "key file for standbys");

/* ---- keys ---- */

bool key_files_add_recipient(struct backup_keys *keys, const struct age_recipient *recipient,
                             struct ctl_error *ret_error)
{
    if (keys->recipient_count == CONTAINER_RECIPIENTS_MAX)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "too many public keys: the limit is %d, including the standbys' key",
                        CONTAINER_RECIPIENTS_MAX);
    keys->recipients[keys->recipient_count++] = *recipient;
    return true;
}

bool key_files_parse_recipients(const struct ctl *ctl, const struct flag *flag,
                                struct backup_keys *keys, struct ctl_error *ret_error)
{
    char all[4096];
    if (snprintf(all, sizeof all, "%s", ctl_flag_text(&ctl->args, flag)) >= (int)sizeof all)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "too many keys in --%s", flag->name);
    char *rest = all[0] != '\0' ? all : NULL;
    for (char *one = strsep(&rest, ","); one != NULL; one = strsep(&rest, ",")) {
        struct age_recipient recipient;
        if (!age_recipient_parse(one, &recipient))
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "invalid age public key \"%.80s\": expected age1…", one);
        if (!key_files_add_recipient(keys, &recipient, ret_error))
            return false;
    }
    return true;
}

bool key_files_add_identity(struct backup_keys *keys, struct age_recipient *ret_recipient,
                            struct ctl_error *ret_error)
{
    if (keys->identity_count == CONTAINER_RECIPIENTS_MAX)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "a key file holds at most %d decryption keys: move the first "
                        "AGE-SECRET-KEY line to another file, and keep that file for as long as "
                        "you keep backups that were written with the key",
                        CONTAINER_RECIPIENTS_MAX);
    struct age_identity *identity = &keys->identities[keys->identity_count++];
    return (age_identity_make(identity) && age_identity_recipient(identity, ret_recipient)) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot generate random numbers");
}

static void identities_print(const struct backup_keys *keys, FILE *out)
{
    char text[AGE_IDENTITY_TEXT_BYTES];
    for (size_t i = 0; i < keys->identity_count; i++) {
        age_identity_format(&keys->identities[i], text);
        fprintf(out, "%s\n", text);
    }
    explicit_bzero(text, sizeof text);
}

/* Returns the number of lines. Omits duplicates and `implied`, which may be NULL. */
static size_t signers_print(const struct backup_keys *keys, const struct signer *implied, FILE *out)
{
    size_t count = 0;
    for (size_t i = 0; i < keys->signer_count; i++) {
        char text[KEYS_TEXT_BYTES];
        const struct signer *signer = &keys->signers[i];
        bool is_known = implied != NULL && memcmp(implied, signer, sizeof *signer) == 0;
        for (size_t j = 0; j < i; j++)
            is_known |= memcmp(&keys->signers[j], signer, sizeof *signer) == 0;
        if (is_known)
            continue;
        signer_format(signer, text);
        fprintf(out, "# %s\n", text);
        count++;
    }
    return count;
}

/* ---- the recovery key ---- */

size_t key_files_print_recovery_key(const struct backup_keys *recovery, const char *url, FILE *out)
{
    fprintf(out, "# Recovery key for the backup%s%s\n", url[0] != '\0' ? " in " : "", url);
    size_t signer_count = signers_print(recovery, NULL, out);
    identities_print(recovery, out);
    return 1 + signer_count + recovery->identity_count;
}

static size_t recovery_key_print(const struct ctl *ctl, const struct backup_keys *recovery,
                                 FILE *out)
{
    return key_files_print_recovery_key(recovery,
                                        ctl_flag_text(&ctl->args, &source_repository_flag), out);
}

bool key_files_show_recovery_key(const struct ctl *ctl, const struct backup_keys *recovery,
                                 struct ctl_error *ret_error)
{
    char expected[AGE_IDENTITY_TEXT_BYTES], line[AGE_IDENTITY_TEXT_BYTES + 2];
    size_t line_count = recovery_key_print(ctl, recovery, ctl->out);
    fprintf(ctl->out,
            "\n"
            "Store these %zu lines somewhere that will survive the loss of the cluster.\n"
            "To confirm, paste the last line from the stored copy: ",
            line_count);
    fflush(ctl->out);
    bool ok = fgets(line, sizeof line, ctl->in) != NULL;
    line[ok ? strcspn(line, "\r\n") : 0] = '\0';
    age_identity_format(&recovery->identities[recovery->identity_count - 1], expected);
    ok = ok && strcmp(line, expected) == 0;
    explicit_bzero(line, sizeof line);
    explicit_bzero(expected, sizeof expected);
    return ok ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the key does not match, so no key files were written; run the command again");
}

/* ---- files ---- */

bool key_files_print(const struct backup_keys *keys, FILE *file)
{
    char text[KEYS_TEXT_BYTES];
    struct signer own;
    if (!signing_key_signer(&keys->signing_key, &own))
        return false;
    signing_key_format(&keys->signing_key, text);
    fprintf(file,
            "# Backup keys for holdfastd --backup-keys.\n"
            "# Signing key. Anyone who has it can write backups that a restore accepts.\n"
            "%s\n",
            text);
    explicit_bzero(text, sizeof text);
    signers_print(keys, &own, file);
    fputs("# Public encryption keys. The matching secret keys decrypt the backup.\n", file);
    for (size_t i = 0; i < keys->recipient_count; i++) {
        age_recipient_format(&keys->recipients[i], text);
        fprintf(file, "%s\n", text);
    }
    if (keys->identity_count > 0)
        fputs("# Decryption keys for standbys, oldest first.\n", file);
    identities_print(keys, file);
    return true;
}

/* Closes `fd`. On failure, errno has the cause. */
static bool file_write(const struct backup_keys *keys, int fd)
{
    FILE *file = fdopen(fd, "w");
    if (file == NULL) {
        close(fd);
        return false;
    }
    bool ok = key_files_print(keys, file) && fflush(file) == 0 && fsync(fd) == 0;
    return fclose(file) == 0 && ok;
}

static bool write_failed(const char *path, struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_IO, "cannot write %.300s: %s", path, strerror(errno));
}

/* Returns the descriptor, or -1. */
static int file_create(const char *path, struct ctl_error *ret_error)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        ctl_fail(ret_error, CTL_EXIT_IO, "cannot create %.300s: %s", path, strerror(errno));
    return fd;
}

bool key_files_create(const struct backup_keys *keys, const char *path, struct ctl_error *ret_error)
{
    int fd = file_create(path, ret_error);
    if (fd < 0)
        return false;
    if (file_write(keys, fd) && file_system_sync_parent(path))
        return true;
    write_failed(path, ret_error);
    unlink(path);
    return false;
}

bool key_files_save_recovery_key(const struct ctl *ctl, const struct backup_keys *recovery,
                                 const char *path, struct ctl_error *ret_error)
{
    char target[PATH_MAX];
    int fd = file_create(path, ret_error);
    if (fd < 0)
        return false;
    FILE *file = fdopen(fd, "w");
    bool ok = file != NULL;
    if (ok) {
        recovery_key_print(ctl, recovery, file);
        ok = fflush(file) == 0 && fsync(fd) == 0;
        ok = fclose(file) == 0 && ok;
    } else {
        close(fd);
    }
    if (ok && realpath(path, target) != NULL && file_system_sync_parent(target))
        return true;
    write_failed(path, ret_error);
    unlink(path);
    return false;
}

bool key_files_replace(const struct backup_keys *keys, const char *path,
                       struct ctl_error *ret_error)
{
    char target[PATH_MAX], temporary[PATH_MAX + 16];
    struct stat old;
    if (realpath(path, target) == NULL || stat(target, &old) != 0)
        return write_failed(path, ret_error);
    snprintf(temporary, sizeof temporary, "%s.new-XXXXXX", target);
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0)
        return write_failed(path, ret_error);
    bool ok = fchown(fd, old.st_uid, old.st_gid) == 0 && fchmod(fd, old.st_mode & 0777) == 0;
    if (!ok)
        close(fd);
    if (ok && file_write(keys, fd) && rename(temporary, target) == 0)
        return file_system_sync_parent(target) || write_failed(path, ret_error);
    write_failed(path, ret_error);
    unlink(temporary);
    return false;
}
