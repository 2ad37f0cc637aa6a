#include "state/keyspace/auth.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "proto/pb_arena.h"
#include "state/keyspace/check.h"
#include "state/keyspace/internal.h"
#include "state/keyspace/users.h"

/* KEYSPACE_TABLE_AUTH has two rows: this one (1 byte) and AUTH_REVISION_KEY. */
#define ENABLED_KEY "authEnabled"

/* A row of KEYSPACE_TABLE_TOKEN_KEYS: key id (8, BE); row created_ms (8) | secret. */
enum { TOKEN_KEY_BYTES = 8, AT_SECRET = 8, TOKEN_ROW_BYTES = AT_SECRET + AUTH_SECRET_BYTES };

/* Users scanned per slice of a role deletion; well under a millisecond (I10). */
enum { DELETE_SLICE_STEPS = 500 };

/* ---- reading rows ---- */

/* Decodes the message in a row. Sets *ret_message to NULL if there is no such row. */
static enum keyspace_err row_read(struct kv_view *view, enum keyspace_table table,
                                  struct slice name, const ProtobufCMessageDescriptor *descriptor,
                                  struct auth_reader *reader, ProtobufCMessage **ret_message)
{
    struct slice row;
    bool found = false;
    enum keyspace_err err = KEYSPACE_OK;
    *ret_message = NULL;
    if (name.size > 0 && name.size <= AUTH_NAME_BYTES_MAX)
        err = keyspace_row_get(view, table, name, &row, &found);
    if (err != KEYSPACE_OK || !found)
        return err;
    reader->arena.bytes_max = SIZE_MAX;
    enum pb_err decoded =
        pb_arena_decode(&reader->arena, descriptor, row, PB_DEPTH_MAX, ret_message);
    if (decoded != PB_OK)
        return decoded == PB_E_NOMEM ? KEYSPACE_E_NOMEM : KEYSPACE_E_CORRUPT;
    return KEYSPACE_OK;
}

enum kv_err auth_user_read(struct kv_view *view, struct slice name, struct auth_reader *reader,
                           Authpb__User **ret_user)
{
    ProtobufCMessage *message;
    enum keyspace_err err =
        row_read(view, KEYSPACE_TABLE_USERS, name, &authpb__user__descriptor, reader, &message);
    *ret_user = (Authpb__User *)message;
    return kv_err_of_keyspace(err);
}

enum kv_err auth_role_read(struct kv_view *view, struct slice name, struct auth_reader *reader,
                           Authpb__Role **ret_role)
{
    ProtobufCMessage *message;
    enum keyspace_err err =
        row_read(view, KEYSPACE_TABLE_ROLES, name, &authpb__role__descriptor, reader, &message);
    *ret_role = (Authpb__Role *)message;
    return kv_err_of_keyspace(err);
}

void auth_reader_done(struct auth_reader *reader)
{
    arena_done(&reader->arena);
}

bool auth_has_role(const Authpb__User *user, const char *role)
{
    for (size_t i = 0; i < user->n_roles; i++) {
        if (strcmp(user->roles[i], role) == 0)
            return true;
    }
    return false;
}

bool auth_row_to_etcd(struct slice key, struct slice row, struct arena *arena,
                      struct slice *ret_key, struct slice *ret_value)
{
    (void)arena;
    *ret_key = key;
    *ret_value = row;
    return true;
}

/* ---- loading at startup ---- */

bool keyspace_auth_load(void *owner, struct slice key, struct slice row)
{
    struct keyspace *ks = owner;
    if (slice_is_text(key, ENABLED_KEY) && row.size == 1)
        ks->auth.is_enabled = row.data[0] == 1;
    else if (slice_is_text(key, AUTH_REVISION_KEY) && row.size == 8)
        ks->auth.revision = get_be64(row.data);
    else
        return false;
    return true;
}

static void token_key_add(struct keyspace *ks, const struct auth_token_key *key)
{
    ks->auth.token_keys[1] = ks->auth.token_keys[0];
    ks->auth.token_keys[0] = *key;
}

