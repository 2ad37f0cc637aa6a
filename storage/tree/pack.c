/* A range is packed by deleting its rows and inserting them again in order. LMDB can append only at
 * the end of a tree. Elsewhere it splits a full leaf in half, unless the new row is the leaf's
 * last, in which case only that row and its predecessor move to the new leaf (mdb_page_split).
 * Temporary rows, called spacers, turn that case into an append:
 *
 * - Two spacers of half a page each, placed after the range, cannot share a leaf with it. Removing
 *   the first leaves the range at the end of a leaf, with the second starting the next.
 * - An empty spacer after the last row that fits is the predecessor that moves, so the row stays.
 *
 * No spacer outlives pack_rewrite. If LMDB splits differently, or the keys leave no gap for a
 * spacer, leaves are less full, and nothing else changes. */
#include "storage/tree/pack.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "base/arena.h"
#include "storage/tree/page_size.h"

/* LMDB's page layout. */
enum { PAGE_HEADER_BYTES = 16, NODE_HEADER_BYTES = 10, PAGE_NUMBER_BYTES = 8 };

static size_t node_bytes_max(void)
{
    return (STORE_PAGE_BYTES - PAGE_HEADER_BYTES) / 2;
}

static uint64_t overflow_pages(const MDB_val *key, const MDB_val *row)
{
    if (NODE_HEADER_BYTES + key->mv_size + row->mv_size <= node_bytes_max())
        return 0;
    return (PAGE_HEADER_BYTES + row->mv_size - 1) / STORE_PAGE_BYTES + 1;
}

static size_t node_bytes(const MDB_val *key, const MDB_val *row)
{
    size_t bytes = NODE_HEADER_BYTES + key->mv_size +
                   (overflow_pages(key, row) > 0 ? PAGE_NUMBER_BYTES : row->mv_size);
    return bytes + bytes % 2;
}

static MDB_val val_of(const struct pack_key *key)
{
    return (MDB_val){ .mv_size = key->size, .mv_data = (void *)key->bytes };
}

static void key_copy(struct pack_key *to, const MDB_val *from)
{
    to->size = from->mv_size;
    memcpy(to->bytes, from->mv_data, from->mv_size);
}

/* ---- measuring ---- */

/* Keys that do not ascend are damaged, and could make a pass go round in circles. */
static int row_next(MDB_cursor *reader, MDB_val *key, MDB_val *ret_row)
{
    MDB_val before = *key;
    int rc = mdb_cursor_get(reader, key, ret_row, MDB_NEXT);
    if (rc == MDB_SUCCESS &&
        (key->mv_size > PACK_KEY_BYTES_MAX ||
         mdb_cmp(mdb_cursor_txn(reader), mdb_cursor_dbi(reader), &before, key) >= 0))
        return MDB_CORRUPTED;
    return rc;
}

static int row_seek(MDB_cursor *reader, const struct pack_key *from, MDB_val *ret_key,
                    MDB_val *ret_row)
{
    MDB_val wanted = val_of(from);
    *ret_key = wanted;
    int rc = mdb_cursor_get(reader, ret_key, ret_row, from->size > 0 ? MDB_SET_RANGE : MDB_FIRST);
    if (rc == MDB_SUCCESS &&
        (ret_key->mv_size > PACK_KEY_BYTES_MAX ||
         (from->size > 0 &&
          mdb_cmp(mdb_cursor_txn(reader), mdb_cursor_dbi(reader), &wanted, ret_key) > 0)))
        return MDB_CORRUPTED;
    return rc;
}

/* Keys point into their leaf. The map is only aligned to the kernel's pages, which may be smaller
 * than the file's, so positions count from the start of the map. */
enum store_err pack_measure(MDB_cursor *reader, const void *map, const struct pack_key *from,
                            uint64_t pages_max, struct pack_range *ret_range)
{
    MDB_val key;
    MDB_val row;
    uintptr_t leaf = 0; /* a meta page */
    size_t fill = STORE_PAGE_BYTES;
    int rc = row_seek(reader, from, &key, &row);
    *ret_range = (struct pack_range){ .row_count = 0 };
    if (rc == MDB_SUCCESS)
        key_copy(&ret_range->first, &key);
    for (; rc == MDB_SUCCESS; rc = row_next(reader, &key, &row)) {
        uintptr_t page = ((uintptr_t)key.mv_data - (uintptr_t)map) / STORE_PAGE_BYTES;
        if (ret_range->packed_pages >= pages_max) {
            key_copy(&ret_range->next, &key);
            break;
        }
        size_t bytes = node_bytes(&key, &row);
        bool starts_leaf = fill + bytes > STORE_PAGE_BYTES;
        fill = (starts_leaf ? PAGE_HEADER_BYTES : fill) + bytes;
        ret_range->row_count++;
        ret_range->pages += (page != leaf) + overflow_pages(&key, &row);
        ret_range->packed_pages += starts_leaf + overflow_pages(&key, &row);
        leaf = page;
    }
    return rc == MDB_NOTFOUND ? STORE_OK : store_err_of_mdb(rc);
}

