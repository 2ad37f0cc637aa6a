/* Authentication, and permission changes during crashes and partitions. */
#include <stdio.h>

#include "auth.pb-c.h"
#include "cluster.pb-c.h"
#include "lease.pb-c.h"
#include "operations.pb-c.h"
#include "tests/sim/auth_workload.h"
#include "tests/sim/go_stream.h"
#include "tests/sim/rbac_clients.h"
#include "tests/sim/scenario.h"

enum { TOKEN_BYTES = 1024, TRIES_MAX = 100 };

/* ---- root ---- */

static char root_name[] = "root";
static char guest_name[] = GUEST_USER;

/* Logs in, and uses the token for further calls. */
static struct scenario_op *login_begin(struct scenario_run *s, uint32_t node, char *name)
{
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    request.name = name;
    request.password = name;
    s->token = NULL;
    return scenario_begin(s, node, "/etcdserverpb.Auth/Authenticate", &request.base);
}

static bool login_await(struct scenario_run *s, struct scenario_op *op, char token[TOKEN_BYTES])
{
    if (!scenario_await(s, op)->is_ok)
        return false;
    Etcdserverpb__AuthenticateResponse *r = etcdserverpb__authenticate_response__unpack(
        NULL, op->call.response.size, op->call.response.data);
    snprintf(token, TOKEN_BYTES, "%s", r->token);
    etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    s->token = token;
    return true;
}

static bool login(struct scenario_run *s, uint32_t node, char *name, char token[TOKEN_BYTES])
{
    return login_await(s, login_begin(s, node, name), token);
}

void scenario_login(struct scenario_run *s, uint32_t node, bool as_root)
{
    static char token[TOKEN_BYTES];
    scenario_expect(s, login(s, node, as_root ? root_name : guest_name, token), "the login failed");
}

/* Retries a call until it succeeds, or a member reports that an earlier attempt did. Returns the
 * response's revision, or 0 in the latter case. */
static int64_t call_until_ok(struct scenario_run *s, const char *path,
                             const ProtobufCMessage *request)
{
    static char token[TOKEN_BYTES];
    for (int i = 0; i < TRIES_MAX && !scenario_has_failed(s); i++) {
        uint32_t node = (uint32_t)prng_below(&s->rng, s->sim->options.node_count);
        const struct scenario_response *a =
            scenario_await(s, scenario_begin(s, node, path, request));
        if (a->is_ok)
            return a->revision;
        if (a->status == GRPC_FAILED_PRECONDITION)
            return 0;
        bool needs_login =
            a->status == GRPC_UNAUTHENTICATED || strstr(a->text, "user name is empty");
        if (!needs_login || !login(s, node, root_name, token))
            scenario_advance(s, 100);
    }
    scenario_expect(s, false, "%s never succeeded", path);
    return 0;
}

static int64_t revision_now(struct scenario_run *s)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = (ProtobufCBinaryData){ 1, (uint8_t *)root_name };
    return call_until_ok(s, "/etcdserverpb.KV/Range", &request.base);
}

static void allow(struct scenario_run *s)
{
    Etcdserverpb__AuthRoleGrantPermissionRequest request =
        ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
    Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
    permission.permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
    permission.key = (ProtobufCBinaryData){ strlen(GUEST_PREFIX), (uint8_t *)GUEST_PREFIX };
    permission.range_end = (ProtobufCBinaryData){ strlen(GUEST_END), (uint8_t *)GUEST_END };
    request.name = guest_name;
    request.perm = &permission;
    call_until_ok(s, "/etcdserverpb.Auth/RoleGrantPermission", &request.base);
}

static const char forbid_path[] = "/etcdserverpb.Auth/RoleRevokePermission";

static Etcdserverpb__AuthRoleRevokePermissionRequest forbid_request(void)
{
    Etcdserverpb__AuthRoleRevokePermissionRequest request =
        ETCDSERVERPB__AUTH_ROLE_REVOKE_PERMISSION_REQUEST__INIT;
    request.role = guest_name;
    request.key = (ProtobufCBinaryData){ strlen(GUEST_PREFIX), (uint8_t *)GUEST_PREFIX };
    request.range_end = (ProtobufCBinaryData){ strlen(GUEST_END), (uint8_t *)GUEST_END };
    return request;
}