bool keyspace_token_key_load(void *owner, struct slice key, struct slice row)
{
    struct keyspace *ks = owner;
    struct auth_token_key token_key;
    if (key.size != TOKEN_KEY_BYTES || row.size != TOKEN_ROW_BYTES)
        return false;
    token_key.id = get_be64(key.data);
    token_key.created_ms = get_le64(row.data);
    memcpy(token_key.secret, row.data + AT_SECRET, AUTH_SECRET_BYTES);
    token_key_add(ks, &token_key);
    return true;
}

/* ---- writing rows ---- */

/* One change to users or roles, or a slice of it. */
struct auth_run {
    struct keyspace_write *w;
    struct auth_reader reader;
    enum etcd_error error;
    bool is_changed; /* the auth revision must be incremented */
};

static enum keyspace_err enabled_put(struct auth_run *run, bool is_enabled)
{
    uint8_t row = is_enabled;
    run->w->ks->auth.is_enabled = is_enabled;
    return keyspace_row_put(run->w, KEYSPACE_TABLE_AUTH, slice_of_text(ENABLED_KEY),
                            slice_of(&row, 1));
}

static enum keyspace_err revision_put(struct keyspace_write *w, uint64_t revision)
{
    uint8_t row[8];
    w->ks->auth.revision = revision;
    put_be64(row, revision);
    return keyspace_row_put(w, KEYSPACE_TABLE_AUTH, slice_of_text(AUTH_REVISION_KEY),
                            slice_of(row, sizeof row));
}

enum keyspace_err keyspace_auth_range_end(struct keyspace_write *w)
{
    return revision_put(w, w->ks->auth.revision | AUTH_RANGE_ENDED);
}

enum keyspace_err keyspace_auth_range_begin(struct keyspace_write *w, uint64_t random)
{
    uint64_t range = w->ks->auth.revision / AUTH_RANGE_SIZE + 1 + random % AUTH_RANGE_SKIP_MAX;
    return revision_put(w, range * AUTH_RANGE_SIZE);
}

/* Writes the message as a row, or rejects the change if it exceeds bytes_max. */
static enum keyspace_err message_put(struct auth_run *run, enum keyspace_table table,
                                     ProtobufCBinaryData name, const ProtobufCMessage *message,
                                     size_t bytes_max)
{
    struct slice row;
    if (protobuf_c_message_get_packed_size(message) > bytes_max) {
        run->error = ETCD_E_AUTH_TOO_LARGE;
        return KEYSPACE_OK;
    }
    if (!pb_arena_pack(&run->w->ks->scratch, message, &row))
        return KEYSPACE_E_NOMEM;
    run->is_changed = true;
    return keyspace_row_put(run->w, table, slice_of_pb(name), row);
}

static enum keyspace_err user_put(struct auth_run *run, const Authpb__User *user)
{
    struct keyspace *ks = run->w->ks;
    uint64_t hash = ks->next.hash;
    users_forget_user(ks->users, slice_of_pb(user->name));
    enum keyspace_err err =
        message_put(run, KEYSPACE_TABLE_USERS, user->name, &user->base, AUTH_USER_BYTES_MAX);
    if (user->password_revision == AUTH_PASSWORD_CONVERTED) {
        ks->next.hash = checksum(slice_of_pb(user->name), hash);
        for (size_t i = 0; i < user->n_roles; i++)
            ks->next.hash = checksum(slice_of_text(user->roles[i]), ks->next.hash);
    }
    return err;
}

static enum keyspace_err role_put(struct auth_run *run, const Authpb__Role *role)
{
    users_forget_role(run->w->ks->users, slice_of_pb(role->name));
    return message_put(run, KEYSPACE_TABLE_ROLES, role->name, &role->base, AUTH_ROLE_BYTES_MAX);
}

