#include "storage/snapshot/etcd_file.h"

#include "base/bytes.h"
#include "storage/snapshot/trailer.h"

enum {
    SECTOR_BYTES = 512,
    REVISION_BYTES = 17,
};

const char *const etcd_file_buckets[ETCD_BUCKET_COUNT] = {
    "alarm", "auth",  "authRoles", "authUsers",       "cluster",
    "key",   "lease", "members",   "members_removed", "meta",
};

static uint64_t number_of(struct slice value)
{
    return value.size == sizeof(uint64_t) ? get_be64(value.data) : 0;
}

static int64_t revision_of(struct slice value)
{
    uint64_t revision = value.size >= REVISION_BYTES ? get_be64(value.data) : 0;
    return revision <= INT64_MAX ? (int64_t)revision : 0;
}

static void meta_row_parse(struct etcd_file *file, struct slice key, struct slice value)
{
    if (slice_is_text(key, "consistent_index"))
        file->applied_index = number_of(value);
    else if (slice_is_text(key, "term"))
        file->applied_term = number_of(value);
    else if (slice_is_text(key, "finishedCompactRev"))
        file->compacted_revision = revision_of(value);
    else if (slice_is_text(key, "scheduledCompactRev"))
        file->compact_revision = revision_of(value);
    else if (slice_is_text(key, "storageVersion") && value.size < ETCD_VERSION_BYTES)
        memcpy(file->storage_version, value.data, value.size);
}

static enum bolt_err meta_load(struct etcd_file *file)
{
    struct bolt_walk walk;
    bool found;
    enum bolt_err err = bolt_walk_open(&walk, &file->bolt, "meta", &found);
    if (err == BOLT_OK && !found)
        err = BOLT_E_FOREIGN; /* another program's database */
    while (err == BOLT_OK && found) {
        struct slice key;
        struct slice value;
        err = bolt_walk_next(&walk, &key, &value, &found);
        if (err == BOLT_OK && found)
            meta_row_parse(file, key, value);
    }
    bolt_walk_close(&walk);
    if (file->compact_revision < file->compacted_revision)
        file->compact_revision = file->compacted_revision;
    return err;
}

enum bolt_err etcd_file_open(struct etcd_file *file, struct io *io, int fd)
{
    *file = (struct etcd_file){ .file_bytes = 0 };
    int64_t size = io->ops->file_size(io, fd);
    if (size < 0)
        return FAIL(&file->bolt.error, BOLT_E_IO, "%s", strerror((int)-size));
    uint64_t file_bytes = (uint64_t)size;
    uint64_t hash_bytes = file_bytes % SECTOR_BYTES == ETCD_SHA256_BYTES ? ETCD_SHA256_BYTES : 0;
    enum bolt_err err = bolt_file_open(&file->bolt, io, fd, file_bytes - hash_bytes);
    file->file_bytes = file_bytes;
    return err == BOLT_OK ? meta_load(file) : err;
}

enum bolt_err etcd_walk_open(struct etcd_walk *walk, struct etcd_file *file)
{
    bool found;
    walk->change = (struct kv_revision){ 0 };
    walk->revision = 0;
    walk->read_bytes = 0;
    enum bolt_err err = bolt_walk_open(&walk->rows, &file->bolt, "key", &found);
    return err == BOLT_OK && !found ? BOLT_E_FOREIGN : err;
}

/* A put and a delete at the same revision would have distinct row keys. Only a forged file has
 * both, and consumers need strictly ascending revisions. */
static bool change_is_new(struct etcd_walk *walk, const struct kv_record *record)
{
    const struct kv_revision last = walk->change;
    walk->change = record->mod;
    return record->mod.main != last.main || record->mod.sub != last.sub;
}

enum bolt_err etcd_walk_next(struct etcd_walk *walk, struct kv_record *ret_record, bool *ret_found)
{
    enum etcd_row_kind kind;
    do {
        enum bolt_err err =
            bolt_walk_next(&walk->rows, &walk->row_key, &walk->row_value, ret_found);
        if (err != BOLT_OK || !*ret_found)
            return err;
        kind = etcd_row_parse(walk->row_key, walk->row_value, ret_record);
        walk->read_bytes += walk->row_key.size + walk->row_value.size;
        if (kind != ETCD_ROW_BAD)
            walk->revision = ret_record->mod.main;
    } while (kind == ETCD_ROW_BUMP);
    if (kind == ETCD_ROW_CHANGE && change_is_new(walk, ret_record))
        return BOLT_OK;
    const struct bolt_frame *leaf = &walk->rows.frames[walk->rows.depth - 1];
    struct bolt_file *file = walk->rows.file;
    return FAIL(&file->error, BOLT_E_DAMAGED, "element %u of page %llu is not a valid key change",
                leaf->next - 1, (unsigned long long)leaf->page);
}

void etcd_walk_close(struct etcd_walk *walk)
{
    bolt_walk_close(&walk->rows);
}

/* The newest change may have been compacted away, so consider the compact revision too. A new etcd
 * cluster is at revision 1. */
int64_t etcd_file_revision(const struct etcd_file *file, const struct etcd_walk *walk)
{
    int64_t revision = walk->revision > 1 ? walk->revision : 1;
    return revision > file->compact_revision ? revision : file->compact_revision;
}
