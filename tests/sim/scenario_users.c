/* Users whose permissions change while members die and are cut off. */
#include <stdio.h>

#include "auth.pb-c.h"
#include "cluster.pb-c.h"
#include "lease.pb-c.h"
#include "operations.pb-c.h"
#include "tests/sim/guests.h"
#include "tests/sim/scenario.h"

enum { TOKEN_BYTES = 1024, TRIES_MAX = 100 };

/* ---- root ---- */

static char root_name[] = "root";
static char guest_name[] = GUESTS_USER;

/* Further calls have the token. */
static bool login(struct scenario_run *s, uint32_t node, char *name, char token[TOKEN_BYTES])
{
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    request.name = name;
    request.password = name;
    s->token = NULL;
    struct scenario_run_op *op =
        scenario_run_begin(s, node, "/etcdserverpb.Auth/Authenticate", &request.base);
    if (!scenario_run_end(s, op)->is_ok)
        return false;
    Etcdserverpb__AuthenticateResponse *r = etcdserverpb__authenticate_response__unpack(
        NULL, op->call.response.size, op->call.response.data);
    snprintf(token, TOKEN_BYTES, "%s", r->token);
    etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    s->token = token;
    return true;
}

void scenario_login(struct scenario_run *s, uint32_t node, bool as_root)
{
    static char token[TOKEN_BYTES];
    scenario_run_expect(s, login(s, node, as_root ? root_name : guest_name, token),
                        "the login fails");
}

/* Calls until a member answers with success, or says that an earlier try has succeeded. Returns the
 * revision in the answer; 0: of an earlier try. */
static int64_t insist(struct scenario_run *s, const char *path, const ProtobufCMessage *request)
{
    static char token[TOKEN_BYTES];
    for (int i = 0; i < TRIES_MAX && !scenario_run_has_failed(s); i++) {
        uint32_t node = (uint32_t)prng_below(&s->chance, s->sim->options.node_count);
        const struct scenario_run_answer *a =
            scenario_run_end(s, scenario_run_begin(s, node, path, request));
        if (a->is_ok)
            return a->revision;
        if (a->status == GRPC_FAILED_PRECONDITION)
            return 0;
        bool needs_login =
            a->status == GRPC_UNAUTHENTICATED || strstr(a->text, "user name is empty");
        if (!needs_login || !login(s, node, root_name, token))
            scenario_run_run(s, 100);
    }
    scenario_run_expect(s, false, "%s does not succeed", path);
    return 0;
}

static int64_t revision_now(struct scenario_run *s)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = (ProtobufCBinaryData){ 1, (uint8_t *)root_name };
    return insist(s, "/etcdserverpb.KV/Range", &request.base);
}

static void allow(struct scenario_run *s)
{
    Etcdserverpb__AuthRoleGrantPermissionRequest request =
        ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
    Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
    permission.permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
    permission.key = (ProtobufCBinaryData){ strlen(GUESTS_PREFIX), (uint8_t *)GUESTS_PREFIX };
    permission.range_end = (ProtobufCBinaryData){ strlen(GUESTS_END), (uint8_t *)GUESTS_END };
    request.name = guest_name;
    request.perm = &permission;
    insist(s, "/etcdserverpb.Auth/RoleGrantPermission", &request.base);
}

static const char forbid_path[] = "/etcdserverpb.Auth/RoleRevokePermission";

static Etcdserverpb__AuthRoleRevokePermissionRequest forbid_request(void)
{
    Etcdserverpb__AuthRoleRevokePermissionRequest request =
        ETCDSERVERPB__AUTH_ROLE_REVOKE_PERMISSION_REQUEST__INIT;
    request.role = guest_name;
    request.key = (ProtobufCBinaryData){ strlen(GUESTS_PREFIX), (uint8_t *)GUESTS_PREFIX };
    request.range_end = (ProtobufCBinaryData){ strlen(GUESTS_END), (uint8_t *)GUESTS_END };
    return request;
}

static void forbid(struct scenario_run *s)
{
    const Etcdserverpb__AuthRoleRevokePermissionRequest request = forbid_request();
    insist(s, forbid_path, &request.base);
}

