/* Keys that a request does not see, because they are deleted or too new, still count as work. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/support/machine_rig.h"

enum { HIDDEN = 40000, HIDDEN_PER_SLICE = 500 * KV_DELETED_STRIDE };

static struct machine_rig rig;
static struct arena *a = &rig.arena;

static void setup(void)
{
    machine_rig_init(&rig);
    for (int i = 0; i < HIDDEN; i++) {
        char key[8];
        snprintf(key, sizeof key, "h%05d", i);
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key, "v")), ETCD_OK);
        arena_reset(a);
    }
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(hidden_keys, .init = setup, .fini = done);

/* Leaves only "hz", after all the tombstones. */
static void delete_all(void)
{
    int64_t deleted;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(a, "h", "i"), &deleted), ETCD_OK);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "hz", "v")), ETCD_OK);
    machine_rig_flush(&rig);
}

Test(hidden_keys, a_transaction_scans_tombstones_in_slices)
{
    delete_all();
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = make_txn_empty(a);
    make_then(a, command.txn, make_op_delete(a, "h", "i"));
    make_op *refused = make_op_put(a, "x", "v");
    refused->request_put->lease = 5;
    make_then(a, command.txn, refused);
    struct command_reply reply = { .arena = a };
    int slices = 1;
    while (machine_rig_slice(&rig, &command, &reply) == MACHINE_MORE)
        slices++;
    cr_assert_eq(reply.error, ETCD_E_LEASE_NOT_FOUND);
    cr_assert_geq(slices, HIDDEN / HIDDEN_PER_SLICE);
    command.txn->n_success--;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    cr_assert_null(machine_rig_value(&rig, "hz"));
}

Test(hidden_keys, a_delete_does_not_scan_all_tombstones_in_one_slice)
{
    delete_all();
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 1 });
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
    command.delete_range = make_delete(a, "h", "i");
    cr_assert_eq(machine_rig_slice(&rig, &command, NULL), MACHINE_MORE);
    cr_assert_not(keyspace_background_is_eligible(rig.keyspace));
    while (!keyspace_background_is_eligible(rig.keyspace))
        cr_assert_eq(machine_rig_slice(&rig, &command, NULL), MACHINE_MORE);
    cr_assert_eq(rig.keyspace->background_delete.total, 1);
}

static enum range_outcome read_at_revision_1(const char *key, const char *end)
{
    Etcdserverpb__RangeRequest *request = make_range(a, key, end);
    request->revision = 1;
    struct range_context context = { .arena = a, .revision = 1 + HIDDEN, .steps_max = 256 };
    cr_assert_eq(kv_view_open(rig.kv, &context.view), KV_OK);
    Etcdserverpb__RangeResponse *response;
    enum etcd_error error;
    enum kv_err kv_err;
    enum range_outcome outcome = range_execute(&context, request, &response, &error, &kv_err);
    kv_view_close(context.view);
    return outcome;
}

Test(hidden_keys, keys_created_after_the_revision_of_a_read_count_as_steps)
{
    cr_assert_eq(read_at_revision_1("h", "i"), RANGE_NO_STEPS);
    cr_assert_eq(read_at_revision_1("a", "h"), RANGE_DONE);
    machine_rig_flush(&rig);
    cr_assert_eq(read_at_revision_1("h", "i"), RANGE_NO_STEPS);
    cr_assert_eq(read_at_revision_1("a", "h"), RANGE_DONE);
}
