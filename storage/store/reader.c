#include "storage/store/reader.h"

#include <stdatomic.h>

static void reads_complete(void)
{
#ifndef __SANITIZE_THREAD__ /* gcc's ThreadSanitizer rejects fences */
    atomic_thread_fence(memory_order_release);
#endif
}

void store_reader_reset(MDB_txn *txn)
{
    reads_complete();
    mdb_txn_reset(txn);
}

void store_reader_abort(MDB_txn *txn)
{
    reads_complete();
    mdb_txn_abort(txn);
}