static void user_make(struct scenario_run *s, char *name)
{
    Etcdserverpb__AuthUserAddRequest user = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    Etcdserverpb__AuthRoleAddRequest role = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    user.name = user.password = role.name = grant.user = grant.role = name;
    insist(s, "/etcdserverpb.Auth/UserAdd", &user.base);
    insist(s, "/etcdserverpb.Auth/RoleAdd", &role.base);
    insist(s, "/etcdserverpb.Auth/UserGrantRole", &grant.base);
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
    insist(s, "/etcdserverpb.Auth/AuthEnable", &enable.base);
}

/* ---- stories ---- */

static void play_permission(struct scenario_run *s)
{
    enum { GUESTS = 6, ROUNDS = 4 };
    scenario_run_start(s);
    scenario_enable_auth(s);
    struct guests *guests = guests_open(s->sim, GUESTS, true);
    for (int round = 0; round < ROUNDS && !scenario_run_has_failed(s); round++) {
        allow(s);
        scenario_run_run(s, 500 + prng_below(&s->chance, 1000));
        uint32_t node = round % 2 ? scenario_run_leader(s) : (uint32_t)prng_below(&s->chance, 3);
        if (scenario_run_has_failed(s))
            return;
        if (prng_below(&s->chance, 2))
            sim_host_kill(scenario_run_host(s, node));
        else if (prng_below(&s->chance, 2))
            scenario_run_isolate(s, node);
        forbid(s);
        guests_forbid(guests, revision_now(s));
        scenario_run_run(s, prng_below(&s->chance, 2000));
        scenario_run_heal(s);
        scenario_run_run(s, prng_below(&s->chance, 1000));
        guests_allow(guests, revision_now(s));
    }
    allow(s);
    uint64_t before = scenario_run_has_failed(s) ? 0 : guests_least(guests);
    for (int i = 0; i < 200 && !scenario_run_has_failed(s) && guests_least(guests) == before; i++)
        scenario_run_run(s, 100);
    scenario_run_expect(s, guests_least(guests) > before, "a guest does not get on");
    bool is_closed = false;
    if (scenario_run_has_failed(s))
        return;
    guests_close(guests, on_closed, &is_closed);
    while (!is_closed)
        scenario_run_run(s, 10);
}

/* The guest logs in at a member that does not lead. False: the scene is over. */
static bool guest_enters(struct scenario_run *s, uint32_t *ret_node, char token[TOKEN_BYTES])
{
    uint32_t leader = scenario_run_leader(s);
    *ret_node = scenario_run_other(s, leader, leader);
    scenario_run_wait_caught_up(s, *ret_node);
    return !scenario_run_has_failed(s) && login(s, *ret_node, guest_name, token);
}

/* A member that is cut off does not know that the permission is gone. When a read there can go on,
 * it does. */
static void play_late_read(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = (ProtobufCBinaryData){ strlen(GUESTS_PREFIX), (uint8_t *)GUESTS_PREFIX };
    scenario_run_start(s);
    scenario_enable_auth(s);
    allow(s);
    uint32_t node;
    if (!guest_enters(s, &node, guest_token))
        return;
    const struct scenario_run_answer *a =
        scenario_run_end(s, scenario_run_begin(s, node, "/etcdserverpb.KV/Range", &get.base));
    scenario_run_expect(s, a->is_ok, "a permission does not help: %s", a->text);
    scenario_run_isolate(s, node);
    s->token = NULL; /* root logs in again */
    forbid(s);
    s->token = guest_token;
    struct scenario_run_op *op = scenario_run_begin(s, node, "/etcdserverpb.KV/Range", &get.base);
    scenario_run_run(s, prng_below(&s->chance, 2 * SCENE_ELECTION_MS));
    scenario_run_join(s);
    a = scenario_run_end(s, op);
    scenario_run_expect(s, !a->is_ok, "a read succeeds after the permission is gone");
}

/* A member that is cut off does not know of a new permission either. Whoever has it already may use
 * it there as soon as the member hears of the others. */
