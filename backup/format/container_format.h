/* container_format.h: the layout of a backup file (container.h).
 *
 * The plaintext is a zstd file: content frames between two skippable frames, the preamble and the
 * index. Fields are shown as offset, name and (size), and are little-endian.
 *
 * Preamble:
 *   0 skippable frame, 0x184D2A50 (4) | 4 bytes after this field (4) | 8 checksum of the rest (8) |
 *   16 magic "HFSEALED" (8) | 24 format, 3 (4) | 28 header bytes (4) | 32 signer (32) |
 *   64 signature (64) | 128 header
 * Content:
 *   one zstd frame per CONTAINER_FRAME_BYTES; the last may be shorter
 * Index:
 *   0 skippable frame (4) | 4 bytes after this field (4) | 8 one entry per content frame | trailer
 *   entry:   stored bytes (4) | content bytes (4) | SHA-256 of the stored bytes (32)
 *   trailer: SHA-256 of preamble and entries (32) | signature (64) | frames (4) | magic "HFIN" (4)
 * In an unsigned file, the signer and the signatures are zeros.
 *
 * An encrypted file is an age file (age_header.h) with a copy of the preamble in a custom stanza,
 * so that the header can be read without a key. The index is encrypted, so a signed file with
 * content has a second custom stanza, for readers that cannot decrypt. It comes last, and holds a
 * signature (64) of the whole file except itself and age's header MAC, which depends on it. */
#ifndef BACKUP_FORMAT_CONTAINER_FORMAT_H
#define BACKUP_FORMAT_CONTAINER_FORMAT_H

#include "backup/format/container.h"

enum {
    CONTAINER_FRAME_BYTES = 1 << 20,
    CONTAINER_PREAMBLE_BYTES = 128, /* without the header */
    CONTAINER_ENTRY_BYTES = 40,
    CONTAINER_INDEX_BEGIN_BYTES = 8,
    CONTAINER_INDEX_END_BYTES = 104,
    CONTAINER_FRAMES_MAX = (int)(CONTAINER_CONTENT_BYTES_MAX / CONTAINER_FRAME_BYTES),
};

#define CONTAINER_STANZA_TYPE           "holdfast"
#define CONTAINER_SIGNATURE_STANZA_TYPE "holdfast-signature"

struct container_frame {
    uint32_t file_bytes;
    uint32_t content_bytes;
    uint8_t hash[SIGNATURE_HASH_BYTES];
};

/* Writes CONTAINER_PREAMBLE_BYTES + header.size bytes. `key` may be NULL. Returns false if
 * libcrypto fails. */
bool container_preamble_encode(uint8_t *to, struct slice header, const struct signing_key *key)
    MUST_USE;

/* Decodes the preamble at the start of `bytes`. *ret_header points into `bytes`. *ret_signer is
 * zeros if the file is unsigned. */
enum container_err container_preamble_decode(struct slice bytes, struct slice *ret_header,
                                             struct signer *ret_signer) MUST_USE;

/* The same without verifying the header's signature, for a caller that goes on to
 * container_index_decode. The signature there covers the whole preamble. `format` is as in
 * struct container_keys. */
enum container_err container_preamble_parse(struct slice bytes, uint32_t format,
                                            struct slice *ret_header, struct signer *ret_signer)
    MUST_USE;

/* Returns CONTAINER_E_SIGNER unless `signers` is empty or includes `signer`. */
enum container_err container_signer_check(const struct signer *signer, const struct signer *signers,
                                          size_t signer_count) MUST_USE;

size_t container_index_size(size_t frame_count);
bool container_index_encode(uint8_t *to, struct slice preamble,
                            const struct container_frame *frames, size_t frame_count,
                            const struct signing_key *key) MUST_USE;

/* Reads the frame count from the last CONTAINER_INDEX_END_BYTES of the file. */
enum container_err container_index_end_decode(const uint8_t end[CONTAINER_INDEX_END_BYTES],
                                              size_t *ret_frame_count) MUST_USE;

/* `index` must be the complete index for frame_count frames. */
enum container_err container_index_decode(struct slice index, struct slice preamble,
                                          const struct signer *signer,
                                          struct container_frame *ret_frames, size_t frame_count)
    MUST_USE;

/* Hashes what the signature stanza of an encrypted file covers, whether or not it has one yet. */
enum container_err container_ciphertext_hash(struct slice file,
                                             uint8_t ret_hash[SIGNATURE_HASH_BYTES]) MUST_USE;

#endif
