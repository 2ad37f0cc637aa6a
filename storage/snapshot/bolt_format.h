/* bolt_format.h: the page format of bbolt, in which etcd stores its state (go.etcd.io/bbolt, format
 * version 2). Little-endian.
 *
 * A page's number is its position in the file. An oversized page continues in overflow pages that
 * directly follow it. Every page starts with:
 *   offset size
 *        0    8  page number
 *        8    2  kind (enum bolt_page_kind)
 *       10    2  number of elements
 *       12    4  number of overflow pages
 * Pages 0 and 1 are meta pages, and the one with the higher transaction number is current:
 *       16    4  magic
 *       20    4  version, 2
 *       24    4  page size
 *       28    4  flags, 0
 *       32    8  page of the root bucket
 *       40    8  sequence of the root bucket
 *       48    8  page of the free list; BOLT_NO_FREELIST: none was written
 *       56    8  number of pages; the rest of the file is free
 *       64    8  transaction
 *       72    8  64-bit FNV-1a of [16, 72)
 * A leaf has 16-byte elements, then their keys and values. Offsets are relative to the element:
 *        0    4  flags; 1: the value is a bucket
 *        4    4  offset of the key, which the value follows
 *        8    4  key bytes
 *       12    4  value bytes
 * A branch element:
 *        0    4  offset of the key, a lower bound for the child's keys
 *        4    4  key bytes
 *        8    8  page of the child
 * A bucket's value is {root page (8), sequence (8)}. If the root page is 0, the bucket is a single
 * leaf that follows inline. */
#ifndef STORAGE_SNAPSHOT_BOLT_FORMAT_H
#define STORAGE_SNAPSHOT_BOLT_FORMAT_H

#include "base/slice.h"

enum bolt_page_kind {
    BOLT_BRANCH = 0x01,
    BOLT_LEAF = 0x02,
    BOLT_META = 0x04,
    BOLT_FREELIST = 0x10,
};

enum {
    BOLT_AT_ID = 0,
    BOLT_AT_KIND = 8,
    BOLT_AT_COUNT = 10,
    BOLT_AT_OVERFLOW = 12,
    BOLT_PAGE_HEADER_BYTES = 16,

    BOLT_AT_MAGIC = 16,
    BOLT_AT_VERSION = 20,
    BOLT_AT_PAGE_BYTES = 24,
    BOLT_AT_ROOT = 32,
    BOLT_AT_FREELIST = 48,
    BOLT_AT_PAGE_COUNT = 56,
    BOLT_AT_TRANSACTION = 64,
    BOLT_AT_SUM = 72,
    BOLT_META_BYTES = 80,

    BOLT_ELEMENT_BYTES = 16, /* in both leaves and branches */
    BOLT_ELEMENT_IS_BUCKET = 1,
    BOLT_BUCKET_BYTES = 16,

    BOLT_VERSION = 2,
};
#define BOLT_MAGIC       0xED0CDAEDu
#define BOLT_NO_FREELIST UINT64_MAX

/* Returns the checksum of a meta page. */
static inline uint64_t bolt_meta_checksum(const uint8_t *page)
{
    uint64_t hash = 0xcbf29ce484222325u;
    for (size_t i = BOLT_AT_MAGIC; i < BOLT_AT_SUM; i++)
        hash = (hash ^ page[i]) * 0x100000001b3u;
    return hash;
}

#endif