static void play_new_permission(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = (ProtobufCBinaryData){ strlen(GUESTS_PREFIX), (uint8_t *)GUESTS_PREFIX };
    scenario_run_start(s);
    scenario_enable_auth(s);
    uint32_t node;
    if (!guest_enters(s, &node, guest_token))
        return;
    scenario_run_isolate(s, node);
    s->token = NULL; /* root logs in */
    allow(s);
    s->token = guest_token;
    struct scenario_run_op *ops[] = { scenario_run_begin(s, node, "/etcdserverpb.KV/Range",
                                                         &get.base),
                                      scenario_run_begin_put(s, node, GUESTS_PREFIX, "") };
    scenario_run_run(s, prng_below(&s->chance, SCENE_ELECTION_MS));
    scenario_run_join(s);
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        const struct scenario_run_answer *a = scenario_run_end(s, ops[i]);
        scenario_run_expect(s, a->status != GRPC_PERMISSION_DENIED,
                            "a new permission does not help");
    }
}

static void put_long_range(struct scenario_run *s, uint32_t node)
{
    enum { KEYS = 300 };
    for (int i = 0; i < KEYS && !scenario_run_has_failed(s); i++) {
        char key[32];
        snprintf(key, sizeof key, GUESTS_PREFIX "%03d", i);
        scenario_run_put(s, node, key, "value");
    }
}

/* Puts a key, and then reads all keys of the guests twice. */
static struct scenario_run_op *begin_long_txn(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RangeRequest all = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RequestOp first = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp other = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp *ops[] = { &first, &other, &other };
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    put.key = all.key = (ProtobufCBinaryData){ strlen(GUESTS_PREFIX), (uint8_t *)GUESTS_PREFIX };
    all.range_end = (ProtobufCBinaryData){ strlen(GUESTS_END), (uint8_t *)GUESTS_END };
    first.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    first.request_put = &put;
    other.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    other.request_range = &all;
    txn.success = ops;
    txn.n_success = sizeof ops / sizeof ops[0];
    return scenario_run_begin(s, node, "/etcdserverpb.KV/Txn", &txn.base);
}

/* A transaction is applied, and its long ranges wait for other jobs. Meanwhile its user loses the
 * permission. The ranges are not read then, but the client must not hear that the transaction was
 * refused. */
static void play_late_answer(struct scenario_run *s)
{
    enum { JOBS = 8 }; /* read_jobs_max */
    static char guest_token[TOKEN_BYTES];
    const Etcdserverpb__LeaseLeasesRequest question = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    const Etcdserverpb__AuthRoleRevokePermissionRequest end = forbid_request();
    scenario_run_start(s);
    scenario_enable_auth(s);
    allow(s);
    const char *root_token = s->token;
    uint32_t node = scenario_run_leader(s);
    put_long_range(s, node);
    if (scenario_run_has_failed(s) || !login(s, node, guest_name, guest_token))
        return;
    for (int i = 0; i < JOBS; i++)
        scenario_run_begin(s, node, "/etcdserverpb.Lease/LeaseLeases", &question.base);
    struct scenario_run_op *op = begin_long_txn(s, node);
    scenario_run_run(s, 1); /* until it is proposed; before that, root's write would overtake it */
    s->token = root_token;
    scenario_run_end(s, scenario_run_begin(s, node, forbid_path, &end.base));
    const struct scenario_run_answer *a = scenario_run_end(s, op);
    bool is_done = scenario_run_get(s, node, GUESTS_PREFIX).count == 1;
    scenario_run_expect(
        s, is_done && (a->is_ok || strcmp(a->text, etcd_error_text(ETCD_E_TIMEOUT)) == 0),
        "what was done counts as refused: %s", a->text);
}

/* False: no such job was seen. */
static bool cold_job_delay(struct scenario_run *s, struct sim_proc *p)
{
    enum { STEP_US = 10, LOOK_US = 100 * 1000, DELAY_US = 2 * 1000 * 1000 };
    for (int us = 0; us < LOOK_US && !scenario_run_has_failed(s); us += STEP_US) {
        for (struct sim_job *j = p->jobs; j < p->jobs + PROC_JOBS; j++) {
            if (j->job && j->job->lane == IO_LANE_COLD && !j->has_run) {
                event_set(&s->sim->events, &j->due, s->sim->now_us + DELAY_US);
                return true;
            }
        }
        scenario_run_run_us(s, STEP_US);
    }
    return false;
}

