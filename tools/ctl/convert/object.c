/* Reads the backup files of the old repository, and writes those of the new one. */
#include "tools/ctl/convert/object.h"

#include <stdlib.h>

#include "backup/format/age_header.h"
#include "backup/format/container_format.h"

constexpr uint32_t OLD_CONTAINER_FORMAT = 2;

bool rc1_damaged(struct rc1_transfer *t, const char *name, const char *what)
{
    t->is_damaged = true;
    return error_set(&t->error, "%s: %s", name, what);
}

/* ---- files ---- */

bool rc1_file_get(struct rc1_transfer *t, const char *name, uint8_t **ret_bytes, size_t *ret_size)
{
    enum repository_err err = repository_get_whole(
        t->from, name, OBJECT_STORED_BYTES(OBJECT_CONTENT_BYTES_MAX), ret_bytes, ret_size);
    t->is_damaged = err == REPOSITORY_E_ABSENT || err == REPOSITORY_E_TOO_LARGE;
    return err == REPOSITORY_OK || error_set(&t->error, "%s", repository_error(t->from));
}

bool rc1_file_put(struct rc1_transfer *t, const char *name, struct slice bytes)
{
    enum repository_err err = repository_create(t->to, name, bytes);
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS ||
           error_set(&t->error, "%s", repository_error(t->to));
}

/* ---- reading ---- */

static bool is_encrypted(struct slice file)
{
    return slice_has_prefix(file, slice_of_text(AGE_MAGIC));
}

/* Returns zeros if the file is not signed. */
static struct signer signer_of(struct slice file)
{
    uint8_t *stanza = nullptr;
    size_t size;
    struct slice header;
    struct signer signer;
    if (is_encrypted(file) &&
        age_header_find(file, CONTAINER_STANZA_TYPE, &stanza, &size) == AGE_OK)
        file = slice_of(stanza, size);
    if (container_preamble_parse(file, OLD_CONTAINER_FORMAT, &header, &signer) != CONTAINER_OK)
        signer = (struct signer){};
    free(stanza);
    return signer;
}

static bool keys_check(struct rc1_transfer *t, struct slice file, struct rc1_object *object)
{
    const struct backup_keys *keys = t->options->keys;
    const struct signer signer = signer_of(file);
    struct signer own;
    bool is_signed = memcmp(&signer, &(struct signer){}, sizeof signer) != 0;
    object->has_own_signer = keys->can_sign && signing_key_signer(&keys->signing_key, &own) &&
                             memcmp(&signer, &own, sizeof own) == 0;
    if ((is_signed && !keys->can_sign) || (is_encrypted(file) && keys->recipient_count == 0))
        return error_set(&t->error, "the old repository is signed or encrypted; pass the members' "
                                    "key file as --backup-keys, and the recovery key as --keys");
    return true;
}

static bool on_read(void *owner, uint64_t offset, uint8_t *to, size_t size)
{
    const struct slice *file = owner;
    if (offset > file->size || size > file->size - offset)
        return false;
    memcpy(to, file->data + offset, size);
    return true;
}

static enum container_err contents_read(struct container_reader *reader, struct rc1_object *object)
{
    struct slice header = container_header(reader);
    uint64_t size = container_content_bytes(reader);
    object->head = holdfastpb__archive_object__unpack(nullptr, header.size, header.data);
    if (!object->head || size > OBJECT_CONTENT_BYTES_MAX)
        return CONTAINER_E_DAMAGED;
    object->content = malloc(size + 1);
    return object->content ? container_read(reader, 0, object->content, size, &object->size)
                           : CONTAINER_E_NOMEM;
}

static bool read_failed(struct rc1_transfer *t, const char *name, enum container_err err)
{
    if (err == CONTAINER_E_NOMEM)
        return error_set(&t->error, "out of memory");
    if (err == CONTAINER_E_NO_KEY)
        return error_set(&t->error, "%s: %s; pass the recovery key as --keys", name,
                         container_strerror(err));
    if (err == CONTAINER_E_VERSION || err == CONTAINER_E_OLDER)
        return rc1_damaged(t, name, RC1_FOREIGN_TEXT);
    rc1_damaged(t, name, container_strerror(err));
    if (err == CONTAINER_E_SIGNER || err == CONTAINER_E_UNSIGNED)
        error_append(&t->error, "; check the keys, or see --only and --allow-unverified");
    return false;
}

