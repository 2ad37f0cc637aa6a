/* backup rotate-keys: replaces the keys that decrypt the backup, in two steps.
 *
 * The first step adds a new key to the recovery key and to the standbys' file, and changes nothing
 * about what is written. The second (--finish) makes members and standbys encrypt to the new keys
 * only, once every standby has shown that it can decrypt that. Within a step, nodes may therefore
 * be restarted in any order. The files are the only state: a file's last decryption key is its
 * newest, and is pending until the members' file encrypts to it.
 *
 * The signing key stays. Existing backups and timeline records must remain valid, so readers would
 * have to keep trusting the old key, and a new one would revoke nothing. It would only make a node
 * with an old file reject genuine records, such as that of a promotion. */
#include "operations.pb-c.h"
#include "tools/ctl/backup/key_files.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/cli/standby_method.h"
#include "tools/ctl/commands.h"

static const struct flag recovery_key_flag =
    FLAG("recovery-key", FLAG_TEXT, "", "file with the recovery key; with --finish, the new one");
static const struct flag finish_flag =
    FLAG("finish", FLAG_BOOL, "false", "check the standbys, then encrypt to the new keys only");
static const struct flag no_standbys_flag =
    FLAG("no-standbys", FLAG_BOOL, "false", "with --finish: no standby is running");
static const struct flag retire_flag =
    FLAG("retire", FLAG_TEXT, "",
         "public keys to replace although their secret keys are not given (comma-separated)");

struct rotation {
    const struct ctl *ctl;
    const char *members_path;
    const char *standby_path;  /* "": none */
    const char *recovery_path; /* "": none */
    struct backup_keys members;
    struct backup_keys standby;
    struct backup_keys recovery;
    /* The rest holds only recipients. */
    struct backup_keys given;          /* --recipient */
    struct backup_keys retired;        /* --retire */
    struct backup_keys standby_public; /* of each decryption key, in the same order */
    struct backup_keys recovery_public;
};

/* ---- sets of recipients ---- */

static bool has_recipient(const struct backup_keys *keys, const struct age_recipient *recipient)
{
    for (size_t i = 0; i < keys->recipient_count; i++)
        if (memcmp(&keys->recipients[i], recipient, sizeof *recipient) == 0)
            return true;
    return false;
}

static size_t count_shared(const struct backup_keys *a, const struct backup_keys *b)
{
    size_t count = 0;
    for (size_t i = 0; i < a->recipient_count; i++)
        count += has_recipient(b, &a->recipients[i]);
    return count;
}

static bool has_same_recipients(const struct backup_keys *a, const struct backup_keys *b)
{
    return count_shared(a, b) == a->recipient_count && count_shared(b, a) == b->recipient_count;
}

static const struct age_recipient *newest(const struct backup_keys *keys)
{
    ASSERT(keys->recipient_count > 0);
    return &keys->recipients[keys->recipient_count - 1];
}

/* ---- reading the files ---- */

static bool file_read(const char *path, struct backup_keys *keys, struct backup_keys *ret_public,
                      struct ctl_error *ret_error)
{
    struct error error = { 0 };
    if (path[0] == '\0')
        return true;
    if (!keys_read(keys, path, &error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    if (ret_public == NULL)
        return true;
    for (size_t i = 0; i < keys->identity_count; i++)
        if (!age_identity_recipient(&keys->identities[i], &ret_public->recipients[i]))
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    ret_public->recipient_count = keys->identity_count;
    return keys->identity_count > 0 ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%.300s has no decryption key", path);
}

static bool files_check(const struct rotation *r, struct ctl_error *ret_error)
{
    const struct backup_keys *members = &r->members;
    struct signer signer;
    bool has_signer = r->recovery_path[0] == '\0';
    if (!members->can_sign || members->recipient_count == 0 || members->identity_count > 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--keys must be the file that `backup init` created for the members");
    if (r->standby_path[0] != '\0' &&
        memcmp(&r->standby.signing_key, &members->signing_key, sizeof members->signing_key) != 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "%.300s lacks the signing key in %.300s: pass the standbys' file for this "
                        "backup",
                        r->standby_path, r->members_path);
    if (!signing_key_signer(&members->signing_key, &signer))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    for (size_t i = 0; i < r->recovery.signer_count; i++)
        has_signer |= memcmp(&r->recovery.signers[i], &signer, sizeof signer) == 0;
    return has_signer ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                    "%.300s lacks the signer of %.300s: pass the recovery key for this backup, "
                    "with all of its lines",
                    r->recovery_path, r->members_path);
}

/* No key is dropped unnoticed: it may be the only one that a standby or the operator has, or the
 * only one that decrypts the existing backup. */
static bool recipients_check(const struct rotation *r, struct ctl_error *ret_error)
{
    for (size_t i = 0; i < r->members.recipient_count; i++) {
        char text[AGE_RECIPIENT_TEXT_BYTES];
        const struct age_recipient *one = &r->members.recipients[i];
        if (has_recipient(&r->recovery_public, one) || has_recipient(&r->standby_public, one) ||
            has_recipient(&r->given, one) || has_recipient(&r->retired, one))
            continue;
        age_recipient_format(one, text);
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "the backup is encrypted to %s, but none of the given files has its secret "
                        "key: pass the complete recovery key as --recovery-key, and the standbys' "
                        "file as --standby-keys. If the key is lost or kept elsewhere, name it in "
                        "--retire",
                        text);
    }
    /* The standbys' file may contain the recovery key, but is no substitute for it. */
    return r->given.recipient_count > 0 || r->retired.recipient_count > 0 ||
           count_shared(&r->members, &r->recovery_public) > 0 ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                    "--recovery-key must be a file that decrypts the existing backup");
}

