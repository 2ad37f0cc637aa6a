#include <inttypes.h>
#include <stdlib.h>

#include "client/client.h"
#include "examples/demo/demo.h"
#include "examples/demo/load.h"
#include "maintenance.pb-c.h"

enum {
    WRITES_PER_STEP = 500,
    STEP_MS = 60000,
    STATUS_TIMEOUT_MS = 1000,
    CALL_TIMEOUT_MS = 10000,
};

/* Returns whether a step may keep waiting. If not, prints the reason. */
static bool step_may_wait(uint64_t deadline_ms, const char *what)
{
    if (demo_is_interrupted()) {
        demo_print(DEMO_BAD, "interrupted");
        return false;
    }
    if (clock_now_ms() < deadline_ms)
        return true;
    demo_print(DEMO_BAD, "%s within %d s", what, STEP_MS / 1000);
    return false;
}

/* Waits for another WRITES_PER_STEP acknowledged writes. */
static bool await_writes(struct demo_load *load)
{
    uint64_t wanted = demo_load_acknowledged(load) + WRITES_PER_STEP;
    uint64_t deadline_ms = clock_now_ms() + STEP_MS;
    while (demo_load_acknowledged(load) < wanted) {
        if (!step_may_wait(deadline_ms, "the writers did not make progress"))
            return false;
        demo_poll_pause();
    }
    return true;
}

static struct demo_node *await_leader(struct demo_nodes *nodes, uint64_t *ret_term)
{
    uint64_t deadline_ms = clock_now_ms() + STEP_MS;
    for (;;) {
        struct demo_node *leader = demo_nodes_leader(nodes, ret_term);
        if (leader != NULL)
            return leader;
        if (!step_may_wait(deadline_ms, "no leader was elected"))
            return NULL;
        demo_poll_pause();
    }
}

/* Waits until the node has applied `revision`, the cluster's newest revision at the start. */
static bool await_caught_up(struct demo_node *node, int64_t revision)
{
    uint64_t deadline_ms = clock_now_ms() + STEP_MS;
    for (;;) {
        struct demo_status status;
        if (!demo_node_is_alive(node))
            return false;
        if (demo_node_status(node, STATUS_TIMEOUT_MS, &status) && status.leader_id != 0 &&
            status.revision >= revision)
            return true;
        if (!step_may_wait(deadline_ms, "a member did not catch up"))
            return false;
        demo_poll_pause();
    }
}

/* Gets the current revision with a linearizable read from any node. */
static bool newest_revision(const struct demo_nodes *nodes, int64_t *ret_revision)
{
    const char *endpoints[DEMO_NODE_COUNT];
    struct client *client = NULL;
    struct client_error error;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    for (size_t i = 0; i < DEMO_NODE_COUNT; i++)
        endpoints[i] = nodes->items[i].endpoint;
    const struct client_options options = { .endpoints = endpoints,
                                            .endpoint_count = DEMO_NODE_COUNT,
                                            .dial_timeout_ms = CALL_TIMEOUT_MS,
                                            .call_timeout_ms = CALL_TIMEOUT_MS,
                                            .receive_bytes_max = 1 << 20 };
    request.key = (ProtobufCBinaryData){ .len = 4, .data = (uint8_t *)"demo" };
    bool ok = client_open(&client, &options, &error) &&
              client_call(client, &client_kv_range, &request.base, &response, &error);
    client_close(client);
    if (!ok) {
        demo_print(DEMO_BAD, "cannot read the revision: %s", error.message);
        return false;
    }
    const Etcdserverpb__RangeResponse *range = (const Etcdserverpb__RangeResponse *)response;
    *ret_revision = range->header == NULL ? 0 : range->header->revision;
    protobuf_c_message_free_unpacked(response, NULL);
    return true;
}

static bool node_restart(struct demo_nodes *nodes, struct demo_node *node)
{
    int64_t revision = 0;
    uint64_t start_ms = clock_now_ms();
    if (!newest_revision(nodes, &revision) || !demo_node_start(nodes, node) ||
        !await_caught_up(node, revision))
        return false;
    demo_print(DEMO_PLAIN, "%s restarted and caught up in %" PRIu64 " ms", node->name,
               clock_now_ms() - start_ms);
    return true;
}

/* ---- steps ---- */

static bool step_start(struct demo_nodes *nodes)
{
    uint64_t term = 0;
    uint64_t start_ms = clock_now_ms();
    for (size_t i = 0; i < DEMO_NODE_COUNT; i++) {
        if (!demo_node_start(nodes, &nodes->items[i]))
            return false;
    }
    struct demo_node *leader = demo_wait_ready(nodes, &term);
    if (leader == NULL)
        return false;
    demo_print(DEMO_PLAIN, "three members are up after %" PRIu64 " ms: %s, %s, %s",
               clock_now_ms() - start_ms, nodes->items[0].endpoint, nodes->items[1].endpoint,
               nodes->items[2].endpoint);
    demo_print(DEMO_BOLD, "%s is the leader (term %" PRIu64 ")", leader->name, term);
    return true;
}

