/* hour.h: many segments in one file, since a bucket takes its time for each, and a million of them
 * make a list too long. Mostly it is the log of an hour.
 *
 * It is a tar archive of the segments as they were put. So each
 * segment is still encrypted and signed: `tar -x` gives them back. Readers take it for one large
 * segment.
 *
 * Owner:    the caller, in place; hour_done frees it.
 * Bounds:   HOUR_ENTRY_BYTES_MAX, since readers hold all entries in memory. They reject a file
 *           that exceeds this or HOUR_FILE_BYTES_MAX.
 * Errors:   as in sealed.h. */
#ifndef SERVER_BACKUP_HOUR_H
#define SERVER_BACKUP_HOUR_H

#include "base/buffer.h"
#include "server/backup/segment.h"

enum {
    HOUR_ENTRY_BYTES_MAX = 16 << 20,
    HOUR_FILE_BYTES_MAX = 48 << 20, /* the entries, and the headers of thousands of segments */
};

struct hour {
    struct segment all; /* what they are together */
    size_t count;
    struct buffer file;
};

/* Whether the segment continues those that are there, and there is room for it. */
bool hour_takes(const struct hour *hour, const struct segment *segment);
/* `object` is the segment's file. False: no memory. */
bool hour_add(struct hour *hour, const struct segment *segment, struct slice object)
    __attribute__((warn_unused_result));
/* After the last one. */
bool hour_end(struct hour *hour) __attribute__((warn_unused_result));
void hour_done(struct hour *hour); /* zeroed is fine */

/* Whether the file has exactly this object. */
bool hour_has(struct slice file, struct slice object);

/* Reads what the segments say about themselves, which needs no key. */
enum sealed_err hour_head(const struct backup_keys *keys, struct slice file,
                          struct segment *ret_all) __attribute__((warn_unused_result));

/* Reads the entries of all segments. The caller frees *ret_entries. */
enum sealed_err hour_unpack(const struct backup_keys *keys, struct slice file,
                            struct segment *ret_all, uint8_t **ret_entries, size_t *ret_size)
    __attribute__((warn_unused_result));

/* The same for a damaged file: those before the first segment that is damaged. False: there are
 * none. */
bool hour_salvage(const struct backup_keys *keys, struct slice file, struct segment *ret_all,
                  uint8_t **ret_entries, size_t *ret_size) __attribute__((warn_unused_result));

#endif
