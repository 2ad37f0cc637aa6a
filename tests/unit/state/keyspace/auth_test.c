/* Tests how changes to users and roles affect the state, and which requests apply rejects. */
#include "state/keyspace/auth.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "proto/pb_arena.h"
#include "state/keyspace/lease_rows.h"
#include "tests/support/machine_rig.h"
#include "watch.pb-c.h"

static struct machine_rig rig;
static struct auth_reader reader;

static void setup(void)
{
    machine_rig_init(&rig);
}

static void done(void)
{
    auth_reader_done(&reader);
    machine_rig_done(&rig);
}

TestSuite(keyspace_auth, .init = setup, .fini = done);

static enum etcd_error apply(Holdfastpb__Command *command)
{
    struct command_reply reply = { .arena = &rig.arena };
    cr_assert_eq(machine_rig_apply(&rig, command, &reply), MACHINE_OK);
    return reply.error;
}

static enum etcd_error change(Holdfastpb__AuthChange *auth)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_AUTH;
    command.auth = auth;
    return apply(&command);
}

/* Applies an auth request whose fields are set by the variadic arguments. */
#define CHANGE(NAME, name, Type, TYPE, ...)                                              \
    do {                                                                                 \
        Etcdserverpb__Auth##Type##Request r = ETCDSERVERPB__AUTH_##TYPE##_REQUEST__INIT; \
        __VA_ARGS__;                                                                     \
        Holdfastpb__AuthChange auth = HOLDFASTPB__AUTH_CHANGE__INIT;                     \
        auth.change_case = HOLDFASTPB__AUTH_CHANGE__CHANGE_##NAME;                       \
        auth.name = &r;                                                                  \
        return change(&auth);                                                            \
    } while (0)

static char *text(const char *t)
{
    return (char *)(uintptr_t)t;
}

static enum etcd_error enable(void)
{
    CHANGE(ENABLE, enable, Enable, ENABLE, (void)r);
}

static enum etcd_error disable(void)
{
    CHANGE(DISABLE, disable, Disable, DISABLE, (void)r);
}

static enum etcd_error user_add(const char *name)
{
    CHANGE(USER_ADD, user_add, UserAdd, USER_ADD, r.name = text(name),
           r.hashedpassword = text("hash"));
}

static enum etcd_error user_delete(const char *name)
{
    CHANGE(USER_DELETE, user_delete, UserDelete, USER_DELETE, r.name = text(name));
}

static enum etcd_error password(const char *name, const char *hash)
{
    CHANGE(USER_CHANGE_PASSWORD, user_change_password, UserChangePassword, USER_CHANGE_PASSWORD,
           r.name = text(name), r.hashedpassword = text(hash));
}

static enum etcd_error grant(const char *user, const char *role)
{
    CHANGE(USER_GRANT_ROLE, user_grant_role, UserGrantRole, USER_GRANT_ROLE, r.user = text(user),
           r.role = text(role));
}

static enum etcd_error revoke(const char *user, const char *role)
{
    CHANGE(USER_REVOKE_ROLE, user_revoke_role, UserRevokeRole, USER_REVOKE_ROLE,
           r.name = text(user), r.role = text(role));
}

static enum etcd_error role_add(const char *name)
{
    CHANGE(ROLE_ADD, role_add, RoleAdd, ROLE_ADD, r.name = text(name));
}

static enum etcd_error role_delete(const char *name)
{
    CHANGE(ROLE_DELETE, role_delete, RoleDelete, ROLE_DELETE, r.role = text(name));
}

static ProtobufCBinaryData pb(const char *t)
{
    return (ProtobufCBinaryData){ strlen(t), (uint8_t *)text(t) };
}

static enum etcd_error permit(const char *role, const char *key, const char *end)
{
    Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
    permission.permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
    permission.key = pb(key);
    permission.range_end = pb(end);
    CHANGE(ROLE_GRANT_PERMISSION, role_grant_permission, RoleGrantPermission, ROLE_GRANT_PERMISSION,
           r.name = text(role), r.perm = &permission);
}

