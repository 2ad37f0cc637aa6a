#include "server/auth/password.h"

#include <crypt.h>
#include <openssl/crypto.h>
#include <stdio.h>

/* libcrypt's "$2a$" differs from etcd's for some bytes that are not UTF-8. Its "$2y$" is the same
 * algorithm without that difference. */
enum { AT_VERSION = 2, PREFIX_BYTES = 4 };

/* Allocates nothing, so that a shortage of memory cannot make a correct password look wrong. */
static bool run(const char *password, const char *setting, char ret_hash[PASSWORD_HASH_BYTES + 1])
{
    struct crypt_data data = { 0 };
    const char *hash = crypt_rn(password, setting, &data, sizeof data);
    bool ok = hash && strlen(hash) == PASSWORD_HASH_BYTES;
    if (ok)
        memcpy(ret_hash, hash, PASSWORD_HASH_BYTES + 1);
    OPENSSL_cleanse(&data, sizeof data);
    return ok;
}

bool password_hash(const char *password, uint32_t cost, const uint8_t salt[PASSWORD_SALT_BYTES],
                   char ret_hash[PASSWORD_HASH_BYTES + 1])
{
    char setting[CRYPT_GENSALT_OUTPUT_SIZE];
    bool ok = crypt_gensalt_rn("$2y$", cost, (const char *)salt, PASSWORD_SALT_BYTES, setting,
                               sizeof setting) &&
              run(password, setting, ret_hash);
    if (ok)
        ret_hash[AT_VERSION] = 'a';
    return ok;
}

void password_hash_dummy(uint32_t cost, char ret_hash[PASSWORD_HASH_BYTES + 1])
{
    int size = snprintf(ret_hash, PASSWORD_HASH_BYTES + 1, "$2a$%02u$", cost);
    memset(ret_hash + size, '.', PASSWORD_HASH_BYTES - (size_t)size);
    ret_hash[PASSWORD_HASH_BYTES] = '\0';
}

bool password_matches(const char *password, struct slice hash)
{
    char setting[PASSWORD_HASH_BYTES + 1] = { 0 };
    char found[PASSWORD_HASH_BYTES + 1];
    if (hash.size != PASSWORD_HASH_BYTES || memcmp(hash.data, "$2", AT_VERSION) != 0)
        return false;
    memcpy(setting, hash.data, PASSWORD_HASH_BYTES);
    setting[AT_VERSION] = 'y';
    return run(password, setting, found) &&
           CRYPTO_memcmp(found + PREFIX_BYTES, setting + PREFIX_BYTES,
                         PASSWORD_HASH_BYTES - PREFIX_BYTES) == 0;
}