bool rc1_object_unpack(struct rc1_transfer *t, const char *name, struct slice file,
                       struct rc1_object *ret_object)
{
    const struct backup_keys *keys = t->options->keys;
    const struct container_keys accepted = {
        .identities = keys->identities,
        .identity_count = keys->identity_count,
        .signers = keys->signers,
        .signer_count = t->options->allows_unverified ? 0 : keys->signer_count,
        .format = OLD_CONTAINER_FORMAT,
    };
    const struct container_source source = { .bytes = file.size, .read = on_read, .owner = &file };
    struct container_reader *reader = nullptr;
    *ret_object = (struct rc1_object){};
    if (!keys_check(t, file, ret_object))
        return false;
    enum container_err err = container_reader_open(&reader, &source, &accepted);
    if (err == CONTAINER_OK)
        err = contents_read(reader, ret_object);
    container_reader_close(reader);
    return err == CONTAINER_OK || read_failed(t, name, err);
}

bool rc1_object_get(struct rc1_transfer *t, const char *name, struct rc1_object *ret_object)
{
    uint8_t *file;
    size_t size;
    *ret_object = (struct rc1_object){};
    if (!rc1_file_get(t, name, &file, &size))
        return false;
    bool ok = rc1_object_unpack(t, name, slice_of(file, size), ret_object);
    free(file);
    return ok;
}

void rc1_object_done(struct rc1_object *object)
{
    object_header_free(object->head);
    free(object->content);
    *object = (struct rc1_object){};
}

/* ---- writing ---- */

/* Leaves out the private fields, whose encryption is randomized. */
static struct slice identity_of(const Holdfastpb__ArchiveObject *head,
                                uint8_t bytes[CONTAINER_HEADER_BYTES_MAX])
{
    Holdfastpb__ArchiveObject all = *head;
    Holdfastpb__ArchiveTimeline timeline;
    Holdfastpb__ArchiveBase manifest;
    if (head->object_case == HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_TIMELINE) {
        timeline = *head->timeline;
        timeline.private_parent_hash.len = 0;
        all.timeline = &timeline;
    } else if (head->object_case == HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_MANIFEST) {
        manifest = *head->manifest;
        manifest.private_state_hash.len = 0;
        all.manifest = &manifest;
    }
    bool fits = holdfastpb__archive_object__get_packed_size(&all) <= CONTAINER_HEADER_BYTES_MAX;
    return slice_of(bytes, fits ? holdfastpb__archive_object__pack(&all, bytes) : 0);
}

bool rc1_object_find(struct rc1_transfer *t, const char *name,
                     const Holdfastpb__ArchiveObject *head, uint64_t *ret_bytes)
{
    uint8_t prefix[CONTAINER_PREFIX_BYTES];
    uint8_t identities[2][CONTAINER_HEADER_BYTES_MAX];
    struct repository_got got = {};
    Holdfastpb__ArchiveObject *found = nullptr;
    enum repository_err err = repository_get(t->to, name, 0, prefix, sizeof prefix, &got);
    *ret_bytes = err == REPOSITORY_OK ? got.total : 0;
    if (err != REPOSITORY_OK)
        return err == REPOSITORY_E_ABSENT || error_set(&t->error, "%s", repository_error(t->to));
    bool is_same = object_header(t->options->keys, slice_of(prefix, got.size), head->object_case,
                                 &found) == CONTAINER_OK &&
                   slice_equal(identity_of(head, identities[0]), identity_of(found, identities[1]));
    object_header_free(found);
    return is_same || error_set(&t->error,
                                "the new repository has a different %s, so it holds other data; "
                                "convert into an empty directory or prefix",
                                name);
}

bool rc1_object_put(struct rc1_transfer *t, const char *name, const Holdfastpb__ArchiveObject *head,
                    struct slice content, uint64_t *bytes)
{
    uint64_t stored;
    if (!rc1_object_find(t, name, head, &stored))
        return false;
    if (stored == 0) {
        uint8_t *file;
        size_t size;
        if (!object_pack(t->options->keys, head, &content, content.size > 0, &file, &size))
            return error_set(&t->error, "out of memory");
        bool ok = rc1_file_put(t, name, slice_of(file, size));
        free(file);
        if (!ok)
            return false;
        stored = size;
    }
    if (bytes)
        *bytes += stored;
    return true;
}
