/* age_stream.h: the payload of an age file. Each 64 KiB chunk is encrypted and authenticated
 * together with its number and a last-chunk flag. Chunks can therefore be read independently, but
 * not modified, reordered, dropped or added.
 *
 * Owner:    the caller.
 * Thread:   one at a time. */
#ifndef BACKUP_FORMAT_AGE_STREAM_H
#define BACKUP_FORMAT_AGE_STREAM_H

#include "backup/format/age_header.h"

enum {
    AGE_CHUNK_BYTES = 65536,
    AGE_TAG_BYTES = 16, /* after each chunk */
    AGE_SEALED_CHUNK_BYTES = AGE_CHUNK_BYTES + AGE_TAG_BYTES,
};

struct age_stream;

struct age_chunk {
    uint64_t number; /* from 0 */
    bool is_last; /* only the last chunk may be short, and only an empty payload has an empty one */
};

/* Returns NULL if out of memory. */
struct age_stream *age_stream_open(const struct age_payload_key *key);
void age_stream_close(struct age_stream *stream); /* accepts NULL */

/* Writes plain.size + AGE_TAG_BYTES bytes to `to`, which must not overlap the input. */
enum age_err age_chunk_seal(struct age_stream *stream, struct age_chunk chunk, struct slice plain,
                            uint8_t *to) MUST_USE;

/* Writes sealed.size - AGE_TAG_BYTES bytes, which must not be used after an error. */
enum age_err age_chunk_open(struct age_stream *stream, struct age_chunk chunk, struct slice sealed,
                            uint8_t *to) MUST_USE;

/* Convert between plaintext and payload sizes. age_plain_size returns false for a size that no
 * payload can have. */
uint64_t age_sealed_size(uint64_t plain_bytes);
bool age_plain_size(uint64_t sealed_bytes, uint64_t *ret_plain_bytes) MUST_USE;

#endif
