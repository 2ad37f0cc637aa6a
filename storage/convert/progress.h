/* progress.h: where a conversion resumes, in a row of the new store's `meta` tree.
 *
 *   LMDB key: "conversion"
 *   offset size
 *        0    8  checksum of all that follows, seeded with the old store's fingerprint
 *        8    4  phase
 *       12    8  rows
 *       20    -  next
 *
 * Little-endian. Thread: that of the transaction. Internal to storage/convert. Errors: store_err.
 */
#ifndef STORAGE_CONVERT_PROGRESS_H
#define STORAGE_CONVERT_PROGRESS_H

#include "base/buffer.h"
#include "storage/store/write.h"

struct convert_progress {
    uint32_t phase;
    uint64_t rows;      /* that the phase has passed */
    struct buffer next; /* the key at which it continues; empty: its first. Growable */
};

enum store_err convert_progress_put(struct store_writer *w, uint64_t fingerprint,
                                    const struct convert_progress *progress) MUST_USE;

/* Returns STORE_E_GONE unless there is an intact row for this fingerprint. */
enum store_err convert_progress_get(struct store_writer *w, uint64_t fingerprint,
                                    struct convert_progress *progress) MUST_USE;

enum store_err convert_progress_remove(struct store_writer *w) MUST_USE;

#endif