static enum etcd_error forbid(const char *role, const char *key, const char *end)
{
    CHANGE(ROLE_REVOKE_PERMISSION, role_revoke_permission, RoleRevokePermission,
           ROLE_REVOKE_PERMISSION, r.role = text(role), r.key = pb(key), r.range_end = pb(end));
}

static const struct auth_status *status(void)
{
    return users_auth(keyspace_users(rig.keyspace));
}

static uint64_t epoch(void)
{
    return auth_epoch(status());
}

/* Returns the user's roles, each followed by a space, or NULL if the user does not exist. */
static const char *roles_of(const char *name)
{
    static char out[256];
    struct kv_view *view;
    Authpb__User *user;
    size_t size = 0;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(auth_user_read(view, slice_of_text(name), &reader, &user), KV_OK);
    out[0] = '\0';
    for (size_t i = 0; user && i < user->n_roles; i++)
        size += (size_t)snprintf(out + size, sizeof out - size, "%s ", user->roles[i]);
    kv_view_close(view);
    return user ? out : NULL;
}

Test(keyspace_auth, users_and_roles_behave_as_in_etcd)
{
    cr_assert_eq(status()->revision, 1);
    cr_assert_eq(user_add(""), ETCD_E_USER_EMPTY);
    cr_assert_eq(role_add(""), ETCD_E_ROLE_EMPTY);
    cr_assert_eq(user_add("ann"), ETCD_OK);
    cr_assert_eq(user_add("ann"), ETCD_E_USER_EXISTS);
    cr_assert_eq(grant("ann", "reader"), ETCD_E_ROLE_NOT_FOUND);
    cr_assert_eq(role_add("reader"), ETCD_OK);
    cr_assert_eq(role_add("reader"), ETCD_E_ROLE_EXISTS);
    cr_assert_eq(role_add("editor"), ETCD_OK);
    cr_assert_eq(grant("bob", "reader"), ETCD_E_USER_NOT_FOUND);
    cr_assert_eq(grant("ann", "reader"), ETCD_OK);
    cr_assert_eq(grant("ann", "editor"), ETCD_OK);
    cr_assert_eq(status()->revision, 6);
    cr_assert_eq(grant("ann", "editor"), ETCD_OK);
    cr_assert_eq(status()->revision, 6, "nothing has changed");
    cr_assert_str_eq(roles_of("ann"), "editor reader ");
    cr_assert_eq(revoke("ann", "root"), ETCD_E_ROLE_NOT_GRANTED);
    cr_assert_eq(revoke("ann", "editor"), ETCD_OK);
    cr_assert_eq(password("ann", "other"), ETCD_OK);
    cr_assert_eq(password("bob", "other"), ETCD_E_USER_NOT_FOUND);
    cr_assert_eq(role_delete("editor"), ETCD_OK);
    cr_assert_eq(role_delete("editor"), ETCD_E_ROLE_NOT_FOUND);
    cr_assert_str_eq(roles_of("ann"), "reader ");
    cr_assert_eq(user_delete("bob"), ETCD_E_USER_NOT_FOUND);
    cr_assert_eq(user_delete("ann"), ETCD_OK);
    cr_assert_null(roles_of("ann"));
}

Test(keyspace_auth, a_deleted_role_is_revoked_from_all_users)
{
    enum { USERS = 1200 }; /* several slices */
    char name[16];
    cr_assert_eq(role_add("r"), ETCD_OK);
    cr_assert_eq(role_add("other"), ETCD_OK);
    for (int i = 0; i < USERS; i++) {
        snprintf(name, sizeof name, "u%d", i);
        cr_assert_eq(user_add(name), ETCD_OK);
        cr_assert_eq(grant(name, i % 3 ? "r" : "other"), ETCD_OK);
    }
    cr_assert_eq(role_delete("r"), ETCD_OK);
    cr_assert_eq(role_add("r"), ETCD_OK);
    for (int i = 0; i < USERS; i++) {
        snprintf(name, sizeof name, "u%d", i);
        cr_assert_str_eq(roles_of(name), i % 3 ? "" : "other ");
    }
}

