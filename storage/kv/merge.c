/* Merges the memtables and the key tree of a view into one ordered scan.
 *
 * Each source is positioned at its next record. A step returns the smallest of these and remembers
 * which sources are at it. They are not advanced until the next step, so the record's key stays
 * valid until then.
 *
 * When one version per key is wanted, a source whose records for a key are all too new yields a
 * tombstone at revision 0. A step thus never skips more than one key, and callers can meter their
 * work. */
#include "base/assert.h"
#include "storage/kv/internal.h"

enum { STEPS_BEFORE_SEEK = 8 }; /* nodes to step over before a search is cheaper */

static bool same_key(const struct memtable_node *node, struct slice key)
{
    return slice_equal(memtable_key(node), key);
}

static bool is_too_new(const struct kv_merge *m, const struct memtable_node *node)
{
    return memtable_revision(node) > m->revision;
}

/* Skips nodes newer than the revision. With one version per key, stays at `first` if its key has no
 * older node. The loop may be inserting into the active memtable while a job reads it. */
static const struct memtable_node *skip_newer(const struct kv_merge *m, size_t i,
                                              const struct memtable_node *first)
{
    if (!first || !key_interval_ends_after(&m->keys, memtable_key(first)))
        return NULL;
    const struct memtable_node *node = first;
    for (int steps = 1; node && is_too_new(m, node); steps++) {
        if (steps % STEPS_BEFORE_SEEK == 0)
            node = memtable_seek(m->view->memtables[i], memtable_key(node), m->revision);
        else
            node = memtable_next(node);
        if (!m->every_version && !(node && same_key(node, memtable_key(first))))
            return first;
    }
    return node;
}

static const struct memtable_node *node_after(const struct kv_merge *m, size_t i)
{
    const struct memtable_node *node = m->nodes[i];
    struct slice key = memtable_key(node);
    node = memtable_next(node);
    for (int steps = 1; !m->every_version && node && same_key(node, key); steps++) {
        if (steps == STEPS_BEFORE_SEEK)
            return skip_newer(m, i, memtable_seek(m->view->memtables[i], key, -1));
        node = memtable_next(node);
    }
    return skip_newer(m, i, node);
}

static bool memtables_are_exhausted(const struct kv_merge *m)
{
    for (size_t i = 0; i < m->view->memtable_count; i++) {
        if (m->nodes[i])
            return false;
    }
    return true;
}

enum kv_err kv_merge_open(struct kv_merge *m, struct kv_view *view, const struct key_interval *keys,
                          int64_t revision, bool every_version)
{
    ASSERT(!view->is_scanning);
    ASSERT(revision >= 0);
    *m = (struct kv_merge){
        .view = view, .keys = *keys, .revision = revision, .every_version = every_version
    };
    int64_t newest = revision < view->published ? revision : view->published;
    enum store_err err;
    if (view->keys)
        err = key_index_cursor_renew(view->keys, view->txn, newest, every_version);
    else
        err = key_index_cursor_open(view->txn, view->kv->trees.key, newest, every_version,
                                    &view->keys);
    if (err != STORE_OK)
        return kv_err_of_store(err);
    if (!every_version)
        key_index_cursor_show_newer_keys(view->keys);
    key_index_cursor_end_at(view->keys, keys);
    err = key_index_cursor_seek(view->keys, keys->start, &m->row, &m->row_found);
    if (err != STORE_OK)
        return kv_err_of_store(err);
    for (size_t i = 0; i < view->memtable_count; i++)
        m->nodes[i] = skip_newer(m, i, memtable_seek(view->memtables[i], keys->start, revision));
    m->tree_only = memtables_are_exhausted(m);
    view->is_scanning = true;
    return KV_OK;
}

uint64_t kv_merge_take_segments(struct kv_merge *m)
{
    uint64_t segments = m->segments + key_index_cursor_take_layers(m->view->keys);
    m->segments = 0;
    return segments;
}

void kv_merge_close(struct kv_merge *m)
{
    ASSERT(m->view->is_scanning);
    m->view->is_scanning = false;
}

