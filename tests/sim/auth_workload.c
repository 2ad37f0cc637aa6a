#include "tests/sim/auth_workload.h"

#include <stdio.h>

#include "auth.pb-c.h"
#include "base/assert.h"
#include "tests/sim/client_pool.h"
#include "tests/sim/rbac_clients.h"

enum {
    REQUEST_BYTES = 128,
    TIMEOUT_MS = 3000,
    RETRY_MS = 200,
    WORK_MS = 600,
    IDLE_MS = 3000,     /* long enough for a partitioned member to return */
    LOGIN_US = 5000000, /* a token is valid for 20 s */
    RBAC_CLIENTS = 3,
};

/* The operator's steps, in order. Those from ROLE_ADD on repeat. */
enum step {
    ROOT_ADD,
    ROOT_ROLE_ADD,
    ROOT_ROLE_GRANT,
    GUEST_ADD,
    ENABLE,
    ROLE_ADD, /* a new role each round: an abandoned request may still arrive much later */
    ROLE_PERMIT,
    ROLE_GRANT,    /* the clients may now read and write */
    ROLE_DELETE,   /* the clients lose access */
    READ_REVISION, /* read the current revision, unless the previous response had it */
    READ_REVISION_AGAIN,
};

struct auth_workload {
    struct client_pool pool;
    struct {
        struct pool_client base; /* the operator */
    } root;
    struct rbac_clients *rbac_clients; /* NULL until the first grant */
    enum step step;
    uint32_t round;
    bool may_be_done; /* the response to this step was lost */
    bool is_busy;
    bool is_stopping;
    uint64_t login_us; /* when the token was issued */
    uint8_t request[REQUEST_BYTES];
};

static char root_name[] = "root";
static char guest_name[] = GUEST_USER;

/* ---- requests ---- */

union message {
    ProtobufCMessage base;
    Etcdserverpb__AuthUserAddRequest user_add;
    Etcdserverpb__AuthRoleAddRequest role_add;
    Etcdserverpb__AuthUserGrantRoleRequest role_grant;
    Etcdserverpb__AuthEnableRequest enable;
    Etcdserverpb__AuthRoleGrantPermissionRequest permit;
    Etcdserverpb__AuthRoleDeleteRequest role_delete;
    Etcdserverpb__AuthenticateRequest login;
    Etcdserverpb__RangeRequest range;
};

static const char *user_add(union message *m, char *name)
{
    etcdserverpb__auth_user_add_request__init(&m->user_add);
    m->user_add.name = m->user_add.password = name;
    return "/etcdserverpb.Auth/UserAdd";
}

static const char *role_add(union message *m, char *name)
{
    etcdserverpb__auth_role_add_request__init(&m->role_add);
    m->role_add.name = name;
    return "/etcdserverpb.Auth/RoleAdd";
}

static const char *role_grant(union message *m, char *user, char *role)
{
    etcdserverpb__auth_user_grant_role_request__init(&m->role_grant);
    m->role_grant.user = user;
    m->role_grant.role = role;
    return "/etcdserverpb.Auth/UserGrantRole";
}

static const char *permit(union message *m, char *role)
{
    static Authpb__Permission permission;
    authpb__permission__init(&permission);
    permission.permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
    permission.key = (ProtobufCBinaryData){ strlen(GUEST_PREFIX), (uint8_t *)GUEST_PREFIX };
    permission.range_end = (ProtobufCBinaryData){ strlen(GUEST_END), (uint8_t *)GUEST_END };
    etcdserverpb__auth_role_grant_permission_request__init(&m->permit);
    m->permit.name = role;
    m->permit.perm = &permission;
    return "/etcdserverpb.Auth/RoleGrantPermission";
}

/* Builds the request for the current step and returns its method path. */
static const char *message_make(const struct auth_workload *w, union message *m, char role[16])
{
    snprintf(role, 16, "round %u", w->round);
    switch (w->step) {
    case ROOT_ADD:
        return user_add(m, root_name);
    case ROOT_ROLE_ADD:
        return role_add(m, root_name);
    case ROOT_ROLE_GRANT:
        return role_grant(m, root_name, root_name);
    case GUEST_ADD:
        return user_add(m, guest_name);
    case ENABLE: /* from now on, other clients expect that they may be rejected */
        memcpy(w->pool.sim->token, "none", sizeof "none");
        etcdserverpb__auth_enable_request__init(&m->enable);
        return "/etcdserverpb.Auth/AuthEnable";
    case ROLE_ADD:
        return role_add(m, role);
    case ROLE_PERMIT:
        return permit(m, role);
    case ROLE_GRANT:
        return role_grant(m, guest_name, role);
    case ROLE_DELETE:
        etcdserverpb__auth_role_delete_request__init(&m->role_delete);
        m->role_delete.role = role;
        return "/etcdserverpb.Auth/RoleDelete";
    case READ_REVISION:
    case READ_REVISION_AGAIN:
        break;
    }
    etcdserverpb__range_request__init(&m->range);
    m->range.key = (ProtobufCBinaryData){ 1, (uint8_t *)root_name };
    return "/etcdserverpb.KV/Range";
}

/* ---- responses ---- */

static int64_t revision_of(struct slice response)
{
    Etcdserverpb__RangeResponse *r = /* all responses have the same header */
        etcdserverpb__range_response__unpack(NULL, response.size, response.data);
    ASSERT(r && r->header);
    int64_t revision = r->header->revision;
    etcdserverpb__range_response__free_unpacked(r, NULL);
    return revision;
}