Test(keyspace_auth, permissions_can_be_granted_and_revoked)
{
    cr_assert_eq(role_add("r"), ETCD_OK);
    cr_assert_eq(permit("none", "a", ""), ETCD_E_ROLE_NOT_FOUND);
    cr_assert_eq(permit("r", "", ""), ETCD_E_INVALID_AUTH_MGMT);
    cr_assert_eq(permit("r", "b", "a"), ETCD_E_INVALID_AUTH_MGMT);
    cr_assert_eq(permit("r", "b", "c"), ETCD_OK);
    cr_assert_eq(permit("r", "a", ""), ETCD_OK);
    cr_assert_eq(permit("r", "b", ""), ETCD_OK);
    cr_assert_eq(permit("r", "b", "c"), ETCD_OK, "a repeated grant succeeds");
    cr_assert_eq(forbid("r", "b", "d"), ETCD_E_PERMISSION_NOT_GRANTED);
    cr_assert_eq(forbid("r", "b", "c"), ETCD_OK);
    struct kv_view *view;
    Authpb__Role *role;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(auth_role_read(view, slice_of_text("r"), &reader, &role), KV_OK);
    cr_assert_eq(role->n_keypermission, 2);
    cr_assert(slice_equal(slice_of_pb(role->keypermission[0]->key), slice_of_text("a")));
    cr_assert(slice_equal(slice_of_pb(role->keypermission[1]->key), slice_of_text("b")));
    kv_view_close(view);
}

static void auth_setup(void)
{
    cr_assert_eq(enable(), ETCD_E_ROOT_USER_NOT_EXIST);
    cr_assert_eq(user_add("root"), ETCD_OK);
    cr_assert_eq(enable(), ETCD_E_ROOT_ROLE_NOT_EXIST);
    cr_assert_eq(grant("root", "root"), ETCD_OK, "the role need not exist");
    cr_assert_eq(user_add("ann"), ETCD_OK);
    cr_assert_eq(role_add("r"), ETCD_OK);
    cr_assert_eq(permit("r", "a", "b"), ETCD_OK);
    cr_assert_eq(grant("ann", "r"), ETCD_OK);
    uint64_t before = epoch();
    uint64_t revision = status()->revision;
    cr_assert_eq(enable(), ETCD_OK);
    cr_assert_eq(status()->revision, revision, "as in etcd");
    cr_assert_gt(epoch(), before);
}

static enum etcd_error put_as(const char *user, uint64_t at, const char *key)
{
    rig.user = user;
    rig.epoch = at;
    enum etcd_error error = machine_rig_put(&rig, make_put(&rig.arena, key, "v"));
    rig.user = NULL;
    rig.epoch = 0;
    return error;
}

/* Unknown fields are stored with a permission. Each takes two bytes, and about 100 when decoded. */
static enum etcd_error permit_padded(const char *role, const char *key, unsigned fields)
{
    static uint8_t zero;
    Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
    permission.key = pb(key);
    permission.base.n_unknown_fields = fields;
    permission.base.unknown_fields =
        arena_alloc(&rig.arena, fields * sizeof(ProtobufCMessageUnknownField));
    for (unsigned i = 0; i < fields; i++)
        permission.base.unknown_fields[i] =
            (ProtobufCMessageUnknownField){ .tag = 15, .len = 1, .data = &zero };
    CHANGE(ROLE_GRANT_PERMISSION, role_grant_permission, RoleGrantPermission, ROLE_GRANT_PERMISSION,
           r.name = text(role), r.perm = &permission);
}

Test(keyspace_auth, a_role_that_was_written_can_be_read)
{
    enum { FIELDS = 65521 }; /* just past a doubling of protobuf-c's array */
    auth_setup();
    cr_assert_eq(permit_padded("r", "x", FIELDS), ETCD_OK);
    cr_assert_eq(permit_padded("r", "y", FIELDS), ETCD_OK);
    cr_assert_eq(put_as("ann", epoch() - 1, "a"), ETCD_OK);
}

