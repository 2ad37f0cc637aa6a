#include "state/keyspace/cost.h"

#include "state/keyspace/compare.h"

static void add_put(struct keyspace_cost *cost, const Etcdserverpb__PutRequest *r)
{
    cost->copies += r->ignore_value != 0;
    cost->values += r->ignore_value || r->prev_kv;
    cost->leases += r->lease != 0;
}

static void add_delete(struct keyspace_cost *cost, const Etcdserverpb__DeleteRangeRequest *r)
{
    cost->ranges += r->range_end.len > 0;
    cost->values += r->prev_kv != 0;
}

static void add_txn(struct keyspace_cost *cost, const Etcdserverpb__TxnRequest *r);

static void add_ops(struct keyspace_cost *cost, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            add_put(cost, op->request_put);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            add_delete(cost, op->request_delete_range);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            add_txn(cost, op->request_txn);
        else
            cost->values++; /* apply leaves a long range to a job (deferred.h) */
    }
}

static void add_txn(struct keyspace_cost *cost, const Etcdserverpb__TxnRequest *r)
{
    cost->operations += (uint32_t)(r->n_compare + r->n_success + r->n_failure);
    for (size_t i = 0; i < r->n_compare; i++) {
        cost->ranges += r->compare[i]->range_end.len > 0;
        cost->values += compare_is_on_value(r->compare[i]);
    }
    add_ops(cost, r->success, r->n_success);
    add_ops(cost, r->failure, r->n_failure);
}

struct keyspace_cost keyspace_request_cost(const ProtobufCMessage *request)
{
    struct keyspace_cost cost = { 0 };
    if (request->descriptor == &etcdserverpb__put_request__descriptor)
        add_put(&cost, (const Etcdserverpb__PutRequest *)request);
    else if (request->descriptor == &etcdserverpb__delete_range_request__descriptor)
        add_delete(&cost, (const Etcdserverpb__DeleteRangeRequest *)request);
    else if (request->descriptor == &etcdserverpb__txn_request__descriptor)
        add_txn(&cost, (const Etcdserverpb__TxnRequest *)request);
    /* A key is deleted only once, so all revocations together delete no more than the store has. */
    else if (request->descriptor == &holdfastpb__lease_revoke__descriptor)
        cost.leases = (uint32_t)((const Holdfastpb__LeaseRevoke *)request)->n_ids;
    return cost;
}

struct keyspace_cost keyspace_command_cost(const Holdfastpb__Command *command)
{
    /* The members of the command's union are pointers to messages. */
    return keyspace_request_cost(&command->put->base);
}
