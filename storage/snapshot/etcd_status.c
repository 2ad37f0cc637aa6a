#include "storage/snapshot/etcd_status.h"

#include "base/bytes.h"
#include "base/map.h"
#include "storage/snapshot/crc32c.h"

/* ---- all buckets ---- */

/* Hashes one bucket: its name, then its keys and values. */
static enum bolt_err bucket_hash(struct etcd_file *file, const char *name, uint32_t *hash)
{
    struct bolt_walk walk;
    bool found;
    enum bolt_err err = bolt_walk_open(&walk, &file->bolt, name, &found);
    if (err == BOLT_OK && found)
        *hash = crc32c(*hash, slice_of_text(name));
    while (err == BOLT_OK && found) {
        struct slice key;
        struct slice value;
        err = bolt_walk_next(&walk, &key, &value, &found);
        if (err == BOLT_OK && found)
            *hash = crc32c(crc32c(*hash, key), value);
    }
    bolt_walk_close(&walk);
    return err;
}

/* Returns a change's effect on the number of live keys. Compacted history keeps only each key's
 * newest version, so there a put creates the key whatever its version, and a tombstone deletes
 * nothing. */
static int key_count_delta(const struct etcd_file *file, const struct kv_record *record)
{
    if (record->mod.main <= file->compacted_revision)
        return !record->tombstone;
    return record->tombstone ? -1 : record->version == 1;
}

static enum bolt_err keys_count(struct etcd_file *file, struct etcd_status *status)
{
    struct etcd_walk walk;
    int64_t count = 0;
    bool found = true;
    enum bolt_err err = etcd_walk_open(&walk, file);
    while (err == BOLT_OK && found) {
        struct kv_record record;
        err = etcd_walk_next(&walk, &record, &found);
        if (err == BOLT_OK && found)
            count += key_count_delta(file, &record);
    }
    status->key_count = count > 0 ? (uint64_t)count : 0;
    status->revision = etcd_file_revision(file, &walk);
    etcd_walk_close(&walk);
    return err;
}

enum bolt_err etcd_status_read(struct etcd_file *file, struct etcd_status *ret_status)
{
    *ret_status =
        (struct etcd_status){ .size_bytes = file->bolt.page_count * file->bolt.page_bytes };
    memcpy(ret_status->version, file->storage_version, sizeof ret_status->version);
    enum bolt_err err = BOLT_OK;
    for (size_t i = 0; i < ETCD_BUCKET_COUNT && err == BOLT_OK; i++)
        err = bucket_hash(file, etcd_file_buckets[i], &ret_status->hash);
    return err == BOLT_OK ? keys_count(file, ret_status) : err;
}

/* ---- the history ---- */

/* etcd hashes all changes after the last compaction, but of the earlier ones only those that a
 * compaction at the requested revision would keep. Members thus get the same hash however far their
 * compactions have progressed. (If no key is live at that revision, all changes are hashed.) */
struct kept {
    struct map revisions; /* key hash -> revision, stored in place of a pointer */
    int64_t key_count;    /* number of live keys */
};

static void *value_of(const struct kv_record *record)
{
    return (void *)(uintptr_t)record->mod.main;
}

/* Returns false if out of memory. */
static bool kept_update(struct kept *kept, const struct etcd_file *file,
                        const struct kv_record *record)
{
    uint64_t key = map_key_of(&kept->revisions, record->key);
    kept->key_count += key_count_delta(file, record);
    if (record->mod.main <= file->compact_revision && !record->tombstone)
        return map_put(&kept->revisions, key, value_of(record));
    map_remove(&kept->revisions, key);
    return true;
}

static bool is_hashed(const struct kept *kept, const struct etcd_file *file,
                      const struct kv_record *record)
{
    if (record->mod.main > file->compact_revision)
        return true;
    if (record->tombstone && record->mod.main == file->compact_revision)
        return false;
    return kept->key_count == 0 ||
           map_get(&kept->revisions, map_key_of(&kept->revisions, record->key)) == value_of(record);
}

/* Two passes: the first finds what is kept, the second hashes it. */
static enum bolt_err history_pass(struct etcd_file *file, struct kept *kept, bool hashes,
                                  struct etcd_hash_kv *hash)
{
    struct etcd_walk walk;
    bool found = true;
    bool has_memory = true;
    enum bolt_err err = etcd_walk_open(&walk, file);
    while (err == BOLT_OK && found && has_memory) {
        struct kv_record record;
        err = etcd_walk_next(&walk, &record, &found);
        if (err != BOLT_OK || !found || (hash->revision != 0 && record.mod.main > hash->revision))
            break;
        if (!hashes)
            has_memory = kept_update(kept, file, &record);
        else if (is_hashed(kept, file, &record))
            hash->hash = crc32c(crc32c(hash->hash, walk.row_key), walk.row_value);
    }
    if (hash->revision == 0)
        hash->revision = etcd_file_revision(file, &walk);
    etcd_walk_close(&walk);
    return has_memory ? err : BOLT_E_NOMEM;
}

enum bolt_err etcd_hash_kv_read(struct etcd_file *file, int64_t revision,
                                struct etcd_hash_kv *ret_hash)
{
    *ret_hash = (struct etcd_hash_kv){
        .hash = crc32c(0, slice_of_text("key")),
        .revision = revision,
        .compact_revision = file->compact_revision > 0 ? file->compact_revision : -1,
    };
    struct kept kept = { .key_count = 0 };
    map_init(&kept.revisions, hash_seed_random(file->bolt.io), SIZE_MAX);
    enum bolt_err err = history_pass(file, &kept, false, ret_hash);
    if (err == BOLT_OK)
        err = history_pass(file, &kept, true, ret_hash);
    map_done(&kept.revisions);
    return err;
}
