#include "server/auth/password.h"

#include <crypt.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/base64.h"

/* libcrypt's "$2a$" differs from etcd's for some bytes that are not UTF-8. Its "$2y$" is the same
 * algorithm without that difference. */
enum { AT_VERSION = 2, PREFIX_BYTES = 4, SALT_TEXT_BYTES = 22 };

static const char digits[] = "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/* Allocates nothing, so that a shortage of memory cannot make a correct password look wrong. */
static bool run(const char *password, const char *setting, char ret_hash[PASSWORD_HASH_BYTES + 1])
{
    struct crypt_data data = { 0 };
    const char *hash = crypt_r(password, setting, &data); /* on failure, NULL or a short text */
    bool ok = hash && strlen(hash) == PASSWORD_HASH_BYTES;
    if (ok)
        memcpy(ret_hash, hash, PASSWORD_HASH_BYTES + 1);
    OPENSSL_cleanse(&data, sizeof data);
    return ok;
}

bool password_hash(const char *password, uint32_t cost, const uint8_t salt[PASSWORD_SALT_BYTES],
                   char ret_hash[PASSWORD_HASH_BYTES + 1])
{
    if (cost < PASSWORD_COST_MIN || cost > PASSWORD_COST_MAX)
        return false;
    char setting[PASSWORD_HASH_BYTES + 1] = { 0 };
    struct buffer out = buffer_text(setting, sizeof setting); /* musl has no crypt_gensalt */
    buffer_add_format(&out, "$2y$%02u$", cost);
    base64_add(&out, slice_of(salt, PASSWORD_SALT_BYTES), BASE64_BCRYPT);
    bool ok = run(password, setting, ret_hash);
    if (ok)
        ret_hash[AT_VERSION] = 'a';
    return ok;
}

bool password_hash_import(const char *base64, char ret_hash[PASSWORD_HASH_BYTES + 1])
{
    constexpr size_t AT_SALT = sizeof "$2a$10$" - 1;
    size_t size;
    if (strlen(base64) != BASE64_BYTES(PASSWORD_HASH_BYTES) ||
        !base64_decode(slice_of_text(base64), BASE64_STANDARD, (uint8_t *)ret_hash, &size) ||
        size != PASSWORD_HASH_BYTES)
        return false;
    ret_hash[PASSWORD_HASH_BYTES] = '\0';
    const char *cost = ret_hash + PREFIX_BYTES;
    bool has_prefix = memcmp(ret_hash, "$2", AT_VERSION) == 0 &&
                      strspn(ret_hash + AT_VERSION, "aby") == 1 && cost[-1] == '$' &&
                      strspn(cost, "0123456789") == 2 && cost[2] == '$';
    unsigned long rounds_log = has_prefix ? strtoul(cost, nullptr, 10) : 0;
    /* The salt's last digit has only two bits. libcrypt clears the others, so nothing would match.
     */
    return rounds_log >= PASSWORD_COST_MIN && rounds_log <= PASSWORD_IMPORTED_COST_MAX &&
           strspn(ret_hash + AT_SALT, digits) == PASSWORD_HASH_BYTES - AT_SALT &&
           strchr(".Oeu", ret_hash[AT_SALT + SALT_TEXT_BYTES - 1]) != nullptr;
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
