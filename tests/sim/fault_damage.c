/* Silently corrupts or removes a node's durable data.
 *
 * In the journal, bits flip or whole blocks change, as after a lost or misdirected write, below the
 * position that later writes record as durable. In the store, one bit of a key or value flips while
 * no process has it open; LMDB's own structure stays intact. The damage surfaces on the next read,
 * unless it is in a dead row or in the slack of a block. */
#include <errno.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "server/node/inspect.h"
#include "storage/journal/internal.h"
#include "storage/store/fault_handler.h"
#include "tests/sim/fault_internal.h"

enum { TREES = 7, MAP_BYTES = 1 << 30 };

/* ---- the journal ---- */

/* Returns true if the next segment holds a complete write. A newly opened segment has none. */
static bool is_followed(const struct journal *j, const struct journal_segment *s)
{
    const struct list *next = s->link.next;
    return next != &j->live &&
           LIST_ENTRY(next, struct journal_segment, link)->end > JOURNAL_ALIGN_BYTES;
}

/* Returns the offset of the segment's last write, which may take up most of the segment. */
static uint64_t last_write_at(const struct sim_host *h, const struct journal *j, const char *path,
                              uint64_t end)
{
    uint8_t page[JOURNAL_ALIGN_BYTES];
    struct journal_batch_header header;
    uint64_t at = JOURNAL_ALIGN_BYTES;
    for (uint64_t next = at; next < end;) {
        at = next;
        fake_disk_peek(h->disk, path, at, page, sizeof page);
        if (journal_batch_header_decode(slice_of(page, sizeof page), &j->owner, &header) !=
            JOURNAL_VERDICT_OK)
            break;
        next = at + journal_batch_bytes(header.payload_bytes);
    }
    return at;
}

/* Finds a range of the oldest segment that later writes follow. Damage to the last write is
 * indistinguishable from a torn tail, so nothing is guaranteed for it. */
static bool journal_find(const struct sim_host *h, char path[64], uint64_t *ret_end)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    const struct journal *j = node ? node->journal : NULL;
    if (!j || list_is_empty(&j->live))
        return false;
    const struct journal_segment *s = LIST_ENTRY(j->live.next, struct journal_segment, link);
    char name[JOURNAL_SEGMENT_NAME_BYTES];
    journal_segment_name(name, s->id);
    snprintf(path, 64, "data/journal/%s", name);
    *ret_end = is_followed(j, s) ? s->end : last_write_at(h, j, path, s->end);
    return *ret_end >= 2 * JOURNAL_ALIGN_BYTES;
}

static void rot(struct fault_state *p, struct sim_host *h, const char *path, uint64_t end)
{
    h->damage = DAMAGE_JOURNAL;
    for (uint64_t i = 0; i < p->fault->size; i++)
        fake_disk_flip(h->disk, path, prng_below(&p->rng, end),
                       (uint8_t)(1u << prng_below(&p->rng, 8)));
}

/* Simulates lost and misdirected writes: a block gets its earlier content (zeroes, in a new
 * segment) or that of another block. */
static void lose_write(struct fault_state *p, struct sim_host *h, const char *path, uint64_t end)
{
    uint8_t block[JOURNAL_ALIGN_BYTES] = { 0 };
    uint64_t blocks = end / JOURNAL_ALIGN_BYTES;
    h->damage = DAMAGE_JOURNAL;
    for (uint64_t i = 0; i < p->fault->size; i++) {
        uint64_t to = prng_below(&p->rng, blocks) * JOURNAL_ALIGN_BYTES;
        uint64_t from = prng_below(&p->rng, blocks) * JOURNAL_ALIGN_BYTES;
        if (prng_below(&p->rng, 2) == 0)
            fake_disk_peek(h->disk, path, from, block, sizeof block);
        fake_disk_poke(h->disk, path, to, slice_of(block, sizeof block));
    }
}

static void lose_vote(struct fault_state *p, struct sim_host *h)
{
    static const char path[] = "data/journal/hard";
    int64_t size = fake_disk_path_size(h->disk, path);
    for (int64_t slot = 0; slot + 64 <= size; slot += JOURNAL_ALIGN_BYTES)
        fake_disk_flip(h->disk, path, (uint64_t)slot + prng_below(&p->rng, 64), 0xff);
    h->damage = DAMAGE_VOTE;
}

/* ---- the store ---- */

/* Writes to the file, because LMDB would move the row. `at` points into the map. */
static int bit_flip(MDB_env *env, const uint8_t *at, struct prng *rng)
{
    int fd;
    const void *map;
    size_t map_bytes;
    int rc = mdb_env_get_fd(env, &fd);
    ASSERT(rc == MDB_SUCCESS && store_fault_handler_find_map(fd, MAP_BYTES, &map, &map_bytes));
    uint8_t byte = *at ^ (uint8_t)(1u << prng_below(rng, 8));
    return pwrite(fd, &byte, 1, at - (const uint8_t *)map) == 1 ? MDB_SUCCESS : errno;
}