Test(keyspace_auth, root_cannot_be_removed_while_auth_is_enabled)
{
    auth_setup();
    cr_assert_eq(user_delete("root"), ETCD_E_INVALID_AUTH_MGMT);
    cr_assert_eq(revoke("root", "root"), ETCD_E_INVALID_AUTH_MGMT);
    cr_assert_eq(role_delete("root"), ETCD_E_INVALID_AUTH_MGMT);
    uint64_t revision = status()->revision;
    cr_assert_eq(disable(), ETCD_OK);
    cr_assert_eq(status()->revision, revision + 1);
    cr_assert_eq(disable(), ETCD_OK);
    cr_assert_eq(status()->revision, revision + 1);
    cr_assert_eq(revoke("root", "root"), ETCD_OK);
    cr_assert_eq(user_delete("root"), ETCD_OK);
}

/* The receiving member checks a request, but users or roles may change before it is applied. */
Test(keyspace_auth, an_in_flight_write_is_checked_again_during_apply)
{
    uint64_t open = epoch();
    auth_setup();
    uint64_t checked = epoch();
    cr_assert_eq(put_as("ann", checked, "a1"), ETCD_OK);
    cr_assert_eq(put_as("", open, "a1"), ETCD_E_USER_EMPTY, "checked while auth was disabled");
    cr_assert_eq(put_as(NULL, 0, "x"), ETCD_OK, "an internal write");
    cr_assert_eq(user_add("bob"), ETCD_OK);
    cr_assert_eq(put_as("ann", checked, "a2"), ETCD_OK, "still allowed");
    cr_assert_eq(forbid("r", "a", "b"), ETCD_OK);
    cr_assert_eq(put_as("ann", checked, "a3"), ETCD_E_PERMISSION_DENIED);
    cr_assert_null(machine_rig_value(&rig, "a3"));
    cr_assert_eq(permit("r", "a", "b"), ETCD_OK);
    cr_assert_eq(put_as("ann", checked, "a3"), ETCD_OK);
    cr_assert_eq(revoke("ann", "r"), ETCD_OK);
    cr_assert_eq(put_as("ann", checked, "a4"), ETCD_E_PERMISSION_DENIED);
    cr_assert_eq(user_delete("ann"), ETCD_OK);
    cr_assert_eq(put_as("ann", checked, "a5"), ETCD_E_PERMISSION_DENIED);
    cr_assert_eq(put_as("ann", AUTH_EPOCH_EXEMPT, "a5"), ETCD_OK, "as for the cleanup of a lock");
    cr_assert_eq(put_as("root", checked, "a5"), ETCD_OK);
    rig.user = "bob";
    rig.epoch = checked;
    cr_assert_eq(user_add("eve"), ETCD_E_PERMISSION_DENIED);
    cr_assert_eq(machine_rig_compact(&rig, 2), ETCD_E_PERMISSION_DENIED);
}

static uint64_t token_of(const char *name)
{
    const struct user *user;
    cr_assert_eq(users_find(keyspace_users(rig.keyspace), NULL, slice_of_text(name), &user), KV_OK);
    return access_password_epoch(user->password_revision);
}

Test(keyspace_auth, a_token_is_checked_again_after_a_password_change)
{
    auth_setup();
    uint64_t checked = epoch();
    uint64_t old = token_of("ann");
    uint64_t old_root = token_of("root");
    rig.password_epoch = old;
    cr_assert_eq(password("root", "new"), ETCD_OK);
    cr_assert_eq(put_as("ann", checked, "a1"), ETCD_OK, "another user's password");
    cr_assert_eq(password("ann", "new"), ETCD_OK);
    cr_assert_eq(put_as("ann", checked, "a2"), ETCD_E_INVALID_AUTH_TOKEN);
    cr_assert_null(machine_rig_value(&rig, "a2"));
    rig.password_epoch = access_password_epoch(0);
    cr_assert_eq(put_as("ann", checked, "a2"), ETCD_E_INVALID_AUTH_TOKEN,
                 "a user imported from etcd");
    rig.password_epoch = token_of("ann");
    cr_assert_eq(put_as("ann", checked, "a2"), ETCD_OK, "a new token on a lagging member");
    rig.password_epoch = 0;
    cr_assert_eq(put_as("ann", checked, "a3"), ETCD_OK, "a certificate");
    rig.user = "root";
    rig.epoch = checked;
    rig.password_epoch = old_root;
    cr_assert_eq(password("root", "stolen"), ETCD_E_INVALID_AUTH_TOKEN);
}

