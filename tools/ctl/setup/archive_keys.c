/* A deployment's backup keys. They rotate in the two steps of tools/ctl/backup/rotate_keys.c, but
 * the ledger says which keys are pending, so that an outdated file cannot bring back an old one. */
#include <stdlib.h>

#include "base/escape.h"
#include "tools/ctl/backup/key_files.h"
#include "tools/ctl/setup/deployment.h"

#define RECOVERY "operator/recovery.key"
#define MEMBERS  "operator/members.keys"
#define STANDBY  "operator/standby.keys"

static bool keys_parse(struct deployment *d, const char *origin, const char *text,
                       struct backup_keys *ret_keys)
{
    *ret_keys = (struct backup_keys){ 0 };
    for (const char *line; text && (line = str_next(&text, '\n')) != NULL;)
        if (!keys_add(ret_keys, str_of(slice_trim(slice_of_text(line)))))
            return error_set(d->error, "%.300s has an invalid key, or too many", origin);
    return true;
}

/* A file that is absent has no keys. */
static bool keys_get(struct deployment *d, const char *name, struct backup_keys *ret_keys)
{
    return keys_parse(d, files_path(&d->files, name), files_text(&d->files, name), ret_keys);
}

static bool keys_put(struct deployment *d, const char *name, const struct backup_keys *keys)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    bool ok = out && (keys->can_sign ? key_files_print(keys, out)
                                     : key_files_print_recovery_key(keys, "", out) > 0);
    ok = out && fclose(out) == 0 && ok;
    if (ok)
        files_put(&d->files, name, slice_of(text, size), 0600);
    free(text);
    return ok || error_set(d->error, "out of memory");
}

/* Returns the public key, or NULL. */
static const char *identity_add(struct deployment *d, struct backup_keys *keys)
{
    struct age_recipient recipient;
    struct ctl_error why;
    char *text = str_alloc(AGE_RECIPIENT_TEXT_BYTES);
    if (!key_files_add_identity(keys, &recipient, &why)) {
        *d->error = why.cause;
        return NULL;
    }
    age_recipient_format(&recipient, text);
    return text;
}

/* Whether the file has the secret key for this public one. */
static bool can_decrypt(struct deployment *d, const char *name, const char *public_key)
{
    struct backup_keys keys;
    struct age_recipient recipient;
    if (!keys_get(d, name, &keys) || !age_recipient_parse(public_key, &recipient))
        return false;
    keys.recipient_count = 0;
    return keys.identity_count > 0 &&
           keys_are_used(&keys, slice_of(recipient.key, sizeof recipient.key));
}

static const struct ledger_event *pending_of(const struct deployment *d)
{
    const struct ledger_event *e = ledger_find(d->ledger.first, LEDGER_ROTATING, NULL);
    return e && !ledger_find(e, LEDGER_ROTATED, NULL) ? e : NULL;
}

bool archive_keys_is_rotating(const struct deployment *d)
{
    return pending_of(d) != NULL;
}

static bool has_pending_keys(struct deployment *d)
{
    const struct ledger_event *e = pending_of(d);
    return e && can_decrypt(d, RECOVERY, e->fields[0]) && can_decrypt(d, STANDBY, e->fields[1]);
}

const char *archive_keys_add_obsolete(struct deployment *d, const char *list)
{
    const struct ledger_event *e = ledger_find(d->ledger.first, LEDGER_ROTATING, NULL);
    if (e && !can_decrypt(d, RECOVERY, e->fields[0]))
        list = str_join(list, ", ", "recovery.key");
    return e && !can_decrypt(d, STANDBY, e->fields[1]) ? str_join(list, ", ", "standby.keys")
                                                       : list;
}

static void identities_merge(struct backup_keys *to, const struct backup_keys *from)
{
    for (size_t i = 0; i < from->identity_count; i++) {
        const struct age_identity *one = &from->identities[i];
        if (!memmem(to->identities, to->identity_count * sizeof *one, one, sizeof *one) &&
            to->identity_count < CONTAINER_RECIPIENTS_MAX)
            to->identities[to->identity_count++] = *one;
    }
}

/* The standbys' key exists from the start, so that a later standby can read the whole backup. */
static bool identities_add(struct deployment *d, const struct backup_keys *members)
{
    struct backup_keys recovery, earlier, standby = *members;
    if (!keys_get(d, RECOVERY, &recovery) || !keys_get(d, STANDBY, &earlier))
        return false;
    identities_merge(&standby, &earlier);
    recovery.can_sign = false;
    if (recovery.signer_count < CONTAINER_RECIPIENTS_MAX)
        recovery.signers[recovery.signer_count++] = members->signers[0];
    const char *operators = identity_add(d, &recovery);
    const char *standbys = operators ? identity_add(d, &standby) : NULL;
    if (!standbys || !keys_put(d, RECOVERY, &recovery) || !keys_put(d, STANDBY, &standby))
        return false;
    ledger_add(&d->ledger, LEDGER_ROTATING, operators, standbys);
    return true;
}

static bool recipients_set(struct deployment *d, struct backup_keys *keys,
                           const struct ledger_event *rotation)
{
    keys->recipient_count = 0;
    return (rotation && keys_add(keys, rotation->fields[0]) &&
            keys_add(keys, rotation->fields[1]) && keys->recipient_count == 2) ||
           error_set(d->error, "the ledger lacks the backup's public keys");
}

