/* cipher.h: encrypts what a member writes to its disk.
 *
 * An encrypted piece: number of the data key (1) | nonce (24) | the bytes, as many as before | tag
 * (16). It is XAES-256-GCM (C2SP): the data key and the first 12 bytes of the nonce give a key for
 * AES-256-GCM, whose nonce are the other 12.
 *
 * No nonce may ever be used for two different contents. So 16 of its bytes are drawn from the
 * system, anew for each write of the journal and each flush of the store, and the last 8
 * count the pieces since. Nothing in it comes from an index, a revision or a write number: after a
 * crash these come again with other contents.
 *
 * Each piece is tied to its place, such as the key of its row, which is never empty. A piece in
 * another place does not verify.
 *
 * Owner:  the caller of cipher_new; the keys are copied.
 * Thread: one at a time encrypts; any number decrypt meanwhile.
 * Bounds: CIPHER_PIECE_BYTES_MAX. */
#ifndef STORAGE_DISK_CIPHER_H
#define STORAGE_DISK_CIPHER_H

#include "base/assert.h"
#include "base/io.h"

enum {
    CIPHER_KEY_BYTES = 32,
    CIPHER_KEYS_MAX = 64,
    CIPHER_NONCE_BYTES = 24,
    CIPHER_BEFORE_BYTES = 1 + CIPHER_NONCE_BYTES,
    CIPHER_AFTER_BYTES = 16,
    CIPHER_BYTES = CIPHER_BEFORE_BYTES + CIPHER_AFTER_BYTES, /* what a piece has more */
    CIPHER_PIECE_BYTES_MAX = 1 << 30,
};

/* The last key encrypts; the others decrypt what was written before it came. */
struct cipher_keys {
    uint32_t count;
    uint8_t keys[CIPHER_KEYS_MAX][CIPHER_KEY_BYTES];
};

struct cipher;

/* NULL: out of memory. */
struct cipher *cipher_new(struct io *io, const struct cipher_keys *keys);
void cipher_free(struct cipher *c); /* NULL is fine */

/* Draws the random part of the next nonces. Call it before each write that may be repeated with
 * other contents. */
void cipher_renew(struct cipher *c);

/* In place: the `size` bytes at piece + CIPHER_BEFORE_BYTES are replaced, and what belongs before
 * and behind them is added. */
void cipher_encrypt(struct cipher *c, uint8_t *piece, size_t size, struct slice place);

/* Copies the parts one after the other into a piece of the cipher's own memory, and encrypts them.
 * *ret_piece is valid until the next call. False: out of memory. */
bool cipher_encrypt_parts(struct cipher *c, const struct slice *parts, size_t count,
                          struct slice place, struct slice *ret_piece) MUST_USE;

/* Writes piece.size - CIPHER_BYTES bytes to `to`, which may be piece.data + CIPHER_BEFORE_BYTES.
 * False: this is not what was written to this place; `to` then contains nothing of use. */
bool cipher_decrypt(const struct cipher *c, struct slice piece, struct slice place, uint8_t *to)
    MUST_USE;

/* For a checksum of what is encrypted: as it is, it would let a thief test guesses. It becomes a
 * number of the same size, always the same for equal numbers at equal places. Any thread. */
uint64_t cipher_hide(const struct cipher *c, uint64_t number, uint64_t place);
uint64_t cipher_show(const struct cipher *c, uint64_t hidden, uint64_t place);

#endif
