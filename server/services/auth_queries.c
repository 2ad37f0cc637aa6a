/* etcdserverpb.Auth: queries about users and roles, which are served from their rows. */
#include "auth.pb-c.h"
#include "server/api/lookup.h"
#include "server/services/handlers.h"

/* ---- queries for one user or role ---- */

struct name_query {
    char name[AUTH_NAME_BYTES_MAX + 1];
};

/* Starts a lookup by name. Users may see themselves and their own roles. `name` may be longer than
 * any valid name. */
static void lookup_by_name(struct api_call *call, const char *name, lookup_fn *build,
                           enum etcd_error unknown)
{
    struct name_query query = { 0 };
    enum etcd_error error = caller_check(call, ACCESS_USER, NULL); /* the job checks the rest */
    if (error == ETCD_OK && strlen(name) > AUTH_NAME_BYTES_MAX)
        error = unknown;
    if (error != ETCD_OK) {
        api_call_finish(call, error);
        return;
    }
    memcpy(query.name, name, strlen(name) + 1);
    api_lookup(call, build, &query, sizeof query);
}

static enum keyspace_err user_get(struct lookup_job *job)
{
    const struct name_query *q = job->query;
    Authpb__User *user = NULL;
    if (!job->base.keys.has_all && !slice_is_text(job->user, q->name)) {
        job->base.error = ETCD_E_PERMISSION_DENIED;
        return KEYSPACE_OK;
    }
    enum kv_err err =
        auth_user_read(job->base.view, slice_of_text(q->name), &job->auth_reader, &user);
    if (!user) {
        job->base.error = ETCD_E_USER_NOT_FOUND;
        return keyspace_err_of_kv(err);
    }
    Etcdserverpb__AuthUserGetResponse response = ETCDSERVERPB__AUTH_USER_GET_RESPONSE__INIT;
    response.header = &job->base.header;
    response.roles = user->roles;
    response.n_roles = user->n_roles;
    lookup_pack(job, &response.base);
    return KEYSPACE_OK;
}

void service_auth_user_get(struct api_call *call, const ProtobufCMessage *request)
{
    lookup_by_name(call, ((const Etcdserverpb__AuthUserGetRequest *)request)->name, user_get,
                   ETCD_E_USER_NOT_FOUND);
}

static enum keyspace_err role_get(struct lookup_job *job)
{
    const struct name_query *q = job->query;
    Authpb__User *user = NULL;
    Authpb__Role *role = NULL;
    enum kv_err err = job->base.keys.has_all
                          ? KV_OK
                          : auth_user_read(job->base.view, job->user, &job->auth_reader, &user);
    if (err == KV_OK && !job->base.keys.has_all && !(user && auth_has_role(user, q->name))) {
        job->base.error = ETCD_E_PERMISSION_DENIED;
        return KEYSPACE_OK;
    }
    if (err == KV_OK)
        err = auth_role_read(job->base.view, slice_of_text(q->name), &job->auth_reader, &role);
    if (!role) {
        job->base.error = ETCD_E_ROLE_NOT_FOUND;
        return keyspace_err_of_kv(err);
    }
    /* The root role has no stored permissions, but covers all keys (etcd: rootPerm). */
    uint8_t open_end = 0;
    Authpb__Permission all = AUTHPB__PERMISSION__INIT;
    Authpb__Permission *only_all[] = { &all };
    all.permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
    all.range_end = (ProtobufCBinaryData){ 1, &open_end };
    bool is_root = strcmp(q->name, AUTH_ROOT) == 0;
    Etcdserverpb__AuthRoleGetResponse response = ETCDSERVERPB__AUTH_ROLE_GET_RESPONSE__INIT;
    response.header = &job->base.header;
    response.perm = is_root ? only_all : role->keypermission;
    response.n_perm = is_root ? 1 : role->n_keypermission;
    lookup_pack(job, &response.base);
    return KEYSPACE_OK;
}

