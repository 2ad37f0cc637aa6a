#include "tests/support/store_rig.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "proto/entry.h"
#include "storage/store/access.h"
#include "storage/store/fault_handler.h"
#include "storage/store/scrub.h"
#include "storage/tree/page_size.h"
#include "storage/tree/rev_write.h"

const struct cipher_keys store_rig_keys = { .count = 1 };

/* Prefers a tmpfs directory, because tests commit hundreds of times and need no durability. */
void store_rig_init(struct store_rig *rig)
{
    store_rig_init_in(rig, access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
}

void store_rig_init_in(struct store_rig *rig, const char *parent)
{
    *rig = (struct store_rig){ 0 };
    inline_io_init(&rig->io);
    int size = snprintf(rig->path, sizeof rig->path, "%s/holdfast-test-XXXXXX", parent);
    ASSERT(size > 0 && (size_t)size + sizeof "/snap" < sizeof rig->path);
    ASSERT(mkdtemp(rig->path) != NULL);
    memcpy(rig->path + size, "/snap", sizeof "/snap");
    rig->options = (struct store_options){
        .io = &rig->io.io,
        .path = rig->path,
        .map_bytes = 1 << 30,
        .dirty_bytes_max = 64 << 20,
        .readers_max = 8,
        .cluster_id = STORE_RIG_CLUSTER,
    };
}

enum store_err store_rig_open(struct store_rig *rig)
{
    ASSERT(rig->store == NULL);
    rig->options.path = rig->path;
    rig->options.io = &rig->io.io;
    return store_open(&rig->store, &rig->options, &rig->state, &rig->error);
}

void store_rig_close(struct store_rig *rig)
{
    store_close(rig->store);
    rig->store = NULL;
}

void store_rig_reopen(struct store_rig *rig)
{
    store_rig_close(rig);
    ASSERT(store_rig_open(rig) == STORE_OK);
}

static void dir_remove(const char *path)
{
    DIR *dir = opendir(path);
    struct dirent *entry;
    while (dir != NULL && (entry = readdir(dir)) != NULL)
        IGNORE(unlinkat(dirfd(dir), entry->d_name, 0) != 0, "only files need to be unlinked");
    if (dir != NULL)
        closedir(dir);
    IGNORE(rmdir(path) != 0, "leftover test files are harmless");
}

void store_rig_done(struct store_rig *rig)
{
    store_rig_close(rig);
    dir_remove(rig->path);
    rig->path[strlen(rig->path) - strlen("/snap")] = '\0';
    dir_remove(rig->path);
}

struct store_flush store_rig_flush_of(const struct store_rig *rig, const struct memtable *memtable,
                                      const struct raft_entry *entries, size_t entry_count)
{
    struct store_flush flush = {
        .memtable = memtable,
        .entries = entries,
        .entry_count = entry_count,
        .state = *store_published(rig->store),
        .compact_rows_max = UINT64_MAX,
    };
    flush.log_begin = flush.state.applied;
    if (entry_count > 0)
        flush.state.applied = entries[entry_count - 1].pos;
    return flush;
}

static void on_flushed(struct store_flush *flush)
{
    bool *is_done = flush->owner;
    ASSERT(!*is_done);
    *is_done = true;
}

enum store_err store_rig_flush(struct store_rig *rig, struct store_flush *flush)
{
    bool is_done = false;
    flush->done = on_flushed;
    flush->owner = &is_done;
    store_flush_begin(rig->store, flush);
    ASSERT(is_done);
    return flush->err;
}

struct raft_entry store_rig_entry(struct raft_pos pos, uint32_t payload_bytes)
{
    struct entry_header header = {
        .type = RAFT_ENTRY_COMMAND,
        .pos = pos,
        .request_id = pos.index * 7,
        .payload_bytes = payload_bytes,
    };
    size_t size = entry_size_bytes(&header);
    struct block *block = block_new(size);
    ASSERT(block != NULL);
    uint8_t *payload = block->data + entry_payload_offset(&header);
    struct prng p = prng_seeded(pos.index * 1000 + pos.term);
    for (uint32_t i = 0; i < payload_bytes; i++)
        payload[i] = (uint8_t)prng_next(&p);
    entry_finalize(block->data, &header);
    return (struct raft_entry){
        .pos = pos, .type = header.type, .bytes = slice_of(block->data, size), .block = block
    };
}

struct kv_record store_rig_record(struct slice key, struct slice value, struct kv_revision mod)
{
    struct kv_record record = {
        .key = key,
        .value = value,
        .mod = mod,
        .create_revision = mod.main,
        .version = 1,
        .value_bytes = (uint32_t)value.size,
    };
    record.checksum = kv_record_checksum(&record);
    return record;
}

struct kv_record store_rig_tombstone(struct slice key, struct kv_revision mod)
{
    struct kv_record record = { .key = key, .mod = mod, .tombstone = true };
    record.checksum = kv_record_checksum(&record);
    return record;
}

enum store_err store_rig_scrub(struct store *store)
{
    enum { STEP_BYTES = 32 << 10 };
    struct store_scrub scrub = { 0 };
    enum store_err err = STORE_OK;
    while (err == STORE_OK && scrub.phase != STORE_SCRUB_COMPLETE)
        err = store_scrub_step(store, &scrub, STEP_BYTES);
    store_scrub_done(&scrub);
    return err;
}

void store_rig_lose_record(struct store_rig *rig, int64_t revision)
{
    struct store_handles handles = store_handles(rig->store);
    MDB_txn *txn;
    ASSERT(mdb_txn_begin(handles.env, NULL, 0, &txn) == MDB_SUCCESS);
    const struct kv_revision mod = { .main = revision };
    size_t count, ranges;
    ASSERT(rev_tree_remove(txn, handles.rev, &mod, 1, &count, &ranges) == STORE_OK);
    ASSERT(mdb_txn_commit(txn) == MDB_SUCCESS);
}

static const uint8_t *map_find(struct store_rig *rig, int *ret_fd)
{
    const void *map;
    size_t map_bytes;
    ASSERT(mdb_env_get_fd(store_handles(rig->store).env, ret_fd) == MDB_SUCCESS);
    ASSERT(store_fault_handler_find_map(*ret_fd, STORE_PAGE_BYTES, &map, &map_bytes));
    return map;
}

void store_rig_flip_record(struct store_rig *rig, struct kv_revision mod, size_t offset)
{
    struct store_handles handles = store_handles(rig->store);
    struct rev_cursor cursor = {};
    struct rev_piece piece;
    MDB_txn *txn;
    int fd;
    const uint8_t *map = map_find(rig, &fd);
    ASSERT(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn) == MDB_SUCCESS);
    ASSERT(rev_cursor_open(&cursor, txn, handles.rev) == STORE_OK);
    ASSERT(rev_cursor_find(&cursor, mod, &piece) == STORE_OK);
    const uint8_t *at = piece.bytes.data + offset % piece.bytes.size;
    uint8_t flipped = *at ^ 0x20;
    ASSERT(pwrite(fd, &flipped, 1, at - map) == 1);
    rev_cursor_close(&cursor);
    mdb_txn_abort(txn);
}

