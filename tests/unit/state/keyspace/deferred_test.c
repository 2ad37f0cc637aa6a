#include "state/keyspace/deferred.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "proto/pb_arena.h"
#include "tests/support/machine_rig.h"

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

TestSuite(deferred, .init = setup, .fini = done);

static const char *key_of(uint64_t i)
{
    char *key = arena_alloc(a, 16);
    snprintf(key, 16, "k%05d", (int)i);
    return key;
}

static void complete(const make_txn *txn, const struct command_reply *reply,
                     struct slice *ret_packed)
{
    struct range_context context = { .arena = a, .steps_max = UINT64_MAX };
    Etcdserverpb__ResponseHeader *header;
    enum kv_err kv_err;
    cr_assert_eq(kv_view_open(rig.kv, &context.view), KV_OK);
    cr_assert_eq(deferred_complete(&context, &reply->deferred, &txn->base, &reply->txn->base,
                                   &header, &kv_err),
                 RANGE_DONE);
    cr_assert(pb_arena_pack(a, &reply->txn->base, ret_packed));
    kv_view_close(context.view);
}

static struct command_reply apply(struct machine_rig *r, make_txn *txn, struct arena *arena)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = txn;
    struct command_reply reply = { .arena = arena };
    cr_assert_eq(machine_rig_apply(r, &command, &reply), MACHINE_OK);
    cr_assert_eq(reply.error, ETCD_OK);
    return reply;
}

enum { KEYS = 18, OPS = 12 };

static make_op *any_range(struct prng *p)
{
    make_op *op = make_op_range(a, key_of(prng_below(p, KEYS)), prng_below(p, 4) ? "l" : NULL);
    Etcdserverpb__RangeRequest *r = op->request_range;
    r->limit = (int64_t)prng_below(p, 4);
    r->keys_only = prng_below(p, 4) == 0;
    r->count_only = prng_below(p, 8) == 0;
    r->revision = prng_below(p, 8) == 0 ? machine_state(rig.machine)->revision : 0;
    r->min_mod_revision = prng_below(p, 4) == 0 ? machine_state(rig.machine)->revision : 0;
    r->sort_order = (Etcdserverpb__RangeRequest__SortOrder)prng_below(p, 3);
    r->sort_target = (Etcdserverpb__RangeRequest__SortTarget)prng_below(p, 5);
    return op;
}

/* Deletes overlap within a third of the keys. Each of the other keys is put at most once. */
static make_txn *any_txn(struct prng *p)
{
    make_txn *txn = make_txn_empty(a);
    make_txn *nested = make_txn_empty(a);
    uint64_t first = prng_below(p, 3) * (KEYS - OPS);
    uint64_t end = first + KEYS - OPS;
    for (uint64_t i = 0; i < OPS; i++) {
        uint64_t kind = prng_below(p, 5);
        make_op *op = any_range(p);
        if (kind == 0) {
            op = make_op_delete(a, key_of(first + prng_below(p, end - first)),
                                prng_below(p, 2) ? key_of(end) : NULL);
            op->request_delete_range->prev_kv = true;
        } else if (kind < 3) {
            op = make_op_put(a, key_of((end + i) % KEYS), key_of(prng_below(p, 1000)));
            op->request_put->prev_kv = true;
        }
        make_then(a, i % 3 ? txn : nested, op);
        if (i == OPS / 2)
            make_then(a, txn, make_op_txn(a, nested));
    }
    return txn;
}

Test(deferred, a_deferred_response_equals_an_immediate_one)
{
    struct machine_rig other;
    struct prng p = prng_seeded(1);
    machine_rig_init(&other);
    for (int round = 0; round < 300; round++) {
        make_txn *txn = any_txn(&p);
        struct slice expected, completed;
        struct command_reply immediate = apply(&other, txn, a);
        cr_assert_not(immediate.deferred.count > 0);
        cr_assert(pb_arena_pack(a, &immediate.txn->base, &expected));
        struct arena half_full;
        arena_init(&half_full, 32 << 10);
        cr_assert(arena_alloc(&half_full, 17 << 10));
        struct command_reply reply = apply(&rig, txn, &half_full);
        cr_assert(reply.deferred.count > 0);
        if (round % 3 == 0)
            machine_rig_flush(&rig);
        complete(txn, &reply, &completed);
        cr_assert(slice_equal(completed, expected), "round %d", round);
        arena_done(&half_full);
    }
    machine_rig_done(&other);
}

Test(deferred, a_stripped_response_is_restored)
{
    struct prng p = prng_seeded(2);
    for (int round = 0; round < 300; round++) {
        make_txn *txn = any_txn(&p);
        struct slice expected, stripped, completed;
        struct command_reply reply = apply(&rig, txn, a);
        cr_assert(pb_arena_pack(a, &reply.txn->base, &expected));
        cr_assert(deferred_strip(&reply.txn->base, a, &reply.deferred));
        cr_assert(pb_arena_pack(a, &reply.txn->base, &stripped));
        cr_assert_null(memmem(stripped.data, stripped.size, "k000", 4));
        complete(txn, &reply, &completed);
        cr_assert(slice_equal(completed, expected), "round %d", round);
    }
}

Test(deferred, a_long_range_sees_only_the_earlier_writes_of_its_transaction)
{
    enum { MANY = 11000 };
    for (uint64_t i = 0; i < MANY; i++)
        cr_assert_eq(machine_rig_put(&rig, make_put(a, key_of(i), "v")), ETCD_OK);
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_put(a, key_of(0), "new"));
    make_then(a, txn, make_op_range(a, "k", "l"));
    make_then(a, txn, make_op_delete(a, key_of(1), NULL));
    struct slice packed;
    struct command_reply reply = apply(&rig, txn, a);
    cr_assert(deferred_strip(&reply.txn->base, a, &reply.deferred), "it keeps what is deferred");
    cr_assert_eq(reply.deferred.op_count, 3);
    cr_assert_eq(reply.deferred.count, 1);
    cr_assert_eq(reply.deferred.items[0].op, 1);
    cr_assert_eq(reply.deferred.items[0].changes, 1);
    cr_assert_eq(reply.txn->responses[1]->response_range->header->raft_term, 0);
    cr_assert(deferred_move(&reply.deferred, a));
    complete(txn, &reply, &packed);
    const Etcdserverpb__RangeResponse *range = reply.txn->responses[1]->response_range;
    cr_assert_eq(range->count, MANY);
    cr_assert_eq(range->n_kvs, MANY);
    cr_assert_eq(range->kvs[0]->version, 2);
    cr_assert_null(machine_rig_value(&rig, key_of(1)));
}
