/* convert.h: converts a store of format 9 (1.0.0-rc.2) to today's format.
 *
 *   1. Check that a second copy fits on the disk.
 *   2. Copy all rows to `db.converting`, beside the old file, and record the progress there.
 *   3. Rename that to `db`, and sync the directory. This is the point of no return.
 *
 * Until then, the old file is only read, so the previous version can still use it. After a crash,
 * step 2 resumes, or starts over if the old store has changed. The new store has the same state,
 * log and unpublished rows as the old one, so the journal continues it without any change.
 *
 * Thread: any; blocking. The store must not be open.
 * Errors: store_err. A failure deletes `db.converting`, and leaves the old store as it was, unless
 *         only the last sync has failed. STORE_E_CORRUPT means that the old store is damaged, and
 *         STORE_E_OLDER that it is older than format 9. */
#ifndef STORAGE_CONVERT_CONVERT_H
#define STORAGE_CONVERT_CONVERT_H

#include "storage/disk/layout.h"
#include "storage/store/store.h"

#define STORE_CONVERT_FILE LAYOUT_STORE_FILE ".converting"

struct store_convert_options {
    struct store_options store; /* as for store_open */
    uint64_t cache_bytes;       /* how much of the old file may stay in the page cache */
    uint64_t step_bytes;        /* of rows, between two records of the progress; 0: 32 MiB */
    /* Like file_system_free_bytes, which is the default. */
    int64_t (*free_bytes)(const char *path);
    /* Called before each step, with the share that is durable; may be nullptr. */
    void (*on_progress)(void *owner, uint32_t percent);
    void *owner;
};

/* Returns the format that this version writes. */
uint32_t store_format(void);

/* Returns the free space that converting a store needs, given its bytes in use, including those of
 * the log. */
uint64_t store_convert_bytes_needed(uint64_t in_use_bytes);

/* Call it when store_open has returned STORE_E_OLDER. */
enum store_err store_convert(const struct store_convert_options *options, struct error *error)
    MUST_USE;

/* Converts what an export needs of a copy of a store's file (storage/store/copy.h), which is not
 * changed. *ret_fd is a file without a name in the directory `temporary`, which the caller closes.
 * Fails with STORE_E_CORRUPT for an encrypted store too, and then sets *ret_is_encrypted. */
enum store_err store_convert_copy(struct io *io, const char *file, const char *temporary,
                                  int *ret_fd, bool *ret_is_encrypted) MUST_USE;

#endif