static void forbid(struct scenario_run *s)
{
    const Etcdserverpb__AuthRoleRevokePermissionRequest request = forbid_request();
    call_until_ok(s, forbid_path, &request.base);
}

static void user_make(struct scenario_run *s, char *name)
{
    Etcdserverpb__AuthUserAddRequest user = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    Etcdserverpb__AuthRoleAddRequest role = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    user.name = user.password = role.name = grant.user = grant.role = name;
    call_until_ok(s, "/etcdserverpb.Auth/UserAdd", &user.base);
    call_until_ok(s, "/etcdserverpb.Auth/RoleAdd", &role.base);
    call_until_ok(s, "/etcdserverpb.Auth/UserGrantRole", &grant.base);
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

void scenario_enable_auth(struct scenario_run *s)
{
    const Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    user_make(s, root_name);
    user_make(s, guest_name);
    call_until_ok(s, "/etcdserverpb.Auth/AuthEnable", &enable.base);
}

/* ---- scenarios ---- */

static void test_permission(struct scenario_run *s)
{
    enum { RBAC_CLIENTS = 6, ROUNDS = 4 };
    scenario_start(s);
    scenario_enable_auth(s);
    struct rbac_clients *rbac_clients = rbac_clients_open(s->sim, RBAC_CLIENTS);
    for (int round = 0; round < ROUNDS && !scenario_has_failed(s); round++) {
        allow(s);
        scenario_advance(s, 500 + prng_below(&s->rng, 1000));
        uint32_t node = round % 2 ? scenario_leader(s) : (uint32_t)prng_below(&s->rng, 3);
        if (scenario_has_failed(s))
            return;
        if (prng_below(&s->rng, 2))
            sim_host_kill(scenario_host(s, node));
        else if (prng_below(&s->rng, 2))
            scenario_isolate(s, node);
        forbid(s);
        rbac_clients_on_revoke(rbac_clients, revision_now(s));
        scenario_advance(s, prng_below(&s->rng, 2000));
        scenario_heal(s);
        scenario_advance(s, prng_below(&s->rng, 1000));
        rbac_clients_on_grant(rbac_clients, revision_now(s));
    }
    allow(s);
    uint64_t before = scenario_has_failed(s) ? 0 : rbac_clients_min_successes(rbac_clients);
    for (int i = 0;
         i < 200 && !scenario_has_failed(s) && rbac_clients_min_successes(rbac_clients) == before;
         i++)
        scenario_advance(s, 100);
    scenario_expect(s, rbac_clients_min_successes(rbac_clients) > before,
                    "a client made no progress");
    bool is_closed = false;
    if (scenario_has_failed(s))
        return;
    rbac_clients_close(rbac_clients, on_closed, &is_closed);
    while (!is_closed)
        scenario_advance(s, 10);
}

/* Logs the guest in on a follower. Returns false if the scenario cannot continue. */
static bool guest_login(struct scenario_run *s, uint32_t *ret_node, char token[TOKEN_BYTES])
{
    uint32_t leader = scenario_leader(s);
    *ret_node = scenario_other(s, leader, leader);
    scenario_wait_caught_up(s, *ret_node);
    return !scenario_has_failed(s) && login(s, *ret_node, guest_name, token);
}

/* A partitioned member does not know that the permission was revoked. By the time a read can
 * proceed there, it does, and must deny the read. */
static void test_late_read(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = (ProtobufCBinaryData){ strlen(GUEST_PREFIX), (uint8_t *)GUEST_PREFIX };
    scenario_start(s);
    scenario_enable_auth(s);
    allow(s);
    uint32_t node;
    if (!guest_login(s, &node, guest_token))
        return;
    const struct scenario_response *a =
        scenario_await(s, scenario_begin(s, node, "/etcdserverpb.KV/Range", &get.base));
    scenario_expect(s, a->is_ok, "a permitted read failed: %s", a->text);
    scenario_isolate(s, node);
    s->token = NULL; /* root logs in again */
    forbid(s);
    s->token = guest_token;
    struct scenario_op *op = scenario_begin(s, node, "/etcdserverpb.KV/Range", &get.base);
    scenario_advance(s, prng_below(&s->rng, 2 * SCENARIO_ELECTION_MS));
    scenario_unblock_all(s);
    a = scenario_await(s, op);
    scenario_expect(s, !a->is_ok, "a read succeeded after the permission was revoked");
}

/* A partitioned member does not know of a new permission either. A request that relies on it must
 * not be denied, but wait until the member reconnects. */
static void test_new_permission(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = (ProtobufCBinaryData){ strlen(GUEST_PREFIX), (uint8_t *)GUEST_PREFIX };
    scenario_start(s);
    scenario_enable_auth(s);
    uint32_t node;
    if (!guest_login(s, &node, guest_token))
        return;
    scenario_isolate(s, node);
    s->token = NULL; /* root logs in */
    allow(s);
    s->token = guest_token;
    struct scenario_op *ops[] = { scenario_begin(s, node, "/etcdserverpb.KV/Range", &get.base),
                                  scenario_begin_put(s, node, GUEST_PREFIX, "") };
    scenario_advance(s, prng_below(&s->rng, SCENARIO_ELECTION_MS));
    scenario_unblock_all(s);
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        const struct scenario_response *a = scenario_await(s, ops[i]);
        scenario_expect(s, a->status != GRPC_PERMISSION_DENIED,
                        "a new permission was not honoured");
    }
}

