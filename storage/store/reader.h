/* reader.h: ends an LMDB read transaction that runs concurrently with the writer.
 *
 * LMDB's readers and its writer communicate through plain loads and stores, so their order comes
 * from the processor and not from C11. On arm64:
 *   - A commit syncs its pages and the meta page, and then stores its transaction ID. A reader
 *     derives the meta page's address from that ID, and each page's address from its parent, and
 *     address dependencies keep those loads in order.
 *   - A reader stores the ID in its slot, without a barrier before its first read (x86 would need
 *     one too). The writer leaves that state's pages alone for two more commits in any case, each
 *     of which waits for the disk.
 *   - A reader ends by clearing its slot, after which the writer may overwrite its pages. Nothing
 *     in LMDB keeps that store after the reader's last loads, so these functions add a fence.
 *
 * Thread: the one that has read last, or one that has synchronized with it. */
#ifndef STORAGE_STORE_READER_H
#define STORAGE_STORE_READER_H

#include <lmdb.h>

void store_reader_reset(MDB_txn *txn); /* mdb_txn_reset */
void store_reader_abort(MDB_txn *txn); /* mdb_txn_abort */

#endif
