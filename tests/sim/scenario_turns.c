/* No request waits for a timer, or for capacity, that it does not need. */
#include <inttypes.h>

#include "proto/pb_arena.h"
#include "rpc/http/json_read.h"
#include "server/services/methods.h"
#include "tests/sim/scenario.h"

/* A response takes a few round trips, jobs and syncs. The next timer is usually much later. */
constexpr uint64_t RESPONSE_US_MAX = 40 * 1000;
constexpr uint32_t HEARTBEAT_MS = 2000;
constexpr uint32_t IDLE_MS_MAX = 500;

/* Keys are in base64: "aaaa" is any key, and "bbbb" a later one. */
static const struct step {
    const char *method; /* the end of its path */
    const char *json;
    enum grpc_status status;
} steps[] = {
    { "Lease/LeaseGrant", "{'ID':1,'TTL':9000}", GRPC_OK },
    { "KV/Put", "{'key':'aaaa','lease':1}", GRPC_OK },
    { "KV/Range", "{'key':'aaaa'}", GRPC_OK },
    { "KV/Range", "{'key':'aaaa','range_end':'bbbb','serializable':true}", GRPC_OK },
    { "KV/RangeStream", "{'key':'aaaa','range_end':'bbbb'}", GRPC_OK },
    { "KV/Txn", "{'success':[{'request_range':{'key':'aaaa'}}]}", GRPC_OK },
    { "KV/Txn", "{'success':[{'request_put':{'key':'bbbb'}},{'request_range':{'key':'aaaa'}}]}",
      GRPC_OK },
    { "Watch/Watch", "{'create_request':{'key':'aaaa'}}", GRPC_OK },
    { "Lease/LeaseKeepAlive", "{'ID':1}", GRPC_OK },
    { "Lease/LeaseTimeToLive", "{'ID':1}", GRPC_OK },
    { "Lease/LeaseTimeToLive", "{'ID':1,'keys':true}", GRPC_OK },
    { "Lease/LeaseLeases", "{}", GRPC_OK },
    { "Lock/Lock", "{'name':'cccc','lease':1}", GRPC_OK },
    { "Lock/Lock", "{'name':'eeee'}", GRPC_OK },
    { "Lock/Unlock", "{'key':'cccc'}", GRPC_OK },
    { "Election/Campaign", "{'name':'dddd','lease':1}", GRPC_OK },
    { "Election/Leader", "{'name':'dddd'}", GRPC_OK },
    { "Election/Observe", "{'name':'dddd'}", GRPC_OK },
    { "Election/Proclaim", "{'leader':{'name':'dddd','key':'dddd','rev':1}}", GRPC_UNKNOWN },
    { "Election/Resign", "{'leader':{'name':'dddd','key':'dddd','rev':1}}", GRPC_OK },
    { "KV/DeleteRange", "{'key':'aaaa','range_end':'bbbb','prev_kv':true}", GRPC_OK },
    { "Lease/LeaseRevoke", "{'ID':1}", GRPC_OK },
    { "KV/Compact", "{'revision':2}", GRPC_OK },
    { "KV/Compact", "{'revision':3,'physical':true}", GRPC_OK },

    { "Cluster/MemberList", "{'linearizable':true}", GRPC_OK },
    { "Cluster/MemberAdd", "{'peerURLs':['http://10.0.0.1:2380']}", GRPC_FAILED_PRECONDITION },
    { "Cluster/MemberPromote", "{'ID':1}", GRPC_NOT_FOUND },
    { "Cluster/MemberRemove", "{'ID':1}", GRPC_NOT_FOUND },
    { "Cluster/MemberUpdate", "{'ID':1,'peerURLs':['http://10.0.0.9:2380']}", GRPC_NOT_FOUND },
    { "Maintenance/Alarm", "{}", GRPC_OK },
    { "Maintenance/Alarm", "{'action':'DEACTIVATE','alarm':'NOSPACE'}", GRPC_OK },
    { "Maintenance/Defragment", "{}", GRPC_OK },
    { "Maintenance/Downgrade", "{'action':'CANCEL'}", GRPC_OK },
    { "Maintenance/Hash", "{}", GRPC_OK },
    { "Maintenance/HashKV", "{}", GRPC_OK },
    { "Maintenance/MoveLeader", "{'targetID':1}", GRPC_FAILED_PRECONDITION },
    { "Maintenance/Snapshot", "{}", GRPC_OK },
    { "Maintenance/Status", "{}", GRPC_OK },
    { "Health/Check", "{}", GRPC_OK },
    { "Health/Watch", "{}", GRPC_OK },
    { "ServerReflection/ServerReflectionInfo", "{'list_services':'*'}", GRPC_OK },
    { "Operations/BaseBackup", "{}", GRPC_OK },
    { "Operations/ClusterState", "{}", GRPC_OK },
    { "Operations/FenceStatus", "{}", GRPC_OK },
    { "Operations/FinishUpgrade", "{}", GRPC_OK },
    { "Operations/Incidents", "{}", GRPC_OK },
    { "Operations/LogPosition", "{}", GRPC_OK },
    { "Operations/Maintenance", "{'id':1}", GRPC_NOT_FOUND },
    { "Operations/MemberReplace", "{}", GRPC_NOT_FOUND },
    { "Operations/MemberStats", "{}", GRPC_OK },
    { "Operations/QuotaSet", "{'prefix':'aaaa','keys_max':9}", GRPC_OK },
    { "Operations/Quotas", "{}", GRPC_OK },
    { "Operations/Repair", "{'success':[{'request_put':{'key':'bbbb'}}]}", GRPC_OK },
    { "Operations/Repairs", "{}", GRPC_OK },
    { "Operations/Replay", "{}", GRPC_OK },
    { "Operations/Standby", "{}", GRPC_OK },
    { "Operations/Switchover", "{}", GRPC_OK },
    { "Operations/Unfence", "{}", GRPC_OK },
    { "Operations/Usage", "{}", GRPC_OK },
    { "Operations/Witness", "{}", GRPC_OK },

    { "Auth/UserAdd", "{'name':'root','password':'root'}", GRPC_OK },
    { "Auth/UserChangePassword", "{'name':'root','password':'new'}", GRPC_OK },
    { "Auth/RoleAdd", "{'name':'root'}", GRPC_OK },
    { "Auth/RoleGrantPermission", "{'name':'root','perm':{'key':'aaaa'}}", GRPC_OK },
    { "Auth/RoleRevokePermission", "{'role':'root','key':'aaaa'}", GRPC_OK },
    { "Auth/UserGrantRole", "{'user':'root','role':'root'}", GRPC_OK },
    { "Auth/RoleGet", "{'role':'root'}", GRPC_OK },
    { "Auth/RoleList", "{}", GRPC_OK },
    { "Auth/UserGet", "{'name':'root'}", GRPC_OK },
    { "Auth/UserList", "{}", GRPC_OK },
    { "Auth/UserRevokeRole", "{'name':'root','role':'none'}", GRPC_FAILED_PRECONDITION },
    { "Auth/RoleDelete", "{'role':'none'}", GRPC_FAILED_PRECONDITION },
    { "Auth/UserDelete", "{'name':'none'}", GRPC_FAILED_PRECONDITION },
    { "Auth/AuthDisable", "{}", GRPC_OK },
    { "Auth/AuthEnable", "{}", GRPC_OK },
    { "Auth/AuthStatus", "{}", GRPC_OK },
    { "Auth/Authenticate", "{'name':'root','password':'new'}", GRPC_OK },
};

