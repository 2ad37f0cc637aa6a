#include "storage/tree/preload.h"

#include <sys/resource.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "storage/tree/readahead.h"

/* LMDB's MDB_db, MDB_page and MDB_node (mdb.c). A page begins with its own number. */
enum { MAIN_DBI = 1, TREE_AT_DEPTH = 6, TREE_AT_ROOT = 40, TREE_BYTES = 48, DEPTH_MAX = 32 };
enum { PAGE_AT_FLAGS = 10, PAGE_AT_LOWER = 12, PAGE_HEADER_BYTES = 16, SLOT_BYTES = 2 };
enum { NODE_AT_FLAGS = 4, NODE_AT_KEY_BYTES = 6, NODE_HEADER_BYTES = 8, PAGE_NUMBER_BYTES = 8 };
enum page_kind { PAGE_BRANCH = 1, PAGE_LEAF = 2 };
enum { NODE_OVERFLOWS = 1 };
enum { NO_PAGE = 0 }; /* a meta page, which no tree refers to */

struct loader {
    const uint8_t *map;
    size_t page_bytes;
    uint64_t page_count;
    uint64_t run_first; /* adjacent pages that have not been requested yet */
    uint64_t run_end;
    uint64_t in_flight[READAHEAD_REQUESTS_MAX]; /* a ring, with the last page of each request */
    size_t request_count;
};

/* ---- requests ---- */

static const uint8_t *page_at(const struct loader *l, uint64_t page)
{
    return l->map + page * l->page_bytes;
}

/* Waiting through the map counts as a major fault, so the store is still seen to be cold. */
static void page_await(const struct loader *l, uint64_t page)
{
    if (page != NO_PAGE)
        (void)*(const volatile uint8_t *)page_at(l, page);
}

static void run_request(struct loader *l)
{
    if (l->run_first == l->run_end)
        return;
    uint64_t *slot = &l->in_flight[l->request_count++ % READAHEAD_REQUESTS_MAX];
    page_await(l, *slot);
    *slot = l->run_end - 1;
    readahead_request(page_at(l, l->run_first), (l->run_end - l->run_first) * l->page_bytes);
    l->run_first = l->run_end;
}

static void page_add(struct loader *l, uint64_t page)
{
    if (page == NO_PAGE || page >= l->page_count || (page >= l->run_first && page < l->run_end))
        return;
    if (page != l->run_end || (page - l->run_first) * l->page_bytes >= READAHEAD_REQUEST_BYTES) {
        run_request(l);
        l->run_first = page;
    }
    l->run_end = page + 1;
}

/* ---- pages ---- */

/* Returns 0 unless the page is of this kind. */
static size_t node_count(const struct loader *l, uint64_t page, enum page_kind kind)
{
    if (page == NO_PAGE || page >= l->page_count)
        return 0;
    const uint8_t *bytes = page_at(l, page);
    size_t lower = get_le16(bytes + PAGE_AT_LOWER);
    bool is_valid = get_le64(bytes) == page && (get_le16(bytes + PAGE_AT_FLAGS) & kind) != 0 &&
                    lower >= PAGE_HEADER_BYTES && lower <= l->page_bytes;
    return is_valid ? (lower - PAGE_HEADER_BYTES) / SLOT_BYTES : 0;
}

struct page_node {
    struct slice key;
    uint64_t page; /* a branch's child, or a row's first overflow page; otherwise NO_PAGE */
};

static struct page_node node_at(const struct loader *l, uint64_t page, enum page_kind kind,
                                size_t slot)
{
    const uint8_t *bytes = page_at(l, page);
    struct page_node node = { .page = NO_PAGE };
    size_t at = get_le16(bytes + PAGE_HEADER_BYTES + slot * SLOT_BYTES);
    size_t key_at = at + NODE_HEADER_BYTES;
    if (key_at > l->page_bytes)
        return node;
    uint64_t flags = get_le16(bytes + at + NODE_AT_FLAGS);
    size_t key_end = key_at + get_le16(bytes + at + NODE_AT_KEY_BYTES);
    if (key_end > l->page_bytes)
        return node;
    node.key = slice_of(bytes + key_at, key_end - key_at);
    if (kind == PAGE_BRANCH)
        node.page = get_le32(bytes + at) | flags << 32;
    else if ((flags & NODE_OVERFLOWS) != 0 && key_end + PAGE_NUMBER_BYTES <= l->page_bytes)
        node.page = get_le64(bytes + key_end);
    return node;
}