static bool recipients_switch(struct deployment *d, struct backup_keys *members)
{
    struct backup_keys standby;
    if (!recipients_set(d, members, pending_of(d)) || !keys_get(d, STANDBY, &standby))
        return false;
    memcpy(standby.recipients, members->recipients, sizeof standby.recipients);
    standby.recipient_count = members->recipient_count;
    ledger_add(&d->ledger, LEDGER_ROTATED, NULL);
    return keys_put(d, STANDBY, &standby) && keys_put(d, MEMBERS, members);
}

bool archive_keys_create(struct deployment *d)
{
    struct backup_keys members = { .can_sign = true, .signer_count = 1 };
    if (!signing_key_make(&members.signing_key) ||
        !signing_key_signer(&members.signing_key, &members.signers[0]))
        return error_set(d->error, "cannot generate random numbers");
    deployment_note(d, "Generate the backup keys");
    deployment_advise(d, str_format("Keep a copy of %s in a safe place outside the cluster.\n"
                                    "Without its keys, nobody can read the backup.",
                                    d->files.dir));
    return identities_add(d, &members) && recipients_switch(d, &members);
}

static bool members_get(struct deployment *d, struct backup_keys *ret_members)
{
    return keys_get(d, MEMBERS, ret_members) &&
           (ret_members->can_sign ||
            error_set(d->error, "the cluster has no backup, or %.300s is missing",
                      files_path(&d->files, MEMBERS)));
}

/* The ledger has two public keys. With any other number, it gets them at the next rotation. */
bool archive_keys_adopt(struct deployment *d)
{
    struct backup_keys members;
    char texts[2][AGE_RECIPIENT_TEXT_BYTES];
    if (!members_get(d, &members))
        return false;
    if (members.recipient_count != 2)
        return true;
    age_recipient_format(&members.recipients[0], texts[0]);
    age_recipient_format(&members.recipients[1], texts[1]);
    bool is_standby_first = can_decrypt(d, STANDBY, texts[0]);
    ledger_add(&d->ledger, LEDGER_ROTATING, texts[is_standby_first], texts[!is_standby_first]);
    ledger_add(&d->ledger, LEDGER_ROTATED, nullptr);
    return true;
}

bool archive_keys_rotate(struct deployment *d)
{
    struct backup_keys members;
    bool is_complete = false;
    if (!members_get(d, &members))
        return false;
    for (size_t i = 0; i < members.recipient_count; i++) {
        char text[AGE_RECIPIENT_TEXT_BYTES];
        age_recipient_format(&members.recipients[i], text);
        is_complete |= can_decrypt(d, RECOVERY, text);
    }
    deployment_advise(
        d, str_format("Store %s wherever you keep the recovery key.\n%s\n"
                      "Then switch to the new keys:\n"
                      "    holdfastctl apply %s --finish backup-keys",
                      files_path(&d->files, RECOVERY),
                      is_complete ? "It includes the previous key."
                                  : "It lacks the previous key, so keep any copy of that too.",
                      SHELL_WORD(d->files.dir)));
    if (has_pending_keys(d)) { /* this may repeat an interrupted run */
        deployment_advise(
            d, "No keys were generated this time, because a rotation had begun already. If its\n"
               "keys may have leaked too, finish that rotation and begin another.");
        return true;
    }
    deployment_note(d, "Generate new decryption keys for the backup");
    return identities_add(d, &members);
}

bool archive_keys_finish(struct deployment *d)
{
    struct backup_keys members;
    if (!archive_keys_is_rotating(d))
        return true;
    if (!has_pending_keys(d))
        return error_set(
            d->error,
            "%.300s or standby.keys lacks its new key. Put it back, or start over with "
            "--rotate backup-keys",
            files_path(&d->files, RECOVERY));
    deployment_note(d, "Encrypt the backup to the new keys only");
    deployment_advise(d,
                      "The old keys still decrypt the old files until those are pruned. To have a\n"
                      "base backup that needs only the new ones, run `holdfastctl backup now`.");
    return members_get(d, &members) && recipients_switch(d, &members);
}

bool archive_keys_import(struct deployment *d, const char *text)
{
    struct backup_keys theirs, earlier;
    if (!keys_parse(d, DEPLOYMENT_KEYS_FILE, text, &theirs) || !keys_get(d, STANDBY, &earlier))
        return false;
    if (!theirs.can_sign)
        return error_set(d->error, "the machine's " DEPLOYMENT_KEYS_FILE " has no signing key");
    const struct ledger_event *begun = NULL, *finished = NULL;
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next) {
        begun = e->kind == LEDGER_ROTATING ? e : begun;
        finished = e->kind == LEDGER_ROTATED ? begun : finished;
    }
    if (!recipients_set(d, &theirs, finished))
        return false;
    struct backup_keys members = theirs;
    members.identity_count = 0;
    identities_merge(&earlier, &theirs);
    theirs.identity_count = 0;
    identities_merge(&theirs, &earlier);
    return keys_put(d, MEMBERS, &members) &&
           (theirs.identity_count == 0 || keys_put(d, STANDBY, &theirs));
}
