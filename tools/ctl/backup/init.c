/* backup init: tests and marks a repository, and generates the backup keys.
 *
 * The members get public keys for encryption and a signing key. The recovery key is displayed once
 * and kept by the operator, so an attacker who compromises a member cannot read the backup. A lost
 * recovery key makes the backup worthless, and the loss would go unnoticed until a restore is
 * needed, so the operator has to type the key back in. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "server/backup/format/keys.h"
#include "server/backup/format/marker.h"
#include "server/backup/repository/probe.h"
#include "tools/ctl/backup/object_lock.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static const struct flag recipient_flag =
    FLAG("recipient", FLAG_TEXT, "", "encrypt to these age public keys (comma-separated)");
static const struct flag standby_keys_flag =
    FLAG("standby-keys", FLAG_TEXT, "", "also write a key file for standbys to this path");

/* ---- the repository ---- */

static bool repository_prepare(const struct ctl *ctl, struct ctl_error *ret_error)
{
    struct error error = { 0 };
    struct repository *repository;
    const char *url = ctl_flag_text(&ctl->args, &source_repository_flag);
    if (url[0] == '\0')
        return ctl_fail(
            ret_error, CTL_EXIT_BAD_ARGS,
            "--repository is required: a URL such as file:///srv/backup or s3://bucket/prefix");
    if (repository_open(&repository, url, &error) != REPOSITORY_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    bool ok = probe_run(repository, &error) == REPOSITORY_OK && marker_put(repository, &error);
    if (ok) {
        fprintf(ctl->out, "The repository passed the read and write test.\n");
        object_lock_print(repository, ctl->out);
        fputc('\n', ctl->out);
    }
    repository_close(repository);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
}

/* ---- the recovery key ---- */

static bool key_confirm(const struct ctl *ctl, const char *expected, struct ctl_error *ret_error)
{
    char line[AGE_IDENTITY_TEXT_BYTES + 2];
    fprintf(ctl->out,
            "\n"
            "Store these three lines somewhere that will survive the loss of the cluster.\n"
            "To confirm, paste the last line from the stored copy: ");
    fflush(ctl->out);
    bool ok = fgets(line, sizeof line, ctl->in) != NULL;
    line[ok ? strcspn(line, "\r\n") : 0] = '\0';
    ok = ok && strcmp(line, expected) == 0;
    explicit_bzero(line, sizeof line);
    return ok ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the key does not match, so no files were created; run the command again");
}

static bool recovery_key_generate(const struct ctl *ctl, const char *signer_text,
                                  struct backup_keys *keys, struct ctl_error *ret_error)
{
    struct age_identity identity;
    char text[AGE_IDENTITY_TEXT_BYTES];
    if (!age_identity_make(&identity) ||
        !age_identity_recipient(&identity, &keys->recipients[keys->recipient_count++]))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot generate random numbers");
    age_identity_format(&identity, text);
    fprintf(ctl->out, "# Recovery key for the backup in %s\n# %s\n%s\n",
            ctl_flag_text(&ctl->args, &source_repository_flag), signer_text, text);
    bool ok = key_confirm(ctl, text, ret_error);
    explicit_bzero(&identity, sizeof identity);
    explicit_bzero(text, sizeof text);
    return ok;
}

/* Uses the public keys in --recipient instead of generating a recovery key. */
static bool recipients_parse(const struct ctl *ctl, const char *signer_text,
                             struct backup_keys *keys, struct ctl_error *ret_error)
{
    char all[4096];
    const char *given = ctl_flag_text(&ctl->args, &recipient_flag);
    if (snprintf(all, sizeof all, "%s", given) >= (int)sizeof all)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "too many keys in --recipient");
    char *rest = all;
    for (char *one = strsep(&rest, ","); one != NULL; one = strsep(&rest, ","))
        if (strncmp(one, "age1", 4) != 0 || !keys_add(keys, one))
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "invalid age public key \"%.80s\": expected age1…", one);
    fprintf(ctl->out,
            "Add this line to the file that holds your secret key, so that signatures can be "
            "verified:\n"
            "# %s\n",
            signer_text);
    return true;
}

/* ---- the members' keys ---- */