static void put_long_range(struct scenario_run *s, uint32_t node)
{
    enum { KEYS = 300 };
    for (int i = 0; i < KEYS && !scenario_has_failed(s); i++) {
        char key[32];
        snprintf(key, sizeof key, GUEST_PREFIX "%03d", i);
        scenario_put(s, node, key, "value");
    }
}

/* Starts a transaction that puts a key, then reads all of the guest user's keys twice. */
static struct scenario_op *begin_long_txn(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RangeRequest all = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RequestOp first = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp other = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp *ops[] = { &first, &other, &other };
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    put.key = all.key = (ProtobufCBinaryData){ strlen(GUEST_PREFIX), (uint8_t *)GUEST_PREFIX };
    all.range_end = (ProtobufCBinaryData){ strlen(GUEST_END), (uint8_t *)GUEST_END };
    first.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    first.request_put = &put;
    other.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    other.request_range = &all;
    txn.success = ops;
    txn.n_success = sizeof ops / sizeof ops[0];
    return scenario_begin(s, node, "/etcdserverpb.KV/Txn", &txn.base);
}

/* A transaction is applied, and its long ranges wait for other jobs. Meanwhile its user loses the
 * permission. The ranges are then not read, but the response must not claim that the transaction
 * was rejected. */
static void test_late_response(struct scenario_run *s)
{
    enum { JOBS = 8 }; /* read_jobs_max */
    static char guest_token[TOKEN_BYTES];
    const Etcdserverpb__LeaseLeasesRequest query = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    const Etcdserverpb__AuthRoleRevokePermissionRequest end = forbid_request();
    scenario_start(s);
    scenario_enable_auth(s);
    allow(s);
    const char *root_token = s->token;
    uint32_t node = scenario_leader(s);
    put_long_range(s, node);
    if (scenario_has_failed(s) || !login(s, node, guest_name, guest_token))
        return;
    for (int i = 0; i < JOBS; i++)
        scenario_begin(s, node, "/etcdserverpb.Lease/LeaseLeases", &query.base);
    struct scenario_op *op = begin_long_txn(s, node);
    scenario_advance(s, 1); /* until it is proposed; before that, root's write would overtake it */
    s->token = root_token;
    scenario_await(s, scenario_begin(s, node, forbid_path, &end.base));
    const struct scenario_response *a = scenario_await(s, op);
    bool is_done = scenario_get(s, node, GUEST_PREFIX).count == 1;
    scenario_expect(s,
                    is_done && (a->is_ok || strcmp(a->text, etcd_error_text(ETCD_E_TIMEOUT)) == 0),
                    "an applied transaction was reported as rejected: %s", a->text);
}

/* A read waits for the disk, and turns out to be long. Meanwhile its user loses the permission. The
 * read must not restart on the newer state. */
