/* sealed_format.h: the layout of a sealed file.
 *
 * What the encryption holds, or the file itself when it is not encrypted, is a file of zstd: frames
 * of content between two frames that zstd skips, the head and the index.
 *
 * Head, little-endian:
 *   0 skippable frame, 0x184D2A50 (4) | 4 bytes after this field (4) | 8 checksum of the rest (8) |
 *   16 magic "HFSEALED" (8) | 24 format, 1 (4) | 28 header bytes (4) | 32 signer (32) |
 *   64 signature (64) | 128 header
 * Content: one frame of zstd for each SEALED_FRAME_BYTES; the last frame may have less.
 * Index:
 *   0 skippable frame (4) | 4 bytes after this field (4) | 8 for each frame of content: its bytes
 * in the file (4), its bytes of content (4), SHA-256 of the former (32) | then the end: SHA-256 of
 *   the head and the entries (32) | signature (64) | frames (4) | magic "HFIN" (4)
 * Without a signature, signer and signatures are zeros.
 *
 * An encrypted file is one of age (server/age). It has a copy of the head as a note, so that the
 * header can be read without a key. */
#ifndef SERVER_BACKUP_FORMAT_SEALED_FORMAT_H
#define SERVER_BACKUP_FORMAT_SEALED_FORMAT_H

#include "server/backup/format/sealed.h"

enum {
    SEALED_FRAME_BYTES = 1 << 20,
    SEALED_HEAD_BYTES = 128, /* without the header */
    SEALED_ENTRY_BYTES = 40,
    SEALED_INDEX_BEGIN_BYTES = 8,
    SEALED_INDEX_END_BYTES = 104,
    SEALED_FRAMES_MAX = (int)(SEALED_CONTENT_BYTES_MAX / SEALED_FRAME_BYTES),
};

#define SEALED_NOTE_TYPE "holdfast"

struct sealed_frame {
    uint32_t file_bytes;
    uint32_t content_bytes;
    uint8_t hash[SIGNATURE_HASH_BYTES];
};

/* Writes SEALED_HEAD_BYTES + header.size bytes. False: libcrypto failed. `key` may be NULL. */
bool sealed_head_encode(uint8_t *to, struct slice header, const struct signing_key *key) MUST_USE;

/* `bytes` begin with a head. *ret_header is a view of them; *ret_signer is zeros without one. */
enum sealed_err sealed_head_decode(struct slice bytes, struct slice *ret_header,
                                   struct signer *ret_signer) MUST_USE;

/* SEALED_E_SIGNER unless the signer is one of them, or there are none. */
enum sealed_err sealed_signer_check(const struct signer *signer, const struct signer *signers,
                                    size_t signer_count) MUST_USE;

size_t sealed_index_size(size_t frame_count);
bool sealed_index_encode(uint8_t *to, struct slice head, const struct sealed_frame *frames,
                         size_t frame_count, const struct signing_key *key) MUST_USE;

/* Reads how many frames there are from the last SEALED_INDEX_END_BYTES of the file. */
enum sealed_err sealed_index_end_decode(const uint8_t end[SEALED_INDEX_END_BYTES],
                                        size_t *ret_frame_count) MUST_USE;

/* `index` is all of it, for so many frames. */
enum sealed_err sealed_index_decode(struct slice index, struct slice head,
                                    const struct signer *signer, struct sealed_frame *ret_frames,
                                    size_t frame_count) MUST_USE;

#endif
