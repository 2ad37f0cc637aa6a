/* dictionary.h: the vocabulary of Kubernetes' API objects, as a zstd dictionary.
 *
 * Most of a small object is field names and defaults that occur only once in it, so it hardly
 * compresses on its own. As in Brotli (RFC 7932), the dictionary is built in and not trained on the
 * data: it cannot retain a deleted secret, and needs no replication, rotation or repair.
 *
 * Its bytes are part of the store's format, and must never change. A different dictionary needs a
 * new row format, and this one must remain for reading.
 *
 * Internal to storage/. Thread: any. */
#ifndef STORAGE_TREE_DICTIONARY_H
#define STORAGE_TREE_DICTIONARY_H

#include "base/slice.h"

/* The bytes are static. */
struct slice dictionary_bytes(void);

#endif