static void test_cold_read(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    const Etcdserverpb__AuthRoleRevokePermissionRequest end = forbid_request();
    Etcdserverpb__RangeRequest all = ETCDSERVERPB__RANGE_REQUEST__INIT;
    all.key = end.key;
    all.range_end = end.range_end;
    scenario_start(s);
    scenario_enable_auth(s);
    allow(s);
    const char *root_token = s->token;
    uint32_t node = scenario_leader(s);
    put_long_range(s, node);
    if (scenario_has_failed(s) || !login(s, node, guest_name, guest_token))
        return;
    struct sim_proc *p = scenario_host(s, node)->proc;
    for (int i = 0; i < TRIES_MAX && !scenario_has_failed(s); i++) {
        p->page_faults++;
        struct scenario_op *op = scenario_begin(s, node, "/etcdserverpb.KV/Range", &all.base);
        if (scenario_delay_job(s, node, IO_POOL_DISK, 2000)) {
            s->token = root_token;
            scenario_await(s, scenario_begin(s, node, forbid_path, &end.base));
            scenario_expect(s, scenario_await(s, op)->status == GRPC_PERMISSION_DENIED,
                            "a read restarted after the permission was revoked");
            return;
        }
        scenario_await(s, op);
    }
    scenario_expect(s, false, "no read waited for the disk");
}

/* etcd 14571, 11651: a member that received a snapshot kept its previous users. */
static void test_14571(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t behind = scenario_other(s, leader, leader);
    scenario_isolate(s, behind);
    scenario_enable_auth(s);
    allow(s);
    scenario_write_bulk(s, scenario_leader_except(s, behind));
    scenario_unblock_all(s);
    scenario_heal(s);
    scenario_expect(s, scenario_snapshots_received(s, behind) > 0, "no snapshot was needed");
    s->token = NULL;
    const struct scenario_response *a =
        scenario_await(s, scenario_begin_put(s, behind, GUEST_PREFIX, ""));
    scenario_expect(s, strstr(a->text, "user name is empty"), "authentication is not enforced: %s",
                    a->text);
    if (scenario_has_failed(s) || !login(s, behind, guest_name, guest_token))
        return;
    scenario_put(s, behind, GUEST_PREFIX, "");
    a = scenario_await(s, scenario_begin_put(s, behind, "other", ""));
    scenario_expect(s, a->status == GRPC_PERMISSION_DENIED, "a guest wrote outside its prefix: %s",
                    a->text);
}

/* ---- members that do not know the cluster's auth state yet ---- */

static const struct scenario_response *read_locally(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = (ProtobufCBinaryData){ strlen(GUEST_PREFIX), (uint8_t *)GUEST_PREFIX };
    get.serializable = true;
    return scenario_await(s, scenario_begin(s, node, "/etcdserverpb.KV/Range", &get.base));
}

static void expect_closed(struct scenario_run *s, uint32_t node, const char *when)
{
    s->token = NULL;
    scenario_expect(s, !read_locally(s, node)->is_ok, "an anonymous read succeeded %s", when);
}

static void restart(struct scenario_run *s, uint32_t node)
{
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, node));
    scenario_advance(s, 100);
    scenario_start_node(s, node);
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
}

static bool all_have_formed(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        const struct node_debug_state *w = sim_host_inspect(scenario_host(s, i));
        if (!w || !w->may_vote)
            return false;
    }
    return true;
}

/* A member is partitioned before the first election, so it has an empty log. */
static void test_first_catch_up(struct scenario_run *s)
{
    const uint32_t late = 2;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_start_node(s, i);
    for (int i = 0; !scenario_has_failed(s) && !all_have_formed(s); i++) {
        scenario_expect(s, i < 300000, "the cluster did not form");
        scenario_advance_us(s, 100);
    }
    scenario_isolate(s, late);
    if (scenario_has_failed(s) || sim_host_inspect(scenario_host(s, late))->status.leader != 0)
        return; /* with this seed, the election came first */
    scenario_enable_auth(s);
    expect_closed(s, late, "before the first catch-up");
    restart(s, late);
    expect_closed(s, late, "after a restart before the first catch-up");
    scenario_unblock_all(s);
    expect_closed(s, late, "during the first catch-up");
    scenario_heal(s);
    const struct scenario_response *a = read_locally(s, late);
    scenario_expect(s, strstr(a->text, "user name is empty"), "authentication is not enforced: %s",
                    a->text);
}