/* Writes a key file. `standby` is the standbys' decryption key, or NULL in the members' file. */
static bool file_write(const struct backup_keys *keys, const struct age_identity *standby,
                       const char *path, struct ctl_error *ret_error)
{
    char text[KEYS_TEXT_BYTES];
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (file == NULL)
        return ctl_fail(ret_error, CTL_EXIT_IO, "cannot create %.300s: %s", path, strerror(errno));
    signing_key_format(&keys->signing_key, text);
    fprintf(file,
            "# Backup keys for holdfastd --backup-keys.\n"
            "# Signing key. Anyone who has it can write backups that a restore accepts.\n"
            "%s\n"
            "# Public encryption keys. The matching secret keys decrypt the backup.\n",
            text);
    explicit_bzero(text, sizeof text);
    for (size_t i = 0; i < keys->recipient_count; i++) {
        age_recipient_format(&keys->recipients[i], text);
        fprintf(file, "%s\n", text);
    }
    if (standby != NULL) {
        age_identity_format(standby, text);
        fprintf(file, "# Decryption key for standbys.\n%s\n", text);
        explicit_bzero(text, sizeof text);
    }
    bool ok = fflush(file) == 0 && fsync(fd) == 0;
    ok = fclose(file) == 0 && ok;
    if (!ok)
        unlink(path);
    return ok || ctl_fail(ret_error, CTL_EXIT_IO, "cannot write %.300s: %s", path, strerror(errno));
}

/* Creates both files or neither. An empty standby_path means that no standby file is wanted. */
static bool files_write(struct backup_keys *keys, const char *path, const char *standby_path,
                        struct ctl_error *ret_error)
{
    struct age_identity *standby = &keys->identities[0];
    if (standby_path[0] == '\0')
        return file_write(keys, NULL, path, ret_error);
    if (keys->recipient_count == CONTAINER_RECIPIENTS_MAX)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "too many keys in --recipient");
    if (!age_identity_make(standby) ||
        !age_identity_recipient(standby, &keys->recipients[keys->recipient_count++]))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot generate random numbers");
    if (!file_write(keys, standby, standby_path, ret_error))
        return false;
    bool ok = file_write(keys, NULL, path, ret_error);
    if (!ok)
        unlink(standby_path);
    return ok;
}

static bool path_check(const char *path, struct ctl_error *ret_error)
{
    return access(path, F_OK) != 0 ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                    "%.300s already exists; to generate new keys, specify another file", path);
}

static bool init(const struct ctl *ctl, struct backup_keys *keys, struct ctl_error *ret_error)
{
    struct signer signer;
    char signer_text[KEYS_TEXT_BYTES];
    const char *path = ctl_flag_text(&ctl->args, &source_keys_flag);
    const char *standby_path = ctl_flag_text(&ctl->args, &standby_keys_flag);
    bool is_given = ctl_flag_text(&ctl->args, &recipient_flag)[0] != '\0';
    if (path[0] == '\0' && (standby_path[0] != '\0' || is_given))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--standby-keys and --recipient require --keys: the key file to create for "
                        "the members");
    if (!repository_prepare(ctl, ret_error))
        return false;
    if (path[0] == '\0') {
        fputs("No keys were generated, because --keys was not given. Members that run without\n"
              "--backup-keys neither encrypt nor sign the backup.\n",
              ctl->out);
        return true;
    }
    if (!path_check(path, ret_error) ||
        (standby_path[0] != '\0' && !path_check(standby_path, ret_error)))
        return false;
    if (!signing_key_make(&keys->signing_key) || !signing_key_signer(&keys->signing_key, &signer))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot generate random numbers");
    signer_format(&signer, signer_text);
    if (!(is_given ? recipients_parse : recovery_key_generate)(ctl, signer_text, keys, ret_error) ||
        !files_write(keys, path, standby_path, ret_error))
        return false;
    fprintf(ctl->out,
            "\n"
            "Copy %s to every member, and start the members with\n"
            "    --backup-repository='%s' --backup-keys=%s\n",
            path, ctl_flag_text(&ctl->args, &source_repository_flag), path);
    if (standby_path[0] != '\0')
        fprintf(ctl->out,
                "Use %s on standbys instead. It can decrypt the backup, so keep it secret.\n",
                standby_path);
    return true;
}

static enum ctl_exit backup_init_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct backup_keys keys = { 0 };
    bool ok = init(ctl, &keys, &error);
    explicit_bzero(&keys, sizeof keys);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_backup_init_command = {
    .name = "backup init",
    .arguments = "--repository <URL> [--keys <file>]",
    .summary = "Tests a backup repository and generates encryption and signing keys",
    .details = "Prints the recovery key, which decrypts the backup, and asks you to confirm it.\n"
               "The members' keys are written to --keys. To use existing keys from age-keygen\n"
               "instead, pass their public keys: --recipient age1…,age1…\n"
               "Standbys must decrypt the backup, so --standby-keys writes a separate key file\n"
               "for them. Without --keys, only tests the repository and marks it as initialized.",
    .run = backup_init_run,
    .flags = CTL_COMMAND_FLAGS(&source_repository_flag, &source_keys_flag, &recipient_flag,
                               &standby_keys_flag),
};
