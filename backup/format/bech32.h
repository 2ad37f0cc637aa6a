/* bech32.h: encodes a 32-byte key as Bech32 (BIP 173): a prefix that identifies the type
 * of key, a "1", the key, and a checksum that catches typos.
 *
 * Thread: any. Errors: false. */
#ifndef BACKUP_FORMAT_BECH32_H
#define BACKUP_FORMAT_BECH32_H

#include "base/assert.h"
#include "base/slice.h"

enum {
    BECH32_KEY_BYTES = 32,
    BECH32_CHARS = 59, /* after the prefix: "1", five bits per character, six of checksum */
    BECH32_TEXT_BYTES_MAX = 96,
};

/* Writes strlen(prefix) + BECH32_CHARS characters and a NUL, in upper case if `prefix` is. */
void bech32_format(const char *prefix, const uint8_t key[BECH32_KEY_BYTES], char *ret_text);

/* Accepts only what bech32_format would write, including case, checksum and padding bits. */
bool bech32_parse(const char *prefix, const char *text, uint8_t ret_key[BECH32_KEY_BYTES]) MUST_USE;

#endif
