#include "storage/disk/cipher.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <threads.h>

#include "base/bytes.h"

enum { BLOCK_BYTES = 16, SALT_BYTES = 12, RANDOM_BYTES = 16, KEYS_CACHED = 64 };
enum { AT_KEY = 0, AT_NONCE = 1 };

struct cipher {
    struct io *io;
    EVP_CIPHER *gcm;
    EVP_CIPHER *block;
    struct cipher_keys keys;
    EVP_CIPHER_CTX *encrypting; /* holds the key derived from the nonce prefix */
    uint8_t nonce[CIPHER_NONCE_BYTES];
    uint8_t *ciphertext; /* output buffer of cipher_encrypt_parts */
    size_t ciphertext_capacity;
};

/* An OpenSSL context, and the inputs from which its current key was derived. */
struct context {
    EVP_CIPHER_CTX *evp;
    uint8_t key[CIPHER_KEY_BYTES]; /* the data key */
    uint8_t salt[SALT_BYTES];
};

/* Per-thread cache of derived keys. Deriving a key costs more than decrypting a short row, and each
 * flush uses a different key. */
struct cache {
    struct context blocks; /* for `derive`; keyed with the data key itself */
    struct context u64;
    struct context decrypting[KEYS_CACHED]; /* indexed by the salt */
};

static once_flag init_once = ONCE_FLAG_INIT;
static tss_t cache_key;

/* ---- keys ---- */

/* OpenSSL fails here and below only when out of memory, in which case the node aborts. */
static struct cache *cache_get(void)
{
    struct cache *cache = tss_get(cache_key);
    if (cache)
        return cache;
    cache = calloc(1, sizeof *cache);
    ASSERT(cache && tss_set(cache_key, cache) == thrd_success);
    return cache;
}

static void cache_free(void *value)
{
    struct cache *cache = value;
    EVP_CIPHER_CTX_free(cache->blocks.evp);
    EVP_CIPHER_CTX_free(cache->u64.evp);
    for (size_t i = 0; i < KEYS_CACHED; i++)
        EVP_CIPHER_CTX_free(cache->decrypting[i].evp);
    OPENSSL_cleanse(cache, sizeof *cache);
    free(cache);
}

static void cache_key_init(void)
{
    ASSERT(tss_create(&cache_key, cache_free) == thrd_success);
}

/* Returns true if the context already holds the key derived from `key` and `salt`. Otherwise the
 * caller must set it. */
static bool context_has(struct context *context, const uint8_t *key, const uint8_t *salt)
{
    if (context->evp && memcmp(context->key, key, CIPHER_KEY_BYTES) == 0 &&
        memcmp(context->salt, salt, SALT_BYTES) == 0)
        return true;
    context->evp = context->evp ? context->evp : EVP_CIPHER_CTX_new();
    ASSERT(context->evp);
    memcpy(context->key, key, CIPHER_KEY_BYTES);
    memcpy(context->salt, salt, SALT_BYTES);
    return false;
}

static void block_key_set(const struct cipher *c, struct context *context, const uint8_t *key)
{
    ASSERT(EVP_EncryptInit_ex2(context->evp, c->block, key, NULL, NULL) == 1);
    ASSERT(EVP_CIPHER_CTX_set_padding(context->evp, 0) == 1);
}

/* Derives the XAES-256-GCM key (C2SP): the CMAC of two short messages under the data key. */
static void derive(const struct cipher *c, const uint8_t *key, const uint8_t *salt,
                   uint8_t ret_key[CIPHER_KEY_BYTES])
{
    static const uint8_t no_salt[SALT_BYTES];
    struct context *context = &cache_get()->blocks;
    uint8_t mask[BLOCK_BYTES] = { 0 };
    uint8_t messages[2 * BLOCK_BYTES] = { 0, 1, 'X', 0, [BLOCK_BYTES] = 0, 2, 'X', 0 };
    int size;
    if (!context_has(context, key, no_salt))
        block_key_set(c, context, key);
    ASSERT(EVP_EncryptUpdate(context->evp, mask, &size, mask, sizeof mask) == 1);
    uint8_t carry = mask[0] >> 7;
    for (size_t i = 0; i < BLOCK_BYTES; i++)
        mask[i] = (uint8_t)(mask[i] << 1 | (i + 1 < BLOCK_BYTES ? mask[i + 1] >> 7 : 0));
    mask[BLOCK_BYTES - 1] ^= carry ? 0x87 : 0;
    for (size_t i = 0; i < 2; i++) {
        uint8_t *message = messages + i * BLOCK_BYTES;
        memcpy(message + BLOCK_BYTES - SALT_BYTES, salt, SALT_BYTES);
        for (size_t k = 0; k < BLOCK_BYTES; k++)
            message[k] ^= mask[k];
    }
    ASSERT(EVP_EncryptUpdate(context->evp, ret_key, &size, messages, sizeof messages) == 1);
}

