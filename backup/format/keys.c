#include "backup/format/keys.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "backup/format/bech32.h"
#include "base/bom.h"

#define SIGNER_PREFIX      "holdfast"
#define SIGNING_KEY_PREFIX "HOLDFAST-SECRET-KEY-"

void signer_format(const struct signer *signer, char ret_text[KEYS_TEXT_BYTES])
{
    bech32_format(SIGNER_PREFIX, signer->key, ret_text);
}

void signing_key_format(const struct signing_key *key, char ret_text[KEYS_TEXT_BYTES])
{
    bech32_format(SIGNING_KEY_PREFIX, key->secret, ret_text);
}

/* ---- lines ---- */

static bool signer_add(struct backup_keys *keys, const char *text)
{
    return keys->signer_count < CONTAINER_RECIPIENTS_MAX &&
           bech32_parse(SIGNER_PREFIX, text, keys->signers[keys->signer_count++].key);
}

bool keys_add(struct backup_keys *keys, const char *line)
{
    line += bom_bytes(slice_of_text(line)); /* key files may be concatenated */
    if (text_has_prefix(line, "# " SIGNER_PREFIX "1"))
        return signer_add(keys, line + 2);
    if (line[0] == '#' || line[0] == '\0')
        return true;
    if (text_has_prefix(line, SIGNER_PREFIX "1"))
        return signer_add(keys, line);
    if (text_has_prefix(line, "age1"))
        return keys->recipient_count < CONTAINER_RECIPIENTS_MAX &&
               age_recipient_parse(line, &keys->recipients[keys->recipient_count++]);
    if (text_has_prefix(line, "AGE-SECRET-KEY-1"))
        return keys->identity_count < CONTAINER_RECIPIENTS_MAX &&
               age_identity_parse(line, &keys->identities[keys->identity_count++]);
    if (keys->can_sign || keys->signer_count == CONTAINER_RECIPIENTS_MAX ||
        !bech32_parse(SIGNING_KEY_PREFIX, line, keys->signing_key.secret))
        return false;
    keys->can_sign = true;
    return signing_key_signer(&keys->signing_key, &keys->signers[keys->signer_count++]);
}

/* ---- files ---- */

static bool lines_read(struct backup_keys *keys, FILE *file, const char *path, struct error *error)
{
    char *line = NULL;
    size_t capacity = 0;
    bool ok = true;
    for (int number = 1; ok && getline(&line, &capacity, file) >= 0; number++) {
        for (size_t size = strlen(line); size > 0 && isspace((unsigned char)line[size - 1]); size--)
            line[size - 1] = '\0';
        ok = keys_add(keys, line) ||
             error_set(error, "line %d of %.300s is not a valid key, or there are too many keys",
                       number, path);
    }
    if (line != NULL)
        explicit_bzero(line, capacity);
    free(line);
    return ok;
}

bool keys_read(struct backup_keys *keys, const char *path, struct error *error)
{
    struct stat st;
    if (strcmp(path, "-") == 0)
        return lines_read(keys, stdin, "standard input", error);
    FILE *file = fopen(path, "re");
    if (file == NULL || fstat(fileno(file), &st) != 0) {
        error_set(error, "cannot read the keys in %.300s: %s", path, strerror(errno));
        if (file != NULL)
            fclose(file);
        return false;
    }
    bool ok = lines_read(keys, file, path, error);
    fclose(file);
    if (ok && (keys->can_sign || keys->identity_count > 0) && (st.st_mode & S_IROTH) != 0)
        return error_set(
            error, "%.300s contains secret keys and is world-readable: run chmod 600 on it", path);
    return ok;
}

static bool has_recipient(struct slice all, const struct age_recipient *one)
{
    for (size_t at = 0; at + sizeof one->key <= all.size; at += sizeof one->key)
        if (memcmp(all.data + at, one->key, sizeof one->key) == 0)
            return true;
    return false;
}

/* One decryption key is enough, since a file keeps its old ones after a rotation. */
bool keys_are_used(const struct backup_keys *keys, struct slice recipients)
{
    struct age_recipient own;
    for (size_t i = 0; i < keys->recipient_count; i++)
        if (!has_recipient(recipients, &keys->recipients[i]))
            return false;
    for (size_t i = 0; i < keys->identity_count; i++)
        if (age_identity_recipient(&keys->identities[i], &own) && has_recipient(recipients, &own))
            return true;
    return keys->identity_count == 0;
}
