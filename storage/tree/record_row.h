/* record_row.h: the record header with which rows of the key and rev trees start.
 *
 *   format (1: 2) | flags (1: tombstone, 2: lease) | number, value bytes,
 *   mod.main - create revision (modulo 2^64), version (varints) | lease (8, if any) | checksum (8)
 * `number` depends on the tree: sub in the key tree, and the key size in the rev tree.
 *
 * The encoding is canonical. It does not detect damage; each tree has its own checksum for that.
 *
 * Internal to storage/. Thread: any. */
#ifndef STORAGE_TREE_RECORD_ROW_H
#define STORAGE_TREE_RECORD_ROW_H

#include "base/assert.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

enum { RECORD_ROW_BYTES_MAX = 48 };

/* Returns the number of bytes written. */
size_t record_row_encode(const struct kv_record *record, uint32_t number,
                         uint8_t ret_bytes[RECORD_ROW_BYTES_MAX]);

/* Decodes the header at the start of `row`, and returns its size in *ret_size. The caller sets
 * record->mod.main from the row's key; key, value and sub are not touched. Returns STORE_E_VERSION
 * for an unknown format or flag, or STORE_E_CORRUPT if malformed, leaving the record undefined. */
enum store_err record_row_decode(struct slice row, struct kv_record *record, uint32_t *ret_number,
                                 size_t *ret_size) MUST_USE;

#endif