/* ---- rewriting ---- */

enum { COPY_BYTES_MAX = 256 << 20 }; /* only a damaged row size reaches this */

/* What is known about the leaf that receives the next row. */
enum leaf_state {
    LEAF_UNKNOWN,
    LEAF_LAST,     /* no row follows the insertion point */
    LEAF_MEASURED, /* and `fill` is exact */
};

struct packer {
    MDB_txn *txn;
    MDB_dbi dbi;
    int rc;                   /* the first error, after which all operations do nothing */
    struct pack_key wedge[2]; /* the large spacers; empty if there is no gap for them */
    struct pack_key spacer;   /* the small one that is in the tree; empty: none */
    MDB_val previous;         /* key of the last row inserted */
    MDB_val previous_row;
    enum leaf_state state;
    size_t fill;
};

static bool is_between(const struct packer *p, MDB_val after, MDB_val key, MDB_val limit)
{
    return mdb_cmp(p->txn, p->dbi, &after, &key) < 0 &&
           (limit.mv_size == 0 || mdb_cmp(p->txn, p->dbi, &key, &limit) < 0);
}

/* Finds a key just after `after`: with a zero byte appended in trees that sort bytewise, and with
 * its suffix incremented in the others. Returns false unless it is before `limit` (empty: none). */
static bool key_between(const struct packer *p, MDB_val after, MDB_val limit,
                        struct pack_key *ret_key)
{
    key_copy(ret_key, &after);
    if (after.mv_size < PACK_KEY_BYTES_MAX) {
        ret_key->bytes[ret_key->size++] = 0;
        if (is_between(p, after, val_of(ret_key), limit))
            return true;
        ret_key->size--;
    }
    for (size_t at = ret_key->size; at > 0 && ++ret_key->bytes[at - 1] == 0; at--)
        continue;
    if (!is_between(p, after, val_of(ret_key), limit))
        ret_key->size = 0;
    return ret_key->size > 0;
}

static size_t leaf_count(struct packer *p)
{
    MDB_stat stat = { 0 };
    if (p->rc == MDB_SUCCESS)
        p->rc = mdb_stat(p->txn, p->dbi, &stat);
    return stat.ms_leaf_pages;
}

/* Returns whether a leaf was split. */
static bool row_put(struct packer *p, MDB_val key, MDB_val row, unsigned flags)
{
    size_t leaves = leaf_count(p);
    if (p->rc == MDB_SUCCESS)
        p->rc = mdb_put(p->txn, p->dbi, &key, &row, flags);
    if (p->rc == MDB_SUCCESS && (flags & MDB_RESERVE))
        memset(row.mv_data, 0, row.mv_size);
    return leaf_count(p) > leaves;
}

static void row_delete(struct packer *p, MDB_val key)
{
    if (p->rc == MDB_SUCCESS && key.mv_size > 0)
        p->rc = mdb_del(p->txn, p->dbi, &key, NULL);
}

static void wedge_put(struct packer *p, const struct pack_key *key)
{
    MDB_val row = { .mv_size = node_bytes_max() - NODE_HEADER_BYTES - key->size };
    if (key->size > 0)
        row_put(p, val_of(key), row, MDB_NOOVERWRITE | MDB_RESERVE);
}

static size_t spacer_bytes(const struct packer *p)
{
    MDB_val key = val_of(&p->spacer);
    return node_bytes(&key, &(MDB_val){ .mv_size = 0 });
}

static void spacer_delete(struct packer *p)
{
    row_delete(p, val_of(&p->spacer));
    p->spacer.size = 0;
}

/* Inserts a row that does not fit into the leaf, so that it begins the next one. If not even the
 * spacer fits, the previous row is truncated until the split is over. */
static void leaf_begin(struct packer *p, MDB_val key, MDB_val row)
{
    MDB_val truncated = p->previous_row;
    size_t moved_bytes = node_bytes(&p->previous, &p->previous_row);
    if (!key_between(p, p->previous, key, &p->spacer) || moved_bytes < 2 * spacer_bytes(p)) {
        p->spacer.size = 0;
    } else {
        moved_bytes = spacer_bytes(p);
        if (p->fill + moved_bytes > STORE_PAGE_BYTES) {
            truncated.mv_size -= moved_bytes < truncated.mv_size ? moved_bytes : truncated.mv_size;
            row_put(p, p->previous, truncated, 0);
        }
        row_put(p, val_of(&p->spacer), (MDB_val){ .mv_size = 0 }, MDB_NOOVERWRITE | MDB_RESERVE);
    }
    p->state = row_put(p, key, row, MDB_NOOVERWRITE) ? LEAF_MEASURED : LEAF_UNKNOWN;
    p->fill = PAGE_HEADER_BYTES + moved_bytes;
    if (truncated.mv_size != p->previous_row.mv_size)
        row_put(p, p->previous, p->previous_row, 0);
}

/* A split that was not predicted means that other rows follow in the leaf. Separators of the
 * deleted leaves can survive in the upper levels, so this may happen more than once. */
