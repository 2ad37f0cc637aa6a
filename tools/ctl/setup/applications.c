/* Makes the cluster's users, roles and quotas match the applications in the description.
 *
 * An application has a user and a role of its own name. The ledger records what `apply` owns from
 * just before that is created until it is seen to be gone. No other user or role is ever changed.
 */
#include "auth.pb-c.h"
#include "base/escape.h"
#include "tools/ctl/cli/pager.h"
#include "tools/ctl/cluster/quota.h"
#include "tools/ctl/setup/apply.h"

struct planner {
    struct apply *a;
    struct application_change **link;
    bool is_blank;         /* the cluster has yet to be created */
    bool makes_changes;    /* a mere plan claims no user, since the run may stop before it */
    struct client *client; /* opened by the first request */
    struct arena *arena;
    struct ctl_error why; /* of a failed request */
};

/* `text` is nullptr for a request that is part of the previous change. */
static void change_add(struct planner *p, const char *text, const struct client_method *method,
                       const ProtobufCMessage *request)
{
    size_t size = request->descriptor->sizeof_message;
    *p->link = str_alloc(sizeof **p->link);
    **p->link = (struct application_change){ text, method, memcpy(str_alloc(size), request, size),
                                             nullptr };
    p->link = &(*p->link)->next;
}

static bool connect_once(struct planner *p)
{
    const struct ctl *ctl = &p->a->ctl;
    return p->client ||
           ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &p->client, &p->why);
}

static const void *ask(struct planner *p, const struct client_method *method,
                       const ProtobufCMessage *request)
{
    if (!connect_once(p))
        return nullptr;
    return method
               ? ctl_ask(p->client, method, request, p->arena, &p->why)
               : (const void *)ctl_quota_set(p->client, (const void *)request, p->arena, &p->why);
}

static bool has_name(char *const *names, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (str_equal(names[i], name))
            return true;
    return false;
}

/* ---- roles ---- */

static Authpb__Permission *permission_of(const struct grant *g)
{
    const struct slice prefix = slice_of_text(g->prefix);
    Authpb__Permission *permission = str_alloc(sizeof *permission);
    authpb__permission__init(permission);
    permission->permtype = (Authpb__Permission__Type)g->access;
    permission->key = pb_of_slice(prefix);
    permission->range_end = pb_of_slice(ctl_prefix_end(prefix, str_alloc(prefix.size + 1)));
    return permission;
}

static bool is_same_range(const Authpb__Permission *a, const Authpb__Permission *b)
{
    return slice_equal(slice_of_pb(a->key), slice_of_pb(b->key)) &&
           slice_equal(slice_of_pb(a->range_end), slice_of_pb(b->range_end));
}

static ProtobufCBinaryData bytes_keep(ProtobufCBinaryData bytes)
{
    return pb_of_slice(slice_of(str_of(slice_of_pb(bytes)), bytes.len));
}

/* Grants come first, so that an application whose prefix is widened keeps working throughout. */
static void permissions_plan(struct planner *p, const struct application *app,
                             const Etcdserverpb__AuthRoleGetResponse *role)
{
    bool *is_wanted = str_alloc(role->n_perm + 1);
    for (const struct grant *g = app->grants; g; g = g->next) {
        Etcdserverpb__AuthRoleGrantPermissionRequest grant =
            ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
        bool is_granted = false;
        grant.name = str_format("%s", app->name);
        grant.perm = permission_of(g);
        for (size_t i = 0; i < role->n_perm; i++) {
            bool is_same = is_same_range(role->perm[i], grant.perm);
            is_wanted[i] |= is_same;
            is_granted |= is_same && role->perm[i]->permtype == grant.perm->permtype;
        }
        if (!is_granted)
            change_add(p,
                       str_format("Give %s %s access to %s", app->name,
                                  clients_access_names[g->access], TERMINAL_TEXT(g->prefix)),
                       &client_auth_role_grant_permission, &grant.base);
    }
    for (size_t i = 0; i < role->n_perm; i++) {
        Etcdserverpb__AuthRoleRevokePermissionRequest revoke =
            ETCDSERVERPB__AUTH_ROLE_REVOKE_PERMISSION_REQUEST__INIT;
        revoke.role = str_format("%s", app->name);
        revoke.key = bytes_keep(role->perm[i]->key);
        revoke.range_end = bytes_keep(role->perm[i]->range_end);
        if (!is_wanted[i])
            change_add(p,
                       str_format("Revoke the access of %s to %s", app->name,
                                  TERMINAL_BYTES(slice_of_pb(revoke.key))),
                       &client_auth_role_revoke_permission, &revoke.base);
    }
}

static bool role_plan(struct planner *p, const struct application *app, bool exists)
{
    static const Etcdserverpb__AuthRoleGetResponse empty =
        ETCDSERVERPB__AUTH_ROLE_GET_RESPONSE__INIT;
    Etcdserverpb__AuthRoleGetRequest get = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
    Etcdserverpb__AuthRoleAddRequest add = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    get.role = add.name = str_format("%s", app->name);
    const Etcdserverpb__AuthRoleGetResponse *role =
        exists ? ask(p, &client_auth_role_get, &get.base) : &empty;
    if (!exists)
        change_add(p, str_format("Create the role %s", app->name), &client_auth_role_add,
                   &add.base);
    if (role)
        permissions_plan(p, app, role);
    return role != nullptr;
}

