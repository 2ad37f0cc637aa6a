#include "server/auth/jwt.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/base64.h"
#include "base/buffer.h"
#include "jwt.pb-c.h"
#include "proto/pb_arena.h"
#include "rpc/http/json_read.h"

enum {
    KEY_FILE_BYTES_MAX = 64 << 10,
    SIGNATURE_BYTES_MAX = 2048, /* RSA with 16,384 bits */
    COORDINATE_BYTES_MAX = 66,  /* of the curve P-521 */
    HEADER_BYTES_MAX = 64,
    ARENA_BYTES_MAX = 64 << 10,
};

struct method {
    const char *name;
    const char *digest;      /* NULL: built into the algorithm */
    const char *key_type;    /* OpenSSL's name */
    size_t coordinate_bytes; /* of an ECDSA signature */
    bool is_pss;
};

static const struct method methods[] = {
    { "RS256", "SHA256", "RSA", 0, false },  { "RS384", "SHA384", "RSA", 0, false },
    { "RS512", "SHA512", "RSA", 0, false },  { "PS256", "SHA256", "RSA", 0, true },
    { "PS384", "SHA384", "RSA", 0, true },   { "PS512", "SHA512", "RSA", 0, true },
    { "ES256", "SHA256", "EC", 32, false },  { "ES384", "SHA384", "EC", 48, false },
    { "ES512", "SHA512", "EC", 66, false },  { "EdDSA", NULL, "ED25519", 0, false },
    { "HS256", "SHA256", "HMAC", 0, false }, { "HS384", "SHA384", "HMAC", 0, false },
    { "HS512", "SHA512", "HMAC", 0, false },
};

struct jwt {
    const struct method *method;
    EVP_PKEY *key;
    bool can_sign;
    uint64_t ttl_ms;
};

/* ---- keys ---- */

static const struct method *method_find(const char *name)
{
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        if (strcmp(methods[i].name, name) == 0)
            return &methods[i];
    }
    return NULL;
}

/* Returns whether the method is symmetric (HMAC). */
static bool is_symmetric(const struct jwt *j)
{
    return strcmp(j->method->key_type, "HMAC") == 0;
}

/* Reads a whole file. Returns its size, or 0 with `error` set. */
static size_t file_read(const char *path, uint8_t *to, struct error *error)
{
    FILE *file = fopen(path, "rb");
    size_t size = file ? fread(to, 1, KEY_FILE_BYTES_MAX, file) : 0;
    if (!file) {
        error_set(error, "cannot open %.200s: %s", path, strerror(errno));
        error_because(error, CAUSE_NO_KEY);
    } else if (size == 0) {
        error_set(error, "%.200s is empty or unreadable", path);
    }
    if (file)
        fclose(file);
    return size;
}

/* Declines OpenSSL's passphrase prompt, since the daemon has no terminal. */
static int no_password(char *to, int size, int is_new, void *owner)
{
    (void)to, (void)size, (void)is_new, (void)owner;
    return -1;
}

static EVP_PKEY *public_key_parse(BIO *bio)
{
    EVP_PKEY *key = PEM_read_bio_PUBKEY(bio, NULL, no_password, NULL);
    if (key)
        return key;
    IGNORE(BIO_reset(bio) != 1, "reading the certificate then fails too");
    X509 *cert = PEM_read_bio_X509(bio, NULL, no_password, NULL);
    key = cert ? X509_get_pubkey(cert) : NULL;
    X509_free(cert);
    return key;
}

static bool key_read(const struct jwt *j, const char *path, bool is_private, EVP_PKEY **ret_key,
                     struct error *error)
{
    uint8_t *bytes = malloc(KEY_FILE_BYTES_MAX);
    size_t size = bytes ? file_read(path, bytes, error) : 0;
    EVP_PKEY *key = NULL;
    BIO *bio = size > 0 ? BIO_new_mem_buf(bytes, (int)size) : NULL;
    if (bio && is_symmetric(j))
        key = EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, NULL, bytes, size);
    else if (bio)
        key = is_private ? PEM_read_bio_PrivateKey(bio, NULL, no_password, NULL)
                         : public_key_parse(bio);
    BIO_free(bio);
    if (bytes)
        OPENSSL_cleanse(bytes, KEY_FILE_BYTES_MAX);
    free(bytes);
    if (size == 0)
        return false;
    if (!key || !EVP_PKEY_is_a(key, j->method->key_type)) {
        EVP_PKEY_free(key);
        return error_set(error, "%.200s has no %s key for %s", path,
                         is_private ? "private" : "public", j->method->name);
    }
    *ret_key = key;
    return true;
}