/* A read waits for the disk, and turns out to be long. Meanwhile its user loses the permission. It
 * must not begin again with the newer state. */
static void play_cold_read(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    const Etcdserverpb__AuthRoleRevokePermissionRequest end = forbid_request();
    Etcdserverpb__RangeRequest all = ETCDSERVERPB__RANGE_REQUEST__INIT;
    all.key = end.key;
    all.range_end = end.range_end;
    scenario_run_start(s);
    scenario_enable_auth(s);
    allow(s);
    const char *root_token = s->token;
    uint32_t node = scenario_run_leader(s);
    put_long_range(s, node);
    if (scenario_run_has_failed(s) || !login(s, node, guest_name, guest_token))
        return;
    struct sim_proc *p = scenario_run_host(s, node)->proc;
    for (int i = 0; i < TRIES_MAX && !scenario_run_has_failed(s); i++) {
        p->page_waits++;
        struct scenario_run_op *op =
            scenario_run_begin(s, node, "/etcdserverpb.KV/Range", &all.base);
        if (cold_job_delay(s, p)) {
            s->token = root_token;
            scenario_run_end(s, scenario_run_begin(s, node, forbid_path, &end.base));
            scenario_run_expect(s, scenario_run_end(s, op)->status == GRPC_PERMISSION_DENIED,
                                "a read begins again after the permission is gone");
            return;
        }
        scenario_run_end(s, op);
    }
    scenario_run_expect(s, false, "no read waits for the disk");
}

/* etcd 14571, 11651: a member that got a snapshot went on with the users that it had before. */
static void play_14571(struct scenario_run *s)
{
    static char guest_token[TOKEN_BYTES];
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t behind = scenario_run_other(s, leader, leader);
    scenario_run_isolate(s, behind);
    scenario_enable_auth(s);
    allow(s);
    scenario_run_write_much(s, scenario_run_leader_but(s, behind));
    scenario_run_join(s);
    scenario_run_heal(s);
    scenario_run_expect(s, scenario_run_snapshots_received(s, behind) > 0,
                        "no snapshot was needed");
    s->token = NULL;
    const struct scenario_run_answer *a =
        scenario_run_end(s, scenario_run_begin_put(s, behind, GUESTS_PREFIX, ""));
    scenario_run_expect(s, strstr(a->text, "user name is empty"), "users do not count: %s",
                        a->text);
    if (scenario_run_has_failed(s) || !login(s, behind, guest_name, guest_token))
        return;
    scenario_run_put(s, behind, GUESTS_PREFIX, "");
    a = scenario_run_end(s, scenario_run_begin_put(s, behind, "other", ""));
    scenario_run_expect(s, a->status == GRPC_PERMISSION_DENIED, "a guest may write all: %s",
                        a->text);
}

/* ---- members that do not know the cluster's users yet ---- */

static const struct scenario_run_answer *read_locally(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = (ProtobufCBinaryData){ strlen(GUESTS_PREFIX), (uint8_t *)GUESTS_PREFIX };
    get.serializable = true;
    return scenario_run_end(s, scenario_run_begin(s, node, "/etcdserverpb.KV/Range", &get.base));
}

static void expect_closed(struct scenario_run *s, uint32_t node, const char *when)
{
    s->token = NULL;
    scenario_run_expect(s, !read_locally(s, node)->is_ok, "an anonymous read succeeds %s", when);
}

static void restart(struct scenario_run *s, uint32_t node)
{
    if (scenario_run_has_failed(s))
        return;
    sim_host_kill(scenario_run_host(s, node));
    scenario_run_run(s, 100);
    scenario_run_start_node(s, node);
    scenario_run_run(s, 3 * SCENE_ELECTION_MS);
}