static bool step_kill_leader(struct demo_nodes *nodes, struct demo_load *load,
                             struct demo_node **ret_killed)
{
    uint64_t term = 0;
    struct demo_node *leader = await_leader(nodes, &term);
    if (leader == NULL)
        return false;
    demo_load_gap_reset(load);
    demo_node_kill(leader);
    *ret_killed = leader;
    demo_print(DEMO_BOLD, "kill -9 %s, the leader, after %" PRIu64 " acknowledged writes",
               leader->name, demo_load_acknowledged(load));
    struct demo_node *successor = await_leader(nodes, &term);
    if (successor == NULL || !await_writes(load))
        return false;
    demo_print(DEMO_BOLD,
               "%s is the new leader (term %" PRIu64 "); writes paused for %" PRIu64 " ms",
               successor->name, term, demo_load_gap_ms(load));
    return true;
}

static bool step_kill_follower(struct demo_nodes *nodes, struct demo_load *load,
                               const struct demo_node *excluded, struct demo_node **ret_killed)
{
    uint64_t term = 0;
    struct demo_node *leader = await_leader(nodes, &term);
    struct demo_node *follower = NULL;
    for (size_t i = 0; i < DEMO_NODE_COUNT && leader != NULL; i++) {
        struct demo_node *node = &nodes->items[i];
        if (node != leader && (follower == NULL || follower == excluded))
            follower = node;
    }
    if (follower == NULL)
        return false;
    demo_load_gap_reset(load);
    demo_node_kill(follower);
    *ret_killed = follower;
    demo_print(DEMO_BOLD, "kill -9 %s, a follower", follower->name);
    if (!await_writes(load))
        return false;
    demo_print(DEMO_PLAIN,
               "%s is still the leader; the longest gap between writes was %" PRIu64 " ms",
               leader->name, demo_load_gap_ms(load));
    return true;
}

static bool step_under_load(struct demo_nodes *nodes, struct demo_load *load)
{
    struct demo_node *first = NULL;
    struct demo_node *second = NULL;
    demo_print(DEMO_PLAIN, "starting %d writers, each with its own connection and keys",
               DEMO_WRITER_COUNT);
    return await_writes(load) && step_kill_leader(nodes, load, &first) &&
           node_restart(nodes, first) && await_writes(load) &&
           step_kill_follower(nodes, load, first, &second) && node_restart(nodes, second) &&
           await_writes(load);
}

static bool hash_of(const struct demo_node *node, int64_t revision, uint32_t *ret_hash)
{
    struct client *client = NULL;
    struct client_error error;
    Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;
    ProtobufCMessage *response = NULL;
    const char *endpoint = node->endpoint;
    const struct client_options options = { .endpoints = &endpoint,
                                            .endpoint_count = 1,
                                            .dial_timeout_ms = CALL_TIMEOUT_MS,
                                            .call_timeout_ms = CALL_TIMEOUT_MS,
                                            .receive_bytes_max = 1 << 20 };
    request.revision = revision;
    bool ok = client_open(&client, &options, &error) &&
              client_call(client, &client_maintenance_hash_kv, &request.base, &response, &error);
    client_close(client);
    if (!ok) {
        demo_print(DEMO_BAD, "cannot get the hash from %s: %s", node->name, error.message);
        return false;
    }
    *ret_hash = ((const Etcdserverpb__HashKVResponse *)response)->hash;
    protobuf_c_message_free_unpacked(response, NULL);
    return true;
}

/* Checks that every node has all acknowledged writes locally, and that the hashes match. */
static bool step_verify(struct demo_nodes *nodes, const struct demo_load *load)
{
    int64_t revision = 0;
    uint32_t hashes[DEMO_NODE_COUNT] = { 0 };
    bool passed = newest_revision(nodes, &revision);
    for (size_t i = 0; i < DEMO_NODE_COUNT && passed; i++) {
        struct demo_node *node = &nodes->items[i];
        uint64_t present = 0;
        uint64_t missing = 0;
        passed = await_caught_up(node, revision) &&
                 demo_load_verify(load, node, revision, &present, &missing) &&
                 hash_of(node, revision, &hashes[i]);
        if (!passed)
            break;
        passed = missing == 0;
        uint64_t found = load->acknowledged_count - missing;
        demo_print(passed ? DEMO_PLAIN : DEMO_BAD,
                   "%s has %" PRIu64 " of %" PRIu64 " acknowledged writes, and %" PRIu64
                   " of those with unknown outcome; hash %08" PRIx32,
                   node->name, found, load->acknowledged_count, present - found, hashes[i]);
    }
    if (passed && (hashes[0] != hashes[1] || hashes[0] != hashes[2])) {
        demo_print(DEMO_BAD, "the hashes differ");
        passed = false;
    }
    return passed;
}

int demo_scenario_run(struct demo_nodes *nodes)
{
    struct demo_load load;
    if (!step_start(nodes) || !demo_load_start(&load, nodes))
        return EXIT_FAILURE;
    bool passed = step_under_load(nodes, &load);
    demo_load_stop(&load);
    if (passed) {
        demo_print(DEMO_PLAIN,
                   "writers stopped: %" PRIu64 " writes acknowledged, %" PRIu64
                   " with unknown outcome",
                   load.acknowledged_count, load.unknown_count);
        passed = step_verify(nodes, &load);
    }
    if (passed)
        demo_print(DEMO_GOOD,
                   "every acknowledged write is on every member, and their hashes are equal");
    else
        demo_print(DEMO_BAD, "the demo failed");
    demo_load_done(&load);
    return passed ? EXIT_SUCCESS : EXIT_FAILURE;
}