static bool is_step_of(const struct step *step, const struct api_method *method)
{
    return strcmp(strrchr(method->grpc_path, '.') + 1, step->method) == 0;
}

static const ProtobufCMessage *request_of(const struct step *step, const struct api_method *method,
                                          struct arena *arena)
{
    size_t size = strlen(step->json);
    size_t capacity = JSON_WIRE_BYTES_MAX(size);
    uint8_t *json = arena_alloc(arena, size);
    uint8_t *wire = arena_alloc(arena, capacity);
    ASSERT(json && wire);
    for (size_t i = 0; i < size; i++)
        json[i] = step->json[i] == '\'' ? '"' : (uint8_t)step->json[i];
    char error[JSON_ERROR_BYTES];
    ASSERT(json_read(method->request, slice_of(json, size), wire, capacity, &size, error));
    return pb_arena_unpack(arena, method->request, slice_of(wire, size));
}

/* A stream counts as having responded with its first message. */
static void on_message(void *owner, struct slice)
{
    struct scenario_op *op = owner;
    op->response.is_ok = true;
}

static void step_run(struct scenario_run *s, uint32_t node, const struct step *step,
                     const struct api_method *method)
{
    struct arena arena;
    arena_init(&arena, 1 << 20);
    scenario_advance(s, 1 + prng_below(&s->rng, IDLE_MS_MAX));
    /* The one timer that is needed: heartbeats confirm a state before it is copied (I7b). */
    if (strcmp(step->method, "Maintenance/Snapshot") == 0)
        scenario_advance(s, 2ULL * HEARTBEAT_MS);
    struct scenario_op *op =
        scenario_begin(s, node, method->grpc_path, request_of(step, method, &arena));
    arena_done(&arena);
    op->call.message = on_message;
    while (!op->is_done && !op->response.is_ok && !scenario_has_failed(s))
        scenario_advance_us(s, 200);
    uint64_t took_us = s->sim->now_us - op->began_us;
    scenario_expect(s, op->response.status == step->status, "%s %s: %s, %s", step->method,
                    step->json, grpc_status_name(op->response.status), op->response.text);
    scenario_expect(s, took_us <= RESPONSE_US_MAX, "%s %s took %" PRIu64 " ms at %s", step->method,
                    step->json, took_us / 1000, scenario_host(s, node)->name);
}