static void test_early_request(struct scenario_run *s)
{
    scenario_start_node(s, 0);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    struct scenario_op *op = scenario_begin_put(s, 0, "early", "value");
    scenario_advance(s, prng_below(&s->rng, SCENARIO_ELECTION_MS));
    for (uint32_t i = 1; i < s->sim->options.node_count; i++)
        scenario_start_node(s, i);
    const struct scenario_response *a = scenario_await(s, op);
    scenario_expect(s, a->is_ok, "a request did not wait for the bootstrap: %s", a->text);
}

/* Each member in turn restarts without a quorum: once right after "auth enable", which may be in
 * its journal but not known to be committed, and once after later writes. */
static void test_restart_alone(struct scenario_run *s)
{
    static char token[TOKEN_BYTES];
    uint32_t count = s->sim->options.node_count;
    scenario_start(s);
    scenario_enable_auth(s);
    for (int round = 0; round < 2; round++) {
        scenario_heal(s);
        for (uint32_t i = 0; i < count; i++)
            scenario_isolate(s, i);
        for (uint32_t i = 0; i < count; i++) {
            restart(s, i);
            expect_closed(s, i, "after a restart");
        }
        if (round == 1)
            break;
        scenario_heal(s);
        scenario_reconnect(s);
        scenario_expect(s, login(s, scenario_leader(s), root_name, token), "root could not log in");
        scenario_heal(s); /* the next journal write records that the token's key is committed */
        scenario_put(s, scenario_leader(s), GUEST_PREFIX, "value");
    }
    s->token = token;
    for (uint32_t i = 0; i < count; i++) {
        const struct scenario_response *a = read_locally(s, i);
        scenario_expect(s, a->is_ok,
                        "an intact member without a quorum rejected a serializable read: %s",
                        a->text);
    }
}

/* ---- administrative requests on lagging members ---- */

static void call_leader(struct scenario_run *s, const char *path, const ProtobufCMessage *request)
{
    const struct scenario_response *a =
        scenario_await(s, scenario_begin(s, scenario_leader(s), path, request));
    scenario_expect(s, a->is_ok, "%s failed: %s", path, a->text);
}

static void expect_admin_refused(struct scenario_run *s, uint32_t node, const char *text)
{
    const Holdfastpb__ClusterStateRequest state = HOLDFASTPB__CLUSTER_STATE_REQUEST__INIT;
    Holdfastpb__MaintenanceRequest maintenance = HOLDFASTPB__MAINTENANCE_REQUEST__INIT;
    Etcdserverpb__MemberRemoveRequest removal = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    if (scenario_has_failed(s))
        return;
    maintenance.id = removal.id = sim_host_inspect(scenario_host(s, node))->member_id;
    maintenance.is_on = true;
    struct scenario_op *ops[] = {
        scenario_begin(s, node, "/holdfastpb.Operations/ClusterState", &state.base),
        scenario_begin(s, node, "/holdfastpb.Operations/Maintenance", &maintenance.base),
        scenario_begin(s, node, "/etcdserverpb.Cluster/MemberRemove", &removal.base),
    };
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        const struct scenario_response *a = scenario_await(s, ops[i]);
        scenario_expect(s, strstr(a->text, text), "%s was not rejected: %s", ops[i]->call.path,
                        a->text);
    }
}