static bool accepts_token(uint64_t revision)
{
    const struct access_identity identity = { slice_of_text("ann"), UINT64_MAX, revision };
    enum etcd_error error;
    cr_assert_eq(
        access_check(keyspace_users(rig.keyspace), NULL, &identity, ACCESS_USER, NULL, &error),
        KV_OK);
    cr_assert(error == ETCD_OK || error == ETCD_E_INVALID_AUTH_TOKEN);
    return error == ETCD_OK;
}

Test(keyspace_auth, a_token_from_another_history_is_refused)
{
    auth_setup();
    uint64_t shared = access_password_revision(token_of("ann"));
    uint64_t lost = status()->revision + 1;
    cr_assert(accepts_token(lost - 1));
    cr_assert_not(accepts_token(lost), "ahead, as on a fork");
    Holdfastpb__BumpRevision raise = HOLDFASTPB__BUMP_REVISION__INIT;
    raise.auth_random = 5;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_BUMP_REVISION;
    command.bump_revision = &raise;
    cr_assert_eq(apply(&command), ETCD_OK);
    machine_rig_restart(&rig);
    cr_assert_eq(status()->revision, 6 * (uint64_t)AUTH_RANGE_SIZE);
    cr_assert(accepts_token(shared));
    cr_assert(accepts_token(status()->revision));
    cr_assert_not(accepts_token(lost));
    cr_assert_not(accepts_token(status()->revision - AUTH_RANGE_SIZE), "a sibling history");
    cr_assert_eq(password("ann", "new"), ETCD_OK);
    cr_assert_not(accepts_token(shared));
    cr_assert_not(accepts_token(lost));
    cr_assert_not(accepts_token(status()->revision + AUTH_RANGE_SIZE), "a sibling history");
}

static enum etcd_error check_access(const char *user, const ProtobufCMessage *request)
{
    const struct access_identity identity = { slice_of_text(user), status()->revision, UINT64_MAX };
    enum etcd_error error;
    cr_assert_eq(
        access_check(keyspace_users(rig.keyspace), NULL, &identity, ACCESS_KEYS, request, &error),
        KV_OK);
    return error;
}

/* Every operation that a transaction could execute is checked, at any depth (CVE-2026-33343). */
Test(keyspace_auth, every_operation_of_a_transaction_is_checked)
{
    struct arena *a = &rig.arena;
    auth_setup();
    make_txn *outer = make_txn_empty(a);
    make_txn *inner = make_txn_empty(a);
    make_txn *innermost = make_txn_empty(a);
    make_then(a, outer, make_op_put(a, "a1", "v"));
    make_else(a, outer, make_op_txn(a, inner));
    make_then(a, inner, make_op_range(a, "a", "b"));
    make_then(a, inner, make_op_txn(a, innermost));
    cr_assert_eq(check_access("ann", &outer->base), ETCD_OK);
    make_op *hidden[] = { make_op_put(a, "x", "v"), make_op_range(a, "a", "c"),
                          make_op_delete(a, "a", MAKE_NO_END) };
    for (size_t i = 0; i < sizeof hidden / sizeof hidden[0]; i++) {
        innermost->n_failure = 0;
        make_else(a, innermost, hidden[i]);
        cr_assert_eq(check_access("ann", &outer->base), ETCD_E_PERMISSION_DENIED);
        cr_assert_eq(check_access("root", &outer->base), ETCD_OK);
    }
    innermost->n_failure = 0;
    make_if(a, innermost, "x", ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION,
            ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL);
    cr_assert_eq(check_access("ann", &outer->base), ETCD_E_PERMISSION_DENIED,
                 "a compare needs read permission");
}