static bool all_have_formed(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        const struct node_window *w = sim_host_window(scenario_run_host(s, i));
        if (!w || !w->may_vote)
            return false;
    }
    return true;
}

/* A member is cut off before the first election, so it has an empty log. */
static void play_first_catch_up(struct scenario_run *s)
{
    const uint32_t late = 2;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_run_start_node(s, i);
    for (int i = 0; !scenario_run_has_failed(s) && !all_have_formed(s); i++) {
        scenario_run_expect(s, i < 300000, "the cluster does not form");
        scenario_run_run_us(s, 100);
    }
    scenario_run_isolate(s, late);
    if (scenario_run_has_failed(s) ||
        sim_host_window(scenario_run_host(s, late))->status.leader != 0)
        return; /* with this seed, the others were quicker */
    scenario_enable_auth(s);
    expect_closed(s, late, "before the first catch-up");
    restart(s, late);
    expect_closed(s, late, "after a restart before the first catch-up");
    scenario_run_join(s);
    expect_closed(s, late, "during the first catch-up");
    scenario_run_heal(s);
    const struct scenario_run_answer *a = read_locally(s, late);
    scenario_run_expect(s, strstr(a->text, "user name is empty"), "users are not enforced: %s",
                        a->text);
}

static void play_early_request(struct scenario_run *s)
{
    scenario_run_start_node(s, 0);
    scenario_run_run(s, SCENE_ELECTION_MS);
    struct scenario_run_op *op = scenario_run_begin_put(s, 0, "early", "value");
    scenario_run_run(s, prng_below(&s->chance, SCENE_ELECTION_MS));
    for (uint32_t i = 1; i < s->sim->options.node_count; i++)
        scenario_run_start_node(s, i);
    const struct scenario_run_answer *a = scenario_run_end(s, op);
    scenario_run_expect(s, a->is_ok, "a request does not wait for the bootstrap: %s", a->text);
}

/* Each member in turn restarts without a quorum, once right after "auth enable", which may be in
 * its journal but not known as committed, and once after later writes. */
static void play_restart_alone(struct scenario_run *s)
{
    static char token[TOKEN_BYTES];
    uint32_t count = s->sim->options.node_count;
    scenario_run_start(s);
    scenario_enable_auth(s);
    for (int round = 0; round < 2; round++) {
        scenario_run_heal(s);
        for (uint32_t i = 0; i < count; i++)
            scenario_run_isolate(s, i);
        for (uint32_t i = 0; i < count; i++) {
            restart(s, i);
            expect_closed(s, i, "after a restart");
        }
        if (round == 1)
            break;
        scenario_run_heal(s);
        scenario_run_reconnect(s);
        scenario_run_expect(s, login(s, scenario_run_leader(s), root_name, token),
                            "root cannot log in");
        scenario_run_heal(s); /* the next journal write records that the token's key is committed */
        scenario_run_put(s, scenario_run_leader(s), GUESTS_PREFIX, "value");
    }
    s->token = token;
    for (uint32_t i = 0; i < count; i++) {
        const struct scenario_run_answer *a = read_locally(s, i);
        scenario_run_expect(s, a->is_ok, "an intact member without a quorum is of no use: %s",
                            a->text);
    }
}

/* ---- administrative requests at members that lag ---- */

static void call_leader(struct scenario_run *s, const char *path, const ProtobufCMessage *request)
{
    const struct scenario_run_answer *a =
        scenario_run_end(s, scenario_run_begin(s, scenario_run_leader(s), path, request));
    scenario_run_expect(s, a->is_ok, "%s fails: %s", path, a->text);
}

