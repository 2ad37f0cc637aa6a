#include <criterion/criterion.h>
#include <stdio.h>

#include "state/keyspace/deferred.h"
#include "tests/support/machine_rig.h"

static struct machine_rig rig;
static struct arena *a = &rig.arena;

static void setup(void)
{
    machine_rig_init(&rig);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "a", "1")), ETCD_OK); /* revision 2 */
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "b", "2")), ETCD_OK);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "b", "3")), ETCD_OK); /* revision 4 */
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(keyspace_txn, .init = setup, .fini = done);

static int64_t revision(void)
{
    return machine_state(rig.machine)->revision;
}

static bool succeeds(const make_txn *txn)
{
    bool succeeded = false;
    cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded), ETCD_OK);
    return succeeded;
}

/* ---- compares ---- */

#define VERSION   ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION
#define CREATE    ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE
#define MOD       ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD
#define VALUE     ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE
#define LEASE     ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE
#define EQUAL     ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL
#define GREATER   ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER
#define LESS      ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS
#define NOT_EQUAL ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL

Test(keyspace_txn, compares_evaluate_every_target_and_operator)
{
    static const struct {
        const char *key, *end;
        int target, result;
        int64_t number;
        const char *value;
        bool holds;
    } rows[] = {
        { "a", NULL, VERSION, EQUAL, 1, NULL, true },
        { "b", NULL, VERSION, EQUAL, 2, NULL, true },
        { "b", NULL, VERSION, GREATER, 2, NULL, false },
        { "b", NULL, VERSION, LESS, 3, NULL, true },
        { "b", NULL, VERSION, NOT_EQUAL, 2, NULL, false },
        { "b", NULL, CREATE, EQUAL, 3, NULL, true },
        { "b", NULL, MOD, EQUAL, 4, NULL, true },
        { "b", NULL, MOD, GREATER, 3, NULL, true },
        { "b", NULL, LEASE, EQUAL, 0, NULL, true },
        { "b", NULL, VALUE, EQUAL, 0, "3", true },
        { "b", NULL, VALUE, GREATER, 0, "2", true },
        { "b", NULL, VALUE, LESS, 0, "30", true },
        { "x", NULL, VERSION, EQUAL, 0, NULL, true }, /* absent: zeros */
        { "x", NULL, CREATE, GREATER, 0, NULL, false },
        { "x", NULL, VALUE, NOT_EQUAL, 0, "3", false }, /* absent: value compares fail */
        { "x", NULL, VALUE, EQUAL, 0, "", false },
        { "a", "c", MOD, GREATER, 1, NULL, true },
        { "a", "c", VERSION, EQUAL, 1, NULL, false },
        { "a", MAKE_NO_END, VALUE, LESS, 0, "4", true },
        { "x", "z", VERSION, EQUAL, 0, NULL, true }, /* an empty range acts as an absent key */
        { "x", "z", VALUE, EQUAL, 0, "", false },
        { "c", "a", MOD, EQUAL, 0, NULL, true },
        { "a", NULL, MOD, 9, 77, NULL, true }, /* an unknown comparison passes */
    };
    for (int flushed = 0; flushed < 2; flushed++) {
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            make_txn *txn = make_txn_empty(a);
            Etcdserverpb__Compare *c =
                make_if(a, txn, rows[i].key, (Etcdserverpb__Compare__CompareTarget)rows[i].target,
                        (Etcdserverpb__Compare__CompareResult)rows[i].result);
            c->range_end = make_bytes(rows[i].end);
            static const Etcdserverpb__Compare__TargetUnionCase cases[] = {
                ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION,
                ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION,
                ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION,
                ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE,
                ETCDSERVERPB__COMPARE__TARGET_UNION_LEASE,
            };
            c->target_union_case = cases[rows[i].target];
            if (rows[i].target == VALUE)
                c->value = make_bytes(rows[i].value);
            else
                c->version = rows[i].number; /* all numbers share the union */
            cr_assert_eq(succeeds(txn), rows[i].holds, "row %zu", i);
        }
        machine_rig_flush(&rig);
    }
    cr_assert_eq(revision(), 4, "nothing was changed");
}

Test(keyspace_txn, an_operand_of_the_wrong_type_counts_as_zero)
{
    make_txn *txn = make_txn_empty(a);
    Etcdserverpb__Compare *c = make_if(a, txn, "a", MOD, GREATER);
    c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    c->version = 100;
    cr_assert(succeeds(txn));
    c->target = VALUE;
    c->result = GREATER;
    cr_assert(succeeds(txn), "or as an empty value");
}

