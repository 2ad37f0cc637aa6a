/* bech32.h: a key of 32 bytes as text: a word that says what it is, a 1, the key, and a checksum
 * that finds typing errors (BIP 173).
 *
 * Thread: any. Errors: false. */
#ifndef SERVER_BACKUP_FORMAT_BECH32_H
#define SERVER_BACKUP_FORMAT_BECH32_H

#include "base/assert.h"
#include "base/slice.h"

enum {
    BECH32_KEY_BYTES = 32,
    BECH32_LETTERS = 59, /* behind the word: the 1, five bits a letter, six letters of checksum */
    BECH32_TEXT_BYTES_MAX = 96,
};

/* Writes strlen(word) + BECH32_LETTERS and a NUL. A word in upper case makes the whole text so. */
void bech32_format(const char *word, const uint8_t key[BECH32_KEY_BYTES], char *ret_text);

/* Whatever differs from what bech32_format writes is wrong: letters, case, checksum, spare bits. */
bool bech32_parse(const char *word, const char *text, uint8_t ret_key[BECH32_KEY_BYTES]) MUST_USE;

#endif
