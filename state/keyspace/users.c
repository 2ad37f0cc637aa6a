#include "state/keyspace/users.h"

#include <stdlib.h>

#include "base/map.h"
#include "state/keyspace/auth.h"

struct cached_role {
    uint64_t generation;
    struct permissions *permissions;
    size_t name_bytes;
    uint8_t name[];
};

struct cached_user {
    struct user user; /* must be first */
    size_t bytes;     /* memory used, excluding the roles */
    uint64_t generation;
    uint64_t role_changes;
    struct slice name;
    size_t role_count;
    struct slice *role_names;
    struct permissions **permissions; /* of each role */
    size_t union_bytes;               /* of user.permissions, unless shared with a role */
};

struct users {
    struct kv *kv;
    const struct auth_status *auth;
    struct map users; /* keyed by map_key_of(name) */
    struct map roles;
    size_t bytes;
    uint64_t generation;   /* entries from an earlier generation are invalid */
    uint64_t role_changes; /* number of role invalidations */
    size_t next_user;      /* eviction cursor */
    size_t next_role;
};

/* ---- eviction ---- */

static size_t role_bytes(const struct cached_role *role)
{
    return sizeof *role + role->name_bytes + role->permissions->bytes;
}

static void role_drop(struct users *u, struct cached_role *role)
{
    if (!role)
        return;
    u->bytes -= role_bytes(role);
    permissions_unref(role->permissions);
    free(role);
}

static void role_remove(struct users *u, struct slice name)
{
    role_drop(u, map_remove(&u->roles, map_key_of(&u->roles, name)));
}

static void union_drop(struct users *u, struct cached_user *cached)
{
    u->bytes -= cached->union_bytes;
    cached->union_bytes = 0;
    permissions_unref(cached->user.permissions);
    cached->user.permissions = NULL;
}

static void user_drop(struct users *u, struct cached_user *cached)
{
    if (!cached)
        return;
    union_drop(u, cached);
    u->bytes -= cached->bytes;
    for (size_t i = 0; i < cached->role_count; i++)
        permissions_unref(cached->permissions[i]);
    free(cached);
}

/* Evicts users and roles alternately, in map order, until the cache is within its limit. */
static void evict_excess(struct users *u)
{
    while (u->bytes > USERS_BYTES_MAX) {
        struct cached_user *cached = map_next(&u->users, &u->next_user);
        struct cached_role *role = map_next(&u->roles, &u->next_role);
        if (cached)
            users_forget_user(u, cached->name);
        else
            u->next_user = 0;
        if (role)
            role_remove(u, slice_of(role->name, role->name_bytes));
        else
            u->next_role = 0;
    }
}

void users_forget_user(struct users *u, struct slice name)
{
    user_drop(u, map_remove(&u->users, map_key_of(&u->users, name)));
}

void users_forget_role(struct users *u, struct slice name)
{
    role_remove(u, name);
    u->role_changes++;
}

void users_forget_all(struct users *u)
{
    u->generation++;
    u->role_changes++;
}

/* ---- roles ---- */

/* A role that does not exist allows nothing. */
static enum kv_err role_read(struct users *u, struct kv_view *view, struct slice name,
                             struct cached_role **ret_role)
{
    Authpb__Role none = AUTHPB__ROLE__INIT;
    Authpb__Role *row;
    struct auth_reader reader = { 0 };
    enum kv_err err = auth_role_read(view, name, &reader, &row);
    struct permissions *permissions = err == KV_OK ? permissions_of_role(row ? row : &none) : NULL;
    auth_reader_done(&reader);
    if (err != KV_OK)
        return err;
    struct cached_role *role = malloc(sizeof *role + name.size);
    if (!role || !permissions) {
        free(role);
        permissions_unref(permissions);
        return KV_E_NOMEM;
    }
    role->generation = u->generation;
    role->permissions = permissions;
    role->name_bytes = name.size;
    memcpy(role->name, name.data, name.size);
    *ret_role = role;
    return KV_OK;
}

/* Two names may hash to the same map key; the one requested last is kept. */
static enum kv_err role_find(struct users *u, struct kv_view *view, struct slice name,
                             struct permissions **ret_permissions)
{
    struct cached_role *role = map_get(&u->roles, map_key_of(&u->roles, name));
    if (!role || role->generation != u->generation ||
        !slice_equal(slice_of(role->name, role->name_bytes), name)) {
        role_remove(u, name);
        enum kv_err err = role_read(u, view, name, &role);
        if (err != KV_OK)
            return err;
        u->bytes += role_bytes(role);
        if (!map_put(&u->roles, map_key_of(&u->roles, name), role)) {
            role_drop(u, role);
            return KV_E_NOMEM;
        }
    }
    *ret_permissions = permissions_ref(role->permissions);
    return KV_OK;
}

/* ---- users ---- */

static bool union_make(struct users *u, struct cached_user *cached)
{
    cached->user.permissions = permissions_union(cached->permissions, cached->role_count);
    if (cached->user.permissions && cached->role_count != 1)
        cached->union_bytes = cached->user.permissions->bytes;
    u->bytes += cached->union_bytes;
    return cached->user.permissions != NULL;
}