/* Prefers the revision or index at the key's end. */
static const uint8_t *key_byte_pick(struct slice key, struct prng *rng)
{
    size_t span = prng_below(rng, 2) == 0 && key.size > 8 ? 8 : key.size;
    return key.data + key.size - 1 - prng_below(rng, span);
}

/* A block may be nearly all slack, which is zeroed. Most flips therefore go to a byte that is in
 * use: one that is not zero, or closely follows such a byte. */
static const uint8_t *value_byte_pick(struct slice value, struct prng *rng)
{
    enum { NEAR_BYTES = 8 };
    size_t picked = prng_below(rng, value.size);
    if (prng_below(rng, 8) == 0)
        return value.data + picked;
    for (size_t at = 0, used_end = 0, used_count = 0; at < value.size; at++) {
        if (value.data[at] != 0)
            used_end = at + NEAR_BYTES;
        if (at < used_end && prng_below(rng, ++used_count) == 0)
            picked = at;
    }
    return value.data + picked;
}

/* Flips one bit of the key or value in the nth row. */
static int row_flip(MDB_txn *txn, MDB_dbi dbi, uint64_t nth, struct prng *rng)
{
    MDB_cursor *cursor;
    MDB_val key, value;
    int rc = mdb_cursor_open(txn, dbi, &cursor);
    if (rc != MDB_SUCCESS)
        return rc;
    rc = mdb_cursor_get(cursor, &key, &value, MDB_FIRST);
    for (; rc == MDB_SUCCESS && nth > 0; nth--)
        rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT);
    if (rc == MDB_SUCCESS)
        rc = bit_flip(mdb_txn_env(txn),
                      value.mv_size == 0 || prng_below(rng, 3) == 0
                          ? key_byte_pick(slice_of(key.mv_data, key.mv_size), rng)
                          : value_byte_pick(slice_of(value.mv_data, value.mv_size), rng),
                      rng);
    mdb_cursor_close(cursor);
    return rc;
}

static int row_flip_in(MDB_env *env, const char *tree, struct prng *rng)
{
    MDB_txn *txn;
    MDB_dbi dbi;
    MDB_stat stat;
    int rc = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
    if (rc != MDB_SUCCESS)
        return rc;
    rc = mdb_dbi_open(txn, tree, 0, &dbi);
    if (rc == MDB_SUCCESS)
        rc = mdb_stat(txn, dbi, &stat);
    if (rc == MDB_SUCCESS)
        rc = stat.ms_entries == 0 ? MDB_NOTFOUND
                                  : row_flip(txn, dbi, prng_below(rng, stat.ms_entries), rng);
    mdb_txn_abort(txn);
    return rc;
}

void fault_damage_row(struct sim_host *h, uint64_t tree_number, struct prng *rng)
{
    static const char *const trees[TREES] = {
        "rev", "key", "log", "meta", "count", "part", "index"
    };
    const char *tree = trees[tree_number % TREES];
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/db", h->store_path);
    MDB_env *env;
    int rc = mdb_env_create(&env);
    ASSERT(rc == MDB_SUCCESS);
    if (mdb_env_set_mapsize(env, MAP_BYTES) == MDB_SUCCESS &&
        mdb_env_set_maxdbs(env, TREES) == MDB_SUCCESS &&
        mdb_env_open(env, path, MDB_NOSUBDIR | MDB_NOTLS | MDB_NOSYNC, 0600) == MDB_SUCCESS &&
        row_flip_in(env, tree, rng) == MDB_SUCCESS) {
        h->damage = DAMAGE_STORE;
        sim_trace_line(h->sim, "%s has a damaged row in tree \"%s\"", h->name, tree);
    }
    mdb_env_close(env);
}

/* ---- entry point ---- */

void fault_damage(struct fault_state *p, struct sim_host *h)
{
    char path[64];
    uint64_t end = 0;
    if (h->damage != DAMAGE_NONE || !fault_may_damage(p, h))
        return;
    bool is_there = journal_find(h, path, &end);
    bool is_killed = h->proc != NULL;
    sim_host_kill(h);
    if (h->proc)
        return; /* the process is already exiting */
    if (p->fault->kind == FAULT_ROT && is_there && is_killed)
        rot(p, h, path, end);
    if (p->fault->kind == FAULT_LOST_WRITE && is_there && is_killed)
        lose_write(p, h, path, end);
    if (p->fault->kind == FAULT_ROW)
        fault_damage_row(h, p->fault->size, &p->rng);
    if (p->fault->kind == FAULT_LOSE_VOTE)
        lose_vote(p, h);
    if (p->fault->kind == FAULT_WIPE) {
        h->damage = DAMAGE_BLANK;
        sim_host_wipe(h);
    }
}
