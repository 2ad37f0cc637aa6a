/* Fuzzes compressed commands. Whatever a leader accepts must be readable, before and after a flush.
 */
#include "state/keyspace/compressed.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "state/keyspace/check.h"
#include "storage/kv/changes.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/machine_rig.h"

enum { ARENA_BYTES = 16 << 20, SAVED_BYTES_MAX = 1 << 20 };

static void changes_read(struct machine_rig *rig)
{
    struct kv_view *view;
    struct kv_changes changes;
    struct kv_record record;
    ASSERT(kv_view_open(rig->kv, &view) == KV_OK);
    kv_changes_begin(&changes, view, 2, 2);
    for (bool found = true; found;)
        ASSERT(kv_changes_next(&changes, &rig->arena, &record, &found) == KV_OK);
    kv_view_close(view);
}

/* Returns the state hash after the command, or 0 if a leader would reject it. */
static uint64_t hash_after(struct slice bytes, struct arena *arena)
{
    uint32_t saved_bytes;
    const Holdfastpb__Command *c =
        (Holdfastpb__Command *)pb_arena_unpack(arena, &holdfastpb__command__descriptor, bytes);
    if (!c || !pb_can_be_repacked(&c->base) || check_command(c, arena) != ETCD_OK ||
        (command_is_compressed(c->command_case) &&
         !compressed_verify(c, SAVED_BYTES_MAX, &saved_bytes)))
        return 0;
    struct machine_rig rig;
    machine_rig_init(&rig);
    ASSERT(machine_rig_apply(&rig, c, NULL) == MACHINE_OK);
    changes_read(&rig);
    machine_rig_flush(&rig);
    changes_read(&rig);
    uint64_t hash = machine_state_hash(machine_state(rig.machine));
    machine_rig_done(&rig);
    return hash;
}

static void compressed_run(struct slice input)
{
    struct arena arena;
    struct slice compressed;
    arena_init(&arena, ARENA_BYTES);
    uint64_t hash = hash_after(input, &arena);
    if (hash != 0 && compressed_encode(input, &arena, &compressed))
        ASSERT(hash_after(compressed, &arena) == hash);
    arena_done(&arena);
}

static void compressed_seeds(fuzz_seed_fn *add, void *owner)
{
    char value[500] = "";
    struct arena a;
    struct slice bytes;
    arena_init(&a, ARENA_BYTES);
    memset(value, 'v', sizeof value - 1);
    make_txn *txn = make_txn_empty(&a);
    make_then(&a, txn, make_op_put(&a, "large", value));
    make_then(&a, txn, make_op_put(&a, "small", "v"));
    ASSERT(pb_arena_pack(&a, &PB_COMMAND(TXN, txn, txn).base, &bytes));
    add(owner, "plain", bytes);
    ASSERT(compressed_encode(bytes, &a, &bytes));
    add(owner, "compressed", bytes);
    arena_done(&a);
}

const struct fuzz_target fuzz_compressed = { "compressed", 3000, compressed_run, compressed_seeds,
                                             NULL };
