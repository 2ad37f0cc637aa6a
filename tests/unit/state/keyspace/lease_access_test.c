/* The skip scan over a lease's keys must find every key that is not permitted. */
#include "state/keyspace/lease_access.h"

#include <criterion/criterion.h>

#include "state/keyspace/lease_rows.h"
#include "tests/support/machine_rig.h"

enum { LEASE = 7, RANGES_MAX = 4 };

static struct machine_rig rig;
static Authpb__Permission ranges[RANGES_MAX];
static Authpb__Permission *pointers[RANGES_MAX];
static Authpb__Role role = AUTHPB__ROLE__INIT;

static void setup(void)
{
    Holdfastpb__LeaseGrant grant = HOLDFASTPB__LEASE_GRANT__INIT;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    grant.id = LEASE;
    grant.ttl_s = 60;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT;
    command.lease_grant = &grant;
    machine_rig_init(&rig);
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    role.keypermission = pointers;
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(lease_access, .init = setup, .fini = done);

/* Borrows both bounds. */
static void permit(const char *key, const char *end)
{
    Authpb__Permission *p = &ranges[role.n_keypermission];
    authpb__permission__init(p);
    p->permtype = AUTHPB__PERMISSION__TYPE__WRITE;
    p->key = (ProtobufCBinaryData){ strlen(key), (uint8_t *)(uintptr_t)key };
    p->range_end = (ProtobufCBinaryData){ strlen(end), (uint8_t *)(uintptr_t)end };
    pointers[role.n_keypermission++] = p;
}

static void put(const char *key, int64_t lease)
{
    Etcdserverpb__PutRequest *r = make_put(&rig.arena, key, "v");
    r->lease = lease;
    cr_assert_eq(machine_rig_put(&rig, r), ETCD_OK);
}

/* With one step per slice, the check resumes after every key. */
static bool is_allowed(void)
{
    struct permissions *permissions = permissions_of_role(&role);
    struct lease_access access = { .kind = PERMISSION_WRITE, .permissions = permissions };
    struct kv_view *view;
    enum keyspace_err err;
    bool allowed;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    do
        err = lease_access_check(&access, view, LEASE, &(uint64_t){ 1 }, &allowed);
    while (err == KEYSPACE_MORE);
    cr_assert_eq(err, KEYSPACE_OK);
    kv_view_close(view);
    permissions_unref(permissions);
    return allowed;
}

Test(lease_access, finds_a_forbidden_key_in_every_gap)
{
    static const char *const allowed[] = { "a1", "a2", "c", "e1", "e2", "z" };
    static const char *const forbidden[] = { "0", "b", "b1", "c1", "d", "f", "zz" };
    permit("a", "b");
    permit("c", "");
    permit("e", "f");
    permit("z", "");
    for (size_t i = 0; i < sizeof allowed / sizeof *allowed; i++)
        put(allowed[i], LEASE);
    machine_rig_flush(&rig);
    for (size_t i = 0; i < sizeof forbidden / sizeof *forbidden; i++) {
        cr_assert(is_allowed());
        put(forbidden[i], LEASE);
        cr_assert_not(is_allowed(), "%s", forbidden[i]);
        put(forbidden[i], 0);
    }
}

/* Rows for such long keys are ordered by hash, so keys on both sides of the range's start are
 * interleaved. */
Test(lease_access, finds_a_forbidden_key_among_very_long_ones)
{
    enum { BYTES = 2 * ATTACHED_KEY_PREFIX_BYTES, KEYS = 16 };
    char key[BYTES + 2] = { 0 };
    char start[sizeof key];
    memset(key, 'c', BYTES);
    key[BYTES] = 'b';
    permit(memcpy(start, key, sizeof key), "d");
    for (int i = 0; i < KEYS; i++) {
        key[BYTES] = (char)('b' + i);
        put(key, LEASE);
    }
    cr_assert(is_allowed());
    key[BYTES] = 'a';
    put(key, LEASE);
    cr_assert_not(is_allowed());
}