Test(keyspace_auth, a_watch_needs_permission_for_its_whole_range)
{
    static uint8_t open_end[] = { 0 };
    Etcdserverpb__WatchCreateRequest watch = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    auth_setup();
    cr_assert_eq(check_access("ann", &watch.base), ETCD_E_PERMISSION_DENIED,
                 "an empty key means the first key");
    watch.key = pb("a1");
    cr_assert_eq(check_access("ann", &watch.base), ETCD_OK);
    watch.range_end = pb("b");
    cr_assert_eq(check_access("ann", &watch.base), ETCD_OK);
    watch.range_end = (ProtobufCBinaryData){ 1, open_end }; /* GHSA-xg4h-6gfc-h4m8 */
    cr_assert_eq(check_access("ann", &watch.base), ETCD_E_PERMISSION_DENIED);
    cr_assert_eq(check_access("nobody", &watch.base), ETCD_E_PERMISSION_DENIED);
    cr_assert_eq(check_access("", &watch.base), ETCD_E_USER_EMPTY);
}

static enum etcd_error lease_grant(int64_t id)
{
    Holdfastpb__LeaseGrant r = HOLDFASTPB__LEASE_GRANT__INIT;
    r.id = id;
    r.ttl_s = 60;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT;
    command.lease_grant = &r;
    return apply(&command);
}

static enum etcd_error lease_revoke(int64_t id)
{
    Holdfastpb__LeaseRevoke r = HOLDFASTPB__LEASE_REVOKE__INIT;
    r.ids = &id;
    r.n_ids = 1;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &r;
    return apply(&command);
}

static enum etcd_error attach(const char *user, const char *key, int64_t lease)
{
    Etcdserverpb__PutRequest *r = make_put(&rig.arena, key, "v");
    r->lease = lease;
    rig.user = user;
    rig.epoch = epoch();
    return machine_rig_put(&rig, r);
}

/* Also gives ann a range whose end is too long for the lease check to skip her keys. */
static void auth_setup_without_skipping(void)
{
    char end[ATTACHED_KEY_PREFIX_BYTES + 2] = { 0 };
    auth_setup();
    cr_assert_eq(permit("r", "a", memset(end, 'b', sizeof end - 1)), ETCD_OK);
}

/* Returns the number of slices needed to apply ann's put with the lease. */
static int attach_slices(int64_t lease)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_PUT;
    command.put = make_put(&rig.arena, "a", "v");
    command.put->lease = lease;
    rig.user = "ann";
    int slices = 1;
    while (machine_rig_slice(&rig, &command, NULL) == MACHINE_MORE)
        slices++;
    cr_assert_str_eq(machine_rig_value(&rig, "a"), "v");
    return slices;
}

/* etcd issue 11689: a user who may not write a key must not be able to revoke its lease. */
Test(keyspace_auth, using_a_lease_requires_write_permission_on_all_its_keys)
{
    enum { KEYS = 1200 }; /* several slices */
    char key[16];
    auth_setup_without_skipping();
    cr_assert_eq(lease_grant(7), ETCD_OK);
    cr_assert_eq(lease_grant(8), ETCD_OK);
    for (int i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "a%d", i);
        cr_assert_eq(attach("ann", key, 7), ETCD_OK);
    }
    cr_assert_eq(attach("root", "x", 7), ETCD_OK);
    cr_assert_eq(attach("ann", "a1", 7), ETCD_E_PERMISSION_DENIED);
    cr_assert_eq(lease_revoke(7), ETCD_E_PERMISSION_DENIED);
    cr_assert_str_eq(machine_rig_value(&rig, "x"), "v");
    rig.epoch = 0;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, "x", NULL), &(int64_t){ 0 }),
                 ETCD_OK);
    cr_assert_eq(attach("ann", "a1", 7), ETCD_OK);
    cr_assert_eq(lease_revoke(7), ETCD_OK);
    cr_assert_null(machine_rig_value(&rig, "a0"));
    cr_assert_eq(attach("ann", "a1", 8), ETCD_OK);
}