static bool rotation_read(struct rotation *r, struct ctl_error *ret_error)
{
    const struct ctl *ctl = r->ctl;
    r->members_path = ctl_flag_text(&ctl->args, &key_files_members_flag);
    r->standby_path = ctl_flag_text(&ctl->args, &key_files_standby_flag);
    r->recovery_path = ctl_flag_text(&ctl->args, &recovery_key_flag);
    return key_files_parse_recipients(ctl, &key_files_recipient_flag, &r->given, ret_error) &&
           key_files_parse_recipients(ctl, &retire_flag, &r->retired, ret_error) &&
           file_read(r->members_path, &r->members, NULL, ret_error) &&
           file_read(r->standby_path, &r->standby, &r->standby_public, ret_error) &&
           file_read(r->recovery_path, &r->recovery, &r->recovery_public, ret_error) &&
           files_check(r, ret_error) && recipients_check(r, ret_error);
}

/* ---- step 1: new decryption keys ---- */

static bool recovery_key_extend(struct rotation *r, struct ctl_error *ret_error)
{
    struct age_recipient added;
    if (r->recovery_path[0] == '\0') {
        memcpy(r->recovery.signers, r->members.signers, sizeof r->members.signers);
        r->recovery.signer_count = r->members.signer_count;
        fputs("Warning: without the old recovery key, the new one cannot decrypt the existing "
              "backup\n",
              r->ctl->errors);
    }
    return key_files_add_identity(&r->recovery, &added, ret_error) &&
           key_files_show_recovery_key(r->ctl, &r->recovery, ret_error);
}

static bool rotation_begin(struct rotation *r, struct ctl_error *ret_error)
{
    struct age_recipient added;
    bool has_standbys = r->standby_path[0] != '\0';
    bool is_given = r->given.recipient_count > 0;
    /* A pending key from an earlier run is kept, because standbys may already have it. */
    bool adds_key = has_standbys && (has_recipient(&r->members, newest(&r->standby_public)) ||
                                     has_recipient(&r->standby, newest(&r->standby_public)));
    if ((adds_key && !key_files_add_identity(&r->standby, &added, ret_error)) ||
        (!is_given && !recovery_key_extend(r, ret_error)) ||
        (adds_key && !key_files_replace(&r->standby, r->standby_path, ret_error)))
        return false;
    FILE *out = r->ctl->out;
    fputs("\nThe backup is still encrypted to the old keys. To complete the rotation:\n", out);
    if (has_standbys)
        fprintf(out, "- Copy %s to every standby, and restart the standbys in any order.\n",
                r->standby_path);
    fprintf(out,
            "- Give the new %s to the forks and backup jobs that have the old one.\n"
            "- Run this command again with --finish%s, and with %s.\n",
            is_given ? "secret key, in addition," : "recovery key",
            is_given ? "" : ", with the new key as --recovery-key",
            has_standbys ? "all standbys in --endpoints" : "--no-standbys");
    return true;
}

/* ---- step 2: new encryption keys ---- */

static bool recipients_choose(const struct rotation *r, struct backup_keys *ret_next,
                              struct ctl_error *ret_error)
{
    bool is_given = r->given.recipient_count > 0;
    *ret_next = r->given;
    if (!is_given && r->recovery_path[0] == '\0')
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--finish requires the new key, as --recovery-key or --recipient");
    if (!is_given && !key_files_add_recipient(ret_next, newest(&r->recovery_public), ret_error))
        return false;
    if (count_shared(ret_next, &r->retired) > 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "the new key is also named in --retire");
    bool is_new = count_shared(ret_next, &r->members) < ret_next->recipient_count;
    bool has_standbys = r->standby_path[0] != '\0';
    bool is_standby_new = has_standbys && !has_recipient(&r->members, newest(&r->standby_public));
    if (has_standbys && is_new && !is_standby_new)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%.300s has no new key: first run this command without --finish",
                        r->standby_path);
    if (has_standbys && !key_files_add_recipient(ret_next, newest(&r->standby_public), ret_error))
        return false;
    /* Only the members' file is up to date if an earlier run was interrupted. */
    bool was_interrupted = has_standbys && has_same_recipients(ret_next, &r->members) &&
                           !has_same_recipients(ret_next, &r->standby);
    if (was_interrupted || (is_given ? !has_same_recipients(ret_next, &r->members) : is_new))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "nothing was changed, because %.300s already encrypts to %s: either the "
                    "rotation is finished, or you passed the old key instead of the new one",
                    r->members_path, is_given ? "these keys" : "this recovery key");
}

