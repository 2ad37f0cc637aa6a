/* Exports a store to a file in etcd's format, and imports that into another store. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "storage/snapshot/export.h"
#include "storage/snapshot/import.h"
#include "storage/snapshot/switch.h"
#include "storage/snapshot/trailer.h"
#include "tests/support/fake_io.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"

enum { CHANGES = 400 };

static const struct etcd_table no_tables[] = { { NULL, 0, NULL } };

static struct store_rig from;
static struct store_rig to;
static struct store_model model;
static struct fake_io *fake;
static struct io *io;
static int fd;

static void setup(void)
{
    store_rig_init(&from);
    store_rig_init(&to);
    store_model_init(&model, 7);
    cr_assert_eq(store_rig_open(&from), STORE_OK);
    fake = fake_io_new(1);
    io = fake_io_io(fake);
    int dir_fd = fake_io_root(fake);
    fd = io->ops->file_open(io, dir_fd, "db", IO_OPEN_CREATE);
    io->ops->file_close(io, dir_fd);
}

static void teardown(void)
{
    io->ops->file_close(io, fd);
    fake_io_free(fake);
    store_model_done(&model);
    store_rig_close(&from);
    store_rig_close(&to);
    snapshot_rig_clear(&from);
    snapshot_rig_clear(&to);
    store_rig_done(&from);
    store_rig_done(&to);
}

TestSuite(snapshot_export, .init = setup, .fini = teardown);

static void flush(int changes, int64_t compact_revision, uint64_t index)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < changes; i++)
        store_model_change(&model, memtable);
    struct raft_entry entry = store_rig_entry((struct raft_pos){ .term = 3, .index = index }, 40);
    struct store_flush f = store_rig_flush_of(&from, memtable, &entry, 1);
    f.state.revision = model.revision;
    f.state.compact_revision = compact_revision;
    f.state.feature_level = 1;
    f.state.membership = slice_of_text("members");
    cr_assert_eq(store_rig_flush(&from, &f), STORE_OK);
    memtable_unref(memtable);
    block_unref(entry.block);
}

static void on_read(struct snapshot_export_read *read)
{
    *(bool *)read->owner = true;
}

static void read_next(struct snapshot_export *e, struct snapshot_export_read *read)
{
    bool is_done = false;
    *read = (struct snapshot_export_read){ .done = on_read, .owner = &is_done };
    snapshot_export_read(e, read);
    cr_assert(is_done);
}

/* Writes the export to the file, starting at `offset`, and returns the file's size. */
static uint64_t file_write(struct snapshot_export *e, uint64_t offset)
{
    snapshot_export_seek(e, offset);
    struct snapshot_export_read read;
    do {
        read_next(e, &read);
        cr_assert_eq(read.err, SNAPSHOT_OK);
        cr_assert_leq(read.bytes.size, SNAPSHOT_EXPORT_CHUNK_BYTES);
        if (read.bytes.size > 0)
            cr_assert_eq(io->ops->file_write_now(io, fd, read.bytes, offset), 0);
        offset += read.bytes.size;
    } while (!read.last);
    return offset;
}

static struct snapshot_export *export_open(void)
{
    struct snapshot_export *e = NULL;
    cr_assert_eq(snapshot_export_open(&e, from.store, no_tables, UINT64_MAX), SNAPSHOT_OK);
    return e;
}

static void file_export(void)
{
    struct snapshot_export *e = export_open();
    uint64_t size = file_write(e, 0);
    cr_assert_eq(size, (uint64_t)io->ops->file_size(io, fd));
    snapshot_export_close(e);
}

/* Imports the file into `to`. */
static void file_import(uint64_t bump_revisions)
{
    struct etcd_file file;
    cr_assert_eq(etcd_file_open(&file, io, fd), BOLT_OK, "%s", file.bolt.error.message);
    struct snapshot_import_options options = {
        .id = SNAPSHOT_RIG_ID,
        .cluster_id = STORE_RIG_CLUSTER,
        .membership = slice_of_text("others"),
        .applied = { .term = 1, .index = 1 },
        .feature_level = 1,
        .bump_revisions = bump_revisions,
    };
    struct snapshot_import *import;
    cr_assert_eq(snapshot_import_open(&import, &file, &options), BOLT_OK, "%s",
                 file.bolt.error.message);
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    bool last = false;
    while (!last) {
        struct slice chunk;
        cr_assert_eq(snapshot_import_next(import, &chunk, &last), BOLT_OK);
        struct snapshot_add add = snapshot_rig_add(sink, chunk);
        cr_assert_eq(add.err, SNAPSHOT_OK, "%s", snapshot_strerror(add.err));
        cr_assert_eq(add.complete, last);
    }
    snapshot_import_close(import);
    snapshot_rig_end(sink, true);
    cr_assert_eq(store_switch(snapshot_rig_dir(&to)), STORE_OK);
    cr_assert_eq(store_rig_open(&to), STORE_OK, "%s", to.error.message);
}

