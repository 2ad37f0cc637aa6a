/* The files in files/, which every machine gets, and their versions in the ledger.
 *
 * The ledger is public, and a secret may be short enough to guess, so its digests are keyed. The
 * key is a secret like the files, and is recorded as if it were one of them. */
#include <openssl/hmac.h>
#include <sys/random.h>

#include "tools/ctl/setup/deployment.h"

#define KEY_PATH "operator/" DEPLOYMENT_DIGEST_KEY_FILE

/* ---- reading ---- */

/* Returns the first secret key in a file of AWS profiles, or else the whole file. */
static const char *secret_of(const char *text)
{
    const char *at = strstr(text, "aws_secret_access_key");
    at = at ? strchr(at, '=') : nullptr;
    return str_of(slice_trim(at ? slice_of(at + 1, strcspn(at + 1, "\n")) : slice_of_text(text)));
}

/* The right to delete backups must not reach a machine, under whatever name. */
static bool pruner_check(struct deployment *d)
{
    const char *own = secret_of(files_text(&d->files, "operator/" DEPLOYMENT_PRUNER_FILE) ?: "");
    for (const char *rest = d->shared_files, *name; (name = str_next(&rest, ',')) != nullptr;) {
        const char *path = str_format("files/%s", name);
        if (str_equal(name, DEPLOYMENT_PRUNER_FILE) ||
            (own[0] != '\0' && strstr(files_text(&d->files, path), own)))
            return error_set(d->error,
                             "%.300s has the pruner's credentials, which every machine would get. "
                             "Keep them only in %.300s, and give the members their own",
                             files_path(&d->files, path),
                             files_path(&d->files, "operator/" DEPLOYMENT_PRUNER_FILE));
    }
    return true;
}

bool shared_files_read(struct deployment *d)
{
    static const char reserved[] =
        LEDGER_FILE "," DESCRIPTION_FILE "," CONTEXT_FILE "," CONTEXT_NODE_FILE
                    "," DEPLOYMENT_TLS_FILES "," DEPLOYMENT_KEYS_FILE "," DEPLOYMENT_OVERRIDE_FILE
                    "," DEPLOYMENT_DIGEST_KEY_FILE "," DEPLOYMENT_ROLLOUT_FILE;
    d->shared_files = files_list(&d->files, "files");
    for (const char *rest = d->shared_files, *name; (name = str_next(&rest, ',')) != nullptr;)
        if (!str_is_word(name) || str_list_has(reserved, name) ||
            !files_text(&d->files, str_format("files/%s", name)))
            return error_set(d->error,
                             "%.300s cannot be copied to the machines: it must be a readable file "
                             "whose name has only letters, digits and -_. and is not reserved",
                             files_path(&d->files, str_format("files/%s", name)));
    return pruner_check(d);
}

/* ---- versions ---- */

static const char *digest_of(struct slice key, struct slice contents)
{
    constexpr size_t KEPT_BYTES = 16;
    uint8_t digest[EVP_MAX_MD_SIZE];
    bool is_made = HMAC(EVP_sha256(), key.data ?: (const uint8_t *)"", (int)key.size, contents.data,
                        contents.size, digest, nullptr);
    ASSERT(is_made);
    return str_hex(slice_of(digest, KEPT_BYTES));
}

enum file_version shared_files_version(const struct ledger *l, struct slice key, const char *name,
                                       struct slice contents)
{
    const char *key_name = DEPLOYMENT_DIGEST_KEY_FILE;
    const struct ledger_event *keyed = ledger_find(l->first, LEDGER_FILE_VERSION, key_name);
    const struct ledger_event *last = ledger_find(keyed, LEDGER_FILE_VERSION, name);
    if (!last || !str_equal(keyed->fields[1], digest_of(key, key)))
        return VERSION_UNRECORDED;
    const struct ledger_event *found =
        contents.data ? ledger_find(keyed, LEDGER_FILE_VERSION, name, digest_of(key, contents))
                      : nullptr;
    return found == last ? VERSION_CURRENT : found ? VERSION_EARLIER : VERSION_OTHER;
}

static bool key_ensure(struct deployment *d)
{
    struct slice key = files_get(&d->files, KEY_PATH);
    uint8_t bytes[32];
    if (shared_files_version(&d->ledger, key, DEPLOYMENT_DIGEST_KEY_FILE, key) == VERSION_CURRENT)
        return true;
    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes)
        return error_set(d->error, "cannot generate random numbers");
    key = slice_of_text(str_format("%s\n", str_hex(slice_of(bytes, sizeof bytes))));
    files_put(&d->files, KEY_PATH, key, 0600);
    ledger_add(&d->ledger, LEDGER_FILE_VERSION, DEPLOYMENT_DIGEST_KEY_FILE, digest_of(key, key));
    return true;
}

static void edit_note(struct deployment *d, const char *action, const char *name)
{
    const char *note = str_format("%s files/%s", action, name);
    if (!str_has_line(d->notes, note))
        deployment_note(d, note);
    d->is_edited = true;
}

bool shared_files_record(struct deployment *d)
{
    const struct ledger_event *applied = ledger_find(d->ledger.first, LEDGER_APPLIED, nullptr);
    const char *before = applied ? applied->fields[2] : "";
    for (const char *rest = before, *name; (name = str_next(&rest, ',')) != nullptr;)
        if (!str_list_has(d->shared_files, name))
            edit_note(d, "Stop distributing", name);
    if (d->shared_files[0] != '\0' && !key_ensure(d))
        return false;
    for (const char *rest = d->shared_files, *name; (name = str_next(&rest, ',')) != nullptr;) {
        struct slice key = files_get(&d->files, KEY_PATH);
        struct slice contents = files_get(&d->files, str_format("files/%s", name));
        enum file_version version = shared_files_version(&d->ledger, key, name, contents);
        if (!str_list_has(before, name))
            edit_note(d, "Distribute", name);
        else if (version == VERSION_OTHER)
            edit_note(d, "Distribute a new version of", name);
        else if (version == VERSION_EARLIER)
            edit_note(d, "Go back to an earlier version of", name);
        if (version != VERSION_CURRENT)
            ledger_add(&d->ledger, LEDGER_FILE_VERSION, name, digest_of(key, contents));
    }
    return true;
}