/* ---- execution ---- */

Test(keyspace_txn, changes_share_one_revision_and_are_visible_to_later_operations)
{
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_range(a, "a", MAKE_NO_END));
    make_then(a, txn, make_op_put(a, "c", "new"));
    make_then(a, txn, make_op_delete(a, "a", "b"));
    make_then(a, txn, make_op_range(a, "a", MAKE_NO_END));
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    struct command_reply reply = { .arena = a };
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    const Etcdserverpb__TxnResponse *r = reply.txn;
    cr_assert_eq(r->n_responses, 4);
    cr_assert_eq(r->header->revision, 5);
    cr_assert_eq(r->responses[0]->response_range->count, 2);
    cr_assert_eq(r->responses[0]->response_range->header->revision, 4);
    cr_assert_eq(r->responses[1]->response_put->header->revision, 5);
    cr_assert_eq(r->responses[2]->response_delete_range->deleted, 1);
    cr_assert_eq(r->responses[3]->response_range->count, 2);
    cr_assert_eq(r->responses[3]->response_range->header->revision, 5);
    cr_assert_eq(revision(), 5);
    cr_assert_null(machine_rig_value(&rig, "a"));
    cr_assert_str_eq(machine_rig_value(&rig, "c"), "new");
}

Test(keyspace_txn, a_large_delete_sees_earlier_changes)
{
    for (int i = 0; i < 700; i++) {
        char *key = arena_zalloc(a, 8);
        key[0] = 'm';
        key[1] = (char)('0' + i / 64);
        key[2] = (char)('0' + i % 64);
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key, "v")), ETCD_OK);
        if (i == 300)
            machine_rig_flush(&rig);
    }
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_put(a, "z", "v"));
    make_then(a, txn, make_op_delete(a, "m5", "m7"));
    make_then(a, txn, make_op_delete(a, "m", "n"));
    make_then(a, txn, make_op_range(a, "m", MAKE_NO_END));
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    struct command_reply reply = { .arena = a };
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    int64_t first = reply.txn->responses[1]->response_delete_range->deleted;
    int64_t second = reply.txn->responses[2]->response_delete_range->deleted;
    cr_assert_eq(first, 128);
    cr_assert_eq(first + second, 700, "no key is deleted twice");
    cr_assert_eq(reply.txn->responses[3]->response_range->count, 1);
}

Test(keyspace_txn, nested_compares_see_the_state_before_the_transaction)
{
    make_txn *inner = make_txn_empty(a);
    Etcdserverpb__Compare *c = make_if(a, inner, "a", VERSION, EQUAL);
    c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    c->version = 1;
    make_then(a, inner, make_op_put(a, "t", "then"));
    make_else(a, inner, make_op_put(a, "e", "else"));
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_put(a, "a", "changed"));
    make_then(a, txn, make_op_txn(a, inner));
    cr_assert(succeeds(txn));
    cr_assert_str_eq(machine_rig_value(&rig, "t"), "then");
    cr_assert_null(machine_rig_value(&rig, "e"));
    cr_assert_eq(revision(), 5);
}

Test(keyspace_txn, a_rejected_transaction_changes_nothing)
{
    for (int kind = 0; kind < 4; kind++) {
        make_txn *inner = make_txn_empty(a);
        make_op *bad = kind < 2 ? make_op_range(a, "a", NULL) : make_op_put(a, "x", NULL);
        enum etcd_error want = ETCD_E_FUTURE_REVISION;
        if (kind == 0) {
            bad->request_range->revision = 99;
        } else if (kind == 1) {
            cr_assert_eq(machine_rig_compact(&rig, 3), ETCD_OK);
            bad->request_range->revision = 2;
            want = ETCD_E_COMPACTED;
        } else if (kind == 2) {
            bad->request_put->ignore_value = true;
            want = ETCD_E_KEY_NOT_FOUND;
        } else {
            bad->request_put->lease = 5;
            want = ETCD_E_LEASE_NOT_FOUND;
        }
        make_then(a, inner, bad);
        make_txn *txn = make_txn_empty(a);
        make_then(a, txn, make_op_put(a, "first", "v"));
        make_then(a, txn, make_op_txn(a, inner));
        bool succeeded;
        cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded), want, "kind %d", kind);
        cr_assert_null(machine_rig_value(&rig, "first"));
        cr_assert_eq(revision(), 4);
        /* An error on the branch that is not taken is ignored. */
        txn = make_txn_empty(a);
        make_else(a, txn, make_op_txn(a, inner));
        cr_assert(succeeds(txn));
    }
}

