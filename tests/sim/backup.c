#include "tests/sim/backup.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/map.h"
#include "maintenance.pb-c.h"
#include "storage/snapshot/etcd_file.h"
#include "storage/snapshot/trailer.h"
#include "tests/sim/client.h"
#include "tests/sim/exempt.h"
#include "tests/sim/host.h"

enum {
    PAUSE_MAX_MS = 4000,
    TIMEOUT_MS = 30000,
    FILE_BYTES_MAX = 64 << 20,
    REQUEST_BYTES = 64,
};

struct row {
    struct kv_revision mod;
    uint64_t key; /* the key's hash */
    uint64_t checksum;
    bool tombstone;
};

/* The contents of a snapshot file. */
struct saved {
    int64_t revision;
    int64_t compact_revision;
    struct row *rows;
    size_t count;
};

/* An in-memory file. `io` must be the first field, so that a struct io can be cast to it. */
struct file {
    struct io io;
    uint8_t *bytes;
    size_t size;
};

struct backup {
    struct sim *sim;
    struct io *io;
    struct sim_client *client;
    struct sim_call call;
    struct timer timer;
    struct prng rng;
    uint8_t request[REQUEST_BYTES];
    bool is_busy;
    bool is_stopping;
    struct file file; /* the bytes received so far */
    uint64_t id;
    struct saved last;
    uint64_t count;
    void (*closed)(void *owner);
    void *closed_owner;
};

/* ---- in-memory file ---- */

static int64_t file_size(struct io *io, int fd)
{
    (void)fd;
    return (int64_t)((const struct file *)io)->size;
}

static int64_t file_read(struct io *io, int fd, void *to, size_t size, uint64_t offset)
{
    const struct file *file = (const struct file *)io;
    (void)fd;
    size_t left = offset < file->size ? file->size - (size_t)offset : 0;
    size = size < left ? size : left;
    if (size > 0)
        memcpy(to, file->bytes + offset, size);
    return (int64_t)size;
}

static const struct io_ops file_ops = { .file_size = file_size, .file_read = file_read };

/* ---- comparison ---- */

static void row_add(struct saved *saved, const struct kv_record *record)
{
    if ((saved->count & (saved->count + 1)) == 0) { /* grow when count + 1 is a power of two */
        saved->rows = realloc(saved->rows, (2 * saved->count + 2) * sizeof *saved->rows);
        ASSERT(saved->rows != NULL);
    }
    saved->rows[saved->count++] = (struct row){ .mod = record->mod,
                                                .key = checksum(record->key, 0),
                                                .checksum = record->checksum,
                                                .tombstone = record->tombstone };
}

/* Returns an error message, or NULL if the file is valid. */
static const char *file_parse(struct file *file, struct saved *ret_saved)
{
    static struct error error;
    struct etcd_file etcd;
    struct etcd_walk walk;
    file->io.ops = &file_ops;
    if (trailer_check(&file->io, 0, file->size, NULL, NULL, &error) != TRAILER_INTACT)
        return error.message;
    enum bolt_err err = etcd_file_open(&etcd, &file->io, 0);
    if (err == BOLT_OK)
        err = etcd_walk_open(&walk, &etcd);
    bool found = err == BOLT_OK;
    while (found) {
        struct kv_record record;
        err = etcd_walk_next(&walk, &record, &found);
        found = found && err == BOLT_OK;
        if (found)
            row_add(ret_saved, &record);
    }
    if (err != BOLT_OK) {
        error_set(&error, "%s: %s", bolt_strerror(err), etcd.bolt.error.message);
        return error.message;
    }
    ret_saved->revision = etcd_file_revision(&etcd, &walk);
    ret_saved->compact_revision = etcd.compact_revision;
    etcd_walk_close(&walk);
    return NULL;
}

/* Returns a checksum of all changes in (from, to]. */
static uint64_t history_sum(const struct saved *saved, int64_t from, int64_t to)
{
    uint64_t checksum = 0;
    for (size_t i = 0; i < saved->count; i++) {
        const struct row *row = &saved->rows[i];
        if (row->mod.main > from && row->mod.main <= to)
            checksum = checksum_u64(checksum_u64(checksum, row->mod.sub), row->checksum);
    }
    return checksum;
}

/* Returns an order-independent checksum of the keys that are live at an uncompacted revision. */
static uint64_t state_sum(const struct saved *saved, int64_t revision)
{
    struct map newest;
    uint64_t checksum = 0;
    map_init(&newest, hash_seed_fixed(1), SIZE_MAX);
    for (size_t i = 0; i < saved->count && saved->rows[i].mod.main <= revision; i++)
        ASSERT(map_put(&newest, saved->rows[i].key, &saved->rows[i]));
    size_t at = 0;
    for (const struct row *row; (row = map_next(&newest, &at)) != NULL;)
        checksum += row->tombstone ? 0 : checksum_u64(0, row->checksum);
    map_done(&newest);
    return checksum;
}

static void saved_compare(struct sim *sim, const struct saved *a, const struct saved *b)
{
    int64_t to = a->revision < b->revision ? a->revision : b->revision;
    int64_t from =
        a->compact_revision > b->compact_revision ? a->compact_revision : b->compact_revision;
    if (!exempt_if(from > to, EXEMPT_SNAPSHOTS_DISJOINT) &&
        (history_sum(a, from, to) != history_sum(b, from, to) ||
         state_sum(a, to) != state_sum(b, to)))
        sim_fail(sim, "snapshots: those of revisions %lld and %lld differ at revision %lld",
                 (long long)a->revision, (long long)b->revision, (long long)to);
}