static void on_split(struct packer *p)
{
    if (p->state == LEAF_LAST) {
        p->fill = PAGE_HEADER_BYTES + node_bytes(&p->previous, &p->previous_row);
        p->state = LEAF_MEASURED;
        return;
    }
    wedge_put(p, &p->wedge[0]);
    row_delete(p, val_of(&p->wedge[0]));
    p->state = LEAF_LAST;
}

static void row_append(struct packer *p, MDB_val key, MDB_val row)
{
    size_t bytes = node_bytes(&key, &row);
    /* A deletion from a nearly empty leaf would take a row from the one before it. */
    if (p->spacer.size > 0 && p->fill > STORE_PAGE_BYTES / 2) {
        p->fill -= spacer_bytes(p);
        spacer_delete(p);
    }
    if (p->state == LEAF_MEASURED && p->fill + bytes > STORE_PAGE_BYTES)
        leaf_begin(p, key, row);
    else if (row_put(p, key, row, MDB_NOOVERWRITE))
        on_split(p);
    p->fill += bytes;
    p->previous = key;
    p->previous_row = row;
}

struct row_copy {
    MDB_val key;
    MDB_val row;
};

static bool val_copy(struct arena *arena, MDB_val from, MDB_val *ret_copy)
{
    struct slice copy;
    if (!arena_copy(arena, slice_of(from.mv_data, from.mv_size), &copy))
        return false;
    *ret_copy = (MDB_val){ .mv_size = copy.size, .mv_data = (void *)copy.data };
    return true;
}

static int range_copy(MDB_cursor *reader, const struct pack_range *range, struct arena *arena,
                      struct row_copy *ret_rows)
{
    MDB_val key = val_of(&range->first);
    MDB_val row;
    for (uint64_t i = 0; i < range->row_count; i++) {
        int rc =
            i == 0 ? mdb_cursor_get(reader, &key, &row, MDB_SET_KEY) : row_next(reader, &key, &row);
        if (rc != MDB_SUCCESS)
            return rc;
        if (!val_copy(arena, key, &ret_rows[i].key) || !val_copy(arena, row, &ret_rows[i].row))
            return ENOMEM;
    }
    return MDB_SUCCESS;
}

/* A damaged key near the range can misdirect the insertions, which would put intact rows on the
 * wrong side of it. No search could then tell. */
static int range_check(MDB_txn *txn, MDB_dbi dbi, const struct pack_range *range)
{
    MDB_cursor *cursor;
    MDB_val key = val_of(&range->first);
    MDB_val row;
    int rc = mdb_cursor_open(txn, dbi, &cursor);
    if (rc != MDB_SUCCESS)
        return rc;
    uint64_t rows = 0;
    for (rc = mdb_cursor_get(cursor, &key, &row, MDB_SET_KEY);
         rc == MDB_SUCCESS && rows < range->row_count; rows++)
        rc = row_next(cursor, &key, &row);
    mdb_cursor_close(cursor);
    if (rc != MDB_SUCCESS && rc != MDB_NOTFOUND)
        return rc;
    size_t size = rc == MDB_SUCCESS ? key.mv_size : 0;
    bool is_at_next = size == range->next.size &&
                      (size == 0 || memcmp(key.mv_data, range->next.bytes, size) == 0);
    return rows == range->row_count && is_at_next ? MDB_SUCCESS : MDB_CORRUPTED;
}

enum store_err pack_rewrite(MDB_cursor *reader, MDB_txn *txn, const struct pack_range *range)
{
    struct packer p = { .txn = txn, .dbi = mdb_cursor_dbi(reader) };
    struct arena arena;
    arena_init(&arena, COPY_BYTES_MAX);
    struct row_copy *rows = arena_zalloc(&arena, range->row_count * sizeof *rows);
    p.rc = rows ? range_copy(reader, range, &arena, rows) : ENOMEM;
    for (uint64_t i = 0; i < range->row_count && p.rc == MDB_SUCCESS; i++) {
        p.previous = rows[i].key;
        row_delete(&p, p.previous);
    }
    if (p.rc == MDB_SUCCESS && key_between(&p, p.previous, val_of(&range->next), &p.wedge[0]) &&
        !key_between(&p, val_of(&p.wedge[0]), val_of(&range->next), &p.wedge[1]))
        p.wedge[0].size = 0;
    wedge_put(&p, &p.wedge[1]);
    for (uint64_t i = 0; i < range->row_count && p.rc == MDB_SUCCESS; i++)
        row_append(&p, rows[i].key, rows[i].row);
    arena_done(&arena);
    spacer_delete(&p);
    row_delete(&p, val_of(&p.wedge[1]));
    if (p.rc == MDB_SUCCESS)
        p.rc = range_check(txn, p.dbi, range);
    /* The reader has exactly the rows that the tree should have. */
    return p.rc == MDB_NOTFOUND || p.rc == MDB_KEYEXIST ? STORE_E_CORRUPT : store_err_of_mdb(p.rc);
}
