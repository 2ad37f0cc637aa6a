/* Converts the log files and the records of an archive.
 *
 * The state hashes in them cover the old cluster hash, and become unknown. The checksums that chain
 * the segments do not cover the payloads, and stay valid. */
#include <stdlib.h>

#include "backup/format/bundle.h"
#include "backup/format/private.h"
#include "backup/format/tar.h"
#include "tools/ctl/convert/object.h"
#include "tools/ctl/convert/state.h"

constexpr size_t SEGMENT_TRAILER_BYTES = 16; /* two state hashes */

/* ---- the log ---- */

/* Replaces the object's content, and updates its header. */
static bool entries_convert(struct rc1_transfer *t, const char *name, struct rc1_object *o)
{
    static const uint8_t unknown_hashes[SEGMENT_TRAILER_BYTES];
    if (o->head->object_case != HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_SEGMENT ||
        o->size < SEGMENT_TRAILER_BYTES)
        return rc1_damaged(t, name, "the file is not a log segment");
    struct buffer out = buffer_growable(OBJECT_CONTENT_BYTES_MAX);
    struct slice rest = slice_of(o->content, o->size - SEGMENT_TRAILER_BYTES);
    struct rc1_entry entry;
    while (rest.size > 0 && rc1_entry_convert(rest, &out, &entry))
        rest = slice_of(rest.data + entry.size, rest.size - entry.size);
    o->head->segment->entry_bytes = out.size;
    bool has_memory = buffer_add(&out, slice_of(unknown_hashes, sizeof unknown_hashes));
    free(o->content);
    o->content = out.data;
    o->size = out.size;
    if (!has_memory)
        return error_set(&t->error, "out of memory");
    return rest.size == 0 || rc1_damaged(t, name, "the file has an invalid entry");
}

static bool segment_convert(struct rc1_transfer *t, const struct rc1_name *name)
{
    struct rc1_object o;
    bool ok = rc1_object_get(t, name->old.text, &o) && entries_convert(t, name->old.text, &o) &&
              rc1_object_put(t, name->converted.text, o.head, slice_of(o.content, o.size), nullptr);
    rc1_object_done(&o);
    return ok;
}

static bool bundle_put(struct rc1_transfer *t, struct bundle *bundle)
{
    const struct path_log log = { bundle->all.first_index, bundle->all.last.index };
    bool ok =
        (bundle_end(bundle) || error_set(&t->error, "out of memory")) &&
        rc1_file_put(t, path_log(&bundle->all.timeline, log).text, buffer_slice(&bundle->file));
    bundle_done(bundle);
    *bundle = (struct bundle){};
    return ok;
}

/* Converted entries may be larger, so a full bundle may become two. */
static bool part_convert(struct rc1_transfer *t, const char *name, struct slice part,
                         struct bundle *bundle)
{
    struct rc1_object o;
    struct segment segment;
    uint8_t *file = nullptr;
    size_t size = 0;
    bool ok = rc1_object_unpack(t, name, part, &o) && entries_convert(t, name, &o);
    if (ok && !object_pack(t->options->keys, o.head, &(struct slice){ o.content, o.size }, 1, &file,
                           &size))
        ok = error_set(&t->error, "out of memory");
    rc1_object_done(&o);
    if (ok && segment_peek(t->options->keys, slice_of(file, size), &segment) != CONTAINER_OK)
        ok = rc1_damaged(t, name, "the file has an invalid segment");
    if (ok && bundle->count > 0 && !bundle_fits(bundle, &segment))
        ok = bundle_put(t, bundle);
    if (ok && !bundle_add(bundle, &segment, slice_of(file, size)))
        ok = error_set(&t->error, "out of memory");
    free(file);
    return ok;
}

static bool bundle_convert(struct rc1_transfer *t, const struct rc1_name *name)
{
    struct bundle bundle = {};
    uint8_t *file;
    size_t size;
    if (!rc1_file_get(t, name->old.text, &file, &size))
        return false;
    struct slice rest = slice_of(file, size);
    bool ok = true;
    for (struct slice part; ok;) {
        enum tar_found found = tar_next(&rest, &part);
        if (found == TAR_END)
            break;
        ok = found == TAR_FILE ? part_convert(t, name->old.text, part, &bundle)
                               : rc1_damaged(t, name->old.text, "the file is damaged");
    }
    /* A restore could use the segments before the damage, so those are kept. */
    bool is_kept = ok || (t->is_damaged && t->options->skips_damaged);
    if (is_kept && bundle.count > 0 && !bundle_put(t, &bundle))
        ok = t->is_damaged = false;
    bundle_done(&bundle);
    free(file);
    return ok;
}

/* ---- the other objects ---- */

static bool header_convert(struct rc1_transfer *t, const struct rc1_name *name)
{
    struct rc1_object o;
    bool ok = rc1_object_get(t, name->old.text, &o);
    if (ok && o.head->object_case == HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_TIMELINE) {
        ProtobufCBinaryData *hash = &o.head->timeline->private_parent_hash;
        free(hash->data);
        *hash = (ProtobufCBinaryData){};
        ok = private_hash_pack(t->options->keys, 0, hash) || error_set(&t->error, "out of memory");
    }
    ok = ok && rc1_object_put(t, name->converted.text, o.head, (struct slice){}, nullptr);
    rc1_object_done(&o);
    return ok;
}

static bool text_copy(struct rc1_transfer *t, const struct rc1_name *name)
{
    uint8_t *file;
    size_t size;
    if (!rc1_file_get(t, name->old.text, &file, &size))
        return false;
    bool ok = rc1_file_put(t, name->converted.text, slice_of(file, size));
    free(file);
    return ok;
}

bool rc1_convert(struct rc1_transfer *t, const struct rc1_name *name)
{
    switch (name->kind) {
    case RC1_SEGMENT:
        return segment_convert(t, name);
    case RC1_BUNDLE:
        return bundle_convert(t, name);
    case RC1_BASE:
        return rc1_base_convert(t, name);
    case RC1_TEXT:
        return text_copy(t, name);
    case RC1_RECORD:
    case RC1_HEARTBEAT:
    case RC1_HEADER:
    case RC1_WITNESS:
        return header_convert(t, name);
    case RC1_OTHER:
        break;
    }
    return true;
}