static void file_take(struct backup *b)
{
    struct saved saved = { .rows = NULL };
    const char *why = file_parse(&b->file, &saved);
    if (why != NULL)
        sim_fail(b->sim, "snapshots: invalid file: %s", why);
    else if (b->count > 0)
        saved_compare(b->sim, &b->last, &saved);
    free(b->last.rows);
    b->last = saved;
    b->count++;
}

/* ---- transfers ---- */

static void chunk_take(struct backup *b, const Etcdserverpb__SnapshotResponse *chunk)
{
    struct file *file = &b->file;
    if (chunk->snapshot_id != b->id) {
        b->id = chunk->snapshot_id;
        file->size = 0;
    }
    if (chunk->blob.len == 0)
        return;
    if (b->id != 0 && chunk->offset != file->size)
        sim_fail(b->sim, "snapshots: chunk at offset %llu, but %zu bytes were received",
                 (unsigned long long)chunk->offset, file->size);
    file->bytes = realloc(file->bytes, file->size + chunk->blob.len);
    ASSERT(file->bytes != NULL);
    memcpy(file->bytes + file->size, chunk->blob.data, chunk->blob.len);
    file->size += chunk->blob.len;
}

static void on_chunk(void *owner, struct slice bytes)
{
    Etcdserverpb__SnapshotResponse *chunk =
        etcdserverpb__snapshot_response__unpack(NULL, bytes.size, bytes.data);
    ASSERT(chunk != NULL);
    chunk_take(owner, chunk);
    etcdserverpb__snapshot_response__free_unpacked(chunk, NULL);
}

static void wait_begin(struct backup *b)
{
    uint64_t pause_ms = 1 + prng_below(&b->rng, PAUSE_MAX_MS);
    io_timer_set(b->io, &b->timer, io_now_ms(b->io) + pause_ms);
}

static void on_done(void *owner, struct sim_call *call)
{
    struct backup *b = owner;
    b->is_busy = false;
    if (call->outcome == SIM_RESPONDED && call->status == GRPC_OK)
        file_take(b);
    if (call->outcome == SIM_RESPONDED)
        b->id = 0; /* the transfer is over, whether or not it succeeded */
    if (!b->is_stopping)
        wait_begin(b);
}

static void on_timer(void *owner)
{
    struct backup *b = owner;
    if (b->is_stopping)
        return;
    if (b->id == 0)
        b->file.size = 0;
    Etcdserverpb__SnapshotRequest request = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
    request.is_resumable = prng_below(&b->rng, 2) == 0;
    request.resume_id = b->id;
    request.resume_offset = b->file.size;
    ASSERT(protobuf_c_message_get_packed_size(&request.base) <= sizeof b->request);
    b->call.path = "/etcdserverpb.Maintenance/Snapshot";
    b->call.message = on_chunk;
    b->call.request = slice_of(b->request, protobuf_c_message_pack(&request.base, b->request));
    b->call.timeout_ms = TIMEOUT_MS;
    b->call.done = on_done;
    b->call.owner = b;
    b->call.token = sim_token(b->sim);
    b->is_busy = sim_client_call(b->client, &b->call);
    if (!b->is_busy)
        wait_begin(b);
}

/* ---- lifecycle ---- */

struct backup *backup_open(struct sim *sim, const struct io_addr *endpoints, size_t endpoint_count)
{
    struct backup *b = calloc(1, sizeof *b);
    ASSERT(b != NULL);
    b->sim = sim;
    b->io = sim_host_io(&sim->hosts[sim->options.node_count]);
    b->rng = sim_rng(sim, SIM_RNG_BACKUP, 0, 0);
    b->client = sim_client_open(&(struct sim_client_options){
        .io = b->io,
        .endpoints = endpoints,
        .endpoint_count = endpoint_count,
        .endpoint_first = (size_t)prng_below(&b->rng, endpoint_count),
        .connect_timeout_ms = 1000,
        .pause_min_ms = 50,
        .pause_max_ms = 1000,
        .calls_max = 1,
        .response_bytes_max = FILE_BYTES_MAX,
    });
    ASSERT(b->client != NULL);
    timer_init(&b->timer, on_timer, b);
    wait_begin(b);
    return b;
}

void backup_stop(struct backup *b)
{
    b->is_stopping = true;
}

bool backup_is_drained(const struct backup *b)
{
    return !b->is_busy;
}

uint64_t backup_count(const struct backup *b)
{
    return b->count;
}

static void on_closed(void *owner)
{
    struct backup *b = owner;
    void (*fn)(void *owner) = b->closed;
    void *fn_owner = b->closed_owner;
    sim_call_done(&b->call);
    free(b->file.bytes);
    free(b->last.rows);
    free(b);
    fn(fn_owner);
}

void backup_close(struct backup *b, void (*fn)(void *owner), void *owner)
{
    b->closed = fn;
    b->closed_owner = owner;
    io_timer_cancel(b->io, &b->timer);
    sim_client_close(b->client, on_closed, b);
}