void service_auth_role_get(struct api_call *call, const ProtobufCMessage *request)
{
    lookup_by_name(call, ((const Etcdserverpb__AuthRoleGetRequest *)request)->role, role_get,
                   ETCD_E_ROLE_NOT_FOUND);
}

/* ---- lists ---- */

/* Reads the names of all users or roles. Returns false on error, or if they do not fit in a
 * response. */
static bool names_read(struct lookup_job *job, enum keyspace_table table, char ***ret_names,
                       size_t *ret_count, enum keyspace_err *ret_err)
{
    struct keyspace_rows rows;
    struct slice key;
    struct slice row;
    void *names = NULL;
    bool found = true;
    bool fits = true;
    *ret_count = 0;
    *ret_err = keyspace_rows_open(&rows, job->base.view, table, slice_of(NULL, 0), NULL);
    while (*ret_err == KEYSPACE_OK && fits) {
        *ret_err = keyspace_rows_next(&rows, &key, &row, &found);
        if (*ret_err != KEYSPACE_OK || !found)
            break;
        char *name = arena_zalloc(&job->base.arena, key.size + 1);
        fits = name && lookup_grow(job, &names, sizeof name, *ret_count);
        if (!fits)
            break;
        memcpy(name, key.data, key.size);
        ((char **)names)[(*ret_count)++] = name;
    }
    keyspace_rows_close(&rows);
    *ret_names = names;
    return fits && *ret_err == KEYSPACE_OK;
}

static enum keyspace_err users_list(struct lookup_job *job)
{
    Etcdserverpb__AuthUserListResponse response = ETCDSERVERPB__AUTH_USER_LIST_RESPONSE__INIT;
    enum keyspace_err err;
    response.header = &job->base.header;
    if (names_read(job, KEYSPACE_TABLE_USERS, &response.users, &response.n_users, &err))
        lookup_pack(job, &response.base);
    return err;
}

void service_auth_user_list(struct api_call *call, const ProtobufCMessage *request)
{
    (void)request;
    api_lookup(call, users_list, NULL, 0);
}

static enum keyspace_err roles_list(struct lookup_job *job)
{
    Etcdserverpb__AuthRoleListResponse response = ETCDSERVERPB__AUTH_ROLE_LIST_RESPONSE__INIT;
    enum keyspace_err err;
    response.header = &job->base.header;
    if (names_read(job, KEYSPACE_TABLE_ROLES, &response.roles, &response.n_roles, &err))
        lookup_pack(job, &response.base);
    return err;
}

void service_auth_role_list(struct api_call *call, const ProtobufCMessage *request)
{
    (void)request;
    api_lookup(call, roles_list, NULL, 0);
}

/* ---- AuthStatus ---- */

struct status_call {
    struct read read;
    struct api_call *call;
};

static void status_on_confirmed(struct read *read, enum etcd_error error)
{
    struct status_call *c = LIST_ENTRY(read, struct status_call, read);
    struct api *api = c->call->api;
    api_wait_end(c->call);
    if (error != ETCD_OK) {
        api_call_finish(c->call, error);
        return;
    }
    const struct auth_status *status = api_auth(api);
    Etcdserverpb__ResponseHeader header = api_header(api);
    Etcdserverpb__AuthStatusResponse response = ETCDSERVERPB__AUTH_STATUS_RESPONSE__INIT;
    response.header = &header;
    response.enabled = status->is_enabled;
    response.authrevision = status->revision;
    api_call_reply(c->call, &response.base);
}

void service_auth_status(struct api_call *call, const ProtobufCMessage *request)
{
    struct status_call *c = arena_zalloc(call->arena, sizeof *c);
    enum etcd_error error = c ? caller_check_token(call) : ETCD_E_REQUEST_TOO_LARGE;
    (void)request;
    if (error != ETCD_OK) {
        api_call_finish(call, error);
        return;
    }
    c->call = call;
    c->read.done = status_on_confirmed;
    c->read.may_overtake = read_needs_no_keys;
    api_read_cancellable(call, &c->read);
}