/* Returns the offset in the file of the leaf that holds the tree's middle row. */
static off_t leaf_find(struct store_rig *rig, MDB_dbi tree, int *ret_fd, struct slice *ret_page)
{
    MDB_env *env = store_handles(rig->store).env;
    MDB_txn *txn;
    MDB_cursor *cursor;
    MDB_stat stat;
    MDB_val key;
    const uint8_t *map = map_find(rig, ret_fd);
    ASSERT(mdb_txn_begin(env, NULL, MDB_RDONLY, &txn) == MDB_SUCCESS);
    ASSERT(mdb_cursor_open(txn, tree, &cursor) == MDB_SUCCESS);
    ASSERT(mdb_stat(txn, tree, &stat) == MDB_SUCCESS);
    for (size_t i = 0; i <= stat.ms_entries / 2; i++)
        ASSERT(mdb_cursor_get(cursor, &key, NULL, MDB_NEXT) == MDB_SUCCESS);
    size_t offset = ((uintptr_t)key.mv_data - (uintptr_t)map) / stat.ms_psize * stat.ms_psize;
    *ret_page = slice_of(map + offset, stat.ms_psize);
    mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
    return (off_t)offset;
}

void store_rig_hide_row(struct store_rig *rig, MDB_dbi tree)
{
    enum { AT_LOWER = 12 }; /* the end of the page's array of row offsets */
    int fd;
    struct slice page;
    uint16_t lower;
    off_t offset = leaf_find(rig, tree, &fd, &page);
    memcpy(&lower, page.data + AT_LOWER, sizeof lower);
    lower = (uint16_t)(lower - sizeof lower);
    ASSERT(pwrite(fd, &lower, sizeof lower, offset + AT_LOWER) == sizeof lower);
}

void store_rig_zero_leaf(struct store_rig *rig, MDB_dbi tree)
{
    static const uint8_t zeros[32 << 10];
    int fd;
    struct slice page;
    off_t offset = leaf_find(rig, tree, &fd, &page);
    ASSERT(pwrite(fd, zeros, page.size, offset) == (ssize_t)page.size);
}
