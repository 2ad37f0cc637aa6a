/* Compares the users and roles of both clusters. Only the snapshot copies them, so they differ if
 * they were changed later, or if the target was not restored from one. */
#include <string.h>

#include "auth.pb-c.h"
#include "proto/etcd_error.h"
#include "tools/ctl/migrate/migrate.h"

/* The responses of both clusters to one request. */
struct responses {
    const void *source;
    const void *target;
};

static bool both_call(struct migration *m, const struct client_method *method,
                      const ProtobufCMessage *request, struct arena *arena,
                      struct responses *ret_responses, struct ctl_error *ret_error)
{
    ret_responses->source = migrate_ask(m, m->source, method, request, arena, ret_error);
    ret_responses->target =
        ret_responses->source ? migrate_ask(m, m->target, method, request, arena, ret_error) : NULL;
    return ret_responses->target != NULL;
}

static bool differs(const char *what, const char *name, struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the clusters differ in %s%.200s, which migrate does not copy; make the same "
                    "change on the target, or recreate it from a snapshot of the source",
                    what, name);
}

static bool names_equal(char *const *a, size_t a_count, char *const *b, size_t b_count)
{
    for (size_t i = 0; i < a_count && a_count == b_count; i++)
        if (strcmp(a[i], b[i]) != 0)
            return false;
    return a_count == b_count;
}

/* ---- users ---- */

static bool user_check(struct migration *m, char *name, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct responses r;
    Etcdserverpb__AuthUserGetRequest request = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
    request.name = name;
    bool ok = both_call(m, &client_auth_user_get, &request.base, &arena, &r, ret_error);
    const Etcdserverpb__AuthUserGetResponse *a = r.source, *b = r.target;
    return ok && (names_equal(a->roles, a->n_roles, b->roles, b->n_roles) ||
                  differs("the roles of user ", name, ret_error));
}

static bool users_check(struct migration *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct responses r;
    Etcdserverpb__AuthUserListRequest request = ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
    bool ok = both_call(m, &client_auth_user_list, &request.base, &arena, &r, ret_error);
    const Etcdserverpb__AuthUserListResponse *a = r.source, *b = r.target;
    ok = ok && (names_equal(a->users, a->n_users, b->users, b->n_users) ||
                differs("their users", "", ret_error));
    for (size_t i = 0; ok && i < a->n_users; i++)
        ok = user_check(m, a->users[i], ret_error);
    return ok;
}

/* ---- roles ---- */

static bool role_has(const Etcdserverpb__AuthRoleGetResponse *role, const Authpb__Permission *p)
{
    for (size_t i = 0; i < role->n_perm; i++)
        if (role->perm[i]->permtype == p->permtype &&
            slice_equal(slice_of_pb(role->perm[i]->key), slice_of_pb(p->key)) &&
            slice_equal(slice_of_pb(role->perm[i]->range_end), slice_of_pb(p->range_end)))
            return true;
    return false;
}

/* The order of permissions with the same key is undefined. */
static bool role_includes(const Etcdserverpb__AuthRoleGetResponse *role,
                          const Etcdserverpb__AuthRoleGetResponse *other)
{
    for (size_t i = 0; i < other->n_perm; i++)
        if (!role_has(role, other->perm[i]))
            return false;
    return true;
}

/* The role `root` may do everything, and versions of etcd report that differently. */
static bool role_check(struct migration *m, char *name, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct responses r;
    Etcdserverpb__AuthRoleGetRequest request = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
    request.role = name;
    if (strcmp(name, "root") == 0)
        return true;
    bool ok = both_call(m, &client_auth_role_get, &request.base, &arena, &r, ret_error);
    const Etcdserverpb__AuthRoleGetResponse *a = r.source, *b = r.target;
    return ok && ((role_includes(a, b) && role_includes(b, a)) ||
                  differs("the permissions of role ", name, ret_error));
}

static bool roles_check(struct migration *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct responses r;
    Etcdserverpb__AuthRoleListRequest request = ETCDSERVERPB__AUTH_ROLE_LIST_REQUEST__INIT;
    bool ok = both_call(m, &client_auth_role_list, &request.base, &arena, &r, ret_error);
    const Etcdserverpb__AuthRoleListResponse *a = r.source, *b = r.target;
    ok = ok && (names_equal(a->roles, a->n_roles, b->roles, b->n_roles) ||
                differs("their roles", "", ret_error));
    for (size_t i = 0; ok && i < a->n_roles; i++)
        ok = role_check(m, a->roles[i], ret_error);
    return ok;
}

/* ---- whether authentication is enabled ---- */

/* etcd 3.4 has no AuthStatus, but the error of a login without a user name tells. */
static bool status_probe(struct migration *m, struct client *client, bool *ret_is_enabled,
                         struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct client_error why = { 0 };
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    IGNORE(migrate_call(m, client, &client_auth_authenticate, &request.base, &arena, &why),
           "it always fails");
    *ret_is_enabled = strcmp(why.message, etcd_error_text(ETCD_E_AUTH_FAILED)) == 0;
    return *ret_is_enabled || strcmp(why.message, etcd_error_text(ETCD_E_AUTH_NOT_ENABLED)) == 0 ||
           migrate_call_failed(&why, ret_error);
}

static bool status_get(struct migration *m, struct client *client, bool *ret_is_enabled,
                       struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct client_error why;
    Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
    const Etcdserverpb__AuthStatusResponse *response =
        migrate_call(m, client, &client_auth_status, &request.base, &arena, &why);
    if (!response)
        return why.code == GRPC_UNIMPLEMENTED ? status_probe(m, client, ret_is_enabled, ret_error)
                                              : migrate_call_failed(&why, ret_error);
    *ret_is_enabled = response->enabled;
    return true;
}

bool migrate_auth_check(struct migration *m, struct ctl_error *ret_error)
{
    bool source_is_enabled = false, target_is_enabled = false;
    if (!status_get(m, m->source, &source_is_enabled, ret_error) ||
        !status_get(m, m->target, &target_is_enabled, ret_error))
        return false;
    if (source_is_enabled != target_is_enabled)
        return differs("whether authentication is enabled", "", ret_error);
    return users_check(m, ret_error) && roles_check(m, ret_error);
}
