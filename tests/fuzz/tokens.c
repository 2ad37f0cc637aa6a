/* Fuzzes client auth tokens. Only tokens that the harness has signed may be accepted. */
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/assert.h"
#include "server/auth/jwt.h"
#include "server/auth/token.h"
#include "tests/fuzz/fuzz.h"

#define SECRET "secret"

enum { WALL_MS = 5000 };

/* The first byte of an input. */
enum kind {
    SIMPLE,        /* a token */
    SIMPLE_SIGNED, /* a user name */
    JWT_SIGNED,    /* header and claims as JSON, one per line */
    JWT_ENCODED,   /* header and claims already in base64; signed here */
    JWT,           /* a token; one kind per signing method */
    KINDS = JWT + 5,
};

static const struct auth_token_key keys[] = { { .id = 0 }, { .id = 1, .secret = SECRET } };
static struct fuzz_writer writer;

static void simple_run(struct slice text, bool signs)
{
    char signed_text[TOKEN_TEXT_BYTES_MAX];
    uint8_t bytes[TOKEN_BYTES_MAX];
    struct token token = { .user = text };
    if (!signs) {
        ASSERT(!token_verify(text, keys, 2, bytes, &token));
    } else if (text.size > 0 && text.size <= AUTH_NAME_BYTES_MAX) {
        size_t size = token_sign(&token, &keys[1], signed_text);
        ASSERT(token_verify(slice_of(signed_text, size), keys, 2, bytes, &token));
        ASSERT(slice_equal(token.user, text));
    }
}

/* Takes ownership of the key. If it is NULL, uses SECRET. */
static struct jwt *jwt_create(const char *method, EVP_PKEY *key)
{
    char path[64];
    struct error error;
    struct jwt *jwt;
    FILE *file = fdopen(memfd_create("key", MFD_CLOEXEC), "w");
    ASSERT(file);
    ASSERT(key ? PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL) == 1
               : fputs(SECRET, file) >= 0);
    ASSERT(fflush(file) == 0 && snprintf(path, sizeof path, "/proc/self/fd/%d", fileno(file)) > 0);
    ASSERT(jwt_open(&jwt, &(struct jwt_options){ method, "", path, WALL_MS }, &error));
    fclose(file);
    EVP_PKEY_free(key);
    return jwt;
}

/* Key generation is slow, so the keys are cached. */
static const struct jwt *jwt_of(unsigned kind)
{
    static struct jwt *all[KINDS - JWT];
    if (!all[0]) {
        all[0] = jwt_create("HS256", NULL);
        all[1] = jwt_create("RS256", EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)1024));
        all[2] = jwt_create("PS256", EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)1024));
        all[3] = jwt_create("ES256", EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256"));
        all[4] = jwt_create("EdDSA", EVP_PKEY_Q_keygen(NULL, NULL, "ED25519"));
    }
    return all[kind - JWT];
}

static void put_base64(struct slice bytes)
{
    static uint8_t text[2 * JWT_BYTES_MAX];
    int size = EVP_EncodeBlock(text, bytes.data, (int)bytes.size);
    for (int i = 0; i < size && text[i] != '='; i++)
        fuzz_put_u8(&writer, text[i] == '+' ? '-' : text[i] == '/' ? '_' : text[i]);
}

static void signed_run(struct slice text, bool encodes)
{
    const uint8_t *end = encodes ? memchr(text.data, '\n', text.size) : NULL;
    uint8_t mac[EVP_MAX_MD_SIZE];
    unsigned mac_size;
    struct jwt_claims claims;
    struct jwt_claims again;
    char token[JWT_BYTES_MAX];
    writer.size = 0;
    if (end) {
        put_base64(slice_of(text.data, (size_t)(end - text.data)));
        fuzz_put_u8(&writer, '.');
        put_base64(slice_of(end + 1, text.size - (size_t)(end + 1 - text.data)));
    } else {
        fuzz_put(&writer, text);
    }
    ASSERT(
        HMAC(EVP_sha256(), SECRET, sizeof SECRET - 1, writer.bytes, writer.size, mac, &mac_size));
    fuzz_put_u8(&writer, '.');
    put_base64(slice_of(mac, mac_size));
    if (!jwt_verify(jwt_of(JWT), slice_of(writer.bytes, writer.size), WALL_MS, &claims))
        return;
    ASSERT(claims.user[0] != '\0' && claims.expires_s > WALL_MS / 1000);
    size_t size = jwt_sign(jwt_of(JWT), claims.user, claims.auth_revision, WALL_MS, token);
    ASSERT(jwt_verify(jwt_of(JWT), slice_of(token, size), WALL_MS, &again));
    ASSERT(strcmp(again.user, claims.user) == 0 && again.auth_revision == claims.auth_revision);
}

static void run(struct slice input)
{
    struct fuzz_reader r = { input };
    struct jwt_claims claims;
    unsigned kind = fuzz_u8(&r) % KINDS;
    if (kind <= SIMPLE_SIGNED)
        simple_run(r.left, kind == SIMPLE_SIGNED);
    else if (kind < JWT)
        signed_run(fuzz_take(&r, JWT_BYTES_MAX), kind == JWT_SIGNED);
    else
        ASSERT(!jwt_verify(jwt_of(kind), r.left, WALL_MS, &claims));
}

static void seed(fuzz_seed_fn *add, void *owner, const char *name, unsigned kind, const char *text,
                 size_t more_digits)
{
    writer.size = 0;
    fuzz_put_u8(&writer, kind);
    fuzz_put(&writer, slice_of_text(text));
    for (size_t i = 0; i < more_digits; i++)
        fuzz_put_u8(&writer, 'a');
    add(owner, name, slice_of(writer.bytes, writer.size));
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    seed(add, owner, "simple", SIMPLE, "0000000000000001", 70);
    seed(add, owner, "name", SIMPLE_SIGNED, "root", 0);
    seed(add, owner, "claims", JWT_SIGNED,
         "{\"alg\":\"HS256\"}\n{\"exp\":9,\"nbf\":1,\"revision\":2,\"username\":\"u\\n\"}", 0);
    seed(add, owner, "rsa", JWT + 1, "e30.e30.", 171);
    seed(add, owner, "curve", JWT + 3, "e30.e30.", 86);
}

const struct fuzz_target fuzz_tokens = { "tokens", 4000, run, seeds, NULL };