/* ---- lifecycle ---- */

struct cipher *cipher_new(struct io *io, const struct cipher_keys *keys)
{
    ASSERT(keys->count > 0 && keys->count <= CIPHER_KEYS_MAX);
    call_once(&init_once, cache_key_init);
    struct cipher *c = calloc(1, sizeof *c);
    if (!c)
        return NULL;
    c->io = io;
    c->keys = *keys;
    c->gcm = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
    c->block = EVP_CIPHER_fetch(NULL, "AES-256-ECB", NULL);
    c->encrypting = EVP_CIPHER_CTX_new();
    if (!c->gcm || !c->block || !c->encrypting) {
        cipher_free(c);
        return NULL;
    }
    cipher_new_nonce(c);
    return c;
}

void cipher_free(struct cipher *c)
{
    if (!c)
        return;
    EVP_CIPHER_CTX_free(c->encrypting);
    EVP_CIPHER_free(c->gcm);
    EVP_CIPHER_free(c->block);
    free(c->ciphertext);
    OPENSSL_cleanse(c, sizeof *c);
    free(c);
}

/* ---- encryption ---- */

void cipher_new_nonce(struct cipher *c)
{
    uint8_t key[CIPHER_KEY_BYTES];
    for (size_t i = 0; i < RANDOM_BYTES; i += sizeof(uint64_t))
        put_le64(c->nonce + i, c->io->ops->random(c->io));
    put_be64(c->nonce + RANDOM_BYTES, 0);
    derive(c, c->keys.keys[c->keys.count - 1], c->nonce, key);
    ASSERT(EVP_EncryptInit_ex2(c->encrypting, c->gcm, key, NULL, NULL) == 1);
    OPENSSL_cleanse(key, sizeof key);
}

void cipher_encrypt(struct cipher *c, uint8_t *ciphertext, size_t size, struct slice aad)
{
    ASSERT(size <= CIPHER_PLAINTEXT_BYTES_MAX);
    ASSERT(aad.size > 0);
    EVP_CIPHER_CTX *context = c->encrypting;
    uint8_t *bytes = ciphertext + CIPHER_HEADER_BYTES;
    int done;
    ciphertext[AT_KEY] = (uint8_t)(c->keys.count - 1);
    memcpy(ciphertext + AT_NONCE, c->nonce, CIPHER_NONCE_BYTES);
    ASSERT(EVP_EncryptInit_ex2(context, NULL, NULL, c->nonce + SALT_BYTES, NULL) == 1);
    ASSERT(EVP_EncryptUpdate(context, NULL, &done, aad.data, (int)aad.size) == 1);
    ASSERT(EVP_EncryptUpdate(context, bytes, &done, bytes, (int)size) == 1);
    ASSERT(EVP_EncryptFinal_ex(context, bytes + size, &done) == 1);
    ASSERT(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, CIPHER_TAG_BYTES, bytes + size) ==
           1);
    put_be64(c->nonce + RANDOM_BYTES, get_be64(c->nonce + RANDOM_BYTES) + 1);
}

bool cipher_encrypt_parts(struct cipher *c, const struct slice *parts, size_t count,
                          struct slice aad, struct slice *ret_ciphertext)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += parts[i].size;
    if (size + CIPHER_BYTES > c->ciphertext_capacity) {
        free(c->ciphertext);
        c->ciphertext_capacity = 2 * (size + CIPHER_BYTES);
        c->ciphertext = malloc(c->ciphertext_capacity);
    }
    if (!c->ciphertext) {
        c->ciphertext_capacity = 0;
        return false;
    }
    uint8_t *to = c->ciphertext + CIPHER_HEADER_BYTES;
    for (size_t i = 0; i < count; i++) {
        if (parts[i].size > 0)
            memcpy(to, parts[i].data, parts[i].size);
        to += parts[i].size;
    }
    cipher_encrypt(c, c->ciphertext, size, aad);
    *ret_ciphertext = slice_of(c->ciphertext, size + CIPHER_BYTES);
    return true;
}