static enum kv_err sources_advance(struct kv_merge *m)
{
    size_t count = m->view->memtable_count;
    for (size_t i = 0; i < count; i++) {
        if (m->sources & (1U << i))
            m->nodes[i] = node_after(m, i);
    }
    m->tree_only = memtables_are_exhausted(m);
    if (!(m->sources & (1U << count)))
        return KV_OK;
    return kv_err_of_store(key_index_cursor_next(m->view->keys, &m->row, &m->row_found));
}

/* The smallest record among the sources. `sources` has a bit for each source positioned at it, or
 * at any record of its key if one version per key is wanted. */
struct min {
    struct slice key;
    int64_t revision;
    size_t source;
    uint32_t sources; /* 0: all sources are exhausted */
};

static void min_update(const struct kv_merge *m, struct min *f, size_t source, struct slice key,
                       int64_t revision)
{
    int order = f->sources == 0 ? -1 : slice_compare(key, f->key);
    bool same = order == 0;
    if (order == 0 && revision != f->revision) {
        same = !m->every_version;
        order = revision > f->revision ? -1 : 1;
    }
    uint32_t bit = 1U << source;
    if (order < 0) {
        uint32_t others = same ? f->sources : 0;
        *f = (struct min){ .key = key, .revision = revision, .source = source };
        f->sources = others | bit;
    } else if (same) {
        f->sources |= bit;
    }
}

struct head {
    struct slice key;
    int64_t revision;
    size_t source;
};

/* Keeps the sources' next records sorted by key length, then by source. */
static void head_insert(struct head *heads, size_t count, struct head head)
{
    for (; count > 0 && heads[count - 1].key.size > head.key.size; count--)
        heads[count] = heads[count - 1];
    heads[count] = head;
}

/* Shorter keys are tried first, so that no comparison reads more bytes than the winning key has.
 * Otherwise two sources positioned at long keys would be compared in full at every step. */
static struct min min_find(const struct kv_merge *m)
{
    struct head heads[KV_MEMTABLES_MAX + 1];
    size_t count = 0;
    size_t tree = m->view->memtable_count;
    for (size_t i = 0; i < tree; i++) {
        const struct memtable_node *node = m->nodes[i];
        if (!node)
            continue;
        int64_t revision = is_too_new(m, node) ? 0 : memtable_revision(node);
        head_insert(heads, count++, (struct head){ memtable_key(node), revision, i });
    }
    if (m->row_found)
        head_insert(heads, count++, (struct head){ m->row.key, m->row.mod.main, tree });
    struct min f = { .sources = 0 };
    for (size_t i = 0; i < count; i++)
        min_update(m, &f, heads[i].source, heads[i].key, heads[i].revision);
    return f;
}

/* Fast path for when only the tree is left, which is common because most records are in the
 * store. */
static enum kv_err row_next(struct kv_merge *m, struct kv_record *ret_record, bool *ret_has_value,
                            bool *ret_found)
{
    uint32_t row = 1U << m->view->memtable_count;
    if (m->sources & row) {
        enum store_err err = key_index_cursor_next(m->view->keys, &m->row, &m->row_found);
        if (err != STORE_OK)
            return kv_err_of_store(err);
    }
    *ret_found = m->row_found;
    m->sources = m->row_found ? row : 0;
    if (!m->row_found)
        return KV_OK;
    m->segments += m->row.key.size / KEY_TREE_SEGMENT_BYTES;
    *ret_has_value = false;
    *ret_record = m->row;
    return KV_OK;
}

enum kv_err kv_merge_next(struct kv_merge *m, struct kv_record *ret_record, bool *ret_has_value,
                          bool *ret_found)
{
    if (m->tree_only)
        return row_next(m, ret_record, ret_has_value, ret_found);
    enum kv_err err = sources_advance(m);
    if (err != KV_OK)
        return err;
    struct min f = min_find(m);
    m->sources = f.sources;
    *ret_found = f.sources != 0;
    if (!*ret_found)
        return KV_OK;
    m->segments += f.key.size / KEY_TREE_SEGMENT_BYTES;
    *ret_has_value = f.source < m->view->memtable_count;
    if (!*ret_has_value)
        *ret_record = m->row;
    else if (is_too_new(m, m->nodes[f.source]))
        *ret_record = (struct kv_record){ .key = f.key, .tombstone = true };
    else
        *ret_record = memtable_record(m->nodes[f.source]);
    *ret_has_value &= ret_record->compressed.size == 0;
    return KV_OK;
}
