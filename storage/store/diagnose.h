/* diagnose.h: decides whether a failure inside LMDB was caused by damage.
 *
 * LMDB returns the same errors for a damaged page as for a bug of its own, or of ours. A bug
 * strikes all members alike, and if they took it for damage, each would wait for the others to
 * repair it.
 *
 * Thread: the write job's, with no transaction open and outside store_fault_handler_enter. Blocks
 *         for as long as it takes to read the store. */
#ifndef STORAGE_STORE_DIAGNOSE_H
#define STORAGE_STORE_DIAGNOSE_H

#include "storage/store/store.h"

/* Call this after STORE_E_INTERNAL. Returns STORE_E_CORRUPT if a complete scrub finds damage, and
 * otherwise STORE_E_INTERNAL. */
enum store_err store_diagnose(struct store *s) MUST_USE;

#endif