static void expect_admin_refused(struct scenario_run *s, uint32_t node, const char *text)
{
    const Holdfastpb__ClusterStateRequest state = HOLDFASTPB__CLUSTER_STATE_REQUEST__INIT;
    Holdfastpb__MaintenanceRequest maintenance = HOLDFASTPB__MAINTENANCE_REQUEST__INIT;
    Etcdserverpb__MemberRemoveRequest removal = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    if (scenario_run_has_failed(s))
        return;
    maintenance.id = removal.id = sim_host_window(scenario_run_host(s, node))->member_id;
    maintenance.is_on = true;
    struct scenario_run_op *ops[] = {
        scenario_run_begin(s, node, "/holdfastpb.Operations/ClusterState", &state.base),
        scenario_run_begin(s, node, "/holdfastpb.Operations/Maintenance", &maintenance.base),
        scenario_run_begin(s, node, "/etcdserverpb.Cluster/MemberRemove", &removal.base),
    };
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        const struct scenario_run_answer *a = scenario_run_end(s, ops[i]);
        scenario_run_expect(s, strstr(a->text, text), "%s is not refused: %s", ops[i]->call.path,
                            a->text);
    }
}

/* A follower with a stalled disk applies nothing, but still forwards requests to the leader. */
static void play_stale_admin(struct scenario_run *s)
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
    scenario_run_start(s);
    user_make(s, root_name);
    user_make(s, guest_name);
    insist(s, "/etcdserverpb.Auth/UserGrantRole", &grant.base);
    uint32_t stale = scenario_run_other(s, scenario_run_leader(s), SCENE_NOBODY);
    scenario_run_stall_disk(s, stale, STALL_MS);
    call_leader(s, "/etcdserverpb.Auth/AuthEnable", &enable.base);
    expect_admin_refused(s, stale, "user name is empty");

    scenario_run_run(s, STALL_MS);
    scenario_run_heal(s);
    if (!guest_enters(s, &stale, guest_token) ||
        !login(s, scenario_run_leader(s), root_name, root_token))
        return;
    scenario_run_stall_disk(s, stale, STALL_MS);
    call_leader(s, "/etcdserverpb.Auth/UserRevokeRole", &revoke.base);
    s->token = guest_token;
    expect_admin_refused(s, stale, "permission denied");
    scenario_run_run(s, STALL_MS);
}

/* Such a follower still accepts a token that a password change has ended. */
static void play_password_changed(struct scenario_run *s)
{
    enum { STALL_MS = 3000 };
    static char root_token[TOKEN_BYTES];
    static char guest_token[TOKEN_BYTES];
    Etcdserverpb__AuthUserChangePasswordRequest change =
        ETCDSERVERPB__AUTH_USER_CHANGE_PASSWORD_REQUEST__INIT;
    change.name = guest_name;
    change.password = root_name;
    scenario_run_start(s);
    scenario_enable_auth(s);
    allow(s);
    scenario_run_heal(s);
    uint32_t stale = scenario_run_other(s, scenario_run_leader(s), SCENE_NOBODY);
    if (!guest_enters(s, &stale, guest_token) ||
        !login(s, scenario_run_leader(s), root_name, root_token))
        return;
    scenario_run_stall_disk(s, stale, STALL_MS);
    call_leader(s, "/etcdserverpb.Auth/UserChangePassword", &change.base);
    s->token = guest_token;
    const struct scenario_run_answer *a =
        scenario_run_end(s, scenario_run_begin_put(s, stale, GUESTS_PREFIX, "late"));
    scenario_run_expect(s, a->status == GRPC_UNAUTHENTICATED, "the old token is not refused: %s",
                        a->text);
    s->token = root_token;
    scenario_run_expect(
        s, strcmp(scenario_run_get(s, scenario_run_leader(s), GUESTS_PREFIX).value, "late") != 0,
        "the old token has written");
}

/* Requests that a partitioned member has let in wait for the leader. When they continue,
 * authentication is enabled. */
