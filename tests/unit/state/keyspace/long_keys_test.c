/* Very long keys cost nothing outside a range. Inside it, they are charged for the work that they
 * cause. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/support/machine_rig.h"

enum { LONG_BYTES = 1 << 20, SHORT_READ_STEPS = 256 };

static struct machine_rig rig;
static struct arena *a = &rig.arena;

static void setup(void)
{
    machine_rig_init(&rig);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(long_keys, .init = setup, .fini = done);

/* Returns a key of "k", the letter and padding. It is valid until the next call. */
static const char *long_key(int letter, size_t bytes)
{
    static char key[LONG_BYTES + 1];
    memset(key, 'x', bytes);
    key[0] = 'k';
    key[1] = (char)letter;
    key[bytes] = '\0';
    return key;
}

static void put_long_keys(int count, int64_t lease)
{
    for (int i = 0; i < count; i++) {
        Etcdserverpb__PutRequest *put = make_put(a, long_key('a' + i, LONG_BYTES), "v");
        put->lease = lease;
        cr_assert_eq(machine_rig_put(&rig, put), ETCD_OK);
        arena_reset(a);
    }
}

static void delete_long_keys(void)
{
    int64_t deleted;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(a, "k", "l"), &deleted), ETCD_OK);
}

static int slices_of(const Holdfastpb__Command *command, enum etcd_error expected)
{
    struct command_reply reply = { .arena = a };
    int slices = 1;
    enum machine_err err;
    while ((err = machine_rig_slice(&rig, command, &reply)) == MACHINE_MORE)
        slices++;
    cr_assert_eq(err, MACHINE_OK);
    cr_assert_eq(reply.error, expected);
    return slices;
}

static int slices_of_txn(make_txn *txn, enum etcd_error expected)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    return slices_of(&command, expected);
}

/* Builds a transaction whose compares hold for any keys. */
static make_txn *compares(int count, const char *key, const char *end)
{
    make_txn *txn = make_txn_empty(a);
    for (int i = 0; i < count; i++) {
        Etcdserverpb__Compare *c =
            make_if(a, txn, key, ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE,
                    ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL);
        c->range_end = make_bytes(end);
    }
    return txn;
}

/* Runs a short read, and returns the steps that it reports. */
static uint64_t steps_of_read(const make_txn *txn, enum range_outcome expected)
{
    struct range_context context = { .arena = a,
                                     .revision = machine_state(rig.machine)->revision,
                                     .steps_max = SHORT_READ_STEPS,
                                     .on_loop = true };
    cr_assert_eq(kv_view_open(rig.kv, &context.view), KV_OK);
    Etcdserverpb__TxnResponse *response;
    enum etcd_error error;
    enum kv_err kv_err;
    cr_assert_eq(keyspace_read_txn(&context, txn, &response, &error, &kv_err), expected);
    kv_view_close(context.view);
    return SHORT_READ_STEPS - context.steps_max + context.steps_overrun;
}

static make_txn *range_read(const char *key, const char *end, bool count_only)
{
    make_txn *txn = make_txn_empty(a);
    make_op *op = make_op_range(a, key, end);
    op->request_range->count_only = count_only;
    make_then(a, txn, op);
    return txn;
}

Test(long_keys, a_key_beyond_the_range_costs_nothing)
{
    put_long_keys(1, 0);
    for (int flushed = 0; flushed < 2; flushed++) {
        cr_assert_eq(steps_of_read(compares(100, "a", "b"), RANGE_DONE), 100);
        cr_assert_eq(steps_of_read(range_read("a", "b", false), RANGE_DONE), 1);
        cr_assert_eq(steps_of_read(range_read("a", "b", true), RANGE_DONE), 1);
        /* The key is read only up to the length of the range end, which is a prefix of it. */
        cr_assert_leq(steps_of_read(compares(1, "a", long_key('a', 4480)), RANGE_DONE), 4);
        machine_rig_flush(&rig);
    }
}

Test(long_keys, empty_ranges_end_a_slice)
{
    cr_assert_geq(slices_of_txn(compares(2000, "a", "b"), ETCD_OK), 4);
    cr_assert_geq(slices_of_txn(compares(2000, "b", "a"), ETCD_OK), 4);
}

Test(long_keys, exceed_a_short_read_whether_live_or_deleted)
{
    put_long_keys(3, 0);
    for (int deleted = 0; deleted < 2; deleted++) {
        cr_assert_gt(steps_of_read(range_read("k", "l", false), RANGE_NO_STEPS), SHORT_READ_STEPS);
        machine_rig_flush(&rig);
        cr_assert_gt(steps_of_read(range_read("k", "l", false), RANGE_NO_STEPS), SHORT_READ_STEPS);
        steps_of_read(range_read("k", "l", true), RANGE_NO_STEPS);
        steps_of_read(compares(1, "k", "l"), RANGE_NO_STEPS);
        delete_long_keys();
    }
}

Test(long_keys, each_takes_a_slice_whether_live_or_deleted)
{
    put_long_keys(4, 0);
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
    command.delete_range = make_delete(a, "k", "l");
    keyspace_set_slices(
        rig.keyspace, &(struct keyspace_slices){ .delete_keys = 500, .background_keys_min = 1000 });
    for (int deleted = 0; deleted < 2; deleted++) {
        machine_rig_flush(&rig);
        cr_assert_geq(slices_of_txn(compares(1, "k", "l"), ETCD_OK), 4);
        cr_assert_geq(slices_of(&command, ETCD_OK), 4);
    }
}