/* ---- read-only transactions ---- */

static enum range_outcome read_txn(const make_txn *txn, uint64_t steps_max,
                                   Etcdserverpb__TxnResponse **ret_response)
{
    struct kv_view *view;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    struct range_context context = {
        .view = view, .arena = a, .revision = revision(), .steps_max = steps_max
    };
    enum etcd_error error;
    enum kv_err kv_err;
    enum range_outcome outcome = keyspace_read_txn(&context, txn, ret_response, &error, &kv_err);
    kv_view_close(view);
    return outcome;
}

Test(keyspace_txn, a_read_is_charged_steps_for_compares_and_ranges)
{
    make_txn *txn = make_txn_empty(a);
    make_if(a, txn, "a", MOD, NOT_EQUAL)->range_end = make_bytes(MAKE_NO_END); /* 2 keys + end */
    make_if(a, txn, "a", MOD, NOT_EQUAL);                                      /* 1 */
    make_then(a, txn, make_op_range(a, "a", MAKE_NO_END));                     /* range + 2 keys */
    make_then(a, txn, make_op_range(a, "b", NULL));                            /* 1 */
    for (uint64_t steps = 0; steps < 10; steps++) {
        Etcdserverpb__TxnResponse *r = NULL;
        enum range_outcome outcome = read_txn(txn, steps, &r);
        cr_assert_eq(outcome, steps < 8 ? RANGE_NO_STEPS : RANGE_DONE, "%d steps", (int)steps);
        if (outcome != RANGE_DONE)
            continue;
        cr_assert(r->succeeded);
        cr_assert_eq(r->header->revision, 4);
        cr_assert_eq(r->responses[0]->response_range->count, 2);
        cr_assert_eq(r->responses[1]->response_range->n_kvs, 1);
    }
}

/* A page at an old revision is counted by undoing the later changes. */
Test(keyspace_txn, a_compare_puts_no_limit_on_the_count_of_a_later_range)
{
    for (int i = 0; i < 3000; i++) {
        char key[8];
        snprintf(key, sizeof key, "m%d", i);
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key, "v")), ETCD_OK);
    }
    machine_rig_flush(&rig);
    make_txn *txn = make_txn_empty(a);
    make_if(a, txn, "a", MOD, NOT_EQUAL);
    make_op *page = make_op_range(a, "a", MAKE_NO_END);
    page->request_range->revision = 4;
    page->request_range->limit = 1;
    make_then(a, txn, page);
    Etcdserverpb__TxnResponse *r = NULL;
    cr_assert_eq(read_txn(txn, UINT64_MAX, &r), RANGE_DONE);
    cr_assert_eq(r->responses[0]->response_range->count, 2);

    make_then(a, txn, make_op_put(a, "c", "new"));
    cr_assert(succeeds(txn), "the client gets its response");
}

/* Otherwise a short read could stall the event loop, because tombstones remain until a
 * compaction. */
Test(keyspace_txn, deleted_keys_take_steps_too)
{
    int64_t deleted;
    for (int i = 0; i < 9000; i++) {
        char key[8];
        snprintf(key, sizeof key, "d%d", i);
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key, "v")), ETCD_OK);
    }
    cr_assert_eq(machine_rig_delete(&rig, make_delete(a, "d", "e"), &deleted), ETCD_OK);
    cr_assert_eq(deleted, 9000);
    make_txn *range = make_txn_empty(a);
    make_then(a, range, make_op_range(a, "d", "e"));
    make_txn *compare = make_txn_empty(a);
    make_if(a, compare, "d", VERSION, EQUAL)->range_end = make_bytes("e");
    for (int flushed = 0; flushed < 2; flushed++) {
        Etcdserverpb__TxnResponse *r = NULL;
        cr_assert_eq(read_txn(range, 256, &r), RANGE_NO_STEPS);
        cr_assert_eq(read_txn(range, UINT64_MAX, &r), RANGE_DONE);
        cr_assert_eq(r->responses[0]->response_range->count, 0);
        cr_assert_eq(read_txn(compare, 256, &r), RANGE_NO_STEPS);
        cr_assert_eq(read_txn(compare, UINT64_MAX, &r), RANGE_DONE);
        cr_assert(r->succeeded, "the range has no live keys");
        machine_rig_flush(&rig);
    }
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
    command.delete_range = make_delete(a, "d", "e");
    int64_t before = revision();
    cr_assert_eq(machine_rig_slice(&rig, &command, NULL), MACHINE_MORE);
    cr_assert_eq(machine_rig_slice(&rig, &command, NULL), MACHINE_OK);
    cr_assert_eq(revision(), before, "there was nothing to delete");
}

