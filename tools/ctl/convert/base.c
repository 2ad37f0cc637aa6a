/* Converts a base backup, one file at a time. */
#include "backup/format/base.h"

#include <stdlib.h>

#include "backup/format/private.h"
#include "tools/ctl/convert/object.h"
#include "tools/ctl/convert/stream.h"

static bool file_convert(struct rc1_transfer *t, const char *manifest, struct base *base,
                         uint32_t number, struct rc1_stream *s)
{
    const struct object_path name = base_file_name(base, number);
    struct object_path old;
    struct rc1_object o;
    snprintf(old.text, sizeof old.text, "%.*s%s", (int)(strrchr(manifest, '/') - manifest),
             manifest, strrchr(name.text, '/'));
    bool ok = rc1_object_get(t, old.text, &o);
    if (ok && !rc1_stream_add(s, slice_of(o.content, o.size)))
        ok = s->out.has_overflowed ? error_set(&t->error, "out of memory")
                                   : rc1_damaged(t, old.text, "the file has an invalid chunk");
    ok = ok && rc1_object_put(t, name.text, o.head, buffer_slice(&s->out), &base->file_bytes);
    rc1_object_done(&o);
    return ok;
}

/* Updates the manifest. */
static bool files_convert(struct rc1_transfer *t, const struct rc1_name *name,
                          Holdfastpb__ArchiveBase *m)
{
    struct base base = { .snapshot_id = m->snapshot_id, .pos.index = m->index };
    struct rc1_stream s;
    if (!timeline_id_of(m->cluster_id, m->timeline, &base.timeline) ||
        strcmp(path_base_manifest(&base.timeline, m->index).text, name->converted.text) != 0)
        return rc1_damaged(t, name->old.text, "the file is a copy of another manifest");
    rc1_stream_init(&s, m->snapshot_id);
    bool ok = true;
    for (uint32_t number = 0; ok && number < m->file_count; number++)
        ok = file_convert(t, name->old.text, &base, number, &s);
    ok = ok && (rc1_stream_is_complete(&s) ||
                rc1_damaged(t, name->old.text, "the base backup is truncated"));
    m->row_bytes = s.row_bytes;
    m->file_bytes = base.file_bytes;
    free(m->private_state_hash.data);
    m->private_state_hash = (ProtobufCBinaryData){};
    ok = ok && (private_hash_pack(t->options->keys, s.state_hash, &m->private_state_hash) ||
                error_set(&t->error, "out of memory"));
    rc1_stream_done(&s);
    return ok;
}

bool rc1_base_convert(struct rc1_transfer *t, const struct rc1_name *manifest)
{
    struct rc1_object o;
    bool ok = rc1_object_get(t, manifest->old.text, &o) &&
              (o.head->object_case == HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_MANIFEST ||
               rc1_damaged(t, manifest->old.text, "the file is not a manifest")) &&
              files_convert(t, manifest, o.head->manifest) &&
              rc1_object_put(t, manifest->converted.text, o.head, (struct slice){}, nullptr);
    rc1_object_done(&o);
    return ok;
}
