/* backup init: tries out a repository, and makes the keys of a backup.
 *
 * The members get public keys to encrypt with, and a key to sign with. The recovery key is shown
 * once and kept by people: whoever takes over a member cannot read the backup. A key that nobody
 * has written down makes a backup worthless, and this shows only when it is needed. So it has to be
 * typed in. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "server/backup/format/keys.h"
#include "server/backup/repository/probe.h"
#include "tools/ctl/backup/object_lock.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static const struct flag recipient_flag =
    FLAG("recipient", FLAG_TEXT, "", "public keys of your own, separated by commas");
static const struct flag standby_keys_flag =
    FLAG("standby-keys", FLAG_TEXT, "", "file to make with the keys of standbys");

/* ---- the repository ---- */

static bool repository_try(const struct ctl *ctl, struct ctl_error *ret_error)
{
    struct error error = { 0 };
    struct repository *repository;
    const char *url = ctl_flag_text(&ctl->args, &source_repository_flag);
    if (url[0] == '\0')
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--repository is missing: a URL such as "
                        "file:///srv/backup or s3://bucket/prefix");
    if (repository_open(&repository, url, &error) != REPOSITORY_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    enum repository_err err = probe_run(repository, &error);
    if (err == REPOSITORY_OK) {
        fprintf(ctl->out, "The repository keeps what is put there.\n");
        lock_print(repository, ctl->out);
        fputc('\n', ctl->out);
    }
    repository_close(repository);
    return err == REPOSITORY_OK || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
}

/* ---- the recovery key ---- */

static bool key_ask(const struct ctl *ctl, const char *expected, struct ctl_error *ret_error)
{
    char timeline[AGE_IDENTITY_TEXT_BYTES + 2];
    fprintf(ctl->out,
            "\nStore these three lines where the cluster's loss does not reach them. Then "
            "copy the\nlast one back from there: ");
    fflush(ctl->out);
    bool ok = fgets(timeline, sizeof timeline, ctl->in) != NULL;
    timeline[ok ? strcspn(timeline, "\r\n") : 0] = '\0';
    ok = ok && strcmp(timeline, expected) == 0;
    explicit_bzero(timeline, sizeof timeline);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "this is not the key; nothing was made. Run the command again");
}

static bool recovery_key_make(const struct ctl *ctl, const char *signer_text,
                              struct backup_keys *keys, struct ctl_error *ret_error)
{
    struct age_identity identity;
    char text[AGE_IDENTITY_TEXT_BYTES];
    if (!age_identity_make(&identity) ||
        !age_identity_recipient(&identity, &keys->recipients[keys->recipient_count++]))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "this machine has no random numbers");
    age_identity_format(&identity, text);
    fprintf(ctl->out, "# The recovery key of the backup in %s\n# %s\n%s\n",
            ctl_flag_text(&ctl->args, &source_repository_flag), signer_text, text);
    bool ok = key_ask(ctl, text, ret_error);
    explicit_bzero(&identity, sizeof identity);
    explicit_bzero(text, sizeof text);
    return ok;
}

/* Takes the public keys of --recipient instead. */
static bool recipients_take(const struct ctl *ctl, const char *signer_text,
                            struct backup_keys *keys, struct ctl_error *ret_error)
{
    char all[4096];
    const char *given = ctl_flag_text(&ctl->args, &recipient_flag);
    if (snprintf(all, sizeof all, "%s", given) >= (int)sizeof all)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--recipient names too many keys");
    char *rest = all;
    for (char *one = strsep(&rest, ","); one != NULL; one = strsep(&rest, ","))
        if (strncmp(one, "age1", 4) != 0 || !keys_add(keys, one))
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "\"%.80s\" is no public key of age; it looks like age1…", one);
    fprintf(ctl->out,
            "Add this line to the file with your secret key. It tells whose backups are "
            "genuine:\n# %s\n",
            signer_text);
    return true;
}

/* ---- the members' keys ---- */