Test(snapshot_export, round_trip)
{
    model.value_bytes_max = 20000;
    flush(CHANGES, 0, 1);
    store_model_compact(&model, model.revision - 50);
    flush(0, model.revision - 50, 2);
    file_export();
    file_import(0);
    cr_assert_eq(to.state.revision, model.revision);
    cr_assert_eq(to.state.compact_revision, model.revision - 50);
    cr_assert_eq(to.state.compacted_revision, model.revision - 50);
    cr_assert_eq(to.state.applied.index, 1);
    cr_assert(slice_equal(to.state.membership, slice_of_text("others")));
    store_model_expect(&model, &to);
}

Test(snapshot_export, revision_bump_compacts_all_history)
{
    flush(CHANGES, 0, 1);
    file_export();
    file_import(1000000000);
    cr_assert_eq(to.state.revision, model.revision + 1000000000);
    cr_assert_eq(to.state.compact_revision, to.state.revision);
    cr_assert_eq(to.state.compacted_revision, 0);
}

/* A download can resume at any offset without resending earlier bytes. */
Test(snapshot_export, resumes_at_any_offset)
{
    model.value_bytes_max = 5000;
    flush(CHANGES, 0, 1);
    struct snapshot_export *e = export_open();
    uint64_t size = file_write(e, 0);
    uint8_t *first = malloc(size);
    cr_assert_eq((uint64_t)io->ops->file_read(io, fd, first, size, 0), size);
    const uint64_t offsets[] = { 1, 4096, 100001, size / 2, size - 33, size - 1, 0 };
    for (size_t i = 0; i < sizeof offsets / sizeof offsets[0]; i++) {
        uint8_t *again = calloc(1, size);
        cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(again, size), 0), 0);
        cr_assert_eq(file_write(e, offsets[i]), size);
        cr_assert_eq((uint64_t)io->ops->file_read(io, fd, again, size, 0), size);
        cr_assert_arr_eq(first + offsets[i], again + offsets[i], size - offsets[i]);
        free(again);
    }
    free(first);
    struct snapshot_export_read read;
    snapshot_export_seek(e, size);
    read_next(e, &read);
    cr_assert_eq(read.err, SNAPSHOT_E_SEQ);
    snapshot_export_close(e);
}

Test(snapshot_export, holds_back_compaction_until_its_deadline)
{
    flush(CHANGES, 0, 1);
    struct snapshot_export *e = NULL;
    cr_assert_eq(snapshot_export_open(&e, from.store, no_tables, 1000), SNAPSHOT_OK);
    flush(1, model.revision, 2);
    cr_assert_eq(store_published(from.store)->compacted_revision, 0);
    struct snapshot_export_read read;
    read_next(e, &read);
    cr_assert_eq(read.err, SNAPSHOT_OK);
    from.io.now_us = 1000000;
    flush(1, model.revision, 3);
    read_next(e, &read);
    cr_assert_eq(read.err, SNAPSHOT_E_EXPIRED);
    snapshot_export_close(e);
}

/* ---- damage ---- */

static enum trailer_verdict check(struct error *error)
{
    return trailer_check(io, fd, (uint64_t)io->ops->file_size(io, fd), NULL, NULL, error);
}

Test(snapshot_export, reports_where_a_file_is_damaged)
{
    model.value_bytes_max = 50000;
    flush(CHANGES, 0, 1);
    file_export();
    struct error error;
    cr_assert_eq(check(&error), TRAILER_INTACT);
    uint64_t size = (uint64_t)io->ops->file_size(io, fd);
    cr_assert_gt(size, 2 * TRAILER_BLOCK_BYTES, "%llu", (unsigned long long)size);
    for (uint64_t at = 0; at < size; at += 77777) {
        fake_disk_flip(fake_io_disk(fake), "db", at, 0x10);
        cr_assert_eq(check(&error), TRAILER_DAMAGED);
        unsigned long long begin;
        unsigned long long end;
        if (sscanf(error.message, "it is damaged between bytes %llu and %llu", &begin, &end) == 2)
            cr_assert(begin <= at && at < end && end - begin <= TRAILER_BLOCK_BYTES);
        else
            cr_assert_gt(at, size - 8192, "%s", error.message);
        fake_disk_flip(fake_io_disk(fake), "db", at, 0x10);
    }
    fake_disk_flip(fake_io_disk(fake), "db", size - 1, 1);
    cr_assert_eq(check(&error), TRAILER_DAMAGED);
    cr_assert_str_eq(error.message,
                     "its data is intact, but the SHA-256 in its last 32 bytes is damaged");
}
