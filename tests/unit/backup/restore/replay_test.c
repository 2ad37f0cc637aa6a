/* Tests log replay with entries whose changes do not fit in the memtable. */
#include "backup/restore/replay.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/prng.h"
#include "proto/pb_arena.h"
#include "storage/snapshot/format.h"
#include "tests/support/archive_rig.h"
#include "tests/support/machine_rig.h"
#include "tests/support/snapshot_rig.h"

static struct archive_rig archive;
static struct machine_rig member; /* the in-memory reference that the replay must match */
static struct base base;
static struct replay *replay;
static char dir[sizeof archive.root + 16];
static struct error error;

/* Uploads the member's state as a base backup. */
static void base_make(void)
{
    const struct machine_state *state = machine_state(member.machine);
    machine_rig_flush(&member);
    struct snapshot_source *source = snapshot_rig_source(&member.store, SNAPSHOT_ROW_BYTES_MAX);
    struct snapshot_read read = snapshot_rig_read(source, 0);
    cr_assert(read.last);
    archive.timeline.cluster_id = STORE_RIG_CLUSTER;
    base = (struct base){ .timeline = archive.timeline,
                          .snapshot_id = SNAPSHOT_RIG_ID,
                          .file_count = 1,
                          .pos = state->applied,
                          .revision = state->revision,
                          .state_hash = machine_state_hash(state) };
    uint8_t *bytes;
    size_t size;
    cr_assert(base_rows_pack(NULL, &base, 0, read.chunk, &bytes, &size));
    base.file_bytes = size;
    cr_assert_eq(repository_put(archive.repository, base_file_name(&base, 0).text,
                                REPOSITORY_IF_ABSENT, slice_of(bytes, size)),
                 REPOSITORY_OK);
    free(bytes);
    block_unref(read.block);
    snapshot_source_close(source);
}

static void setup(void)
{
    archive_rig_begin(&archive);
    machine_rig_init(&member);
    cr_assert_eq(machine_rig_put(&member, make_put(&member.arena, "first", "v")), ETCD_OK);
    base_make();
    snprintf(dir, sizeof dir, "%s/restored", archive.root);
    cr_assert_eq(mkdir(dir, 0700), 0);
    const struct replay_options options = {
        .loop = archive.worker_pool.loop,
        .repository = archive.repository,
        .dir = dir,
        .base = &base,
        .memtable_bytes = 1, /* every entry, and every slice of one, fills it */
    };
    cr_assert(replay_open(&replay, &options, &error), "%s", error.message);
}

static void teardown(void)
{
    replay_close(replay);
    machine_rig_done(&member);
    archive_rig_end(&archive);
}

TestSuite(replay, .init = setup, .fini = teardown);

/* Applies the command to both the reference member and the replay. */
static void apply(const Holdfastpb__Command *command)
{
    struct slice payload;
    const struct entry_header header = {
        .type = RAFT_ENTRY_COMMAND,
        .pos = { .term = 1, .index = replay_state(replay)->applied.index + 1 },
    };
    cr_assert_eq(machine_rig_apply(&member, command, NULL), MACHINE_OK);
    cr_assert(pb_arena_pack(&member.arena, &command->base, &payload));
    cr_assert(replay_apply(replay, &header, payload), "%s", error.message);
    arena_reset(&member.arena);
}

static void put(const char *key, const char *value)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_PUT;
    command.put = make_put(&member.arena, key, value);
    apply(&command);
}

/* Creates 900 keys with the prefix "k", and the key "last". */
static void fill(void)
{
    static char keys[900][8];
    put("last", "v");
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = make_txn_empty(&member.arena);
    for (int i = 0; i < 900; i++) {
        snprintf(keys[i], sizeof keys[i], "k%03d", i);
        make_then(&member.arena, command.txn, make_op_put(&member.arena, keys[i], "v"));
    }
    apply(&command);
}

/* Checks that the replayed state matches the reference and has two keys left. */
static void expect_same_state(void)
{
    struct kv_range all = { .end_is_open = true };
    struct kv_counting counting = { .on_loop = true, .steps_left = UINT64_MAX };
    uint64_t count;
    bool is_known;
    cr_assert(replay_check(replay, machine_state_hash(machine_state(member.machine))), "%s",
              error.message);
    cr_assert(replay_create_cluster(replay, &member.membership, 0), "%s", error.message);
    struct kv_view *view = replay_view(replay);
    all.revision = replay_state(replay)->revision;
    cr_assert_eq(kv_view_count(view, &all, &counting, &count, &is_known), KV_OK);
    kv_view_close(view);
    cr_assert_eq(count, 2);
}

Test(replay, a_large_delete_spills)
{
    fill();
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
    command.delete_range = make_delete(&member.arena, "k", "l");
    apply(&command);
    put("first", "again");
    expect_same_state();
}

Test(replay, a_large_transaction_still_reads_its_own_writes)
{
    fill();
    make_txn *txn = make_txn_empty(&member.arena);
    make_then(&member.arena, txn, make_op_delete(&member.arena, "k", "l"));
    make_then(&member.arena, txn, make_op_delete(&member.arena, "k", "l"));
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    apply(&command);
    expect_same_state();
}

/* Each flush waits for the previous one, so the file size shows that at least one has completed. */
Test(replay, flushes_when_few_entries_fill_the_memtable)
{
    static uint8_t value[1 << 20];
    char path[sizeof dir + 32];
    struct stat file;
    struct prng prng = prng_seeded(1);
    for (size_t i = 0; i < sizeof value; i++) /* so that it is not compressed */
        value[i] = (uint8_t)prng_next(&prng);
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_PUT;
    command.put = make_put(&member.arena, "large", "");
    command.put->value = (ProtobufCBinaryData){ sizeof value, value };
    for (int i = 0; i < 4; i++)
        apply(&command);
    snprintf(path, sizeof path, "%s/snap/db", dir);
    cr_assert_eq(stat(path, &file), 0);
    cr_assert_gt((size_t)file.st_size, sizeof value);
}