/* `own` is the key with which standbys read; NULL: the file is for members. */
static bool file_write(const struct backup_keys *keys, const struct age_identity *own,
                       const char *path, struct ctl_error *ret_error)
{
    char text[KEYS_TEXT_BYTES];
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (file == NULL)
        return ctl_fail(ret_error, CTL_EXIT_IO, "cannot make %.300s: %s", path, strerror(errno));
    signing_key_format(&keys->signing_key, text);
    fprintf(file,
            "# The keys with which members write a backup: --backup-keys.\n"
            "# This one signs. Whoever has it can write backups that a restore accepts.\n%s\n"
            "# These encrypt. Their secret halves open the backup.\n",
            text);
    explicit_bzero(text, sizeof text);
    for (size_t i = 0; i < keys->recipient_count; i++) {
        age_recipient_format(&keys->recipients[i], text);
        fprintf(file, "%s\n", text);
    }
    if (own != NULL) {
        age_identity_format(own, text);
        fprintf(file, "# This one opens the backup, for standbys.\n%s\n", text);
        explicit_bzero(text, sizeof text);
    }
    bool ok = fflush(file) == 0 && fsync(fd) == 0;
    ok = fclose(file) == 0 && ok;
    if (!ok)
        unlink(path);
    return ok || ctl_fail(ret_error, CTL_EXIT_IO, "cannot write %.300s: %s", path, strerror(errno));
}

/* Makes both files, or none. standby_path "": there are no standbys. */
static bool files_write(struct backup_keys *keys, const char *path, const char *standby_path,
                        struct ctl_error *ret_error)
{
    struct age_identity *own = &keys->identities[0];
    if (standby_path[0] == '\0')
        return file_write(keys, NULL, path, ret_error);
    if (keys->recipient_count == SEALED_RECIPIENTS_MAX)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--recipient names too many keys");
    if (!age_identity_make(own) ||
        !age_identity_recipient(own, &keys->recipients[keys->recipient_count++]))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "this machine has no random numbers");
    if (!file_write(keys, own, standby_path, ret_error))
        return false;
    bool ok = file_write(keys, NULL, path, ret_error);
    if (!ok)
        unlink(standby_path);
    return ok;
}

static bool path_check(const char *path, struct ctl_error *ret_error)
{
    if (path[0] == '\0')
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--keys is missing: the file for the members' keys");
    return access(path, F_OK) != 0 ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                    "%.300s exists: its backup has been set up. Name another file for new keys",
                    path);
}

static bool init(const struct ctl *ctl, struct backup_keys *keys, struct ctl_error *ret_error)
{
    struct signer signer;
    char signer_text[KEYS_TEXT_BYTES];
    const char *path = ctl_flag_text(&ctl->args, &source_keys_flag);
    const char *standby_path = ctl_flag_text(&ctl->args, &standby_keys_flag);
    if (!path_check(path, ret_error) ||
        (standby_path[0] != '\0' && !path_check(standby_path, ret_error)) ||
        !repository_try(ctl, ret_error))
        return false;
    if (!signing_key_make(&keys->signing_key) || !signing_key_signer(&keys->signing_key, &signer))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "this machine has no random numbers");
    signer_format(&signer, signer_text);
    bool has_own = ctl_flag_text(&ctl->args, &recipient_flag)[0] != '\0';
    if (!(has_own ? recipients_take : recovery_key_make)(ctl, signer_text, keys, ret_error) ||
        !files_write(keys, path, standby_path, ret_error))
        return false;
    fprintf(ctl->out,
            "\nCopy %s to each member, and start all with\n"
            "    --backup-repository='%s' --backup-keys=%s\n",
            path, ctl_flag_text(&ctl->args, &source_repository_flag), path);
    if (standby_path[0] != '\0')
        fprintf(ctl->out, "Standbys get %s instead. It opens the backup: keep it secret.\n",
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
    .arguments = "--repository <URL> --keys <file>",
    .summary = "Tries out a repository for backups, and makes the keys",
    .details = "It prints the recovery key, which opens the backup, and asks for it back.\n"
               "The file of --keys is for the members. If you have keys of your own from\n"
               "age-keygen, name their public halves: --recipient age1…,age1…\n"
               "Standbys have to read the backup: --standby-keys makes a file with a key of "
               "their own.",
    .run = backup_init_run,
    .flags = CTL_COMMAND_FLAGS(&source_repository_flag, &source_keys_flag, &recipient_flag,
                               &standby_keys_flag),
};