/* ---- many keys ---- */

enum { MANY = 1700 };

static void fill_many(struct machine_rig *r)
{
    for (int i = 0; i < MANY; i++) {
        char key[8];
        snprintf(key, sizeof key, "m%04d", i);
        cr_assert_eq(machine_rig_put(r, make_put(&r->arena, key, "v")), ETCD_OK);
    }
}

/* Builds a transaction that, if all "m" keys have version 1, puts "x", deletes them all, reads the
 * now empty range, and deletes "o" in a nested transaction. */
static Holdfastpb__Command *long_txn(void)
{
    make_txn *txn = make_txn_empty(a);
    make_txn *nested = make_txn_empty(a);
    make_if(a, txn, "m", VERSION, EQUAL)->range_end = make_bytes("n");
    txn->compare[0]->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    txn->compare[0]->version = 1;
    make_then(a, txn, make_op_put(a, "x", "v"));
    make_then(a, txn, make_op_delete(a, "m", "n"));
    make_then(a, txn, make_op_range(a, "m", "n"));
    make_then(a, nested, make_op_delete(a, "o", "p"));
    make_then(a, txn, make_op_txn(a, nested));
    Holdfastpb__Command *command = arena_alloc(a, sizeof *command);
    holdfastpb__command__init(command);
    command->command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command->txn = txn;
    return command;
}

Test(keyspace_txn, many_keys_take_several_slices)
{
    fill_many(&rig);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "o", "v")), ETCD_OK);
    int64_t before = revision();
    struct command_reply reply = { .arena = a };
    int slices = 1;
    enum machine_err err;
    while ((err = machine_rig_slice(&rig, long_txn(), &reply)) == MACHINE_MORE) {
        slices++;
        cr_assert_eq(revision(), before);
        cr_assert_not(machine_may_spill(rig.machine));
        cr_assert_str_eq(machine_rig_value(&rig, "m0000"), "v",
                         "visible until the transaction completes");
    }
    cr_assert_eq(err, MACHINE_OK);
    cr_assert_geq(slices, 2 * MANY / 500, "compares and deletes");
    cr_assert_eq(reply.error, ETCD_OK);
    cr_assert(reply.txn->succeeded);
    cr_assert_eq(reply.txn->responses[1]->response_delete_range->deleted, MANY);
    cr_assert_eq(reply.txn->responses[2]->response_range->count, 0, "it reads its own changes");
    const Etcdserverpb__TxnResponse *nested = reply.txn->responses[3]->response_txn;
    cr_assert_eq(nested->responses[0]->response_delete_range->deleted, 1);
    cr_assert_eq(revision(), before + 1);
    cr_assert_null(machine_rig_value(&rig, "m1699"));
    cr_assert_str_eq(machine_rig_value(&rig, "x"), "v");
}

Test(keyspace_txn, one_large_delete_takes_several_slices)
{
    Holdfastpb__Command *command = long_txn();
    command->txn = make_txn_empty(a);
    make_then(a, command->txn, make_op_delete(a, "m", "n"));
    fill_many(&rig);
    int slices = 1;
    while (machine_rig_slice(&rig, command, NULL) == MACHINE_MORE)
        slices++;
    cr_assert_geq(slices, 2 * MANY / 500, "the keys are counted first, and then deleted");
    cr_assert_null(machine_rig_value(&rig, "m1699"));
}

static const Mvccpb__KeyValue *first_of(const Etcdserverpb__ResponseOp *op)
{
    cr_assert_eq(op->response_range->count, MANY);
    cr_assert_eq(op->response_range->n_kvs, MANY);
    return op->response_range->kvs[0];
}

