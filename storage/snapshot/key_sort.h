/* key_sort.h: an external merge sort that puts a snapshot's records, without their values, in the
 * order of the key tree: by key, and then newest first.
 *
 * Sorted runs go to a temporary file, which is unlinked before it holds anything, so no crash can
 * leave its contents behind. Its blocks have checksums, and are encrypted if the store is. The
 * merge returns their space to the file system as it reads them, if that can punch holes.
 *
 * Owner:    the caller. The options are borrowed until the sort is freed.
 * Thread:   one job at a time; blocking.
 * Bounds:   memory_bytes, or a few keys if that is more. Runs that are too many for that are merged
 *           in several passes. The file takes about 30 bytes per record, plus the keys.
 * Errors:   STORE_E_NOMEM, _NOSPACE, or _IO, which includes damage to the file. All are final. */
#ifndef STORAGE_SNAPSHOT_KEY_SORT_H
#define STORAGE_SNAPSHOT_KEY_SORT_H

#include "storage/disk/cipher.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

#define KEY_SORT_FILE "keys.tmp"

struct key_sort;

struct key_sort_options {
    const char *dir;       /* a path */
    struct cipher *cipher; /* NULL: no encryption */
    uint64_t memory_bytes;
};

/* Returns NULL if out of memory. */
struct key_sort *key_sort_new(const struct key_sort_options *options);
void key_sort_free(struct key_sort *s); /* accepts NULL */

/* Copies the record. Not allowed after the first step. */
enum store_err key_sort_add(struct key_sort *s, const struct kv_record *record) MUST_USE;

enum key_sort_step {
    KEY_SORT_NEXT,  /* this is the next record in order */
    KEY_SORT_MOVED, /* a preliminary pass has moved this record, which will be returned later */
    KEY_SORT_END,
};

/* Merges one record, whose key is valid until the next step. */
enum store_err key_sort_step(struct key_sort *s, enum key_sort_step *ret_step,
                             struct kv_record *ret_record) MUST_USE;

#endif