Test(keyspace_auth, the_lease_check_is_charged_by_key_size)
{
    enum { KEYS = 4 };
    static char key[KEYSPACE_LEASE_KEY_BYTES_MAX];
    auth_setup_without_skipping();
    cr_assert_eq(lease_grant(7), ETCD_OK);
    memset(key, 'a', sizeof key - 1);
    for (int i = 0; i < KEYS; i++) {
        key[1] = (char)('0' + i);
        cr_assert_eq(attach("root", key, 7), ETCD_OK);
    }
    machine_rig_flush(&rig);
    cr_assert_eq(attach_slices(7), KEYS);
}

Test(keyspace_auth, the_lease_check_skips_keys_in_a_permitted_range)
{
    char key[16];
    auth_setup();
    cr_assert_eq(lease_grant(7), ETCD_OK);
    for (int i = 0; i < 5000; i++) {
        snprintf(key, sizeof key, "a%d", i);
        cr_assert_eq(attach("root", key, 7), ETCD_OK);
    }
    cr_assert_eq(attach_slices(7), 1);
}

/* ---- while the memtable is full ---- */

/* Applies the command, flushing between slices whenever the machine allows it. It also checks a
 * request from `client` after each slice, so that the client's permissions are loaded from the
 * intermediate state. */
static enum etcd_error apply_while_full(const Holdfastpb__Command *command, const char *client)
{
    struct command_reply reply = { .arena = &rig.arena };
    enum machine_err err;
    while ((err = machine_rig_slice(&rig, command, &reply)) == MACHINE_MORE) {
        if (machine_may_spill(rig.machine)) {
            machine_rig_flush(&rig);
            const struct store_state *published = store_published(rig.store.store);
            cr_assert_eq(published->unpublished_index, published->applied.index + 1);
        }
        cr_assert_neq(check_access(client, &make_put(&rig.arena, "a", "v")->base),
                      ETCD_E_USER_EMPTY);
    }
    if (err == MACHINE_FLUSH)
        machine_rig_flush(&rig);
    cr_assert_not(machine_has_partial_entry(rig.machine));
    return reply.error;
}

Test(keyspace_auth, a_put_survives_a_flush_during_its_check)
{
    enum { KEYS = 1200 }; /* several slices */
    char key[16];
    auth_setup();
    cr_assert_eq(lease_grant(7), ETCD_OK);
    for (int i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "a%d", i);
        cr_assert_eq(attach("root", key, 7), ETCD_OK);
    }
    rig.user = "ann";
    Etcdserverpb__PutRequest *put = make_put(&rig.arena, "a", "new");
    put->lease = 7;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_PUT;
    command.put = put;
    cr_assert_eq(apply_while_full(&command, "ann"), ETCD_OK);
    machine_rig_restart(&rig);
    cr_assert_str_eq(machine_rig_value(&rig, "a"), "new");
}

Test(keyspace_auth, no_user_keeps_a_role_whose_deletion_spills)
{
    enum { USERS = 1200 }; /* several slices */
    char name[16];
    auth_setup();
    for (int i = 0; i < USERS; i++) {
        snprintf(name, sizeof name, "b%d", i);
        cr_assert_eq(user_add(name), ETCD_OK);
        cr_assert_eq(grant(name, "r"), ETCD_OK);
    }
    machine_rig_flush(&rig);
    const Etcdserverpb__PutRequest *put = make_put(&rig.arena, "a", "v");
    cr_assert_eq(check_access("ann", &put->base), ETCD_OK);
    Etcdserverpb__AuthRoleDeleteRequest r = ETCDSERVERPB__AUTH_ROLE_DELETE_REQUEST__INIT;
    Holdfastpb__AuthChange auth = HOLDFASTPB__AUTH_CHANGE__INIT;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    r.role = text("r");
    auth.change_case = HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_DELETE;
    auth.role_delete = &r;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_AUTH;
    command.auth = &auth;
    cr_assert_eq(apply_while_full(&command, "ann"), ETCD_OK);
    cr_assert_eq(check_access("ann", &put->base), ETCD_E_PERMISSION_DENIED);
}