/* The first node of a branch has no key, and covers all that precedes the second. */
static uint64_t child_find(const struct loader *l, uint64_t branch, struct slice key)
{
    size_t low = 0;
    size_t high = node_count(l, branch, PAGE_BRANCH);
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(node_at(l, branch, PAGE_BRANCH, middle).key, key) <= 0)
            low = middle;
        else
            high = middle;
    }
    return high > 0 ? node_at(l, branch, PAGE_BRANCH, low).page : NO_PAGE;
}

static void overflow_add(struct loader *l, uint64_t leaf, const struct preload_range *range)
{
    size_t count = node_count(l, leaf, PAGE_LEAF);
    for (size_t slot = 0; slot < count; slot++) {
        struct page_node node = node_at(l, leaf, PAGE_LEAF, slot);
        if (node.page != NO_PAGE && slice_compare(node.key, range->first) >= 0 &&
            slice_compare(node.key, range->last) <= 0)
            page_add(l, node.page);
    }
}

/* ---- the descent ---- */

/* Returns the tree's row in LMDB's main database, or NULL. */
static const uint8_t *loader_init(struct loader *l, MDB_txn *txn, const void *map, const char *tree)
{
    MDB_envinfo info;
    MDB_stat stat;
    MDB_val name = { .mv_size = strlen(tree), .mv_data = (void *)(uintptr_t)tree };
    MDB_val row;
    if (map == NULL || mdb_env_info(mdb_txn_env(txn), &info) != MDB_SUCCESS ||
        mdb_stat(txn, MAIN_DBI, &stat) != MDB_SUCCESS ||
        mdb_get(txn, MAIN_DBI, &name, &row) != MDB_SUCCESS || row.mv_size != TREE_BYTES)
        return NULL;
    *l = (struct loader){ .map = map,
                          .page_bytes = stat.ms_psize,
                          .page_count = info.me_last_pgno + 1 };
    bool is_in_map = ((uintptr_t)row.mv_data - (uintptr_t)map) / l->page_bytes < l->page_count;
    return is_in_map ? row.mv_data : NULL;
}

void preload_ranges(MDB_txn *txn, const void *map, const char *tree,
                    const struct preload_range *ranges, size_t count)
{
    ASSERT(count <= PRELOAD_RANGES_MAX);
    struct loader l;
    const uint8_t *row = loader_init(&l, txn, map, tree);
    if (row == NULL || get_le16(row + TREE_AT_DEPTH) > DEPTH_MAX)
        return;
    uint64_t first[PRELOAD_RANGES_MAX];
    uint64_t last[PRELOAD_RANGES_MAX];
    for (size_t i = 0; i < count; i++)
        first[i] = last[i] = get_le64(row + TREE_AT_ROOT);
    for (size_t level = 1; level < get_le16(row + TREE_AT_DEPTH); level++) {
        for (size_t i = 0; i < count; i++) {
            first[i] = child_find(&l, first[i], ranges[i].first);
            last[i] = child_find(&l, last[i], ranges[i].last);
            page_add(&l, first[i]);
            page_add(&l, last[i]);
        }
        run_request(&l);
    }
    for (size_t i = 0; i < count; i++) {
        overflow_add(&l, first[i], &ranges[i]);
        if (last[i] != first[i])
            overflow_add(&l, last[i], &ranges[i]);
    }
    run_request(&l);
    for (size_t i = 0; i < READAHEAD_REQUESTS_MAX; i++)
        page_await(&l, l.in_flight[i]);
}

bool preload_is_due(void)
{
    static _Thread_local long faults;
    struct rusage usage;
    if (getrusage(RUSAGE_THREAD, &usage) != 0 || usage.ru_majflt == faults)
        return false;
    faults = usage.ru_majflt;
    return true;
}
