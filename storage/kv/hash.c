/* HashKV: a hash of everything that a reader can see between two revisions. */

#include "base/assert.h"
#include "base/buffer.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/kv/internal.h"
#include "storage/tree/rev.h"

enum { HASHED_CHECKSUM = 0, HASHED_MAIN = 8, HASHED_SUB = 16, HASHED_BYTES = 20 };

struct hash {
    uint64_t value;
    int64_t compact_revision;
    /* The current key, copied because the merge does not keep it. */
    struct buffer key;
    bool key_is_set;
    bool passed_compact; /* its newest record at or below compact_revision was visited */
};

static bool hash_key_set(struct hash *h, struct slice key)
{
    buffer_truncate(&h->key, 0);
    if (!buffer_add(&h->key, key))
        return false;
    h->key_is_set = true;
    h->passed_compact = false;
    return true;
}

/* At or below the compacted revision, only a key's newest record counts, unless it is a tombstone.
 * The others may be compacted on one replica and still exist on another. */
static bool hash_includes(struct hash *h, const struct kv_record *record)
{
    if (record->mod.main > h->compact_revision)
        return true;
    if (h->passed_compact)
        return false;
    h->passed_compact = true;
    return !record->tombstone;
}

static void hash_add(struct hash *h, const struct kv_record *record)
{
    uint8_t bytes[HASHED_BYTES];
    put_le64(bytes + HASHED_CHECKSUM, record->checksum);
    put_le64(bytes + HASHED_MAIN, (uint64_t)record->mod.main);
    put_le32(bytes + HASHED_SUB, record->mod.sub);
    h->value = checksum(slice_of(bytes, sizeof bytes), h->value);
}

static enum kv_err hash_walk(struct hash *h, struct kv_merge *merge,
                             const atomic_bool *is_cancelled)
{
    while (!is_cancelled || !atomic_load_explicit(is_cancelled, memory_order_relaxed)) {
        struct kv_record record;
        bool has_value;
        bool found;
        enum kv_err err = kv_merge_next(merge, &record, &has_value, &found);
        if (err != KV_OK || !found)
            return err;
        if (!h->key_is_set || !slice_equal(buffer_slice(&h->key), record.key)) {
            if (!hash_key_set(h, record.key))
                return KV_E_NOMEM;
        }
        if (hash_includes(h, &record))
            hash_add(h, &record);
    }
    return KV_OK;
}

enum kv_err kv_view_hash(struct kv_view *view, int64_t compact_revision, int64_t revision,
                         const atomic_bool *is_cancelled, uint64_t *ret_hash)
{
    ASSERT(compact_revision <= revision);
    struct kv_merge merge;
    const struct key_interval all = { .end_is_open = true };
    enum kv_err err = kv_merge_open(&merge, view, &all, revision, true);
    if (err != KV_OK)
        return err;
    struct hash h = { .compact_revision = compact_revision,
                      .key = buffer_growable(REV_TREE_RECORD_BYTES_MAX) };
    err = hash_walk(&h, &merge, is_cancelled);
    kv_merge_close(&merge);
    buffer_done(&h.key);
    if (err == KV_OK)
        *ret_hash = h.value;
    return err;
}
