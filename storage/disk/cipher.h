/* cipher.h: encryption at rest.
 *
 * Ciphertext layout: data key number (1) | nonce (24) | encrypted bytes | tag (16). The cipher is
 * XAES-256-GCM (C2SP): an AES-256-GCM key is derived from the data key and the first 12 bytes of
 * the nonce, and the other 12 bytes are the GCM nonce.
 *
 * A nonce must never be reused for different plaintext. Its first 16 bytes are therefore random,
 * drawn for each journal write and each flush, and the last 8 are a counter. No part of it derives
 * from an index, revision or write number, because those can recur with different data after a
 * crash.
 *
 * Each ciphertext is bound to its location, such as its row key, through the associated data
 * (`aad`), which must not be empty. A ciphertext that has been moved fails authentication.
 *
 * Owner:  the caller of cipher_new; the keys are copied.
 * Thread: one thread encrypts at a time; any number may decrypt concurrently.
 * Bounds: CIPHER_PLAINTEXT_BYTES_MAX. */
#ifndef STORAGE_DISK_CIPHER_H
#define STORAGE_DISK_CIPHER_H

#include "base/assert.h"
#include "base/io.h"

enum {
    CIPHER_KEY_BYTES = 32,
    CIPHER_KEYS_MAX = 64,
    CIPHER_NONCE_BYTES = 24,
    CIPHER_HEADER_BYTES = 1 + CIPHER_NONCE_BYTES,
    CIPHER_TAG_BYTES = 16,
    CIPHER_BYTES = CIPHER_HEADER_BYTES + CIPHER_TAG_BYTES, /* header plus tag */
    CIPHER_PLAINTEXT_BYTES_MAX = 1 << 30,
};

/* The last key encrypts. Earlier keys only decrypt older data. */
struct cipher_keys {
    uint32_t count;
    uint8_t keys[CIPHER_KEYS_MAX][CIPHER_KEY_BYTES];
};

struct cipher;

/* Returns NULL if out of memory. */
struct cipher *cipher_new(struct io *io, const struct cipher_keys *keys);
void cipher_free(struct cipher *c); /* accepts NULL */

/* Draws a new random nonce prefix. Call this before each write that may be repeated with different
 * contents. */
void cipher_new_nonce(struct cipher *c);

/* Encrypts in place the `size` bytes at ciphertext + CIPHER_HEADER_BYTES, and fills in the header
 * before them and the tag after them. */
void cipher_encrypt(struct cipher *c, uint8_t *ciphertext, size_t size, struct slice aad);

/* Concatenates the parts in an internal buffer and encrypts them. *ret_ciphertext is valid until
 * the next call. Returns false if out of memory. */
bool cipher_encrypt_parts(struct cipher *c, const struct slice *parts, size_t count,
                          struct slice aad, struct slice *ret_ciphertext) MUST_USE;

/* Writes ciphertext.size - CIPHER_BYTES bytes to `to`, which may be ciphertext.data +
 * CIPHER_HEADER_BYTES. Returns false if authentication fails, leaving `to` undefined. */
bool cipher_decrypt(const struct cipher *c, struct slice ciphertext, struct slice aad, uint8_t *to)
    MUST_USE;

/* Encrypt or decrypt a 64-bit value deterministically, with `tweak` as its location. Used for
 * checksums of plaintext, which would otherwise let an attacker test guesses. Thread-safe. */
uint64_t cipher_encrypt_u64(const struct cipher *c, uint64_t number, uint64_t tweak);
uint64_t cipher_decrypt_u64(const struct cipher *c, uint64_t encrypted, uint64_t tweak);

#endif
