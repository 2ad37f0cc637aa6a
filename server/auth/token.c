#include "server/auth/token.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/number.h"

enum { AT_KEY = 0, AT_PASSWORD = 8, AT_KEY_AGE = 16, AT_RANDOM = 20 };

static bool mac_make(const struct auth_token_key *key, struct slice bytes,
                     uint8_t mac[EVP_MAX_MD_SIZE])
{
    unsigned size;
    return HMAC(EVP_sha256(), key->secret, AUTH_SECRET_BYTES, bytes.data, bytes.size, mac, &size);
}

size_t token_sign(const struct token *token, const struct auth_token_key *key,
                  char text[TOKEN_TEXT_BYTES_MAX])
{
    static const char digits[] = "0123456789abcdef";
    uint8_t bytes[TOKEN_BYTES_MAX];
    uint8_t mac[EVP_MAX_MD_SIZE];
    size_t size = TOKEN_HEADER_BYTES + token->user.size;
    ASSERT(token->user.size > 0 && token->user.size <= AUTH_NAME_BYTES_MAX);
    put_be64(bytes + AT_KEY, key->id);
    put_be64(bytes + AT_PASSWORD, token->password_revision);
    put_be32(bytes + AT_KEY_AGE, token->key_age_s);
    put_be32(bytes + AT_RANDOM, token->random);
    memcpy(bytes + TOKEN_HEADER_BYTES, token->user.data, token->user.size);
    if (!mac_make(key, slice_of(bytes, size), mac))
        return 0;
    memcpy(bytes + size, mac, TOKEN_MAC_BYTES);
    size += TOKEN_MAC_BYTES;
    for (size_t i = 0; i < size; i++) {
        text[2 * i] = digits[bytes[i] >> 4];
        text[2 * i + 1] = digits[bytes[i] & 15];
    }
    return 2 * size;
}

uint64_t token_key_id(struct slice text)
{
    uint8_t id[sizeof(uint64_t)];
    bool has_id =
        text.size > 2 * (size_t)TOKEN_HEADER_BYTES && number_parse_hex(text.data, sizeof id, id);
    return has_id ? get_be64(id) : 0;
}

bool token_verify(struct slice text, const struct auth_token_key *keys, size_t key_count,
                  uint8_t bytes[TOKEN_BYTES_MAX], struct token *ret_token)
{
    size_t size = text.size / 2;
    uint8_t mac[EVP_MAX_MD_SIZE];
    if (text.size % 2 != 0 || size <= TOKEN_HEADER_BYTES + TOKEN_MAC_BYTES ||
        size > TOKEN_BYTES_MAX || !number_parse_hex(text.data, text.size / 2, bytes))
        return false;
    struct slice signed_bytes = slice_of(bytes, size - TOKEN_MAC_BYTES);
    *ret_token = (struct token){
        .key_id = get_be64(bytes + AT_KEY),
        .password_revision = get_be64(bytes + AT_PASSWORD),
        .key_age_s = get_be32(bytes + AT_KEY_AGE),
        .random = get_be32(bytes + AT_RANDOM),
        .user = slice_of(bytes + TOKEN_HEADER_BYTES, signed_bytes.size - TOKEN_HEADER_BYTES),
    };
    for (size_t i = 0; i < key_count; i++) {
        if (keys[i].id != 0 && keys[i].id == ret_token->key_id)
            return mac_make(&keys[i], signed_bytes, mac) &&
                   CRYPTO_memcmp(mac, bytes + signed_bytes.size, TOKEN_MAC_BYTES) == 0;
    }
    return false;
}