Test(long_keys, a_revoke_takes_one_slice_per_key)
{
    int64_t id = 7;
    Holdfastpb__LeaseGrant grant = HOLDFASTPB__LEASE_GRANT__INIT;
    grant.id = id;
    grant.ttl_s = 60;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT;
    command.lease_grant = &grant;
    slices_of(&command, ETCD_OK);
    put_long_keys(3, id);
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    revoke.ids = &id;
    revoke.n_ids = 1;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &revoke;
    cr_assert_geq(slices_of(&command, ETCD_OK), 3);
}

/* Every slice finds the long key again, because it is the next one in the store. */
Test(long_keys, an_upcoming_long_key_does_not_shorten_every_slice)
{
    put_long_keys(1, 0);
    machine_rig_flush(&rig);
    for (int i = 0; i < 1000; i++) {
        char key[8];
        snprintf(key, sizeof key, "a%04d", i);
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key, "v")), ETCD_OK);
    }
    make_txn *txn = compares(1, "a", "l");
    make_then(a, txn, make_op_delete(a, "a", "l"));
    cr_assert_leq(slices_of_txn(txn, ETCD_OK), 15);
}

static void assert_cap(bool is_reached)
{
    enum { FITTING = KEYSPACE_TXN_KEY_BYTES_MAX / LONG_BYTES };
    slices_of_txn(compares(FITTING, "k", "l"), ETCD_OK);
    slices_of_txn(compares(FITTING + 1, "k", "l"), is_reached ? ETCD_E_TXN_COMPARES : ETCD_OK);
    make_txn *txn = make_txn_empty(a);
    for (int i = 0; i <= FITTING; i++)
        make_then(a, txn, make_op_delete(a, "k", "l"));
    slices_of_txn(txn, is_reached ? ETCD_E_TXN_DELETES : ETCD_OK);
}

/* I5: the outcome does not depend on what a member has flushed or removed so far. */
Test(long_keys, slow_key_bytes_per_transaction_are_capped)
{
    put_long_keys(1, 0);
    assert_cap(true);
    machine_rig_flush(&rig);
    assert_cap(true);
    delete_long_keys();
    assert_cap(true);
    machine_rig_flush(&rig);
    assert_cap(true);
    cr_assert_eq(machine_rig_compact(&rig, machine_state(rig.machine)->revision), ETCD_OK);
    assert_cap(false);
}

/* The keys are prefixes of each other, with lengths around the layer boundaries. */
Test(long_keys, a_range_ends_exactly_at_its_end)
{
    static const size_t sizes[] = { 447, 448, 449, 895, 896, 897, 1344, 1345 };
    enum { COUNT = sizeof sizes / sizeof sizes[0] };
    for (int i = 0; i < 2 * COUNT; i++) {
        const char *key = long_key('a' + i / COUNT, sizes[i % COUNT]);
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key, "v")), ETCD_OK);
    }
    machine_rig_flush(&rig);
    struct range_context context = { .arena = a,
                                     .revision = 1 + 2 * COUNT,
                                     .steps_max = UINT64_MAX };
    cr_assert_eq(kv_view_open(rig.kv, &context.view), KV_OK);
    for (int i = 0; i < 4 * COUNT; i++) {
        int before = i / 2;
        Etcdserverpb__RangeRequest *request =
            make_range(a, "k", long_key('a' + before / COUNT, sizes[before % COUNT]));
        request->count_only = i % 2;
        Etcdserverpb__RangeResponse *response;
        enum etcd_error error;
        enum kv_err kv_err;
        cr_assert_eq(range_execute(&context, request, &response, &error, &kv_err), RANGE_DONE);
        cr_assert_eq(response->count, before);
    }
    kv_view_close(context.view);
}

/* Scanning a lease's keys verifies only the key of the row that follows them. */
Test(long_keys, leases_without_keys_do_not_load_a_long_key_after_them)
{
    enum { EMPTY = 5 };
    int64_t ids[EMPTY];
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    Holdfastpb__LeaseGrant grant = HOLDFASTPB__LEASE_GRANT__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT;
    command.lease_grant = &grant;
    for (int i = 0; i < EMPTY; i++) {
        grant.id = ids[i] = 2 * i + 1;
        cr_assert_eq(slices_of(&command, ETCD_OK), 1);
        grant.id++;
        cr_assert_eq(slices_of(&command, ETCD_OK), 1);
        put_long_keys(EMPTY - i, grant.id); /* takes all but one key from the previous lease */
    }
    machine_rig_flush(&rig);
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    revoke.ids = ids;
    revoke.n_ids = EMPTY;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &revoke;
    cr_assert_eq(slices_of(&command, ETCD_OK), 1);
    cr_assert_eq(keyspace_counts(rig.keyspace)->leases_ended, EMPTY);
}

Test(long_keys, a_count_at_an_older_revision_is_charged_for_keys_in_memory)
{
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "a", "v")), ETCD_OK);
    const struct kv_range all = { .end_is_open = true,
                                  .revision = machine_state(rig.machine)->revision };
    put_long_keys(2, 0);
    struct kv_counting counting = { .on_loop = true, .steps_left = 2048 };
    struct kv_view *view;
    uint64_t count;
    bool is_known;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(kv_view_count(view, &all, &counting, &count, &is_known), KV_OK);
    kv_view_close(view);
    cr_assert_not(is_known);
}
