/* age_stream.h: the payload of an age file: chunks of 64 KiB, each encrypted and authenticated with
 * its number, and with whether it is the last. So no chunk can be changed, moved, dropped or added,
 * and each can be read alone.
 *
 * Owner:    the caller. Thread: one at a time. */
#ifndef SERVER_BACKUP_FORMAT_AGE_STREAM_H
#define SERVER_BACKUP_FORMAT_AGE_STREAM_H

#include "server/backup/format/age_header.h"

enum {
    AGE_CHUNK_BYTES = 65536,
    AGE_TAG_BYTES = 16, /* behind each chunk */
    AGE_SEALED_CHUNK_BYTES = AGE_CHUNK_BYTES + AGE_TAG_BYTES,
};

struct age_stream;

struct age_chunk {
    uint64_t number; /* from 0 on */
    bool is_last;    /* only the last may have less than AGE_CHUNK_BYTES, and only in an empty
                      * payload none */
};

/* NULL: out of memory. */
struct age_stream *age_stream_open(const struct age_payload_key *key);
void age_stream_close(struct age_stream *stream); /* NULL is fine */

/* Writes plain.size + AGE_TAG_BYTES. `to` is other memory. */
enum age_err age_chunk_seal(struct age_stream *stream, struct age_chunk chunk, struct slice plain,
                            uint8_t *to) MUST_USE;

/* Writes sealed.size - AGE_TAG_BYTES. After an error they are worthless. */
enum age_err age_chunk_open(struct age_stream *stream, struct age_chunk chunk, struct slice sealed,
                            uint8_t *to) MUST_USE;

/* The size of a payload with so many bytes, and the other way round. False: no payload has this
 * size. */
uint64_t age_sealed_size(uint64_t plain_bytes);
bool age_plain_size(uint64_t sealed_bytes, uint64_t *ret_plain_bytes) MUST_USE;

#endif
