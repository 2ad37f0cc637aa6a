/* The memtables (insert, freeze, drop) and the pool of views. */
#include "storage/kv/kv.h"

#include <stdlib.h>

#include "storage/kv/internal.h"

DEFINE_STRERROR(kv_strerror, enum kv_err, KV_ERRORS)

enum kv_err kv_err_of_store(enum store_err err)
{
    switch (err) {
    case STORE_OK:
        return KV_OK;
    case STORE_E_NOMEM:
        return KV_E_NOMEM;
    case STORE_E_CORRUPT:
        return KV_E_CORRUPT;
    case STORE_E_IO:
    case STORE_E_NOSPACE:
    case STORE_E_VERSION:
    case STORE_E_OLDER:
    case STORE_E_FOREIGN:
    case STORE_E_INTERNAL:
    case STORE_E_GONE:
        return KV_E_IO;
    }
    return KV_E_IO;
}

/* Takes a reader slot for each view up front, because taking one needs a lock (I10). */
static enum kv_err views_open(struct kv *kv)
{
    for (uint32_t i = 0; i < kv->views_max; i++) {
        struct kv_view *view = &kv->views[i];
        view->kv = kv;
        view->lookups.draft = &view->lookups_range;
        int code = mdb_txn_begin(kv->trees.env, NULL, MDB_RDONLY, &view->txn);
        if (code == MDB_READERS_FULL)
            return KV_E_BUSY;
        if (code != 0)
            return kv_err_of_store(store_err_of_mdb(code));
        mdb_txn_reset(view->txn);
        arena_init(&view->decrypted, KV_DECRYPTED_BYTES_MAX);
        list_push_back(&kv->idle_views, &view->link);
    }
    return KV_OK;
}

struct hash_seed kv_hash_seed_new(const struct kv *kv)
{
    return hash_seed_random(kv->trees.io);
}

enum kv_err kv_open(struct kv **ret_kv, struct store *store, uint32_t views_max)
{
    ASSERT(views_max > 0);
    enum kv_err err = KV_E_NOMEM;
    struct kv *kv = calloc(1, sizeof *kv);
    if (!kv)
        goto out;
    kv->store = store;
    kv->trees = store_handles(store);
    kv->views_max = views_max;
    list_init(&kv->idle_views);
    chunk_pool_init(&kv->pool, KV_POOL_BYTES_MAX);
    kv->active = memtable_new_pooled(kv_hash_seed_new(kv), &kv->pool);
    kv->views = calloc(views_max, sizeof *kv->views);
    if (!kv->active || !kv->views)
        goto out;
    err = views_open(kv);
    if (err != KV_OK)
        goto out;
    *ret_kv = kv;
    kv = NULL;
out:
    kv_close(kv);
    return err;
}

static void views_close(struct kv *kv)
{
    for (uint32_t i = 0; i < kv->views_max; i++) {
        struct kv_view *view = &kv->views[i];
        key_index_cursor_close(view->keys);
        if (view->counts)
            mdb_cursor_close(view->counts);
        key_blocks_close(&view->lookups);
        rev_cursor_close(&view->values);
        if (view->txn)
            mdb_txn_abort(view->txn);
        arena_done(&view->decrypted);
    }
    free(kv->views);
}

void kv_close(struct kv *kv)
{
    if (!kv)
        return;
    ASSERT(kv->open_count == 0);
    if (kv->views)
        views_close(kv);
    for (size_t i = 0; i < kv->frozen_count; i++)
        memtable_unref(kv->frozen[i]);
    memtable_unref(kv->older);
    memtable_unref(kv->active);
    chunk_pool_done(&kv->pool);
    free(kv);
}

/* ---- memtables ---- */

static enum kv_err insert(struct memtable *memtable, struct kv_record *record)
{
    kv_record_finalize(record);
    return memtable_insert(memtable, record) ? KV_OK : KV_E_NOMEM;
}

enum kv_err kv_insert(struct kv *kv, struct kv_record *record)
{
    return insert(kv->active, record);
}

