/* record_row.h: the numbers of a record as rows of the key tree and of the rev tree begin.
 *
 *   format (1: 2) | flags (1: tombstone, 2: lease) | number, value bytes,
 *   mod.main - create revision (modulo 2^64), version (varints) | lease (8, if any) | sum (8)
 *   The number is the tree's own: sub in the key tree, the key's bytes in the rev tree.
 *
 * A record has exactly one encoding. Nothing here says that bytes are whole: each tree
 * has a checksum for that. Internal to storage/. Thread: any.
 */
#ifndef STORAGE_TREE_RECORD_ROW_H
#define STORAGE_TREE_RECORD_ROW_H

#include "base/assert.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

enum { RECORD_ROW_BYTES_MAX = 48 };

/* Returns the number of bytes written. */
size_t record_row_encode(const struct kv_record *record, uint32_t number,
                         uint8_t ret_bytes[RECORD_ROW_BYTES_MAX]);

/* Decodes from the beginning of `row`; *ret_size is where the tree's own part begins. The caller
 * sets record->mod.main, which rows have in their keys; key, value and sub are not touched.
 * STORE_E_VERSION at an unknown format or flag, STORE_E_CORRUPT when malformed; the record's
 * contents are then undefined. */
enum store_err record_row_decode(struct slice row, struct kv_record *record, uint32_t *ret_number,
                                 size_t *ret_size) MUST_USE;

#endif