static enum keyspace_err user_get(struct auth_run *run, const char *name, Authpb__User **ret_user)
{
    struct keyspace *ks = run->w->ks;
    return keyspace_err_of_kv(
        auth_user_read(ks->view, slice_of_text(name), &run->reader, ret_user));
}

static enum keyspace_err role_get(struct auth_run *run, const char *name, Authpb__Role **ret_role)
{
    struct keyspace *ks = run->w->ks;
    return keyspace_err_of_kv(
        auth_role_read(ks->view, slice_of_text(name), &run->reader, ret_role));
}

static enum keyspace_err refuse(struct auth_run *run, enum etcd_error error)
{
    run->error = error;
    return KEYSPACE_OK;
}

/* ---- enabling and disabling authentication ---- */

/* As in etcd, this does not increment the auth revision. */
static enum keyspace_err enable(struct auth_run *run, const Holdfastpb__AuthChange *change)
{
    Authpb__User *root;
    (void)change;
    if (run->w->ks->auth.is_enabled)
        return KEYSPACE_OK;
    enum keyspace_err err = user_get(run, AUTH_ROOT, &root);
    if (err != KEYSPACE_OK)
        return err;
    if (!root)
        return refuse(run, ETCD_E_ROOT_USER_NOT_EXIST);
    if (!auth_has_role(root, AUTH_ROOT))
        return refuse(run, ETCD_E_ROOT_ROLE_NOT_EXIST);
    return enabled_put(run, true);
}

static enum keyspace_err disable(struct auth_run *run, const Holdfastpb__AuthChange *change)
{
    (void)change;
    if (!run->w->ks->auth.is_enabled)
        return KEYSPACE_OK;
    run->is_changed = true;
    return enabled_put(run, false);
}

/* ---- users ---- */

static enum keyspace_err user_add(struct auth_run *run, const Holdfastpb__AuthChange *change)
{
    const Etcdserverpb__AuthUserAddRequest *r = change->user_add;
    Authpb__User *existing;
    enum keyspace_err err = user_get(run, r->name, &existing);
    if (err != KEYSPACE_OK)
        return err;
    if (existing)
        return refuse(run, ETCD_E_USER_EXISTS);
    Authpb__UserAddOptions none = AUTHPB__USER_ADD_OPTIONS__INIT;
    Authpb__User user = AUTHPB__USER__INIT;
    user.name = pb_of_text(r->name);
    user.options = r->options ? r->options : &none;
    if (!user.options->no_password)
        user.password = pb_of_text(r->hashedpassword);
    user.password_revision = run->w->ks->auth.revision + 1;
    return user_put(run, &user);
}

static enum keyspace_err user_delete(struct auth_run *run, const Holdfastpb__AuthChange *change)
{
    const char *name = change->user_delete->name;
    Authpb__User *user;
    if (run->w->ks->auth.is_enabled && strcmp(name, AUTH_ROOT) == 0)
        return refuse(run, ETCD_E_INVALID_AUTH_MGMT);
    enum keyspace_err err = user_get(run, name, &user);
    if (err != KEYSPACE_OK)
        return err;
    if (!user)
        return refuse(run, ETCD_E_USER_NOT_FOUND);
    run->is_changed = true;
    users_forget_user(run->w->ks->users, slice_of_text(name));
    return keyspace_row_remove(run->w, KEYSPACE_TABLE_USERS, slice_of_text(name));
}

static enum keyspace_err user_change_password(struct auth_run *run,
                                              const Holdfastpb__AuthChange *change)
{
    const Etcdserverpb__AuthUserChangePasswordRequest *r = change->user_change_password;
    Authpb__User *user;
    enum keyspace_err err = user_get(run, r->name, &user);
    if (err != KEYSPACE_OK)
        return err;
    if (!user)
        return refuse(run, ETCD_E_USER_NOT_FOUND);
    bool has_no_password = user->options && user->options->no_password;
    user->password = has_no_password ? (ProtobufCBinaryData){ 0 } : pb_of_text(r->hashedpassword);
    user->password_revision = run->w->ks->auth.revision + 1;
    return user_put(run, user);
}