/* A deferred range returns the same result whenever it is read. */
Test(keyspace_txn, long_ranges_are_deferred_and_read_at_their_revision)
{
    fill_many(&rig);
    int64_t before = revision();
    make_txn *txn = make_txn_empty(a);
    make_txn *nested = make_txn_empty(a);
    make_then(a, txn, make_op_range(a, "m", "n"));
    make_then(a, txn, make_op_put(a, "m0000", "new"));
    make_then(a, txn, make_op_range(a, "m0000", NULL));
    make_then(a, nested, make_op_range(a, "m", "n"));
    make_then(a, txn, make_op_txn(a, nested));
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    struct command_reply reply = { .arena = a };
    cr_assert_eq(machine_rig_slice(&rig, &command, &reply), MACHINE_OK);
    cr_assert(reply.deferred.count > 0);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "m0000", "newer")), ETCD_OK);

    struct kv_view *view;
    Etcdserverpb__ResponseHeader *header;
    enum kv_err kv_err;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    struct range_context context = { .view = view, .arena = a, .steps_max = UINT64_MAX };
    cr_assert_eq(deferred_complete(&context, &reply.deferred, &txn->base, &reply.txn->base, &header,
                                   &kv_err),
                 RANGE_DONE);
    const Mvccpb__KeyValue *kv = first_of(reply.txn->responses[0]);
    cr_assert(slice_equal(slice_of_pb(kv->value), slice_of_text("v")));
    cr_assert_eq(reply.txn->responses[0]->response_range->header->revision, before);
    kv = first_of(reply.txn->responses[3]->response_txn->responses[0]);
    cr_assert(slice_equal(slice_of_pb(kv->value), slice_of_text("new")));
    cr_assert_eq(reply.txn->responses[2]->response_range->count, 1);
    kv_view_close(view);
}

/* Deletions stay in memory until the transaction completes. Overlapping ranges count twice. */
Test(keyspace_txn, deleting_too_many_keys_is_rejected)
{
    fill_many(&rig);
    make_txn *txn = make_txn_empty(a);
    bool succeeded;
    int64_t before = revision();
    for (int i = 0; i <= KEYSPACE_TXN_DELETES_MAX / MANY; i++)
        make_then(a, txn, make_op_delete(a, "m", "n"));
    cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded), ETCD_E_TXN_DELETES);
    cr_assert_eq(revision(), before);
    txn->n_success--;
    cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded), ETCD_OK);
    cr_assert_null(machine_rig_value(&rig, "m0000"));
}

/* The limit applies to all of the transaction's compares together. */
Test(keyspace_txn, comparing_too_many_keys_is_rejected)
{
    fill_many(&rig);
    int64_t before = revision();
    bool succeeded;
    for (int extra = 0; extra < 2; extra++) {
        make_txn *txn = make_txn_empty(a);
        for (int i = 0; i < KEYSPACE_TXN_COMPARES_MAX / MANY + extra; i++)
            make_if(a, txn, "m", MOD, NOT_EQUAL)->range_end = make_bytes("n");
        make_then(a, txn, make_op_put(a, "x", "v"));
        cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded),
                     extra == 0 ? ETCD_OK : ETCD_E_TXN_COMPARES);
        cr_assert_eq(revision(), before + 1);
    }
}

enum { MIB = 1 << 20 };

static void put_large(const char *key)
{
    static char value[MIB + 1];
    memset(value, 'v', MIB);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, key, value)), ETCD_OK);
}

/* Applies the transaction with little scratch memory, and returns the number of slices. */
static int slices_of(make_txn *txn, enum etcd_error expected)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    struct command_reply reply = { .arena = a };
    int64_t before = revision();
    int slices = 1;
    enum machine_err err;
    rig.keyspace->scratch.bytes_max = 8 * MIB;
    while ((err = machine_rig_slice(&rig, &command, &reply)) == MACHINE_MORE)
        slices++;
    cr_assert_eq(err, MACHINE_OK);
    cr_assert_eq(reply.error, expected);
    cr_assert_eq(revision(), before + (expected == ETCD_OK));
    return slices;
}

Test(keyspace_txn, compared_values_take_slices_and_have_a_cap)
{
    put_large("large");
    machine_rig_flush(&rig);
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_put(a, "x", "v"));
    for (int i = 0; i <= KEYSPACE_TXN_COMPARED_BYTES_MAX / MIB; i++)
        make_if(a, txn, "large", VALUE, NOT_EQUAL);
    slices_of(txn, ETCD_E_TXN_COMPARES);
    txn->n_compare--;
    cr_assert_geq(slices_of(txn, ETCD_OK), 100);
}

