#include "server/keyspace/users.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/map.h"
#include "server/keyspace/auth.h"

struct known_role {
    uint64_t era;
    struct permits *permits;
    size_t name_bytes;
    uint8_t name[];
};

struct known_user {
    struct user user; /* must be first */
    size_t bytes;     /* of memory, without the roles */
    uint64_t era;
    uint64_t role_changes;
    struct slice name;
    size_t role_count;
    struct slice *role_names;
    struct permits **permits; /* of each role */
    size_t union_bytes;       /* of user.permits, unless that is a role's own */
};

struct users {
    struct kv *kv;
    const struct auth_status *auth;
    struct map users; /* by map_key_of the name */
    struct map roles;
    size_t bytes;
    uint64_t era;          /* what was read in an earlier one is forgotten */
    uint64_t role_changes; /* how often a role was forgotten */
    size_t next_user;      /* where to look for one to drop */
    size_t next_role;
};

/* ---- dropping ---- */

static size_t role_bytes(const struct known_role *role)
{
    return sizeof *role + role->name_bytes + role->permits->bytes;
}

static void role_drop(struct users *u, struct known_role *role)
{
    if (!role)
        return;
    u->bytes -= role_bytes(role);
    permits_unref(role->permits);
    free(role);
}

static void role_remove(struct users *u, struct slice name)
{
    role_drop(u, map_remove(&u->roles, map_key_of(&u->roles, name)));
}

static void union_drop(struct users *u, struct known_user *known)
{
    u->bytes -= known->union_bytes;
    known->union_bytes = 0;
    permits_unref(known->user.permits);
    known->user.permits = NULL;
}

static void user_drop(struct users *u, struct known_user *known)
{
    if (!known)
        return;
    union_drop(u, known);
    u->bytes -= known->bytes;
    for (size_t i = 0; i < known->role_count; i++)
        permits_unref(known->permits[i]);
    free(known);
}