/* A follower with a stalled disk applies nothing, but still forwards requests to the leader. */
static void test_stale_admin(struct scenario_run *s)
{
    enum { STALL_MS = 20000 };
    static char root_token[TOKEN_BYTES];
    static char guest_token[TOKEN_BYTES];
    const Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    Etcdserverpb__AuthUserRevokeRoleRequest revoke =
        ETCDSERVERPB__AUTH_USER_REVOKE_ROLE_REQUEST__INIT;
    grant.user = revoke.name = guest_name;
    grant.role = revoke.role = root_name;
    scenario_start(s);
    user_make(s, root_name);
    user_make(s, guest_name);
    call_until_ok(s, "/etcdserverpb.Auth/UserGrantRole", &grant.base);
    uint32_t stale = scenario_other(s, scenario_leader(s), SCENARIO_NO_NODE);
    scenario_stall_disk(s, stale, STALL_MS);
    call_leader(s, "/etcdserverpb.Auth/AuthEnable", &enable.base);
    expect_admin_refused(s, stale, "user name is empty");

    scenario_advance(s, STALL_MS);
    scenario_heal(s);
    if (!guest_login(s, &stale, guest_token) ||
        !login(s, scenario_leader(s), root_name, root_token))
        return;
    scenario_stall_disk(s, stale, STALL_MS);
    call_leader(s, "/etcdserverpb.Auth/UserRevokeRole", &revoke.base);
    s->token = guest_token;
    expect_admin_refused(s, stale, "permission denied");
    scenario_advance(s, STALL_MS);
}

/* Such a follower still accepts a token that a password change has invalidated. */
static void test_password_changed(struct scenario_run *s)
{
    enum { STALL_MS = 3000 };
    static char root_token[TOKEN_BYTES];
    static char guest_token[TOKEN_BYTES];
    Etcdserverpb__AuthUserChangePasswordRequest change =
        ETCDSERVERPB__AUTH_USER_CHANGE_PASSWORD_REQUEST__INIT;
    change.name = guest_name;
    change.password = root_name;
    scenario_start(s);
    scenario_enable_auth(s);
    allow(s);
    scenario_heal(s);
    uint32_t stale = scenario_other(s, scenario_leader(s), SCENARIO_NO_NODE);
    if (!guest_login(s, &stale, guest_token) ||
        !login(s, scenario_leader(s), root_name, root_token))
        return;
    scenario_stall_disk(s, stale, STALL_MS);
    call_leader(s, "/etcdserverpb.Auth/UserChangePassword", &change.base);
    s->token = guest_token;
    const struct scenario_response *a =
        scenario_await(s, scenario_begin_put(s, stale, GUEST_PREFIX, "late"));
    scenario_expect(s, a->status == GRPC_UNAUTHENTICATED, "the old token was not rejected: %s",
                    a->text);
    s->token = root_token;
    scenario_expect(s, strcmp(scenario_get(s, scenario_leader(s), GUEST_PREFIX).value, "late") != 0,
                    "a write with the old token took effect");
}

/* etcd's Go client gives up a watch if the token that it has just received is rejected. */
static void test_password_set_again(struct scenario_run *s)
{
    static char token[TOKEN_BYTES];
    Etcdserverpb__AuthUserChangePasswordRequest change =
        ETCDSERVERPB__AUTH_USER_CHANGE_PASSWORD_REQUEST__INIT;
    change.name = change.password = guest_name;
    scenario_start(s);
    scenario_enable_auth(s);
    allow(s);
    scenario_heal(s);
    uint32_t node = scenario_other(s, scenario_leader(s), SCENARIO_NO_NODE);
    if (!login(s, scenario_leader(s), root_name, token))
        return;
    struct scenario_op *op = login_begin(s, node, guest_name);
    if (!scenario_delay_job(s, node, IO_POOL_PASSWORD, 2000))
        return;
    s->token = token;
    call_leader(s, "/etcdserverpb.Auth/UserChangePassword", &change.base);
    scenario_expect(s, login_await(s, op, token), "the login failed");
    const struct scenario_response *a =
        scenario_await(s, scenario_begin_put(s, node, GUEST_PREFIX, "v"));
    scenario_expect(s, a->is_ok, "the new token was rejected: %s", a->text);
}

/* That client also logs in before it reopens a watch stream, and must retry a login that fails for
 * lack of a leader (L2). */
static void test_login_times_out(struct scenario_run *s)
{
    enum { SERVER_TIMEOUT_MS_MAX = 60 * 1000 };
    scenario_start(s);
    scenario_enable_auth(s);
    scenario_heal(s);
    uint32_t node = (uint32_t)prng_below(&s->rng, s->sim->options.node_count);
    scenario_isolate(s, node);
    s->patience_ms = SERVER_TIMEOUT_MS_MAX;
    struct scenario_op *op = login_begin(s, node, root_name);
    const struct scenario_response *a = scenario_await(s, op);
    scenario_expect(s, op->call.outcome == SIM_RESPONDED && !a->is_ok, "the login was not refused");
    scenario_expect(s, !go_stream_halts_watches(&op->call),
                    "the Go client gives up its watches: %s", a->text);
}

