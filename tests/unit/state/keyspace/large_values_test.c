/* Values count as work when they are loaded or sorted, even if the response omits them. */
#include <criterion/criterion.h>

#include "tests/support/machine_rig.h"

enum { LARGE_BYTES = 1 << 20, SHORT_READ_STEPS = 256 };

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

TestSuite(large_values, .init = setup, .fini = done);

/* Puts equal values under "ka", "kb" and so on. */
static void put_values(int count, size_t bytes)
{
    static char value[LARGE_BYTES + 1];
    memset(value, 'v', bytes);
    value[bytes] = '\0';
    for (int i = 0; i < count; i++) {
        const char key[] = { 'k', (char)('a' + i), '\0' };
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key, value)), ETCD_OK);
        arena_reset(a);
    }
}

static make_txn *keys_only_ranges(int count, const char *key, const char *end, bool sorts_by_value)
{
    make_txn *txn = make_txn_empty(a);
    for (int i = 0; i < count; i++) {
        make_op *op = make_op_range(a, key, end);
        op->request_range->keys_only = true;
        if (sorts_by_value)
            op->request_range->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
        make_then(a, txn, op);
    }
    return txn;
}

static enum range_outcome read_within(uint64_t steps, const make_txn *txn)
{
    struct range_context context = { .arena = a,
                                     .revision = machine_state(rig.machine)->revision,
                                     .steps_max = steps,
                                     .on_loop = true };
    cr_assert_eq(kv_view_open(rig.kv, &context.view), KV_OK);
    Etcdserverpb__TxnResponse *response;
    enum etcd_error error;
    enum kv_err kv_err;
    enum range_outcome outcome = keyspace_read_txn(&context, txn, &response, &error, &kv_err);
    kv_view_close(context.view);
    return outcome;
}

Test(large_values, loading_them_is_not_a_short_read)
{
    put_values(3, LARGE_BYTES);
    for (int flushed = 0; flushed < 2; flushed++) {
        make_txn *points = keys_only_ranges(3, "ka", NULL, true);
        cr_assert_eq(read_within(3, points), RANGE_DONE, "a single key is not sorted");
        points->success[0]->request_range->keys_only = false;
        points->success[0]->request_range->max_mod_revision = 1; /* loaded, then filtered out */
        cr_assert_eq(read_within(SHORT_READ_STEPS, points), RANGE_NO_STEPS);
        make_txn *unsorted = keys_only_ranges(1, "k", "l", false);
        cr_assert_eq(read_within(SHORT_READ_STEPS, unsorted), RANGE_DONE);
        unsorted->success[0]->request_range->keys_only = false;
        cr_assert_eq(read_within(SHORT_READ_STEPS, unsorted), RANGE_NO_STEPS);
        machine_rig_flush(&rig);
    }
}

Test(large_values, sorting_costs_more_than_loading)
{
    put_values(16, LARGE_BYTES / 32);
    make_txn *unsorted = keys_only_ranges(1, "k", "l", false);
    unsorted->success[0]->request_range->keys_only = false;
    cr_assert_eq(read_within(SHORT_READ_STEPS, unsorted), RANGE_DONE);
    make_txn *sorted = keys_only_ranges(1, "k", "l", true);
    cr_assert_eq(read_within(SHORT_READ_STEPS, sorted), RANGE_NO_STEPS);
    cr_assert_eq(read_within(UINT64_MAX, sorted), RANGE_DONE);
}

Test(large_values, apply_defers_ranges_that_load_them)
{
    put_values(1, LARGE_BYTES);
    for (int sorts = 0; sorts < 2; sorts++) {
        Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
        command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
        command.txn = keys_only_ranges(8, "k", "l", sorts);
        make_then(a, command.txn, make_op_delete(a, "missing", NULL));
        struct command_reply reply = { .arena = a };
        cr_assert_eq(machine_rig_slice(&rig, &command, &reply), MACHINE_OK);
        cr_assert_eq(reply.error, ETCD_OK);
        cr_assert_eq(reply.deferred.count > 0, sorts);
    }
}

static int slices_of(const Holdfastpb__Command *command)
{
    struct command_reply reply = { .arena = a };
    int slices = 1;
    while (machine_rig_slice(&rig, command, &reply) == MACHINE_MORE)
        slices++;
    cr_assert_eq(reply.error, ETCD_OK);
    cr_assert_not(reply.deferred.count > 0);
    return slices;
}

Test(large_values, previous_values_of_puts_are_loaded_in_slices)
{
    static const char *const keys[] = { "ka", "kb", "kc" };
    put_values(3, LARGE_BYTES);
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = make_txn_empty(a);
    for (int i = 0; i < 3; i++) {
        make_op *op = make_op_put(a, keys[i], "v");
        op->request_put->prev_kv = true;
        make_then(a, command.txn, op);
    }
    cr_assert_gt(slices_of(&command), 1);
}

Test(large_values, previous_values_of_a_delete_are_loaded_in_slices)
{
    put_values(3, LARGE_BYTES);
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
    command.delete_range = make_delete(a, "k", "l");
    command.delete_range->prev_kv = true;
    cr_assert_gt(slices_of(&command), 1);
}