/* Completes the current step. Returns the longest pause before the next one, in ms. */
static uint64_t step_end(struct auth_workload *w, struct slice response)
{
    enum step step = w->step++;
    w->may_be_done = false;
    if (step == ROLE_GRANT && w->rbac_clients == NULL && !w->is_stopping)
        w->rbac_clients = rbac_clients_open(w->pool.sim, RBAC_CLIENTS);
    if (step == ROLE_DELETE && response.size > 0)
        step = w->step++;
    if (step == READ_REVISION && w->rbac_clients != NULL)
        rbac_clients_on_revoke(w->rbac_clients, revision_of(response));
    if (step == READ_REVISION_AGAIN) {
        if (w->rbac_clients != NULL)
            rbac_clients_on_grant(w->rbac_clients, revision_of(response));
        w->step = ROLE_ADD;
        w->round++;
    }
    return step == ROLE_GRANT ? WORK_MS : step == READ_REVISION ? IDLE_MS : RETRY_MS;
}

/* A node can accept connections and yet never serve, for example if the request to add it was lost.
 * If the operator stayed there, the token of all other clients would expire. */
static void move_if_unavailable(struct auth_workload *w, const struct sim_call *call)
{
    if (call->status == GRPC_UNAVAILABLE)
        sim_client_move(w->root.base.client);
}

static void on_step_done(void *owner, struct sim_call *call)
{
    struct auth_workload *w = owner;
    uint64_t pause_ms = RETRY_MS;
    bool has_response = call->outcome == SIM_RESPONDED;
    /* How the cluster rejects a step that has already taken effect. */
    bool is_repeat = call->status == GRPC_FAILED_PRECONDITION ||
                     (w->step == ENABLE && call->status == GRPC_UNAUTHENTICATED);
    w->is_busy = false;
    move_if_unavailable(w, call);
    if (has_response && (call->status == GRPC_OK || (is_repeat && w->may_be_done)))
        pause_ms = step_end(w, call->response);
    else if (has_response &&
             (call->status == GRPC_UNAUTHENTICATED || call->status == GRPC_INVALID_ARGUMENT))
        w->login_us = 0;
    else
        w->may_be_done |= call->outcome != SIM_NOT_SENT;
    pool_client_pause(&w->root.base, pause_ms);
}

static void on_login(void *owner, struct sim_call *call)
{
    struct auth_workload *w = owner;
    struct sim *sim = w->pool.sim;
    w->is_busy = false;
    move_if_unavailable(w, call);
    if (call->outcome == SIM_RESPONDED && call->status == GRPC_OK) {
        Etcdserverpb__AuthenticateResponse *r = etcdserverpb__authenticate_response__unpack(
            NULL, call->response.size, call->response.data);
        ASSERT(r && strlen(r->token) < sizeof sim->token);
        memcpy(sim->token, r->token, strlen(r->token) + 1);
        w->login_us = sim->now_us;
        etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    }
    pool_client_pause(&w->root.base, RETRY_MS);
}

/* ---- calls ---- */

static void begin(void *owner)
{
    struct auth_workload *w = LIST_ENTRY(owner, struct auth_workload, root);
    union message m;
    char role[16];
    struct sim_call *call = &w->root.base.call;
    bool is_login = w->step > ENABLE && w->pool.sim->now_us >= w->login_us + LOGIN_US;
    /* If AuthEnable has taken effect, the other clients need a token. */
    bool is_enable_in_doubt = w->step == ENABLE && w->may_be_done;
    if (is_login) {
        etcdserverpb__authenticate_request__init(&m.login);
        m.login.name = m.login.password = root_name;
        call->path = "/etcdserverpb.Auth/Authenticate";
    } else if (w->is_stopping && !is_enable_in_doubt) {
        pool_client_pause(&w->root.base, RETRY_MS);
        return;
    } else {
        call->path = message_make(w, &m, role);
    }
    ASSERT(protobuf_c_message_get_packed_size(&m.base) <= sizeof w->request);
    call->request = slice_of(w->request, protobuf_c_message_pack(&m.base, w->request));
    call->token = is_login ? NULL : sim_token(w->pool.sim);
    call->timeout_ms = TIMEOUT_MS;
    call->done = is_login ? on_login : on_step_done;
    call->owner = w;
    w->is_busy = sim_client_call(w->root.base.client, call);
    if (!w->is_busy)
        pool_client_pause(&w->root.base, RETRY_MS);
}

/* ---- lifecycle ---- */

struct auth_workload *auth_workload_open(struct sim *sim)
{
    struct auth_workload *w = client_pool_open(sim, sizeof *w);
    client_pool_add(&w->pool, &w->root.base,
                    &(struct pool_client_options){ .kind = 5,
                                                   .node_count = sim->options.node_count,
                                                   .response_bytes_max = 1 << 16,
                                                   .begin = begin });
    pool_client_pause(&w->root.base, WORK_MS);
    return w;
}

static void on_rbac_clients_closed(void *owner)
{
    ((struct auth_workload *)owner)->rbac_clients = NULL;
}

void auth_workload_stop(struct auth_workload *w)
{
    w->is_stopping = true;
    if (w->rbac_clients != NULL)
        rbac_clients_close(w->rbac_clients, on_rbac_clients_closed, w);
}

bool auth_workload_is_drained(const struct auth_workload *w)
{
    return w->rbac_clients == NULL && !w->is_busy;
}

void auth_workload_close(struct auth_workload *w, void (*fn)(void *owner), void *owner)
{
    client_pool_close(&w->pool, fn, owner);
}
