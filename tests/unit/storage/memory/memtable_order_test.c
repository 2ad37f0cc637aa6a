/* Under ThreadSanitizer, these tests check the memtable's release and acquire pairs; see
 * tests/tsan/weaken. The reader and the writer take turns through a relaxed counter, which orders
 * nothing, so only the memtable itself can synchronize them. Each test reads in one way only,
 * because any other acquire would hide a missing one. */
#include <criterion/criterion.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#include "base/bytes.h"
#include "storage/memory/memtable.h"

enum { WRITES = 600 }; /* enough to split the index's first segment and double its directory */

/* Returns the node that was inserted at this revision, or NULL if it is not visible yet. */
typedef const struct memtable_node *find_fn(int64_t revision, struct slice key);

static struct memtable *memtable;
static find_fn *find;
static atomic_int_fast64_t turn; /* odd: the reader's */
static int failures;             /* the reader's, until it is joined */

static void turn_wait(int64_t wanted)
{
    while (atomic_load_explicit(&turn, memory_order_relaxed) != wanted)
        sched_yield();
}

static void turn_pass(void)
{
    atomic_fetch_add_explicit(&turn, 1, memory_order_relaxed);
}

static struct slice key_of(int64_t revision, uint8_t ret_bytes[8])
{
    put_be64(ret_bytes, (uint64_t)revision * 7919 % WRITES);
    return slice_of(ret_bytes, 8);
}

static void *reader_run(void *unused)
{
    for (int64_t revision = 1; revision <= WRITES; revision++) {
        uint8_t bytes[8];
        struct slice key = key_of(revision, bytes);
        const struct memtable_node *node;
        turn_wait(2 * revision - 1);
        while (!(node = find(revision, key)))
            sched_yield();
        struct kv_record record = memtable_record(node);
        failures += record.mod.main != revision || !slice_equal(record.key, key) ||
                    get_be64(record.value.data) != get_be64(key.data);
        turn_pass();
    }
    return unused;
}

static void take_turns(find_fn *how, bool inserts_rows)
{
    pthread_t reader;
    memtable = memtable_new(hash_seed_fixed(1));
    find = how;
    cr_assert_eq(pthread_create(&reader, NULL, reader_run, NULL), 0);
    for (int64_t revision = 1; revision <= WRITES; revision++) {
        uint8_t bytes[8];
        struct slice key = key_of(revision, bytes);
        struct kv_record record = { .key = key, .value = key, .mod = { .main = revision } };
        bool ok = inserts_rows ? memtable_insert_row(memtable, &record)
                               : memtable_insert(memtable, &record);
        ASSERT(ok);
        turn_pass();
        turn_wait(2 * revision);
    }
    cr_assert_eq(pthread_join(reader, NULL), 0);
    cr_assert_eq(failures, 0);
    memtable_unref(memtable);
}

static const struct memtable_node *seek_in(const struct memtable *m, int64_t revision,
                                           struct slice key)
{
    const struct memtable_node *node = m ? memtable_seek(m, key, revision) : NULL;
    return node && memtable_revision(node) == revision ? node : NULL;
}

static const struct memtable_node *by_links(int64_t revision, struct slice key)
{
    return seek_in(memtable, revision, key);
}

Test(memtable_order, links_publish_nodes)
{
    take_turns(by_links, false);
}

static const struct memtable_node *by_rows(int64_t revision, struct slice key)
{
    return seek_in(memtable_rows(memtable), revision, key);
}

Test(memtable_order, the_rows_pointer_publishes_the_nested_memtable)
{
    take_turns(by_rows, true);
}

static const struct memtable_node *by_insertion_order(int64_t revision, struct slice key)
{
    (void)revision, (void)key;
    static const struct memtable_node *last;
    const struct memtable_node *node = memtable_next_inserted(memtable, last);
    if (node)
        last = node;
    return node;
}

Test(memtable_order, the_insertion_order_publishes_nodes)
{
    take_turns(by_insertion_order, false);
}

/* Misses first, to read a new directory and segment before acquiring the new key's slot. */
static const struct memtable_node *by_index(int64_t revision, struct slice key)
{
    failures += memtable_get(memtable, slice_of_text("absent"), revision) != NULL;
    return memtable_get(memtable, key, revision);
}

Test(memtable_order, the_index_publishes_directories_segments_and_nodes)
{
    take_turns(by_index, false);
}

static const struct memtable_node *by_prefetched_index(int64_t revision, struct slice key)
{
    memtable_prefetch_get(memtable, &key, 1);
    return memtable_get(memtable, key, revision);
}

Test(memtable_order, a_prefetch_acquires_the_directory)
{
    take_turns(by_prefetched_index, false);
}