/* Keeps the roles sorted, as etcd does. */
static bool role_add_to(Authpb__User *user, char *role, struct arena *arena)
{
    char **roles = arena_alloc(arena, (user->n_roles + 1) * sizeof *roles);
    if (!roles)
        return false;
    size_t i = 0;
    for (; i < user->n_roles && strcmp(user->roles[i], role) < 0; i++)
        roles[i] = user->roles[i];
    roles[i] = role;
    for (; i < user->n_roles; i++)
        roles[i + 1] = user->roles[i];
    user->roles = roles;
    user->n_roles++;
    return true;
}

static void role_revoke_from(Authpb__User *user, const char *role)
{
    size_t left = 0;
    for (size_t i = 0; i < user->n_roles; i++) {
        if (strcmp(user->roles[i], role) != 0)
            user->roles[left++] = user->roles[i];
    }
    user->n_roles = left;
}

static enum keyspace_err user_grant_role(struct auth_run *run, const Holdfastpb__AuthChange *change)
{
    const Etcdserverpb__AuthUserGrantRoleRequest *r = change->user_grant_role;
    Authpb__User *user;
    Authpb__Role *role = NULL;
    enum keyspace_err err = user_get(run, r->user, &user);
    if (err == KEYSPACE_OK && user)
        err = role_get(run, r->role, &role);
    if (err != KEYSPACE_OK)
        return err;
    if (!user)
        return refuse(run, ETCD_E_USER_NOT_FOUND);
    if (!role && strcmp(r->role, AUTH_ROOT) != 0) /* as in etcd, this role need not exist */
        return refuse(run, ETCD_E_ROLE_NOT_FOUND);
    if (auth_has_role(user, r->role))
        return KEYSPACE_OK;
    return role_add_to(user, r->role, &run->w->ks->scratch) ? user_put(run, user)
                                                            : KEYSPACE_E_NOMEM;
}

static enum keyspace_err user_revoke_role(struct auth_run *run,
                                          const Holdfastpb__AuthChange *change)
{
    const Etcdserverpb__AuthUserRevokeRoleRequest *r = change->user_revoke_role;
    Authpb__User *user;
    if (run->w->ks->auth.is_enabled && strcmp(r->name, AUTH_ROOT) == 0 &&
        strcmp(r->role, AUTH_ROOT) == 0)
        return refuse(run, ETCD_E_INVALID_AUTH_MGMT);
    enum keyspace_err err = user_get(run, r->name, &user);
    if (err != KEYSPACE_OK)
        return err;
    if (!user)
        return refuse(run, ETCD_E_USER_NOT_FOUND);
    if (!auth_has_role(user, r->role))
        return refuse(run, ETCD_E_ROLE_NOT_GRANTED);
    role_revoke_from(user, r->role);
    return user_put(run, user);
}

/* ---- roles ---- */

static enum keyspace_err role_add(struct auth_run *run, const Holdfastpb__AuthChange *change)
{
    Authpb__Role *existing;
    enum keyspace_err err = role_get(run, change->role_add->name, &existing);
    if (err != KEYSPACE_OK)
        return err;
    if (existing)
        return refuse(run, ETCD_E_ROLE_EXISTS);
    Authpb__Role role = AUTHPB__ROLE__INIT;
    role.name = pb_of_text(change->role_add->name);
    return role_put(run, &role);
}

/* Revokes the role from the next slice of users. KEYSPACE_MORE: continue at
 * ks->role_delete.resume. */