static bool can_decrypt(const Holdfastpb__StandbyResponse *response, const struct backup_keys *next)
{
    for (size_t i = 0; i < response->n_backup_recipients; i++) {
        struct age_recipient recipient;
        if (age_recipient_parse(response->backup_recipients[i], &recipient) &&
            has_recipient(next, &recipient))
            return true;
    }
    return false;
}

static bool standby_check(const struct ctl_probe *probe, const struct backup_keys *next,
                          struct ctl_error *ret_error)
{
    const Holdfastpb__StandbyResponse *response = (const void *)probe->response;
    if (response == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "nothing was changed, because the keys of %.300s cannot be checked: %.600s",
                        probe->name, probe->error.cause.message);
    if (response->n_backup_recipients == 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "%.300s has no decryption key: --endpoints must list the standbys",
                        probe->name);
    return can_decrypt(response, next) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "nothing was changed, because %.300s does not have the new key yet: restart it "
                    "with the new file for standbys",
                    probe->name);
}

static bool standbys_check(const struct ctl *ctl, const struct backup_keys *next,
                           struct ctl_error *ret_error)
{
    const Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    if (ctl_flag_bool(&ctl->args, &no_standbys_flag))
        return true;
    if (!ctl_flag_is_given(&ctl->args, &ctl_endpoints_flag))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "a standby without the new key would stop following: list all standbys in "
                        "--endpoints, or pass --no-standbys");
    struct ctl_probes probes =
        ctl_probes_run(ctl, ctl->args.endpoints, ctl->args.endpoint_count,
                       &(struct ctl_probe){ .method = &standby_method, .request = &request.base });
    bool ok = probes.items != NULL || ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    for (size_t i = 0; ok && i < probes.count; i++) {
        ok = standby_check(&probes.items[i], next, ret_error);
        if (ok)
            fprintf(ctl->out, "%s has the new key.\n", probes.items[i].name);
    }
    ctl_probes_done(&probes);
    return ok;
}

static bool recipients_replace(struct backup_keys *keys, const char *path,
                               const struct backup_keys *next, struct ctl_error *ret_error)
{
    memcpy(keys->recipients, next->recipients, sizeof next->recipients);
    keys->recipient_count = next->recipient_count;
    return path[0] == '\0' || key_files_replace(keys, path, ret_error);
}

static bool rotation_finish(struct rotation *r, struct ctl_error *ret_error)
{
    struct backup_keys next;
    FILE *out = r->ctl->out;
    if (!recipients_choose(r, &next, ret_error) || !standbys_check(r->ctl, &next, ret_error) ||
        !recipients_replace(&r->members, r->members_path, &next, ret_error) ||
        !recipients_replace(&r->standby, r->standby_path, &next, ret_error))
        return false;
    fprintf(out, "Copy %s to every member", r->members_path);
    if (r->standby_path[0] != '\0')
        fprintf(out, " and %s to every standby", r->standby_path);
    fputs(", and restart them in any order.\n"
          "Each node encrypts to the old keys until it is restarted.\n"
          "The signing key has not changed. If a member or standby was compromised, see\n"
          "\"Replace a compromised signing key\" in docs/backup.md.\n",
          out);
    return true;
}

static enum ctl_exit backup_rotate_keys_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct rotation rotation = { .ctl = ctl };
    bool finishes = ctl_flag_bool(&ctl->args, &finish_flag);
    bool ok = rotation_read(&rotation, &error) &&
              (finishes ? rotation_finish : rotation_begin)(&rotation, &error);
    if (ok) {
        output_bool(ctl->result, "is_finished", finishes);
        output_text(ctl->result, "keys_file", rotation.members_path);
        output_text(ctl->result, "standby_keys_file", rotation.standby_path);
    }
    explicit_bzero(&rotation, sizeof rotation);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_backup_rotate_keys_command = {
    .name = "backup rotate-keys",
    .arguments = "--keys <file> --recovery-key <file> [--standby-keys <file>] [--finish]",
    .summary = "Replaces the recovery key and the standbys' decryption key",
    .details = "The first run prints a new recovery key and adds a new key to --standby-keys.\n"
               "Restart the standbys with that file. Then run the command again with --finish,\n"
               "the new recovery key, and all standbys in --endpoints. It checks that they have\n"
               "the new key, and updates --keys and --standby-keys to encrypt to the new keys.\n"
               "Both files are changed in place. The signing key is not replaced.",
    .examples = "holdfastctl backup rotate-keys --keys members.keys --recovery-key recovery.key",
    .is_action = true,
    .run = backup_rotate_keys_run,
    .flags =
        CTL_COMMAND_FLAGS(&key_files_members_flag, &key_files_standby_flag, &recovery_key_flag,
                          &key_files_recipient_flag, &retire_flag, &finish_flag, &no_standbys_flag),
};