/* ---- users ---- */

static bool user_plan(struct planner *p, const struct application *app, bool exists)
{
    static const Etcdserverpb__AuthUserGetResponse empty =
        ETCDSERVERPB__AUTH_USER_GET_RESPONSE__INIT;
    static Authpb__UserAddOptions options = AUTHPB__USER_ADD_OPTIONS__INIT;
    Etcdserverpb__AuthUserGetRequest get = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
    Etcdserverpb__AuthUserAddRequest add = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    Etcdserverpb__AuthUserRevokeRoleRequest revoke =
        ETCDSERVERPB__AUTH_USER_REVOKE_ROLE_REQUEST__INIT;
    get.name = add.name = grant.user = grant.role = revoke.name = str_format("%s", app->name);
    options.no_password = true;
    add.options = &options;
    const Etcdserverpb__AuthUserGetResponse *user =
        exists ? ask(p, &client_auth_user_get, &get.base) : &empty;
    if (user == nullptr)
        return false;
    if (!exists)
        change_add(p, str_format("Create the user %s, with that role", app->name),
                   &client_auth_user_add, &add.base);
    if (!has_name(user->roles, user->n_roles, app->name))
        change_add(p, exists ? str_format("Give the user %s its role", app->name) : nullptr,
                   &client_auth_user_grant_role, &grant.base);
    for (size_t i = 0; i < user->n_roles; i++) {
        revoke.role = str_format("%s", user->roles[i]);
        if (!str_equal(revoke.role, app->name))
            change_add(
                p, str_format("Revoke the role %s from %s", TERMINAL_TEXT(revoke.role), app->name),
                &client_auth_user_revoke_role, &revoke.base);
    }
    return true;
}

static void removal_plan(struct planner *p, const char *name, bool has_user, bool has_role)
{
    Etcdserverpb__AuthUserDeleteRequest user = ETCDSERVERPB__AUTH_USER_DELETE_REQUEST__INIT;
    Etcdserverpb__AuthRoleDeleteRequest role = ETCDSERVERPB__AUTH_ROLE_DELETE_REQUEST__INIT;
    user.name = role.role = str_format("%s", name);
    if (has_user)
        change_add(p, str_format("Delete the user %s. Its keys stay", name),
                   &client_auth_user_delete, &user.base);
    if (has_role)
        change_add(p, str_format("Delete the role %s", name), &client_auth_role_delete, &role.base);
    ledger_own(&p->a->deployment.ledger, "user", name, has_user || has_role);
}

enum outcome : uint8_t { SUCCEEDED, FAILED, REFUSED };

static enum outcome users_plan(struct planner *p)
{
    static const Etcdserverpb__AuthUserListRequest user_list =
        ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
    static const Etcdserverpb__AuthRoleListRequest role_list =
        ETCDSERVERPB__AUTH_ROLE_LIST_REQUEST__INIT;
    static const Etcdserverpb__AuthUserListResponse no_users =
        ETCDSERVERPB__AUTH_USER_LIST_RESPONSE__INIT;
    static const Etcdserverpb__AuthRoleListResponse no_roles =
        ETCDSERVERPB__AUTH_ROLE_LIST_RESPONSE__INIT;
    struct deployment *d = &p->a->deployment;
    const char *owned = ledger_owned(&d->ledger, "user");
    if (d->description.applications == nullptr && owned[0] == '\0')
        return SUCCEEDED;
    const Etcdserverpb__AuthUserListResponse *users =
        p->is_blank ? &no_users : ask(p, &client_auth_user_list, &user_list.base);
    const Etcdserverpb__AuthRoleListResponse *roles =
        p->is_blank ? &no_roles : ask(p, &client_auth_role_list, &role_list.base);
    if (!users || !roles)
        return FAILED;
    for (const struct application *app = d->description.applications; app; app = app->next) {
        bool has_user = has_name(users->users, users->n_users, app->name);
        bool has_role = has_name(roles->roles, roles->n_roles, app->name);
        if ((has_user || has_role) && !str_list_has(owned, app->name))
            return FAIL(d->error, REFUSED,
                        "the cluster has a %s named %s, which apply did not create, and will not "
                        "change. List that client without prefixes or, to have apply manage it, "
                        "first run `holdfastctl user delete %s` and `holdfastctl role delete %s`",
                        has_user ? "user" : "role", app->name, app->name, app->name);
        if (p->makes_changes)
            ledger_own(&d->ledger, "user", app->name, true);
        if (!role_plan(p, app, has_role) || !user_plan(p, app, has_user))
            return FAILED;
    }
    for (const char *name; (name = str_next(&owned, ',')) != nullptr;)
        if (!clients_find(d->description.applications, name))
            removal_plan(p, name, has_name(users->users, users->n_users, name),
                         has_name(roles->roles, roles->n_roles, name));
    return SUCCEEDED;
}

