/* Members that enable authentication themselves (--require-auth). */
#include "auth.pb-c.h"
#include "server/auth/password.h"
#include "server/node/inspect.h"
#include "state/keyspace/auth.h"
#include "tests/sim/scenario.h"

enum { STEP_US = 50, STEPS_MAX = 200000 };

static char root[] = AUTH_ROOT; /* also the password with which scenario_login logs in */
static char other[] = "other";

/* An empty password stands for --require-auth alone. */
static void flag_set(struct scenario_run *s, uint32_t node, const char *password)
{
    const uint8_t salt[PASSWORD_SALT_BYTES] = { (uint8_t)node };
    char *hash = scenario_host(s, node)->flags.root_password_hash;
    scenario_host(s, node)->flags.require_auth = true;
    if (password[0] != '\0')
        scenario_expect(s, password_hash(password, PASSWORD_COST_MIN, salt, hash), "cannot hash");
}

static void call(struct scenario_run *s, uint32_t node, const char *path,
                 const ProtobufCMessage *request)
{
    const struct scenario_response *a = scenario_await(s, scenario_begin(s, node, path, request));
    scenario_expect(s, a->is_ok, "%s failed: %s", path, a->text);
}

static void root_add(struct scenario_run *s, uint32_t node, char *password)
{
    Etcdserverpb__AuthUserAddRequest add = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    add.name = root;
    add.password = password;
    call(s, node, "/etcdserverpb.Auth/UserAdd", &add.base);
}

static void restart_with_flag(struct scenario_run *s, uint32_t node, const char *password)
{
    sim_host_kill(scenario_host(s, node));
    scenario_advance(s, 100);
    flag_set(s, node, password);
    scenario_start_node(s, node);
}

static void expect_closed(struct scenario_run *s)
{
    scenario_heal(s);
    scenario_reconnect(s);
    s->token = NULL;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        const struct scenario_response *a = scenario_await(s, scenario_begin_put(s, i, "k", ""));
        scenario_expect(s, strstr(a->text, "user name is empty"), "an anonymous put: %s", a->text);
    }
}

static void expect_secured(struct scenario_run *s)
{
    expect_closed(s);
    scenario_login(s, scenario_leader(s), true);
    scenario_put(s, scenario_leader(s), "k", "root's");
}

/* Anonymous requests are waiting when the cluster forms, and a member crashes at about that time.
 */
static void test_closed_from_the_start(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        flag_set(s, i, root);
        scenario_start_node(s, i);
    }
    scenario_advance(s, 100);
    struct scenario_op *put = scenario_begin_put(s, 0, "k", "anonymous");
    struct scenario_op *get = scenario_begin_get(s, 1, "k");
    for (int i = 0; i < STEPS_MAX && !node_auth_is_known(sim_host_node(scenario_host(s, 2))); i++)
        scenario_advance_us(s, STEP_US);
    scenario_advance_us(s, prng_below(&s->rng, 20000));
    restart_with_flag(s, 2, root);
    scenario_expect(s, !scenario_await(s, put)->is_ok, "an anonymous put succeeded");
    scenario_expect(s, !scenario_await(s, get)->is_ok, "an anonymous read succeeded");
    expect_secured(s);
}

/* The first step of a rolling restart, in a cluster where a client has created root. */
static void test_enabled_by_a_follower(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    root_add(s, leader, other);
    restart_with_flag(s, scenario_other(s, leader, leader), root);
    expect_secured(s);
}

static void expect_no_login(struct scenario_run *s, char *password)
{
    Etcdserverpb__AuthenticateRequest login = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    login.name = root;
    login.password = password;
    const struct scenario_response *a = scenario_await(
        s, scenario_begin(s, scenario_leader(s), "/etcdserverpb.Auth/Authenticate", &login.base));
    scenario_expect(s, strstr(a->text, "authentication failed"), "login with '%s': %s", password,
                    a->text);
}

/* In some runs, a client has created root while the cluster was open. */
static void test_root_without_password(struct scenario_run *s)
{
    static char empty[] = "";
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    if (prng_below(&s->rng, 4) > 0)
        root_add(s, leader, other);
    restart_with_flag(s, scenario_other(s, leader, leader), empty);
    expect_closed(s);
    expect_no_login(s, other);
    expect_no_login(s, empty);
}

/* The proposal that sets root's password arrives after the operator has enabled authentication. */
static void test_late_password(struct scenario_run *s)
{
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    const Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    grant.user = grant.role = root;
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t late = scenario_other(s, leader, leader);
    root_add(s, leader, root);
    call(s, leader, "/etcdserverpb.Auth/UserGrantRole", &grant.base);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    const struct node *node = sim_host_node(scenario_host(s, leader));
    uint64_t last_index = node_status(node).last_index;
    restart_with_flag(s, late, other);
    for (int i = 0; i < STEPS_MAX && node_status(node).last_index == last_index; i++)
        scenario_advance_us(s, STEP_US);
    scenario_block(s, late, leader); /* its first step has arrived, and fails */
    scenario_advance(s, 3 * SCENARIO_HEARTBEAT_MS);
    call(s, leader, "/etcdserverpb.Auth/AuthEnable", &enable.base);
    scenario_unblock_all(s);
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    expect_secured(s);
}

const struct scenario scenarios_of_root_user[] = {
    { "closed-from-the-start", "a cluster with an initial root password is never open",
      test_closed_from_the_start, .nodes = 3 },
    { "enabled-by-a-follower", "one member with an initial root password enables authentication",
      test_enabled_by_a_follower, .nodes = 3 },
    { "root-without-password", "with --require-auth alone, no password logs in as root",
      test_root_without_password, .nodes = 3 },
    { "late-password", "the initial password never replaces one that is in force",
      test_late_password, .nodes = 3 },
    { 0 },
};