/* Drops users and roles in turn, whichever come next. */
static void room_make(struct users *u)
{
    while (u->bytes > USERS_BYTES_MAX) {
        struct known_user *known = map_next(&u->users, &u->next_user);
        struct known_role *role = map_next(&u->roles, &u->next_role);
        if (known)
            users_forget_user(u, known->name);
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
    u->era++;
    u->role_changes++;
}

/* ---- roles ---- */

/* A role that does not exist allows nothing. */
static enum kv_err role_read(struct users *u, struct kv_view *view, struct slice name,
                             struct known_role **ret_role)
{
    Authpb__Role none = AUTHPB__ROLE__INIT;
    Authpb__Role *row;
    struct auth_reader reader = { 0 };
    enum kv_err err = auth_role_read(view, name, &reader, &row);
    struct permits *permits = err == KV_OK ? permits_make(row ? row : &none) : NULL;
    auth_reader_done(&reader);
    if (err != KV_OK)
        return err;
    struct known_role *role = malloc(sizeof *role + name.size);
    if (!role || !permits) {
        free(role);
        permits_unref(permits);
        return KV_E_NOMEM;
    }
    role->era = u->era;
    role->permits = permits;
    role->name_bytes = name.size;
    memcpy(role->name, name.data, name.size);
    *ret_role = role;
    return KV_OK;
}

/* Two names may have the same key: the one asked for last is kept. */
static enum kv_err role_find(struct users *u, struct kv_view *view, struct slice name,
                             struct permits **ret_permits)
{
    struct known_role *role = map_get(&u->roles, map_key_of(&u->roles, name));
    if (!role || role->era != u->era ||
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
    *ret_permits = permits_ref(role->permits);
    return KV_OK;
}

/* ---- users ---- */

static bool union_make(struct users *u, struct known_user *known)
{
    known->user.permits = permits_unite(known->permits, known->role_count);
    if (known->user.permits && known->role_count != 1)
        known->union_bytes = known->user.permits->bytes;
    u->bytes += known->union_bytes;
    return known->user.permits != NULL;
}

/* The union is built again only if one of this user's roles has changed. */
static enum kv_err roles_renew(struct users *u, struct kv_view *view, struct known_user *known)
{
    for (size_t i = 0; i < known->role_count; i++) {
        struct permits *permits;
        enum kv_err err = role_find(u, view, known->role_names[i], &permits);
        if (err != KV_OK)
            return err;
        if (permits != known->permits[i])
            union_drop(u, known);
        permits_unref(known->permits[i]);
        known->permits[i] = permits;
    }
    if (!known->user.permits && !union_make(u, known))
        return KV_E_NOMEM;
    known->role_changes = u->role_changes;
    return KV_OK;
}

static struct slice name_keep(uint8_t **to, struct slice name)
{
    struct slice kept = slice_of(*to, name.size);
    if (name.size > 0)
        memcpy(*to, name.data, name.size);
    *to += name.size;
    return kept;
}

/* row: NULL for somebody who does not exist. The permissions are not filled in. */
static struct known_user *user_make(struct slice name, const Authpb__User *row)
{
    size_t roles = row ? row->n_roles : 0;
    size_t bytes = sizeof(struct known_user) + name.size +
                   roles * (sizeof(struct slice) + sizeof(struct permits *));
    for (size_t i = 0; i < roles; i++)
        bytes += strlen(row->roles[i]);
    struct known_user *known = calloc(1, bytes);
    if (!known)
        return NULL;
    known->bytes = bytes;
    known->role_names = (struct slice *)(known + 1);
    known->permits = (struct permits **)(known->role_names + roles);
    uint8_t *to = (uint8_t *)(known->permits + roles);
    known->name = name_keep(&to, name);
    known->user.exists = row != NULL;
    known->user.password_revision = row ? row->password_revision : 0;
    known->role_count = roles;
    for (size_t i = 0; i < roles; i++) {
        known->role_names[i] = name_keep(&to, slice_of_text(row->roles[i]));
        known->user.is_root |= strcmp(row->roles[i], AUTH_ROOT) == 0;
    }
    return known;
}

static enum kv_err user_read(struct users *u, struct kv_view *view, struct slice name,
                             struct known_user **ret_known)
{
    Authpb__User *row;
    struct auth_reader reader = { 0 };
    enum kv_err err = auth_user_read(view, name, &reader, &row);
    struct known_user *known = err == KV_OK ? user_make(name, row) : NULL;
    auth_reader_done(&reader);
    if (err != KV_OK)
        return err;
    if (!known)
        return KV_E_NOMEM;
    u->bytes += known->bytes;
    known->era = u->era;
    err = roles_renew(u, view, known);
    if (err == KV_OK && !map_put(&u->users, map_key_of(&u->users, name), known))
        err = KV_E_NOMEM;
    if (err != KV_OK)
        user_drop(u, known);
    else
        *ret_known = known;
    return err;
}

static enum kv_err find_in(struct users *u, struct kv_view *view, struct slice name,
                           struct known_user *known, const struct user **ret_user)
{
    enum kv_err err;
    if (known && known->era == u->era && slice_equal(known->name, name)) {
        err = roles_renew(u, view, known);
    } else {
        user_drop(u, map_remove(&u->users, map_key_of(&u->users, name)));
        room_make(u);
        err = user_read(u, view, name, &known);
    }
    if (err == KV_OK)
        *ret_user = &known->user;
    return err;
}

enum kv_err users_find(struct users *u, struct kv_view *view, struct slice name,
                       const struct user **ret_user)
{
    struct known_user *known = map_get(&u->users, map_key_of(&u->users, name));
    if (known && known->role_changes == u->role_changes && slice_equal(known->name, name)) {
        *ret_user = &known->user;
        return KV_OK;
    }
    if (view)
        return find_in(u, view, name, known, ret_user);
    enum kv_err err = kv_view_open(u->kv, &view);
    if (err != KV_OK)
        return err;
    err = find_in(u, view, name, known, ret_user);
    kv_view_close(view);
    return err;
}

/* ---- all of them ---- */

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
    for (struct known_user *known; (known = map_next(&u->users, &position));)
        user_drop(u, known);
    position = 0;
    for (struct known_role *role; (role = map_next(&u->roles, &position));)
        role_drop(u, role);
    map_done(&u->users);
    map_done(&u->roles);
    free(u);
}