static enum keyspace_err role_revoke_from_all(struct auth_run *run, const char *name)
{
    struct keyspace *ks = run->w->ks;
    struct keyspace_rows scan;
    uint64_t steps_left = DELETE_SLICE_STEPS;
    enum keyspace_err err = keyspace_rows_open(&scan, ks->view, KEYSPACE_TABLE_USERS,
                                               ks->role_delete.resume, &steps_left);
    while (err == KEYSPACE_OK) {
        struct slice key;
        struct slice row;
        bool found;
        Authpb__User *user;
        err = keyspace_rows_next(&scan, &key, &row, &found);
        if (err == KEYSPACE_MORE)
            err = keyspace_resume_at(&ks->resume, key, &ks->role_delete.resume);
        if (err != KEYSPACE_OK || !found)
            break;
        if (!memmem(row.data, row.size, name, strlen(name)))
            continue; /* avoids unpacking most users */
        err = keyspace_err_of_kv(auth_user_read(ks->view, key, &run->reader, &user));
        if (err == KEYSPACE_OK && user && auth_has_role(user, name)) {
            role_revoke_from(user, name);
            err = user_put(run, user);
        }
        auth_reader_done(&run->reader);
    }
    keyspace_rows_close(&scan);
    return err;
}

static enum keyspace_err role_delete(struct auth_run *run, const Holdfastpb__AuthChange *change)
{
    struct keyspace *ks = run->w->ks;
    const char *name = change->role_delete->role;
    enum keyspace_err err = KEYSPACE_OK;
    if (!ks->role_delete.is_running) {
        Authpb__Role *role;
        if (ks->auth.is_enabled && strcmp(name, AUTH_ROOT) == 0)
            return refuse(run, ETCD_E_INVALID_AUTH_MGMT);
        err = role_get(run, name, &role);
        if (err == KEYSPACE_OK && !role)
            return refuse(run, ETCD_E_ROLE_NOT_FOUND);
        users_forget_role(ks->users, slice_of_text(name));
        if (err == KEYSPACE_OK)
            err = keyspace_row_remove(run->w, KEYSPACE_TABLE_ROLES, slice_of_text(name));
        ks->role_delete.is_running = true;
    }
    if (err == KEYSPACE_OK)
        err = role_revoke_from_all(run, name);
    if (err == KEYSPACE_MORE)
        return err;
    ks->role_delete = (struct keyspace_role_delete){ 0 };
    run->is_changed = true;
    return err;
}

static bool permission_is(const Authpb__Permission *p, ProtobufCBinaryData key,
                          ProtobufCBinaryData range_end)
{
    return slice_equal(slice_of_pb(p->key), slice_of_pb(key)) &&
           slice_equal(slice_of_pb(p->range_end), slice_of_pb(range_end));
}

/* Keeps the permissions sorted by their first keys, as etcd does. */
static bool permission_add(Authpb__Role *role, Authpb__Permission *permission, struct arena *arena)
{
    size_t count = role->n_keypermission;
    Authpb__Permission **grown = arena_alloc(arena, (count + 1) * sizeof permission);
    if (!grown)
        return false;
    size_t i = 0;
    for (; i < count && slice_compare(slice_of_pb(role->keypermission[i]->key),
                                      slice_of_pb(permission->key)) <= 0;
         i++)
        grown[i] = role->keypermission[i];
    grown[i] = permission;
    for (; i < count; i++)
        grown[i + 1] = role->keypermission[i];
    role->keypermission = grown;
    role->n_keypermission = count + 1;
    return true;
}

static enum keyspace_err role_grant_permission(struct auth_run *run,
                                               const Holdfastpb__AuthChange *change)
{
    const Etcdserverpb__AuthRoleGrantPermissionRequest *r = change->role_grant_permission;
    Authpb__Role *role;
    enum keyspace_err err = role_get(run, r->name, &role);
    if (err != KEYSPACE_OK)
        return err;
    if (!role)
        return refuse(run, ETCD_E_ROLE_NOT_FOUND);
    for (size_t i = 0; i < role->n_keypermission; i++) {
        Authpb__Permission *existing = role->keypermission[i];
        if (permission_is(existing, r->perm->key, r->perm->range_end)) {
            existing->permtype = r->perm->permtype;
            return role_put(run, role);
        }
    }
    return permission_add(role, r->perm, &run->w->ks->scratch) ? role_put(run, role)
                                                               : KEYSPACE_E_NOMEM;
}

