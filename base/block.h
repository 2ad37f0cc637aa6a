/* block.h: a reference-counted byte array.
 *
 * Log entries live in blocks from the time they are proposed or received until they have been
 * persisted, sent and applied. The log window, the journal and the peer links each hold a
 * reference.
 * Thread:   references are taken and dropped only on the event loop. A job may read the bytes while
 *           the loop holds a reference on its behalf. */
#ifndef BASE_BLOCK_H
#define BASE_BLOCK_H

#include <stddef.h>
#include <stdint.h>

struct block {
    uint32_t refs;
    size_t capacity_bytes;
    uint8_t data[];
};

/* Returns a block with one reference, owned by the caller, or NULL if out of memory. */
struct block *block_new(size_t capacity_bytes);

struct block *block_ref(struct block *b);

/* Drops a reference, and frees the block if it was the last. Accepts NULL. */
void block_unref(struct block *b);

#endif