Test(keyspace_txn, slow_copied_values_take_slices_and_have_a_cap)
{
    make_txn *txn = make_txn_empty(a);
    for (int i = 0; i <= KEYSPACE_TXN_COPIED_BYTES_MAX / MIB; i++) {
        char *key = arena_zalloc(a, 2);
        key[0] = (char)('0' + i);
        put_large(key);
        make_op *op = make_op_put(a, key, NULL);
        op->request_put->ignore_value = true;
        make_then(a, txn, op);
    }
    slices_of(txn, ETCD_E_REQUEST_TOO_LARGE);
    machine_rig_flush(&rig);
    slices_of(txn, ETCD_E_REQUEST_TOO_LARGE);
    txn->n_success--;
    cr_assert_geq(slices_of(txn, ETCD_OK), 16);
}

Test(keyspace_txn, many_deletes_take_slices_even_if_they_find_nothing)
{
    make_txn *txn = make_txn_empty(a);
    for (int i = 0; i < 50; i++) {
        make_txn *nested = make_txn_empty(a);
        for (int j = 0; j < 50; j++)
            make_then(a, nested, make_op_delete(a, "m", "n"));
        make_then(a, txn, make_op_txn(a, nested));
    }
    make_op *last = make_op_put(a, "x", "v");
    make_then(a, txn, last);
    last->request_put->lease = 5;
    int checks = slices_of(txn, ETCD_E_LEASE_NOT_FOUND);
    cr_assert_geq(checks, 5);
    last->request_put->lease = 0;
    cr_assert_geq(slices_of(txn, ETCD_OK), checks + 4);
}

/* Later slices are given a payload that would fail to unpack. */
Test(keyspace_txn, an_entry_is_unpacked_once)
{
    fill_many(&rig);
    cr_assert_eq(machine_rig_slice(&rig, long_txn(), NULL), MACHINE_MORE);
    const struct entry_header header = { .type = RAFT_ENTRY_COMMAND, .pos = rig.machine->partial };
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    cr_assert_eq(machine_apply(rig.machine, &header, slice_of_text("\xff"), NULL), MACHINE_MORE);
    machine_batch_end(rig.machine);
}

/* Memory returned by a view is reused after the view closes, so the response must hold copies. */
Test(keyspace_txn, a_response_outlives_its_slice)
{
    fill_many(&rig);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "key", "value")), ETCD_OK);
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_range(a, "key", NULL));
    make_then(a, txn, make_op_delete(a, "m", "n"));
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    struct command_reply reply = { .arena = a };
    cr_assert_eq(machine_rig_slice(&rig, &command, &reply), MACHINE_MORE);
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    const Mvccpb__KeyValue *kv = reply.txn->responses[0]->response_range->kvs[0];
    struct kv_view *view;
    struct kv_record viewed;
    bool found;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(
        kv_view_get(view, slice_of_text("key"), revision(), true, &rig.arena, &viewed, &found),
        KV_OK);
    cr_assert(slice_equal(slice_of_pb(kv->key), slice_of_text("key")));
    cr_assert(slice_equal(slice_of_pb(kv->value), slice_of_text("value")));
    cr_assert_neq(kv->key.data, viewed.key.data);
    cr_assert_neq(kv->value.data, viewed.value.data);
    kv_view_close(view);
}

Test(keyspace_txn, a_client_may_cancel_between_slices)
{
    fill_many(&rig);
    struct arena callers;
    arena_init(&callers, 1 << 20);
    struct command_reply reply = { .arena = &callers };
    for (int i = 0; i < 5; i++) /* far enough to reach the delete */
        cr_assert_eq(machine_rig_slice(&rig, long_txn(), &reply), MACHINE_MORE);
    arena_done(&callers); /* frees the response memory */
    cr_assert_eq(machine_rig_apply(&rig, long_txn(), NULL), MACHINE_OK);
    cr_assert_null(machine_rig_value(&rig, "m1699"));
    struct command_reply next = { .arena = a };
    cr_assert_eq(machine_rig_apply(&rig, long_txn(), &next), MACHINE_OK);
    cr_assert_not(next.txn->succeeded, "no key has version 1 now");
}

