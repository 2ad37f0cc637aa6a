#include "server/services/lock_queue.h"

#include <criterion/criterion.h>

/* Every member applies the transaction, so it must not read the queue, whose length is
 * unbounded. */
Test(lock_queue, joining_accesses_only_its_own_key)
{
    ProtobufCBinaryData key = { .len = 1, .data = (uint8_t *)"k" };
    struct queue_txn txn;
    queue_txn_init(&txn, key, 0);
    queue_txn_put(&txn, key, 7);
    queue_txn_else_read(&txn);
    cr_assert_eq(txn.request.n_success, 1);
    cr_assert_eq(txn.request.success[0]->request_case,
                 ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT);
    cr_assert_eq(txn.request.n_failure, 1);
    cr_assert_eq(txn.request.failure[0]->request_case,
                 ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE);
    cr_assert_eq(txn.request.failure[0]->request_range->range_end.len, 0);
}