static void steps_run(struct scenario_run *s, bool at_leader)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    bool was_called[API_METHODS_MAX] = {};
    s->sim->options.heartbeat_ms = HEARTBEAT_MS;
    s->sim->options.election_ms = 5 * HEARTBEAT_MS;
    s->patience_ms = 1000 * 1000; /* streams stay open */
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        sim_host_flags_override(
            scenario_host(s, i),
            (const char *[]){ "--watch-progress-notify-interval=10m", nullptr });
        sim_host_use_real_limits(scenario_host(s, i));
        scenario_host(s, i)->lease_checkpoint_ms = 5 * 60 * 1000;
    }
    scenario_start(s);
    scenario_advance(s, 10 * HEARTBEAT_MS);
    uint32_t leader = scenario_leader(s);
    uint32_t node = at_leader ? leader : scenario_other(s, leader, leader);
    scenario_get(s, node, "opens the connection");
    for (const struct step *step = steps; step < steps + sizeof steps / sizeof steps[0]; step++) {
        for (size_t i = 0; i < count; i++) {
            if (!is_step_of(step, &methods[i]))
                continue;
            step_run(s, node, step, &methods[i]);
            was_called[i] = true;
        }
    }
    for (size_t i = 0; i < count; i++)
        scenario_expect(s, was_called[i], "%s needs a step in this table", methods[i].grpc_path);
}

static void test_no_timers(struct scenario_run *s)
{
    steps_run(s, true);
}

static void test_no_timers_follower(struct scenario_run *s)
{
    steps_run(s, false);
}

/* Returns how many deletes of the range the leader proposes while none can be committed. */
static uint64_t deletes_in_flight(struct scenario_run *s, uint32_t leader, const char *key,
                                  const char *end)
{
    constexpr uint32_t DELETES = 600;
    struct scenario_op *last = nullptr;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        if (i != leader)
            scenario_stall_disk(s, i, 900);
    }
    for (uint32_t i = 0; i < DELETES; i++) {
        last = scenario_begin_delete(s, leader, key, end);
        scenario_advance(s, 1);
    }
    if (scenario_has_failed(s))
        return 0;
    struct node_status status = node_status(sim_host_node(scenario_host(s, leader)));
    scenario_expect(s, scenario_await(s, last)->is_ok, "a delete failed: %s", last->response.text);
    return status.last_index - status.applied_index;
}

static void test_empty_prefixes(struct scenario_run *s)
{
    constexpr uint64_t IN_EMPTY_STORE = 512;
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    if (scenario_has_failed(s))
        return;
    scenario_host(s, leader)->proc->is_resident = true;
    scenario_host(s, leader)->snapshot_bytes_per_s = 1; /* for values that do not compress */
    scenario_write_bulk(s, leader);
    scenario_advance(s, 1000);
    uint64_t empty = deletes_in_flight(s, leader, "a", "b");
    uint64_t full = deletes_in_flight(s, leader, "k", "l");
    scenario_expect(s, empty >= IN_EMPTY_STORE && full < IN_EMPTY_STORE,
                    "in flight: %" PRIu64 " deletes of no keys, %" PRIu64 " of all", empty, full);
}

const struct scenario scenarios_of_turns[] = {
    { "no-timers", "an idle leader responds to every method without a timer", test_no_timers,
      .nodes = 3 },
    { "no-timers-follower", "so does a follower", test_no_timers_follower, .nodes = 3 },
    { "no-timers-alone", "so does a single member, which has no heartbeats", test_no_timers,
      .nodes = 1 },
    { "empty-prefixes", "deleting an empty range is not charged for the rest of the store",
      test_empty_prefixes, .nodes = 3, .is_long = true },
    {},
};