static enum keyspace_err role_revoke_permission(struct auth_run *run,
                                                const Holdfastpb__AuthChange *change)
{
    const Etcdserverpb__AuthRoleRevokePermissionRequest *r = change->role_revoke_permission;
    Authpb__Role *role;
    enum keyspace_err err = role_get(run, r->role, &role);
    if (err != KEYSPACE_OK)
        return err;
    if (!role)
        return refuse(run, ETCD_E_ROLE_NOT_FOUND);
    size_t left = 0;
    for (size_t i = 0; i < role->n_keypermission; i++) {
        if (!permission_is(role->keypermission[i], r->key, r->range_end))
            role->keypermission[left++] = role->keypermission[i];
    }
    if (left == role->n_keypermission)
        return refuse(run, ETCD_E_PERMISSION_NOT_GRANTED);
    role->n_keypermission = left;
    return role_put(run, role);
}

/* ---- the commands ---- */

typedef enum keyspace_err change_fn(struct auth_run *run, const Holdfastpb__AuthChange *change);

static change_fn *const changes[] = {
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_ENABLE] = enable,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_DISABLE] = disable,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_ADD] = user_add,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_DELETE] = user_delete,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_CHANGE_PASSWORD] = user_change_password,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_GRANT_ROLE] = user_grant_role,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_REVOKE_ROLE] = user_revoke_role,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_ADD] = role_add,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_DELETE] = role_delete,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_GRANT_PERMISSION] = role_grant_permission,
    [HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_REVOKE_PERMISSION] = role_revoke_permission,
};

enum keyspace_err keyspace_apply_auth(struct keyspace_write *w, const Holdfastpb__Command *command,
                                      struct command_reply *reply)
{
    const Holdfastpb__AuthChange *change = command->auth;
    size_t which = (size_t)change->change_case;
    struct auth_run run = { .w = w, .error = check_auth(change) };
    if (which >= sizeof changes / sizeof changes[0] || !changes[which])
        return KEYSPACE_E_UNKNOWN;
    enum keyspace_err err = run.error == ETCD_OK ? changes[which](&run, change) : KEYSPACE_OK;
    auth_reader_done(&run.reader);
    if (err == KEYSPACE_OK && run.is_changed)
        err = revision_put(w, w->ks->auth.revision + 1);
    if (reply)
        reply->error = run.error;
    return err;
}

enum keyspace_err keyspace_apply_token_key(struct keyspace_write *w,
                                           const Holdfastpb__Command *command,
                                           struct command_reply *reply)
{
    const Holdfastpb__TokenKey *r = command->token_key;
    struct auth_token_key old = w->ks->auth.token_keys[AUTH_TOKEN_KEYS - 1];
    struct auth_token_key key = { .id = r->id, .created_ms = r->created_ms };
    uint8_t row_key[TOKEN_KEY_BYTES];
    uint8_t row[TOKEN_ROW_BYTES];
    (void)reply;
    if (r->id != w->ks->auth.token_keys[0].id + 1 || r->secret.len != AUTH_SECRET_BYTES)
        return KEYSPACE_OK; /* another member's key was applied first */
    memcpy(key.secret, r->secret.data, AUTH_SECRET_BYTES);
    token_key_add(w->ks, &key);
    put_be64(row_key, key.id);
    put_le64(row, key.created_ms);
    memcpy(row + AT_SECRET, key.secret, AUTH_SECRET_BYTES);
    enum keyspace_err err = keyspace_row_put(
        w, KEYSPACE_TABLE_TOKEN_KEYS, slice_of(row_key, sizeof row_key), slice_of(row, sizeof row));
    if (err != KEYSPACE_OK || old.id == 0)
        return err;
    put_be64(row_key, old.id);
    return keyspace_row_remove(w, KEYSPACE_TABLE_TOKEN_KEYS, slice_of(row_key, sizeof row_key));
}