/* Refreshes the user's roles, and rebuilds their union only if one of them has changed. */
static enum kv_err roles_refresh(struct users *u, struct kv_view *view, struct cached_user *cached)
{
    for (size_t i = 0; i < cached->role_count; i++) {
        struct permissions *permissions;
        enum kv_err err = role_find(u, view, cached->role_names[i], &permissions);
        if (err != KV_OK)
            return err;
        if (permissions != cached->permissions[i])
            union_drop(u, cached);
        permissions_unref(cached->permissions[i]);
        cached->permissions[i] = permissions;
    }
    if (!cached->user.permissions && !union_make(u, cached))
        return KV_E_NOMEM;
    cached->role_changes = u->role_changes;
    return KV_OK;
}

static struct slice name_copy(uint8_t **to, struct slice name)
{
    struct slice kept = slice_of(*to, name.size);
    slice_copy(*to, name);
    *to += name.size;
    return kept;
}

/* `row` is NULL for a user that does not exist. The permissions are not filled in. */
static struct cached_user *user_make(struct slice name, const Authpb__User *row)
{
    size_t roles = row ? row->n_roles : 0;
    size_t bytes = sizeof(struct cached_user) + name.size +
                   roles * (sizeof(struct slice) + sizeof(struct permissions *));
    for (size_t i = 0; i < roles; i++)
        bytes += strlen(row->roles[i]);
    struct cached_user *cached = calloc(1, bytes);
    if (!cached)
        return NULL;
    cached->bytes = bytes;
    cached->role_names = (struct slice *)(cached + 1);
    cached->permissions = (struct permissions **)(cached->role_names + roles);
    uint8_t *to = (uint8_t *)(cached->permissions + roles);
    cached->name = name_copy(&to, name);
    cached->user.exists = row != NULL;
    cached->user.password_revision = row ? row->password_revision : 0;
    cached->role_count = roles;
    for (size_t i = 0; i < roles; i++) {
        cached->role_names[i] = name_copy(&to, slice_of_text(row->roles[i]));
        cached->user.is_root |= strcmp(row->roles[i], AUTH_ROOT) == 0;
    }
    return cached;
}

static enum kv_err user_read(struct users *u, struct kv_view *view, struct slice name,
                             struct cached_user **ret_cached)
{
    Authpb__User *row;
    struct auth_reader reader = { 0 };
    enum kv_err err = auth_user_read(view, name, &reader, &row);
    struct cached_user *cached = err == KV_OK ? user_make(name, row) : NULL;
    auth_reader_done(&reader);
    if (err != KV_OK)
        return err;
    if (!cached)
        return KV_E_NOMEM;
    u->bytes += cached->bytes;
    cached->generation = u->generation;
    err = roles_refresh(u, view, cached);
    if (err == KV_OK && !map_put(&u->users, map_key_of(&u->users, name), cached))
        err = KV_E_NOMEM;
    if (err != KV_OK)
        user_drop(u, cached);
    else
        *ret_cached = cached;
    return err;
}

static enum kv_err find_in(struct users *u, struct kv_view *view, struct slice name,
                           struct cached_user *cached, const struct user **ret_user)
{
    enum kv_err err;
    if (cached && cached->generation == u->generation && slice_equal(cached->name, name)) {
        err = roles_refresh(u, view, cached);
    } else {
        user_drop(u, map_remove(&u->users, map_key_of(&u->users, name)));
        evict_excess(u);
        err = user_read(u, view, name, &cached);
    }
    if (err == KV_OK)
        *ret_user = &cached->user;
    return err;
}

enum kv_err users_find(struct users *u, struct kv_view *view, struct slice name,
                       const struct user **ret_user)
{
    struct cached_user *cached = map_get(&u->users, map_key_of(&u->users, name));
    if (cached && cached->role_changes == u->role_changes && slice_equal(cached->name, name)) {
        *ret_user = &cached->user;
        return KV_OK;
    }
    if (view)
        return find_in(u, view, name, cached, ret_user);
    enum kv_err err = kv_view_open(u->kv, &view);
    if (err != KV_OK)
        return err;
    err = find_in(u, view, name, cached, ret_user);
    kv_view_close(view);
    return err;
}

/* ---- open, close ---- */

struct users *users_open(struct kv *kv, const struct auth_status *auth)
{
    struct users *u = calloc(1, sizeof *u);
    if (!u)
        return NULL;
    u->kv = kv;
    u->auth = auth;
    map_init(&u->users, kv_hash_seed_new(kv), SIZE_MAX);
    map_init(&u->roles, kv_hash_seed_new(kv), SIZE_MAX);
    return u;
}

void users_move_auth(struct users *u, const struct auth_status *auth)
{
    u->auth = auth;
}

const struct auth_status *users_auth(const struct users *u)
{
    return u->auth;
}

void users_close(struct users *u)
{
    if (!u)
        return;
    size_t position = 0;
    for (struct cached_user *cached; (cached = map_next(&u->users, &position));)
        user_drop(u, cached);
    position = 0;
    for (struct cached_role *role; (role = map_next(&u->roles, &position));)
        role_drop(u, role);
    map_done(&u->users);
    map_done(&u->roles);
    free(u);
}