static bool keys_read(struct jwt *j, const struct jwt_options *o, struct error *error)
{
    bool has_private = o->private_key_file[0] != '\0';
    bool has_public = o->public_key_file[0] != '\0' && !is_symmetric(j);
    EVP_PKEY *public_key = NULL;
    if (!has_private && !has_public)
        return error_set(error, "no key specified: %s requires priv-key=FILE%s", j->method->name,
                         is_symmetric(j) ? "" : " or pub-key=FILE");
    if (has_private && !key_read(j, o->private_key_file, true, &j->key, error))
        return false;
    if (has_public && !key_read(j, o->public_key_file, false, &public_key, error))
        return false;
    j->can_sign = has_private;
    if (!has_private) {
        j->key = public_key;
        return true;
    }
    bool is_pair = !has_public || EVP_PKEY_eq(j->key, public_key) == 1;
    EVP_PKEY_free(public_key);
    return is_pair || error_set(error, "the public key does not match the private key");
}

/* Checks that the key uses the curve that the method requires. */
static bool curve_fits(const struct jwt *j)
{
    size_t bits =
        j->method->coordinate_bytes == COORDINATE_BYTES_MAX ? 521 : 8 * j->method->coordinate_bytes;
    return bits == 0 || (size_t)EVP_PKEY_get_bits(j->key) == bits;
}

bool jwt_open(struct jwt **ret_jwt, const struct jwt_options *options, struct error *error)
{
    struct jwt *j = calloc(1, sizeof *j);
    if (!j)
        return error_set(error, "out of memory");
    j->ttl_ms = options->ttl_ms;
    j->method = method_find(options->sign_method);
    bool ok = j->method != NULL || error_set(error,
                                             "unknown sign-method=%.20s: use RS256, PS256, ES256, "
                                             "HS256, their 384 and 512 variants, or EdDSA",
                                             options->sign_method);
    ok = ok && keys_read(j, options, error);
    ok = ok && (curve_fits(j) ||
                error_set(error, "the key uses the wrong curve for %s", j->method->name));
    ERR_clear_error();
    if (!ok) {
        jwt_close(j);
        return false;
    }
    *ret_jwt = j;
    return true;
}

void jwt_close(struct jwt *j)
{
    if (!j)
        return;
    EVP_PKEY_free(j->key);
    free(j);
}

bool jwt_can_sign(const struct jwt *j)
{
    return j->can_sign;
}

/* ---- signatures ---- */

static bool pss_set(const struct jwt *j, EVP_PKEY_CTX *context, int salt)
{
    return !j->method->is_pss ||
           (EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_PSS_PADDING) > 0 &&
            EVP_PKEY_CTX_set_rsa_pss_saltlen(context, salt) > 0);
}

/* Converts an ECDSA signature from OpenSSL's DER to the JWS form, which concatenates r and s. */
static size_t signature_to_raw(const struct jwt *j, uint8_t *bytes, size_t size)
{
    size_t each = j->method->coordinate_bytes;
    if (each == 0)
        return size;
    const uint8_t *at = bytes;
    ECDSA_SIG *signature = d2i_ECDSA_SIG(NULL, &at, (long)size);
    bool ok = signature &&
              BN_bn2binpad(ECDSA_SIG_get0_r(signature), bytes, (int)each) == (int)each &&
              BN_bn2binpad(ECDSA_SIG_get0_s(signature), bytes + each, (int)each) == (int)each;
    ECDSA_SIG_free(signature);
    return ok ? 2 * each : 0;
}