Test(keyspace_txn, a_compare_stops_when_its_client_cancels)
{
    make_txn *txn = make_txn_empty(a);
    make_if(a, txn, "a", MOD, NOT_EQUAL)->range_end = make_bytes(MAKE_NO_END);
    const atomic_bool is_cancelled = true;
    struct kv_view *view;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    struct range_context context = { .view = view,
                                     .arena = a,
                                     .revision = revision(),
                                     .steps_max = UINT64_MAX,
                                     .is_cancelled = &is_cancelled };
    Etcdserverpb__TxnResponse *response;
    enum etcd_error error;
    enum kv_err kv_err;
    cr_assert_eq(keyspace_read_txn(&context, txn, &response, &error, &kv_err), RANGE_NO_STEPS);
    kv_view_close(view);
}

/* Corruption must be distinguished from an unreadable store: a node repairs the former, but exits
 * permanently on the latter. */
Test(keyspace_txn, a_range_over_damaged_data_reports_corruption)
{
    machine_rig_flush(&rig);
    store_rig_lose_record(&rig.store, 4);
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_range(a, "b", NULL));
    make_then(a, txn, make_op_put(a, "c", "new"));
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    struct command_reply reply = { .arena = a };
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_E_CORRUPT);
}

/* ---- changes replayed from another cluster ---- */

static enum etcd_error replay(int64_t at, make_txn *txn)
{
    Holdfastpb__Replay replayed = HOLDFASTPB__REPLAY__INIT;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    struct command_reply reply = { .arena = a };
    replayed.revision = at;
    replayed.step_case = HOLDFASTPB__REPLAY__STEP_TXN;
    replayed.txn = txn;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_REPLAY;
    command.replay = &replayed;
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    return reply.error;
}

Test(keyspace_txn, a_replayed_change_applies_only_as_the_next_revision)
{
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_put(a, "c", "new"));
    make_then(a, txn, make_op_delete(a, "a", NULL));
    cr_assert_eq(replay(4, txn), ETCD_E_NOT_NEXT_REVISION);
    cr_assert_eq(replay(6, txn), ETCD_E_NOT_NEXT_REVISION);
    cr_assert_eq(revision(), 4);
    cr_assert_null(machine_rig_value(&rig, "c"));
    cr_assert_eq(replay(5, txn), ETCD_OK);
    cr_assert_eq(revision(), 5);
    cr_assert_str_eq(machine_rig_value(&rig, "c"), "new");
    cr_assert_null(machine_rig_value(&rig, "a"));
    cr_assert_eq(replay(5, txn), ETCD_E_NOT_NEXT_REVISION, "a duplicate");
}

Test(keyspace_txn, an_open_ended_delete_may_cover_a_put_unless_the_key_changes_twice)
{
    enum { READS = 600 }; /* so that the two are checked in different slices */
    static const struct {
        const char *from, *put;
        bool puts_first, is_accepted;
    } rows[] = {
        { "a", "b", false, false }, { "b", "b", false, false }, { "a", "c", true, false },
        { "c", "c", true, false },  { "c", "b", true, true },   { "b", "a", false, true },
        { "a", "c", false, true },  { "a", "b", false, true },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        make_op *put = make_op_put(a, rows[i].put, "new");
        make_op *del = make_op_delete(a, rows[i].from, MAKE_NO_END);
        make_txn *txn = make_txn_empty(a);
        make_txn *nested = make_txn_empty(a);
        make_then(a, nested, rows[i].puts_first ? put : del);
        make_then(a, txn, make_op_txn(a, nested));
        for (int n = 0; i % 2 == 0 && n < READS; n++)
            make_then(a, txn, make_op_range(a, "none", NULL));
        make_then(a, txn, rows[i].puts_first ? del : put);
        int64_t before = revision();
        bool succeeded;
        cr_assert_eq(machine_rig_txn(&rig, txn, &succeeded),
                     rows[i].is_accepted ? ETCD_OK : ETCD_E_DUPLICATE_KEY, "row %zu", i);
        cr_assert_eq(revision(), before + rows[i].is_accepted, "row %zu", i);
    }
    machine_rig_restart(&rig);
    cr_assert_null(machine_rig_value(&rig, "a"));
    cr_assert_str_eq(machine_rig_value(&rig, "b"), "new");
    cr_assert_null(machine_rig_value(&rig, "c"));
}
