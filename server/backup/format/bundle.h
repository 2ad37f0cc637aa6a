/* bundle.h: many segments in one file, since a bucket takes its time for each, and a million of
 * them make a list too long. Mostly it is the log of an hour.
 *
 * It is a tar archive of the segments as they were put. So each
 * segment is still encrypted and signed: `tar -x` gives them back. Readers take it for one large
 * segment.
 *
 * Owner:    the caller, in place; bundle_done frees it.
 * Bounds:   BUNDLE_ENTRY_BYTES_MAX, since readers hold all entries in memory. They reject a file
 *           that exceeds this or BUNDLE_FILE_BYTES_MAX.
 * Errors:   as in sealed.h. */
#ifndef SERVER_BACKUP_FORMAT_BUNDLE_H
#define SERVER_BACKUP_FORMAT_BUNDLE_H

#include "base/buffer.h"
#include "server/backup/format/segment.h"

enum {
    BUNDLE_ENTRY_BYTES_MAX = 16 << 20,
    BUNDLE_FILE_BYTES_MAX = 48 << 20, /* the entries, and the headers of thousands of segments */
};

struct bundle {
    struct segment all; /* what they are together */
    size_t count;
    struct buffer file;
};

/* Whether the segment continues those that are there, and there is room for it. */
bool bundle_takes(const struct bundle *bundle, const struct segment *segment);
/* `object` is the segment's file. False: no memory. */
bool bundle_add(struct bundle *bundle, const struct segment *segment, struct slice object) MUST_USE;
/* After the last one. */
bool bundle_end(struct bundle *bundle) MUST_USE;
void bundle_done(struct bundle *bundle); /* zeroed is fine */

/* Whether the file has exactly this object. */
bool bundle_has(struct slice file, struct slice object);

/* Reads what the segments say about themselves, which needs no key. */
enum sealed_err bundle_head(const struct backup_keys *keys, struct slice file,
                            struct segment *ret_all) MUST_USE;

/* Reads the entries of all segments. The caller frees *ret_entries. */
enum sealed_err bundle_unpack(const struct backup_keys *keys, struct slice file,
                              struct segment *ret_all, uint8_t **ret_entries, size_t *ret_size)
    MUST_USE;

/* The same for a damaged file: those before the first segment that is damaged. False: there are
 * none. */
bool bundle_salvage(const struct backup_keys *keys, struct slice file, struct segment *ret_all,
                    uint8_t **ret_entries, size_t *ret_size) MUST_USE;

#endif
