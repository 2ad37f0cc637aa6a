/* Scenarios with values that are compressed where the request arrives. */
#include <string.h>

#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/state.h"
#include "state/keyspace/compressed.h"
#include "tests/sim/scenario.h"

enum { PADDING_BYTES = 12 << 10 };

static const char *start_compressing(struct scenario_run *s)
{
    static char padding[PADDING_BYTES + 1];
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->compress_bytes_max = 1 << 20;
        scenario_host(s, i)->memtable_bytes_max = 1 << 20;
    }
    scenario_start(s);
    return memset(padding, 'v', PADDING_BYTES);
}

static void test_compressed_order(struct scenario_run *s)
{
    const char *padding = start_compressing(s);
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        struct scenario_op *large = scenario_begin_put(s, i, "key", padding);
        int64_t revision = scenario_put(s, i, "key", "small");
        scenario_expect(s, scenario_await(s, large)->revision == revision - 1, "it was overtaken");
    }
}

/* The memtables count against the quota, so a follower would otherwise raise NOSPACE. */
static void test_compressed_catch_up(struct scenario_run *s)
{
    const char *padding = start_compressing(s);
    uint32_t leader = scenario_leader(s);
    struct sim_host *follower = scenario_host(s, scenario_other(s, leader, leader));
    sim_host_pause(follower);
    for (int i = 0; i < 800; i++)
        scenario_put(s, leader, "key", padding);
    follower->fsync_us = 20 * 1000;
    sim_host_resume(follower);
    for (int step = 0; step < 5000 && !scenario_has_failed(s); step++) {
        scenario_advance_us(s, 200);
        size_t bytes = kv_unflushed_bytes(sim_host_node(follower)->kv);
        scenario_expect(s, bytes < 5 << 20, "its memtables have %zu bytes", bytes);
    }
}

/* The follower's apply waits for its flushes. */
static void test_compressed_slow_disk(struct scenario_run *s)
{
    const char *padding = start_compressing(s);
    uint32_t leader = scenario_leader(s);
    uint32_t slow = scenario_other(s, leader, leader);
    scenario_host(s, slow)->fsync_us = 500 * 1000;
    for (int i = 0; i < 800; i++) {
        struct scenario_op *put = scenario_begin_put(s, leader, "key", padding);
        bool is_ok = scenario_await(s, put)->is_ok;
        scenario_expect(s, is_ok && put->ended_us - put->began_us < 250 * 1000, "put %d waited", i);
    }
    scenario_wait_caught_up(s, slow);
}

static void test_compressed_bad_frame(struct scenario_run *s)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    put.key = pb_of_slice(slice_of_text("key"));
    put.value = pb_of_slice(slice_of_text(start_compressing(s)));
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_PUT;
    command.put = &put;
    struct peer_forward forward = { .term = scenario_term(s) };
    struct arena arena;
    struct slice plain;
    arena_init(&arena, 1 << 20);
    ASSERT(pb_arena_pack(&arena, &command.base, &plain) &&
           compressed_encode(plain, &arena, &forward.command));
    uint32_t leader = scenario_leader(s);
    uint64_t sender = scenario_host(s, scenario_other(s, leader, leader))->member_id;
    /* The first pass damages the frame, and the second repairs it. */
    for (int pass = 0; pass < 2; pass++) {
        ((uint8_t *)(uintptr_t)forward.command.data)[forward.command.size - 2] ^= 1;
        forward.request_id++;
        node_on_forward(sim_host_node(scenario_host(s, leader)), sender, &forward);
        scenario_advance_us(s, 1000 * 1000);
        scenario_expect(s, scenario_get(s, leader, "key").count == pass, "wrong count in pass %d",
                        pass);
    }
    arena_done(&arena);
}

const struct scenario scenarios_of_compression[] = {
    { "compressed-slow-disk", "a slow follower delays no write, and catches up",
      test_compressed_slow_disk, .nodes = 3 },
    { "compressed-bad-frame", "the leader refuses a damaged frame", test_compressed_bad_frame,
      .nodes = 3 },
    { "compressed-order", "a write keeps its place while it is compressed", test_compressed_order,
      .nodes = 3 },
    { "compressed-catch-up", "a short log cannot overfill the memtables", test_compressed_catch_up,
      .nodes = 3 },
    { 0 },
};