/* ---- quotas ---- */

static void quota_plan(struct planner *p, const Holdfastpb__QuotasResponse *all, const char *prefix)
{
    static const Holdfastpb__Quota none = HOLDFASTPB__QUOTA__INIT;
    struct deployment *d = &p->a->deployment;
    const struct grant *wanted = clients_find_quota(d->description.applications, prefix);
    const Holdfastpb__Quota *now = &none;
    Holdfastpb__QuotaSetRequest set = HOLDFASTPB__QUOTA_SET_REQUEST__INIT;
    for (size_t i = 0; i < all->n_quotas; i++)
        now = slice_is_text(slice_of_pb(all->quotas[i]->prefix), prefix) ? all->quotas[i] : now;
    set.prefix = pb_of_slice(slice_of_text(prefix));
    set.bytes_max = wanted ? wanted->bytes_max : 0;
    set.keys_max = wanted ? wanted->keys_max : 0;
    ledger_own(&d->ledger, "quota", str_hex(slice_of_text(prefix)), wanted || now != &none);
    if (set.bytes_max != now->bytes_max || set.keys_max != now->keys_max)
        change_add(p,
                   str_format("Change the quota of %s from %s to %s", TERMINAL_TEXT(prefix),
                              clients_quota_text(now->bytes_max, now->keys_max),
                              clients_quota_text(set.bytes_max, set.keys_max)),
                   nullptr, &set.base);
}

static bool quotas_plan(struct planner *p)
{
    static const Holdfastpb__QuotasResponse empty = HOLDFASTPB__QUOTAS_RESPONSE__INIT;
    const struct deployment *d = &p->a->deployment;
    const struct application *list = d->description.applications;
    const char *prefixes = ledger_owned(&d->ledger, "quota");
    for (const struct application *app = list; app; app = app->next)
        for (const struct grant *g = app->grants; g; g = g->next)
            if (clients_find_quota(list, g->prefix) == g &&
                !str_list_has(prefixes, str_hex(slice_of_text(g->prefix))))
                prefixes = str_join(prefixes, ",", str_hex(slice_of_text(g->prefix)));
    const Holdfastpb__QuotasResponse *all = &empty;
    if (!p->is_blank && prefixes[0] != '\0')
        all = connect_once(p) ? ctl_quotas_get(p->client, p->arena, &p->why) : nullptr;
    for (const char *hex; all && (hex = str_next(&prefixes, ',')) != nullptr;)
        quota_plan(p, all, str_of_hex(hex));
    return all != nullptr;
}

/* ---- the plan ---- */

static enum outcome changes_find(struct apply *a, bool is_blank, bool makes_them,
                                 struct ctl_error *ret_why)
{
    CTL_ARENA(arena);
    struct planner p = { a, &a->application_changes, is_blank, makes_them, .arena = &arena };
    const struct ledger_event *last = a->deployment.ledger.last;
    a->application_changes = nullptr;
    enum outcome outcome = users_plan(&p);
    if (outcome == SUCCEEDED && !quotas_plan(&p))
        outcome = FAILED;
    if (makes_them && outcome != REFUSED && a->deployment.ledger.last != last &&
        !steps_record(a, false))
        outcome = REFUSED;
    for (const struct application_change *c = a->application_changes;
         c && makes_them && outcome != REFUSED; c = c->next)
        if (!ask(&p, c->method, c->request)) {
            outcome = FAILED;
            break;
        }
    client_close(p.client);
    *ret_why = p.why;
    return outcome;
}

/* The machines' steps may be a repair, so only a mistake in the file holds them up. */
bool applications_plan(struct apply *a)
{
    struct ctl_error why;
    bool is_blank = a->plan.count > 0 && a->plan.steps[0].action == PLAN_BOOTSTRAP;
    a->application_changes = nullptr;
    if (a->plan.is_refused || a->facts.is_fenced || (!a->facts.has_cluster && !is_blank))
        return true;
    enum outcome outcome = changes_find(a, is_blank, false, &why);
    if (outcome == FAILED && !error_is_set(&a->plan.obstacle))
        error_set(&a->plan.obstacle, "cannot compare the applications with the cluster: %s",
                  why.cause.message);
    return outcome != REFUSED;
}

/* A request that has failed may have had its effect, so each attempt plans again. */
bool applications_change(struct apply *a)
{
    constexpr uint64_t RETRY_MS = 15000; /* for an election, or a new cluster's feature level */
    struct ctl_error why;
    for (uint64_t end_ms = clock_now_ms() + RETRY_MS;; clock_sleep_ms(POLL_MS)) {
        enum outcome outcome = changes_find(a, false, true, &why);
        if (outcome != FAILED)
            return outcome == SUCCEEDED;
        if (clock_now_ms() >= end_ms)
            return error_set(a->deployment.error, "cannot change the applications: %s",
                             why.cause.message);
    }
}