static size_t signature_from_raw(const struct jwt *j, uint8_t *bytes, size_t size)
{
    size_t each = j->method->coordinate_bytes;
    if (each == 0)
        return size;
    ECDSA_SIG *signature = size == 2 * each ? ECDSA_SIG_new() : NULL;
    BIGNUM *r = signature ? BN_bin2bn(bytes, (int)each, NULL) : NULL;
    BIGNUM *s = r ? BN_bin2bn(bytes + each, (int)each, NULL) : NULL;
    int der_bytes = 0;
    if (s && ECDSA_SIG_set0(signature, r, s) == 1) {
        uint8_t *to = bytes;
        der_bytes = i2d_ECDSA_SIG(signature, &to);
    } else {
        BN_free(r);
        BN_free(s);
    }
    ECDSA_SIG_free(signature);
    return der_bytes > 0 ? (size_t)der_bytes : 0;
}

static const EVP_MD *digest_of(const struct jwt *j)
{
    return j->method->digest ? EVP_get_digestbyname(j->method->digest) : NULL;
}

static size_t signature_make(const struct jwt *j, struct slice text,
                             uint8_t signature[SIGNATURE_BYTES_MAX])
{
    size_t size = SIGNATURE_BYTES_MAX;
    EVP_PKEY_CTX *context;
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    bool ok = md && EVP_DigestSignInit(md, &context, digest_of(j), NULL, j->key) == 1 &&
              pss_set(j, context, RSA_PSS_SALTLEN_DIGEST) &&
              EVP_DigestSign(md, signature, &size, text.data, text.size) == 1;
    EVP_MD_CTX_free(md);
    size = ok ? signature_to_raw(j, signature, size) : 0;
    ERR_clear_error();
    return size;
}

static bool signature_check(const struct jwt *j, struct slice text,
                            uint8_t signature[SIGNATURE_BYTES_MAX], size_t size)
{
    EVP_PKEY_CTX *context;
    if (is_symmetric(j)) {
        uint8_t ours[SIGNATURE_BYTES_MAX];
        size_t ours_bytes = signature_make(j, text, ours);
        return ours_bytes > 0 && ours_bytes == size && CRYPTO_memcmp(ours, signature, size) == 0;
    }
    size = signature_from_raw(j, signature, size);
    EVP_MD_CTX *md = size > 0 ? EVP_MD_CTX_new() : NULL;
    bool ok = md && EVP_DigestVerifyInit(md, &context, digest_of(j), NULL, j->key) == 1 &&
              pss_set(j, context, RSA_PSS_SALTLEN_AUTO) &&
              EVP_DigestVerify(md, signature, size, text.data, text.size) == 1;
    EVP_MD_CTX_free(md);
    ERR_clear_error();
    return ok;
}

/* ---- signing ---- */

/* Writes a JSON string, without the quotes. */
static void json_text_put(struct buffer *out, const char *text)
{
    for (; *text; text++) {
        uint8_t c = (uint8_t)*text;
        if (c < ' ' || c == '"' || c == '\\')
            buffer_add_format(out, "\\u%04x", c);
        else
            buffer_add_byte(out, c);
    }
}

size_t jwt_sign(const struct jwt *j, const char *user, uint64_t auth_revision, uint64_t wall_ms,
                char token[JWT_BYTES_MAX])
{
    enum { CLAIMS_BYTES = 128 + 6 * AUTH_NAME_BYTES_MAX };
    char header[HEADER_BYTES_MAX];
    char claims_storage[CLAIMS_BYTES];
    uint8_t signature[SIGNATURE_BYTES_MAX];
    struct buffer claims = buffer_fixed(claims_storage, sizeof claims_storage);
    struct buffer out = buffer_fixed(token, JWT_BYTES_MAX);
    ASSERT(j->can_sign && strlen(user) <= AUTH_NAME_BYTES_MAX);
    snprintf(header, sizeof header, "{\"alg\":\"%s\",\"typ\":\"JWT\"}", j->method->name);
    buffer_add_format(&claims, "{\"exp\":%" PRIu64 ",\"revision\":%" PRIu64 ",\"username\":\"",
                      (wall_ms + j->ttl_ms) / 1000, auth_revision);
    json_text_put(&claims, user);
    buffer_add_text(&claims, "\"}");
    base64_add(&out, slice_of_text(header), BASE64_URL);
    buffer_add_byte(&out, '.');
    base64_add(&out, buffer_slice(&claims), BASE64_URL);
    size_t signature_bytes = signature_make(j, buffer_slice(&out), signature);
    buffer_add_byte(&out, '.');
    base64_add(&out, slice_of(signature, signature_bytes), BASE64_URL);
    return signature_bytes == 0 || claims.has_overflowed || out.has_overflowed ? 0 : out.size;
}

