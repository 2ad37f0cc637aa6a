#include "backup/repository/sigv4.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <time.h>

#include "base/buffer.h"
#include "base/clock.h"

#define ALGORITHM "AWS4-HMAC-SHA256"

enum { HASH_BYTES = 32, SCOPE_BYTES = 256, NAMES_BYTES = 512 };

struct sigv4_time sigv4_now(void)
{
    struct sigv4_time now = { "" };
    struct tm utc = { 0 };
    const time_t seconds = (time_t)(clock_read_ns(CLOCK_REALTIME) / 1000000000);
    IGNORE(gmtime_r(&seconds, &utc) == NULL, "the year has four digits");
    IGNORE(strftime(now.text, sizeof now.text, "%Y%m%dT%H%M%SZ", &utc) == 0,
           "the date always fits");
    return now;
}

static void hex_write(const uint8_t hash[HASH_BYTES], char to[SIGV4_HASH_BYTES])
{
    struct buffer text = buffer_text(to, SIGV4_HASH_BYTES);
    buffer_add_hex(&text, slice_of(hash, HASH_BYTES));
}

bool sigv4_hash(struct slice bytes, char ret_hash[SIGV4_HASH_BYTES])
{
    uint8_t hash[HASH_BYTES];
    if (EVP_Digest(bytes.data, bytes.size, hash, NULL, EVP_sha256(), NULL) != 1)
        return false;
    hex_write(hash, ret_hash);
    return true;
}

/* Writes the list of signed headers: "host;x-amz-date". */
static void names_write(const struct sigv4_request *request, char to[NAMES_BYTES])
{
    struct buffer names = buffer_text(to, NAMES_BYTES);
    for (size_t i = 0; i < request->header_count; i++) {
        buffer_add_text(&names, i > 0 ? ";" : "");
        buffer_add(&names, slice_of(request->headers[i], strcspn(request->headers[i], ":")));
    }
    ASSERT(!names.has_overflowed);
}

static bool text_add(EVP_MD_CTX *context, const char *text)
{
    return EVP_DigestUpdate(context, text, strlen(text)) == 1;
}

static bool line_add(EVP_MD_CTX *context, const char *text)
{
    return text_add(context, text) && text_add(context, "\n");
}

/* Hashes the canonical request, which is everything that the signature covers. */
static bool request_hash(const struct sigv4_request *request, const char *names,
                         char ret_hash[SIGV4_HASH_BYTES])
{
    uint8_t hash[HASH_BYTES];
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool ok = context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1 &&
              line_add(context, request->method) && line_add(context, request->path) &&
              line_add(context, request->query);
    for (size_t i = 0; i < request->header_count && ok; i++)
        ok = line_add(context, request->headers[i]);
    ok = ok && line_add(context, "") && line_add(context, names) &&
         text_add(context, request->body_hash) && EVP_DigestFinal_ex(context, hash, NULL) == 1;
    EVP_MD_CTX_free(context);
    if (ok)
        hex_write(hash, ret_hash);
    return ok;
}

static bool hmac(uint8_t key[HASH_BYTES], size_t key_bytes, struct slice text)
{
    return HMAC(EVP_sha256(), key, (int)key_bytes, text.data, text.size, key, NULL) != NULL;
}

/* Derives the signing key for the date, region and service from the secret. */
static bool key_derive(const struct sigv4_signer *signer, uint8_t ret_key[HASH_BYTES])
{
    char secret[256];
    int size = snprintf(secret, sizeof secret, "AWS4%s", signer->secret);
    if (size >= (int)sizeof secret)
        return false;
    bool ok =
        HMAC(EVP_sha256(), secret, size, (const uint8_t *)signer->time, 8, ret_key, NULL) != NULL;
    explicit_bzero(secret, sizeof secret);
    return ok && hmac(ret_key, HASH_BYTES, slice_of_text(signer->region)) &&
           hmac(ret_key, HASH_BYTES, slice_of_text(signer->service)) &&
           hmac(ret_key, HASH_BYTES, slice_of_text("aws4_request"));
}

bool sigv4_sign(const struct sigv4_request *request, const struct sigv4_signer *signer,
                char ret_authorization[SIGV4_AUTHORIZATION_BYTES])
{
    char names[NAMES_BYTES], scope[SCOPE_BYTES], hash[SIGV4_HASH_BYTES];
    char text[sizeof ALGORITHM + SIGV4_TIME_BYTES + SCOPE_BYTES + SIGV4_HASH_BYTES];
    uint8_t key[HASH_BYTES];
    ASSERT(strlen(signer->time) == SIGV4_TIME_BYTES - 1);
    ASSERT(request->header_count <= SIGV4_HEADERS_MAX);
    names_write(request, names);
    int scope_bytes = snprintf(scope, sizeof scope, "%.8s/%s/%s/aws4_request", signer->time,
                               signer->region, signer->service);
    if (scope_bytes >= (int)sizeof scope || !request_hash(request, names, hash) ||
        !key_derive(signer, key))
        return false;
    int text_bytes =
        snprintf(text, sizeof text, ALGORITHM "\n%s\n%s\n%s", signer->time, scope, hash);
    ASSERT(text_bytes < (int)sizeof text);
    bool ok = hmac(key, sizeof key, slice_of(text, (size_t)text_bytes));
    hex_write(key, hash);
    explicit_bzero(key, sizeof key);
    int size = snprintf(ret_authorization, SIGV4_AUTHORIZATION_BYTES,
                        ALGORITHM " Credential=%s/%s,SignedHeaders=%s,Signature=%s", signer->key_id,
                        scope, names, hash);
    return ok && size < SIGV4_AUTHORIZATION_BYTES;
}