/* Requests that a partitioned member has admitted wait for the leader. By the time they continue,
 * authentication is enabled. */
static void test_late_admin(struct scenario_run *s)
{
    static const char *const paths[] = {
        "/etcdserverpb.Auth/UserList",         "/etcdserverpb.Auth/RoleList",
        "/etcdserverpb.Lease/LeaseLeases",     "/etcdserverpb.Maintenance/Alarm",
        "/holdfastpb.Operations/ClusterState",
    };
    enum { COUNT = sizeof paths / sizeof paths[0] };
    const Etcdserverpb__AuthEnableRequest empty = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    struct scenario_op *ops[COUNT];
    scenario_start(s);
    user_make(s, root_name);
    uint32_t node = scenario_other(s, scenario_leader(s), SCENARIO_NO_NODE);
    scenario_isolate(s, node);
    call_leader(s, "/etcdserverpb.Auth/AuthEnable", &empty.base);
    for (size_t i = 0; i < COUNT; i++)
        ops[i] = scenario_begin(s, node, paths[i], &empty.base);
    scenario_advance(s, prng_below(&s->rng, 2 * SCENARIO_ELECTION_MS));
    scenario_unblock_all(s);
    for (size_t i = 0; i < COUNT; i++)
        scenario_expect(s, !scenario_await(s, ops[i])->is_ok, "%s succeeded without a user",
                        paths[i]);
}

/* One follower's disk is low, so a user's ignore_value puts are throttled to 256 per second and
 * queue on the leader. */
static void test_throttled_flood(struct scenario_run *s)
{
    enum { COPIES = 600, FLOOD_MS = 500, LOW_BYTES = 50 << 20, MUCH_BYTES = 200 << 20 };
    static char key[] = GUEST_PREFIX "k";
    static char root_token[TOKEN_BYTES];
    struct scenario_op *ops[COPIES];
    Etcdserverpb__PutRequest copy = ETCDSERVERPB__PUT_REQUEST__INIT;
    copy.key = (ProtobufCBinaryData){ strlen(key), (uint8_t *)key };
    copy.ignore_value = true;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_host(s, i)->disk_space_bytes = MUCH_BYTES;
    scenario_start(s);
    scenario_enable_auth(s);
    allow(s);
    uint32_t leader = scenario_leader(s);
    scenario_host(s, scenario_other(s, leader, leader))->disk_space_bytes = LOW_BYTES;
    scenario_advance(s, 2000);
    uint32_t node = (uint32_t)prng_below(&s->rng, 3);
    uint32_t root_node = scenario_other(s, node, node); /* a separate connection */
    scenario_expect(s, login(s, root_node, root_name, root_token), "the login failed");
    scenario_login(s, node, false);
    scenario_put(s, node, key, "v");
    for (int i = 0; i < COPIES; i++)
        ops[i] = scenario_begin(s, node, "/etcdserverpb.KV/Put", &copy.base);
    scenario_advance(s, FLOOD_MS);
    s->token = root_token;
    scenario_put(s, root_node, "k", "v");
    int done = 0;
    for (int i = 0; i < COPIES; i++)
        done += ops[i]->is_done;
    scenario_expect(s, done < COPIES * 3 / 4, "%d copies completed before root's put", done);
    for (int i = 0; i < COPIES; i++)
        scenario_expect(s, scenario_await(s, ops[i])->is_ok, "a copy failed: %s",
                        ops[i]->response.text);
}

/* All clients of a randomized run use the token of auth_workload.h, so the liveness check depends
 * on its renewal. An isolated member keeps its connections open, but cannot serve a login. With
 * a fast clock, it reports each timeout before the client would drop the connection as silent. */