/* ---- verifying ---- */

static const ProtobufCMessage *part_read(struct slice text, const ProtobufCMessageDescriptor *type,
                                         struct arena *arena, struct slice *ret_wire)
{
    char error[JSON_ERROR_BYTES];
    size_t json_bytes;
    size_t wire_bytes;
    size_t capacity = JSON_WIRE_BYTES_MAX(text.size);
    uint8_t *json = arena_alloc(arena, text.size + 4);
    uint8_t *wire = arena_alloc(arena, capacity);
    if (!json || !wire || text.size == 0 || !base64_decode(text, BASE64_URL, json, &json_bytes) ||
        !json_read(type, slice_of(json, json_bytes), wire, capacity, &wire_bytes, error))
        return NULL;
    *ret_wire = slice_of(wire, wire_bytes);
    return pb_arena_unpack(arena, type, *ret_wire);
}

/* Rejects embedded NULs, which would let a name impersonate the user named by its prefix. */
static bool username_is_valid(struct slice claims_wire, struct arena *arena)
{
    const Holdfastpb__JwtUsername *m = (const Holdfastpb__JwtUsername *)pb_arena_unpack(
        arena, &holdfastpb__jwt_username__descriptor, claims_wire);
    return m && m->username.len > 0 && m->username.len <= AUTH_NAME_BYTES_MAX &&
           !memchr(m->username.data, '\0', m->username.len);
}

static bool claims_read(const struct jwt *j, struct slice header, struct slice claims,
                        uint64_t wall_ms, struct jwt_claims *ret_claims, struct arena *arena)
{
    struct slice wire;
    const Holdfastpb__JwtHeader *h = (const Holdfastpb__JwtHeader *)part_read(
        header, &holdfastpb__jwt_header__descriptor, arena, &wire);
    const Holdfastpb__JwtClaims *c = (const Holdfastpb__JwtClaims *)part_read(
        claims, &holdfastpb__jwt_claims__descriptor, arena, &wire);
    int64_t now_s = (int64_t)(wall_ms / 1000);
    if (!h || !c || strcmp(h->alg, j->method->name) != 0 || !username_is_valid(wire, arena) ||
        (c->exp != 0 && now_s >= c->exp))
        return false;
    if (c->revision == UINT64_MAX)
        return false; /* would be taken for a certificate, which survives password changes */
    ret_claims->valid_from_s = c->nbf > 0 ? (uint64_t)c->nbf : 0;
    if (now_s < c->nbf)
        return false;
    memcpy(ret_claims->user, c->username, strlen(c->username) + 1);
    ret_claims->auth_revision = c->revision;
    ret_claims->expires_s = c->exp != 0 ? (uint64_t)c->exp : UINT64_MAX;
    return true;
}

bool jwt_verify(const struct jwt *j, struct slice token, uint64_t wall_ms,
                struct jwt_claims *ret_claims)
{
    uint8_t signature[SIGNATURE_BYTES_MAX + 4];
    size_t signature_bytes;
    const uint8_t *end = token.data + token.size;
    const uint8_t *first = memchr(token.data, '.', token.size);
    const uint8_t *second = first ? memchr(first + 1, '.', (size_t)(end - first - 1)) : NULL;
    ret_claims->valid_from_s = UINT64_MAX;
    if (!second || token.size > JWT_BYTES_MAX || (size_t)(end - second - 1) > SIGNATURE_BYTES_MAX)
        return false;
    struct slice text = slice_of(token.data, (size_t)(second - token.data));
    struct slice header = slice_of(token.data, (size_t)(first - token.data));
    struct slice claims = slice_of(first + 1, (size_t)(second - first - 1));
    if (!base64_decode(slice_of(second + 1, (size_t)(end - second - 1)), BASE64_URL, signature,
                       &signature_bytes) ||
        !signature_check(j, text, signature, signature_bytes))
        return false;
    struct arena arena;
    arena_init(&arena, ARENA_BYTES_MAX);
    bool ok = claims_read(j, header, claims, wall_ms, ret_claims, &arena);
    arena_done(&arena);
    return ok;
}