static void play_late_admin(struct scenario_run *s)
{
    static const char *const paths[] = {
        "/etcdserverpb.Auth/UserList",         "/etcdserverpb.Auth/RoleList",
        "/etcdserverpb.Lease/LeaseLeases",     "/etcdserverpb.Maintenance/Alarm",
        "/holdfastpb.Operations/ClusterState",
    };
    enum { COUNT = sizeof paths / sizeof paths[0] };
    const Etcdserverpb__AuthEnableRequest empty = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    struct scenario_run_op *ops[COUNT];
    scenario_run_start(s);
    user_make(s, root_name);
    uint32_t node = scenario_run_other(s, scenario_run_leader(s), SCENE_NOBODY);
    scenario_run_isolate(s, node);
    call_leader(s, "/etcdserverpb.Auth/AuthEnable", &empty.base);
    for (size_t i = 0; i < COUNT; i++)
        ops[i] = scenario_run_begin(s, node, paths[i], &empty.base);
    scenario_run_run(s, prng_below(&s->chance, 2 * SCENE_ELECTION_MS));
    scenario_run_join(s);
    for (size_t i = 0; i < COUNT; i++)
        scenario_run_expect(s, !scenario_run_end(s, ops[i])->is_ok, "%s succeeds without a user",
                            paths[i]);
}

/* One follower's disk is low, so a user's copies are paced at 256 a second, and wait at the leader.
 */
static void play_paced_flood(struct scenario_run *s)
{
    enum { COPIES = 600, FLOOD_MS = 500, LOW_BYTES = 50 << 20, MUCH_BYTES = 200 << 20 };
    static char key[] = GUESTS_PREFIX "k";
    static char root_token[TOKEN_BYTES];
    struct scenario_run_op *ops[COPIES];
    Etcdserverpb__PutRequest copy = ETCDSERVERPB__PUT_REQUEST__INIT;
    copy.key = (ProtobufCBinaryData){ strlen(key), (uint8_t *)key };
    copy.ignore_value = true;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_run_host(s, i)->disk_space_bytes = MUCH_BYTES;
    scenario_run_start(s);
    scenario_enable_auth(s);
    allow(s);
    uint32_t leader = scenario_run_leader(s);
    scenario_run_host(s, scenario_run_other(s, leader, leader))->disk_space_bytes = LOW_BYTES;
    scenario_run_run(s, 2000);
    uint32_t node = (uint32_t)prng_below(&s->chance, 3);
    uint32_t root_node = scenario_run_other(s, node, node); /* a connection of its own */
    scenario_run_expect(s, login(s, root_node, root_name, root_token), "the login fails");
    scenario_login(s, node, false);
    scenario_run_put(s, node, key, "v");
    for (int i = 0; i < COPIES; i++)
        ops[i] = scenario_run_begin(s, node, "/etcdserverpb.KV/Put", &copy.base);
    scenario_run_run(s, FLOOD_MS);
    s->token = root_token;
    scenario_run_put(s, root_node, "k", "v");
    int done = 0;
    for (int i = 0; i < COPIES; i++)
        done += ops[i]->is_done;
    scenario_run_expect(s, done < COPIES * 3 / 4, "%d copies were done before root's put", done);
    for (int i = 0; i < COPIES; i++)
        scenario_run_expect(s, scenario_run_end(s, ops[i])->is_ok, "a copy fails: %s",
                            ops[i]->answer.text);
}

const struct scenario scenarios_of_users[] = {
    { "first-catch-up", "a member that has never caught up serves no client", play_first_catch_up,
      0 },
    { "early-request", "a request waits for a cluster that is bootstrapping", play_early_request,
      0 },
    { "restart-alone", "a restart without a quorum does not take back \"auth enable\"",
      play_restart_alone, 0 },
    { "stale-admin", "the leader authorises what a stale follower forwards", play_stale_admin, 0 },
    { "password-changed", "an ended token cannot write through a stale follower",
      play_password_changed, 0 },
    { "late-admin", "any request that has waited is authorised again", play_late_admin, 0 },
    { "permission-gone", "nobody reads or writes without permission, whatever is on its way",
      play_permission, 0 },
    { "etcd-14571", "a member that gets a snapshot gets the users, too", play_14571, 0 },
    { "late-read", "a read that has waited is checked again", play_late_read, 0 },
    { "cold-read", "so is a cold read that becomes a long one", play_cold_read, 0 },
    { "late-answer", "a transaction that was applied is not refused afterwards", play_late_answer,
      0 },
    { "new-permission", "a permission counts at members that have not heard of it yet",
      play_new_permission, 0 },
    { "paced-flood", "a low disk paces users, and root overtakes them", play_paced_flood, 0 },
    { 0 },
};