static void test_shared_token(struct scenario_run *s)
{
    enum { TOKEN_EXPIRED_MS = 25000, FAST_PPM = 1000 };
    for (uint32_t node = 0; node < s->sim->options.node_count; node++)
        scenario_host(s, node)->clock_drift_ppm = FAST_PPM;
    scenario_start(s);
    struct auth_workload *w = auth_workload_open(s->sim);
    for (uint32_t node = 0; node < s->sim->options.node_count; node++) {
        scenario_isolate(s, node);
        scenario_advance(s, TOKEN_EXPIRED_MS);
        s->token = sim_token(s->sim);
        scenario_expect(s, s->token != NULL, "authentication was not enabled");
        scenario_get(s, scenario_leader_except(s, node), "key");
        scenario_unblock_all(s);
    }
    auth_workload_stop(w);
    while (!scenario_has_failed(s) && !auth_workload_is_drained(w))
        scenario_advance(s, 10);
    bool is_closed = false;
    if (scenario_has_failed(s))
        return;
    auth_workload_close(w, on_closed, &is_closed);
    while (!scenario_has_failed(s) && !is_closed)
        scenario_advance(s, 10);
}

static void expect_tokens_work_everywhere(struct scenario_run *s)
{
    for (uint32_t issuer = 0; issuer < s->sim->options.node_count; issuer++) {
        scenario_login(s, issuer, true);
        for (uint32_t i = 0; i < s->sim->options.node_count; i++)
            scenario_put(s, i, "k", "v");
    }
}

/* The member with the wrong clock may or may not be the one that creates the token key. */
static void test_one_wrong_clock(struct scenario_run *s)
{
    enum { SKEW_MS = 7 * 60 * 1000 };
    uint32_t wrong = (uint32_t)prng_below(&s->rng, s->sim->options.node_count);
    scenario_host(s, wrong)->clock_offset_ms = prng_below(&s->rng, 2) ? SKEW_MS : -SKEW_MS;
    scenario_start(s);
    scenario_enable_auth(s);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    expect_tokens_work_everywhere(s);
    sim_host_kill(scenario_host(s, wrong));
    scenario_advance(s, 100);
    scenario_start_node(s, wrong);
    scenario_advance(s, 5 * SCENARIO_ELECTION_MS);
    scenario_reconnect(s);
    expect_tokens_work_everywhere(s);
}

const struct scenario scenarios_of_users[] = {
    { "one-wrong-clock", "tokens work on all members although one clock is seven minutes off",
      test_one_wrong_clock, .nodes = 3 },
    { "first-catch-up", "a member that has never caught up serves no client", test_first_catch_up,
      .nodes = 3 },
    { "early-request", "a request waits for a cluster that is bootstrapping", test_early_request,
      .nodes = 3 },
    { "restart-alone", "a restart without a quorum does not undo \"auth enable\"",
      test_restart_alone, .nodes = 3 },
    { "stale-admin", "the leader authorises what a stale follower forwards", test_stale_admin,
      .nodes = 3 },
    { "password-changed", "an invalidated token cannot write through a stale follower",
      test_password_changed, .nodes = 3 },
    { "password-set-again", "a login during which the password is set again gets a valid token",
      test_password_set_again, .nodes = 3 },
    { "login-times-out", "a login that times out does not end the Go client's watches",
      test_login_times_out, .nodes = 3 },
    { "late-admin", "any request that has waited is authorised again", test_late_admin,
      .nodes = 3 },
    { "permission-revoked",
      "no read or write succeeds after a revocation, even if it was in flight", test_permission,
      .nodes = 3 },
    { "etcd-14571", "a snapshot includes users and roles", test_14571, .nodes = 3 },
    { "late-read", "a read that has waited is authorised again", test_late_read, .nodes = 3 },
    { "cold-read", "a cold read that becomes a long read is authorised again", test_cold_read,
      .nodes = 3 },
    { "late-response", "an applied transaction is never reported as rejected", test_late_response,
      .nodes = 3 },
    { "new-permission", "a new permission is honoured by members that have not applied it yet",
      test_new_permission, .nodes = 3 },
    { "throttled-flood", "a low disk throttles users, but not root", test_throttled_flood,
      .nodes = 3 },
    { "shared-token", "the workload's token is renewed while any one member is unavailable",
      test_shared_token, .nodes = 3 },
    { 0 },
};
