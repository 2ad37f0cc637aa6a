/* bundle.h: a segment bundle, which packs consecutive segments into one file, because object
 * stores have a high cost per request.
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
    size_t count;       /* of files added */
    struct buffer file;
};

/* Whether the segment continues the bundle and fits in it. */
bool bundle_fits(const struct bundle *bundle, const struct segment *segment);
/* `object` is the segment as stored. Returns false if out of memory. */
bool bundle_add(struct bundle *bundle, const struct segment *segment, struct slice object) MUST_USE;
/* Likewise, for all segments of another bundle. */
bool bundle_add_all(struct bundle *bundle, const struct segment *all, struct slice file) MUST_USE;
/* Call after adding the last segment. */
bool bundle_end(struct bundle *bundle) MUST_USE;
void bundle_done(struct bundle *bundle); /* accepts a zeroed bundle */

/* Takes the next segment, and the index in its name, which is not authenticated. Returns false at
 * the end, or at damage. */
bool bundle_next(struct slice *rest, uint64_t *ret_first_index, struct slice *ret_part);

/* Returns the rest of a bundle, from the segment that should hold an entry. */
struct slice bundle_seek(struct slice file, uint64_t index);

/* Whether the bundle contains every segment of another one, byte for byte. */
bool bundle_has_all(struct slice file, struct slice inner);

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