/* ---- decryption ---- */

static EVP_CIPHER_CTX *context_for_decrypt(const struct cipher *c, const uint8_t *key,
                                           const uint8_t *salt)
{
    struct context *context = &cache_get()->decrypting[salt[0] % KEYS_CACHED];
    uint8_t derived[CIPHER_KEY_BYTES];
    if (context_has(context, key, salt))
        return context->evp;
    derive(c, key, salt, derived);
    ASSERT(EVP_DecryptInit_ex2(context->evp, c->gcm, derived, NULL, NULL) == 1);
    OPENSSL_cleanse(derived, sizeof derived);
    return context->evp;
}

bool cipher_decrypt(const struct cipher *c, struct slice ciphertext, struct slice aad, uint8_t *to)
{
    if (ciphertext.size < CIPHER_BYTES ||
        ciphertext.size > CIPHER_PLAINTEXT_BYTES_MAX + (size_t)CIPHER_BYTES ||
        ciphertext.data[AT_KEY] >= c->keys.count)
        return false;
    size_t size = ciphertext.size - CIPHER_BYTES;
    const uint8_t *nonce = ciphertext.data + AT_NONCE;
    const uint8_t *bytes = ciphertext.data + CIPHER_HEADER_BYTES;
    uint8_t tag[CIPHER_TAG_BYTES]; /* OpenSSL wants a non-const pointer */
    int done;
    memcpy(tag, bytes + size, sizeof tag);
    EVP_CIPHER_CTX *context = context_for_decrypt(c, c->keys.keys[ciphertext.data[AT_KEY]], nonce);
    return EVP_DecryptInit_ex2(context, NULL, NULL, nonce + SALT_BYTES, NULL) == 1 &&
           EVP_DecryptUpdate(context, NULL, &done, aad.data, (int)aad.size) == 1 &&
           EVP_DecryptUpdate(context, to, &done, bytes, (int)size) == 1 &&
           EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, sizeof tag, tag) == 1 &&
           EVP_DecryptFinal_ex(context, to + size, &done) == 1;
}

/* ---- 64-bit values ---- */

/* Uses the first data key, which survives rotation, so encrypted values stay stable. */
static EVP_CIPHER_CTX *context_for_u64(const struct cipher *c)
{
    static const uint8_t salt[SALT_BYTES] = "numbers";
    struct context *context = &cache_get()->u64;
    uint8_t derived[CIPHER_KEY_BYTES];
    if (context_has(context, c->keys.keys[0], salt))
        return context->evp;
    derive(c, c->keys.keys[0], salt, derived);
    block_key_set(c, context, derived);
    OPENSSL_cleanse(derived, sizeof derived);
    return context->evp;
}

static uint32_t feistel(EVP_CIPHER_CTX *context, uint32_t round, uint32_t half, uint64_t tweak)
{
    uint8_t block[BLOCK_BYTES];
    int size;
    put_le32(block, round);
    put_le32(block + 4, half);
    put_le64(block + 8, tweak);
    ASSERT(EVP_EncryptUpdate(context, block, &size, block, sizeof block) == 1);
    return get_le32(block);
}

/* A 64-bit block cipher built from AES with four Feistel rounds (Luby and Rackoff, 1988). */
enum { ROUNDS = 4 };

uint64_t cipher_encrypt_u64(const struct cipher *c, uint64_t number, uint64_t tweak)
{
    EVP_CIPHER_CTX *context = context_for_u64(c);
    uint32_t left = (uint32_t)(number >> 32);
    uint32_t right = (uint32_t)number;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        uint32_t next = left ^ feistel(context, round, right, tweak);
        left = right;
        right = next;
    }
    return (uint64_t)left << 32 | right;
}

uint64_t cipher_decrypt_u64(const struct cipher *c, uint64_t encrypted, uint64_t tweak)
{
    EVP_CIPHER_CTX *context = context_for_u64(c);
    uint32_t left = (uint32_t)(encrypted >> 32);
    uint32_t right = (uint32_t)encrypted;
    for (uint32_t round = ROUNDS; round-- > 0;) {
        uint32_t before = right ^ feistel(context, round, left, tweak);
        right = left;
        left = before;
    }
    return (uint64_t)left << 32 | right;
}