static void token_key(uint64_t id, uint8_t fill)
{
    uint8_t secret[AUTH_SECRET_BYTES];
    memset(secret, fill, sizeof secret);
    Holdfastpb__TokenKey r = HOLDFASTPB__TOKEN_KEY__INIT;
    r.id = id;
    r.secret = (ProtobufCBinaryData){ sizeof secret, secret };
    r.created_ms = 1000 + id;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY;
    command.token_key = &r;
    cr_assert_eq(apply(&command), ETCD_OK);
}

Test(keyspace_auth, auth_state_survives_a_restart)
{
    auth_setup();
    token_key(1, 1);
    token_key(2, 2);
    token_key(2, 9); /* a duplicate from a slower member */
    token_key(3, 3);
    struct auth_status before = *status();
    uint64_t hash = machine_state_hash(machine_state(rig.machine));
    machine_rig_restart(&rig);
    cr_assert_eq(machine_state_hash(machine_state(rig.machine)), hash);
    cr_assert(status()->is_enabled);
    cr_assert_eq(status()->revision, before.revision);
    cr_assert_eq(status()->token_keys[0].id, 3);
    cr_assert_eq(status()->token_keys[0].created_ms, 1003);
    cr_assert_eq(status()->token_keys[1].id, 2);
    cr_assert_eq(status()->token_keys[1].secret[5], 2);
    cr_assert_eq(put_as("ann", 2, "a1"), ETCD_OK);
    cr_assert_eq(put_as("ann", 2, "b1"), ETCD_E_PERMISSION_DENIED);
}

static void expect_row(enum keyspace_table table, struct slice key, struct slice golden)
{
    struct kv_view *view;
    struct slice row;
    bool found;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(keyspace_row_get(view, table, key, &row, &found), KEYSPACE_OK);
    cr_assert(found);
    cr_assert(slice_equal(row, golden), "table %d", table);
    kv_view_close(view);
}

#define GOLDEN(bytes) slice_of(bytes, sizeof(bytes) - 1)

/* All rows but the last use etcd's format, which ignores a user's password revision. */
Test(keyspace_auth, the_row_format_is_stable)
{
    auth_setup();
    token_key(1, 'k');
    expect_row(KEYSPACE_TABLE_USERS, slice_of_text("ann"),
               GOLDEN("\x0a\x03"
                      "ann\x12\x04hash\x1a\x01r\x22\x00\xa0\x06\x04"));
    expect_row(KEYSPACE_TABLE_ROLES, slice_of_text("r"),
               GOLDEN("\x0a\x01r\x12\x08\x08\x02\x12\x01"
                      "a\x1a\x01"
                      "b"));
    expect_row(KEYSPACE_TABLE_AUTH, slice_of_text("authEnabled"), GOLDEN("\x01"));
    expect_row(KEYSPACE_TABLE_AUTH, slice_of_text("authRevision"), GOLDEN("\0\0\0\0\0\0\0\x07"));
    expect_row(KEYSPACE_TABLE_TOKEN_KEYS, GOLDEN("\0\0\0\0\0\0\0\x01"),
               GOLDEN("\xe9\x03\0\0\0\0\0\0kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk"));
}

Test(keyspace_auth, oversized_names_and_roles_are_rejected)
{
    static char name[AUTH_NAME_BYTES_MAX + 2];
    memset(name, 'n', sizeof name - 1);
    cr_assert_eq(user_add(name), ETCD_E_AUTH_TOO_LARGE);
    cr_assert_eq(role_add(name), ETCD_E_AUTH_TOO_LARGE);
    cr_assert_eq(role_delete(name), ETCD_E_ROLE_NOT_FOUND);
    name[AUTH_NAME_BYTES_MAX] = '\0';
    cr_assert_eq(role_add(name), ETCD_OK);
    static char key[AUTH_ROLE_BYTES_MAX + 1];
    memset(key, 'k', sizeof key - 1);
    uint64_t revision = status()->revision;
    cr_assert_eq(permit(name, key, ""), ETCD_E_AUTH_TOO_LARGE);
    cr_assert_eq(status()->revision, revision);
}
