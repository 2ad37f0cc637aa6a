/* name_batch.h: selects the smallest names of an unsorted sequence, in bounded memory.
 *
 * A directory of any size can be listed in order by reading it once per batch: each pass starts at
 * the `next` of the previous batch.
 *
 * Owner:    the caller (embedded); name_batch_done frees what it holds.
 * Thread:   one at a time.
 * Bounds:   bytes_max, which covers the names and the space to sort them.
 * Errors:   false if out of memory. */
#ifndef BACKUP_REPOSITORY_NAME_BATCH_H
#define BACKUP_REPOSITORY_NAME_BATCH_H

#include "base/buffer.h"

enum {
    NAME_BATCH_NAME_BYTES = 257, /* a file name, a slash and the NUL */
    NAME_BATCH_BYTES_MIN = 4096,
};

struct name_batch {
    const char **sorted; /* after name_batch_sort */
    size_t count;
    char next[NAME_BATCH_NAME_BYTES]; /* the smallest name that was left out; "": none was */
    /* Internal. */
    struct buffer text; /* each name with its NUL */
    size_t bytes_max;
};

/* A bytes_max below NAME_BATCH_BYTES_MIN is raised to that. */
struct name_batch name_batch_begin(size_t bytes_max);
void name_batch_done(struct name_batch *b);

/* `name` is not empty, and fits in NAME_BATCH_NAME_BYTES. */
bool name_batch_add(struct name_batch *b, const char *name) MUST_USE;
bool name_batch_sort(struct name_batch *b) MUST_USE;

/* How much of bytes_max is in use. */
size_t name_batch_bytes(const struct name_batch *b);

#endif
