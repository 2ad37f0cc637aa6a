/* bundle.h: a segment bundle, which packs about an hour of segments into one file. Object stores
 * have a high cost per request, and a million segments would take too long to list.
 *
 * A bundle is a tar archive of the unmodified segments, so each remains encrypted and signed, and
 * `tar -x` extracts them. Readers treat it as one large segment.
 *
 * Owner:    the caller (embedded); bundle_done frees it.
 * Bounds:   BUNDLE_ENTRY_BYTES_MAX, since readers hold all entries in memory. They reject a file
 *           that exceeds this or BUNDLE_FILE_BYTES_MAX.
 * Errors:   as in container.h. */
#ifndef BACKUP_FORMAT_BUNDLE_H
#define BACKUP_FORMAT_BUNDLE_H

#include "backup/format/segment.h"
#include "base/buffer.h"

enum {
    BUNDLE_ENTRY_BYTES_MAX = 16 << 20,
    BUNDLE_FILE_BYTES_MAX = 48 << 20, /* the entries, and the headers of thousands of segments */
};

struct bundle {
    struct segment all; /* the combined header */
    size_t count;
    struct buffer file;
};

/* Whether the segment continues the bundle and fits in it. */
bool bundle_fits(const struct bundle *bundle, const struct segment *segment);
/* `object` is the segment as stored. Returns false if out of memory. */
bool bundle_add(struct bundle *bundle, const struct segment *segment, struct slice object) MUST_USE;
/* Call after adding the last segment. */
bool bundle_end(struct bundle *bundle) MUST_USE;
void bundle_done(struct bundle *bundle); /* accepts a zeroed bundle */

/* Whether the bundle contains this object, byte for byte. */
bool bundle_has(struct slice file, struct slice object);

/* Reads only the segment headers, which needs no decryption key. */
enum container_err bundle_peek(const struct backup_keys *keys, struct slice file,
                               struct segment *ret_all) MUST_USE;

/* Applies container_authenticate to each segment of a bundle that bundle_peek has accepted. */
enum container_err bundle_authenticate(struct slice file) MUST_USE;

/* Reads the entries of all segments. The caller frees *ret_entries. */
enum container_err bundle_unpack(const struct backup_keys *keys, struct slice file,
                                 struct segment *ret_all, uint8_t **ret_entries, size_t *ret_size)
    MUST_USE;

/* Reads the entries that precede the first damaged segment. Returns false if there are none. */
bool bundle_salvage(const struct backup_keys *keys, struct slice file, struct segment *ret_all,
                    uint8_t **ret_entries, size_t *ret_size) MUST_USE;

#endif