enum kv_err kv_insert_older(struct kv *kv, struct kv_record *record)
{
    ASSERT(kv->older && !kv->older_is_ended);
    return insert(kv->older, record);
}

void kv_prefetch(const struct kv *kv, const struct slice *keys, size_t count)
{
    /* Searching for a long key costs far more than the cache misses that it saves. */
    struct slice short_keys[KV_PREFETCH_MAX];
    size_t short_count = 0;
    ASSERT(count <= KV_PREFETCH_MAX);
    for (size_t i = 0; i < count; i++) {
        if (keys[i].size < KV_LONG_KEY_BYTES)
            short_keys[short_count++] = keys[i];
    }
    for (size_t i = 0; i < kv->frozen_count; i++)
        memtable_prefetch_get(kv->frozen[i], short_keys, short_count);
    if (kv->older)
        memtable_prefetch_get(kv->older, short_keys, short_count);
    memtable_prefetch(kv->active, short_keys, short_count);
}

size_t kv_active_bytes(const struct kv *kv)
{
    return memtable_bytes(kv->active);
}

size_t kv_next_freeze_bytes(const struct kv *kv)
{
    return memtable_bytes(kv->older ? kv->older : kv->active);
}

size_t kv_memtable_bytes(const struct kv *kv)
{
    size_t bytes = memtable_bytes(kv->active) + (kv->older ? memtable_bytes(kv->older) : 0);
    for (size_t i = 0; i < kv->frozen_count; i++)
        bytes += memtable_bytes(kv->frozen[i]);
    return bytes;
}

size_t kv_unflushed_bytes(const struct kv *kv)
{
    size_t bytes = memtable_filled_bytes(kv->active);
    if (kv->older)
        bytes += memtable_filled_bytes(kv->older);
    for (size_t i = 0; i < kv->frozen_count; i++)
        bytes += memtable_filled_bytes(kv->frozen[i]);
    return bytes;
}

bool kv_freeze(struct kv *kv)
{
    if (kv->frozen_count == KV_FROZEN_MAX)
        return false;
    struct memtable **from = kv->older ? &kv->older : &kv->active;
    bool needs_next = !kv->older || !kv->older_is_ended;
    struct memtable *next =
        needs_next ? memtable_new_pooled(kv_hash_seed_new(kv), &kv->pool) : NULL;
    if (needs_next && !next)
        return false;
    kv->frozen[kv->frozen_count++] = *from;
    *from = next;
    return true;
}

bool kv_begin_older_memtable(struct kv *kv, struct kv_record *rows, size_t row_count)
{
    ASSERT(!kv->older);
    struct memtable *next = memtable_new_pooled(kv_hash_seed_new(kv), &kv->pool);
    if (!next)
        return false;
    for (size_t i = 0; i < row_count; i++) {
        if (kv_insert_row_into(next, &rows[i]) != KV_OK) {
            memtable_unref(next);
            return false;
        }
    }
    kv->older = kv->active;
    kv->older_is_ended = false;
    kv->active = next;
    return true;
}

void kv_end_older_memtable(struct kv *kv)
{
    ASSERT(kv->older);
    kv->older_is_ended = true;
}

bool kv_has_older_memtable(const struct kv *kv)
{
    return kv->older;
}

const struct memtable *kv_frozen(const struct kv *kv)
{
    return kv->frozen_count > 0 ? kv->frozen[0] : NULL;
}

void kv_flushed(struct kv *kv)
{
    ASSERT(kv->frozen_count > 0);
    memtable_unref(kv->frozen[0]);
    kv->frozen_count--;
    for (size_t i = 0; i < kv->frozen_count; i++)
        kv->frozen[i] = kv->frozen[i + 1];
}

size_t kv_pool_bytes(const struct kv *kv)
{
    return kv->pool.bytes;
}

bool kv_trim(struct kv *kv, size_t keep_bytes)
{
    kv->pool.spare_bytes_max = keep_bytes;
    return chunk_pool_trim(&kv->pool);
}
