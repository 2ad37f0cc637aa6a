/* The header consists of text lines:
 *   age-encryption.org/v1
 *   -> TYPE ARGUMENT…   a stanza; for X25519, the argument is the ephemeral share
 *   BASE64              its body, 64 characters per line; the last line is shorter
 *   --- BASE64          HMAC of everything before, with a key derived from the file key
 * A reader skips stanzas of unknown types. */
#include "backup/format/age_header.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/buffer.h"

#define VERSION_LINE  AGE_MAGIC "v1\n"
#define STANZA_BEGINS "-> "
#define HMAC_BEGINS   "---"
#define X25519_TYPE   "X25519"
#define X25519_INFO   "age-encryption.org/v1/X25519"

enum {
    FILE_KEY_BYTES = 16,
    TAG_BYTES = 16,
    WRAPPED_BYTES = FILE_KEY_BYTES + TAG_BYTES,
    HMAC_BYTES = 32,
    LINE_CHARS = 64,
    LINE_BYTES = LINE_CHARS / 4 * 3,
};

/* ---- keys ---- */

static bool hkdf(struct slice secret, struct slice salt, const char *info, uint8_t ret_key[32])
{
    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *context = kdf == NULL ? NULL : EVP_KDF_CTX_new(kdf);
    /* OSSL_PARAM has no const, but deriving only reads the bytes. */
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, (char[]){ "SHA256" }, 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)(uintptr_t)secret.data,
                                          secret.size),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *)(uintptr_t)info,
                                          strlen(info)),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, (void *)(uintptr_t)salt.data,
                                          salt.size),
        OSSL_PARAM_construct_end(),
    };
    if (salt.size == 0)
        params[3] = OSSL_PARAM_construct_end();
    bool ok = context != NULL && EVP_KDF_derive(context, ret_key, 32, params) == 1;
    EVP_KDF_CTX_free(context);
    EVP_KDF_free(kdf);
    return ok;
}

static bool payload_key_make(const uint8_t file_key[FILE_KEY_BYTES],
                             const uint8_t nonce[AGE_NONCE_BYTES], struct age_payload_key *ret_key)
{
    return hkdf(slice_of(file_key, FILE_KEY_BYTES), slice_of(nonce, AGE_NONCE_BYTES), "payload",
                ret_key->key);
}

static bool mac_key_make(const uint8_t file_key[FILE_KEY_BYTES], struct age_payload_key *ret_key)
{
    return hkdf(slice_of(file_key, FILE_KEY_BYTES), slice_of(NULL, 0), "header", ret_key->mac_key);
}

static bool hmac_make(const struct age_payload_key *key, struct slice text,
                      uint8_t ret_hmac[HMAC_BYTES])
{
    return HMAC(EVP_sha256(), key->mac_key, sizeof key->mac_key, text.data, text.size, ret_hmac,
                NULL) != NULL;
}

/* Given only the private key, OpenSSL would derive the public one again. */
static EVP_PKEY *key_pair_import(const struct age_identity *identity)
{
    struct age_identity *pair = (struct age_identity *)(uintptr_t)identity; /* only read */
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PRIV_KEY, pair->key, AGE_KEY_BYTES),
        OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, pair->recipient.key,
                                          AGE_KEY_BYTES),
        OSSL_PARAM_construct_end(),
    };
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, "X25519", NULL);
    bool ok = context != NULL && EVP_PKEY_fromdata_init(context) == 1 &&
              EVP_PKEY_fromdata(context, &key, EVP_PKEY_KEYPAIR, params) == 1;
    EVP_PKEY_CTX_free(context);
    return ok ? key : NULL;
}

/* Also fails if the other key is a low-order point, which yields an all-zero secret. */
static bool x25519(const struct age_identity *own, const uint8_t other[AGE_KEY_BYTES],
                   uint8_t ret_secret[AGE_KEY_BYTES])
{
    size_t size = AGE_KEY_BYTES;
    EVP_PKEY *private_key = key_pair_import(own);
    EVP_PKEY *public_key = EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL, other, size);
    EVP_PKEY_CTX *context = private_key == NULL ? NULL : EVP_PKEY_CTX_new(private_key, NULL);
    bool ok = context != NULL && public_key != NULL && EVP_PKEY_derive_init(context) == 1 &&
              EVP_PKEY_derive_set_peer(context, public_key) == 1 &&
              EVP_PKEY_derive(context, ret_secret, &size) == 1;
    EVP_PKEY_CTX_free(context);
    EVP_PKEY_free(public_key);
    EVP_PKEY_free(private_key);
    return ok;
}

/* Derives the key that wraps the file key from the shared secret and both public keys. */
static bool wrap_key_make(const uint8_t secret[AGE_KEY_BYTES], const uint8_t share[AGE_KEY_BYTES],
                          const struct age_recipient *recipient, uint8_t ret_key[32])
{
    uint8_t salt[2 * AGE_KEY_BYTES];
    memcpy(salt, share, AGE_KEY_BYTES);
    memcpy(salt + AGE_KEY_BYTES, recipient->key, AGE_KEY_BYTES);
    return hkdf(slice_of(secret, AGE_KEY_BYTES), slice_of(salt, sizeof salt), X25519_INFO, ret_key);
}

/* Each key is used only once, so the nonce can be zero. */
static bool cipher(const uint8_t key[32], bool encrypts, struct slice in, uint8_t *to,
                   uint8_t tag[TAG_BYTES])
{
    static const uint8_t nonce[12];
    int size = 0, rest = 0;
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    bool ok =
        context != NULL &&
        EVP_CipherInit_ex(context, EVP_chacha20_poly1305(), NULL, key, nonce, encrypts) == 1 &&
        (encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, tag) == 1) &&
        EVP_CipherUpdate(context, to, &size, in.data, (int)in.size) == 1 &&
        EVP_CipherFinal_ex(context, to + size, &rest) == 1 &&
        (!encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(context);
    return ok;
}

/* ---- base64 without padding ---- */

struct base64_line {
    char text[LINE_CHARS + 1];
};

/* Encodes at most LINE_BYTES. */
static struct base64_line line_encode(struct slice bytes)
{
    struct base64_line line;
    struct buffer out = buffer_text(line.text, sizeof line.text);
    base64_add(&out, bytes, BASE64_UNPADDED);
    return line;
}

/* Decodes a line of at most LINE_CHARS. Non-canonical encodings are rejected. */
static bool line_decode(struct slice text, uint8_t ret_bytes[LINE_BYTES], size_t *ret_size)
{
    return text.size <= LINE_CHARS && base64_decode(text, BASE64_UNPADDED, ret_bytes, ret_size) &&
           slice_is_text(text, line_encode(slice_of(ret_bytes, *ret_size)).text);
}

/* ---- writing ---- */

static void body_print(FILE *out, struct slice body)
{
    while (body.size >= LINE_BYTES) {
        fprintf(out, "%s\n", line_encode(slice_of(body.data, LINE_BYTES)).text);
        body = slice_of(body.data + LINE_BYTES, body.size - LINE_BYTES);
    }
    fprintf(out, "%s\n", line_encode(body).text);
}

static bool recipient_print(FILE *out, const struct age_recipient *recipient,
                            const uint8_t file_key[FILE_KEY_BYTES])
{
    struct age_identity sender;
    uint8_t secret[AGE_KEY_BYTES], key[32], wrapped[WRAPPED_BYTES];
    if (!age_identity_make(&sender) || !x25519(&sender, recipient->key, secret) ||
        !wrap_key_make(secret, sender.recipient.key, recipient, key) ||
        !cipher(key, true, slice_of(file_key, FILE_KEY_BYTES), wrapped, wrapped + FILE_KEY_BYTES))
        return false;
    fprintf(out, STANZA_BEGINS X25519_TYPE " %s\n",
            line_encode(slice_of(sender.recipient.key, sizeof sender.recipient.key)).text);
    body_print(out, slice_of(wrapped, sizeof wrapped));
    return true;
}

/* `text` is the memory of `out`. */
static bool end_print(FILE *out, char *const *text, const struct age_stanza *custom,
                      const struct age_payload_key *key)
{
    uint8_t hmac[HMAC_BYTES];
    if (custom->type != NULL) {
        fprintf(out, STANZA_BEGINS "%s\n", custom->type);
        body_print(out, custom->bytes);
    }
    fprintf(out, HMAC_BEGINS);
    if (fflush(out) != 0 || !hmac_make(key, slice_of_text(*text), hmac))
        return false;
    fprintf(out, " %s\n", line_encode(slice_of(hmac, sizeof hmac)).text);
    return true;
}

static bool header_print(FILE *out, char *const *text, const struct age_recipient *recipients,
                         size_t recipient_count, const struct age_stanza *custom,
                         struct age_payload_key *ret_key)
{
    uint8_t file_key[FILE_KEY_BYTES], nonce[AGE_NONCE_BYTES];
    if (RAND_priv_bytes(file_key, sizeof file_key) != 1 || RAND_bytes(nonce, sizeof nonce) != 1)
        return false;
    fprintf(out, VERSION_LINE);
    for (size_t i = 0; i < recipient_count; i++) {
        if (!recipient_print(out, &recipients[i], file_key))
            return false;
    }
    if (!mac_key_make(file_key, ret_key) || !end_print(out, text, custom, ret_key))
        return false;
    fwrite(nonce, 1, sizeof nonce, out);
    return payload_key_make(file_key, nonce, ret_key);
}

enum age_err age_header_make(const struct age_recipient *recipients, size_t recipient_count,
                             const struct age_stanza *custom, uint8_t **ret_header,
                             size_t *ret_size, struct age_payload_key *ret_key)
{
    ASSERT(recipient_count > 0);
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    if (out == NULL)
        return AGE_E_FAILED;
    bool ok = header_print(out, &text, recipients, recipient_count, custom, ret_key);
    ok = !ferror(out) && ok;
    if (fclose(out) != 0 || !ok) {
        free(text);
        return AGE_E_FAILED;
    }
    *ret_header = (uint8_t *)text;
    *ret_size = size;
    return AGE_OK;
}

/* ---- reading ---- */

struct reader {
    struct slice bytes;
    size_t at;
};

struct stanza {
    struct slice type;
    struct slice argument; /* the first; size 0: none */
    bool has_more;         /* further arguments follow */
    size_t body_at;        /* offset of the body */
};

/* Returns the next line, without the newline. */
static bool line_next(struct reader *r, struct slice *ret_line)
{
    const uint8_t *begins = r->bytes.data + r->at;
    size_t left = r->bytes.size - r->at;
    const uint8_t *ends = left == 0 ? NULL : memchr(begins, '\n', left);
    if (ends == NULL)
        return false;
    *ret_line = slice_of(begins, (size_t)(ends - begins));
    r->at += ret_line->size + 1;
    return true;
}

/* Consumes the first word of `line`: printable ASCII up to a space or the end. */
static bool word_parse(struct slice *line, struct slice *ret_word)
{
    size_t size = 0;
    while (size < line->size && line->data[size] > ' ' && line->data[size] < 0x7f)
        size++;
    if (size == 0 || (size < line->size && line->data[size] != ' ') || size + 1 == line->size)
        return false;
    *ret_word = slice_of(line->data, size);
    size += size < line->size;
    *line = slice_of(line->data + size, line->size - size);
    return true;
}

static bool arguments_parse(struct slice line, struct stanza *ret_stanza)
{
    line = slice_of(line.data + strlen(STANZA_BEGINS), line.size - strlen(STANZA_BEGINS));
    struct slice word;
    if (!word_parse(&line, &ret_stanza->type))
        return false;
    if (line.size > 0 && !word_parse(&line, &ret_stanza->argument))
        return false;
    ret_stanza->has_more = line.size > 0;
    while (line.size > 0) {
        if (!word_parse(&line, &word))
            return false;
    }
    return true;
}

/* Reads the body, up to and including its short last line. Returns false if it is malformed or does
 * not fit in `out`, which may be NULL. */
static bool body_read(struct reader *r, struct buffer *out)
{
    struct slice line;
    do {
        uint8_t bytes[LINE_BYTES];
        size_t size;
        if (!line_next(r, &line) || !line_decode(line, bytes, &size))
            return false;
        if (out != NULL && !buffer_add(out, slice_of(bytes, size)))
            return false;
    } while (line.size == LINE_CHARS);
    return true;
}

/* After the last stanza, returns AGE_OK with an empty ret_stanza->type. The HMAC line is next. */
static enum age_err stanza_next(struct reader *r, struct stanza *ret_stanza)
{
    struct slice line;
    size_t begins = r->at;
    *ret_stanza = (struct stanza){ 0 };
    if (!line_next(r, &line))
        return AGE_E_SYNTAX;
    if (slice_has_prefix(line, slice_of_text(HMAC_BEGINS))) {
        r->at = begins;
        return AGE_OK;
    }
    if (!slice_has_prefix(line, slice_of_text(STANZA_BEGINS)) || !arguments_parse(line, ret_stanza))
        return AGE_E_SYNTAX;
    ret_stanza->body_at = r->at;
    return body_read(r, NULL) ? AGE_OK : AGE_E_SYNTAX;
}

static enum age_err version_read(struct reader *r)
{
    struct slice line;
    if (!line_next(r, &line) || !slice_has_prefix(line, slice_of_text(AGE_MAGIC)))
        return AGE_E_SYNTAX;
    return r->at == strlen(VERSION_LINE) && slice_has_prefix(r->bytes, slice_of_text(VERSION_LINE))
               ? AGE_OK
               : AGE_E_VERSION;
}

static bool type_is(const struct stanza *stanza, const char *type)
{
    return slice_is_text(stanza->type, type);
}

/* Returns AGE_E_NO_KEY if the stanza is for another recipient. */
static enum age_err unwrap(const struct reader *r, const struct stanza *stanza,
                           const struct age_identity *identity,
                           uint8_t ret_file_key[FILE_KEY_BYTES])
{
    struct reader body = { .bytes = r->bytes, .at = stanza->body_at };
    uint8_t share[LINE_BYTES], secret[AGE_KEY_BYTES], key[32], wrapped[WRAPPED_BYTES];
    struct buffer content = buffer_fixed(wrapped, sizeof wrapped);
    size_t share_bytes;
    if (stanza->has_more || !line_decode(stanza->argument, share, &share_bytes) ||
        share_bytes != AGE_KEY_BYTES || !body_read(&body, &content) ||
        content.size != WRAPPED_BYTES)
        return AGE_E_SYNTAX;
    if (!x25519(identity, share, secret))
        return AGE_E_SYNTAX;
    if (!wrap_key_make(secret, share, &identity->recipient, key))
        return AGE_E_FAILED;
    return cipher(key, false, slice_of(wrapped, FILE_KEY_BYTES), ret_file_key,
                  wrapped + FILE_KEY_BYTES)
               ? AGE_OK
               : AGE_E_NO_KEY;
}

/* Reads all stanzas, since each must be well-formed. */
static enum age_err file_key_find(struct reader *r, const struct age_identity *identities,
                                  size_t identity_count, uint8_t ret_file_key[FILE_KEY_BYTES])
{
    bool is_found = false;
    for (;;) {
        struct stanza stanza;
        enum age_err err = stanza_next(r, &stanza);
        if (err != AGE_OK)
            return err;
        if (stanza.type.size == 0)
            return is_found ? AGE_OK : AGE_E_NO_KEY;
        for (size_t i = 0; i < identity_count && !is_found && type_is(&stanza, X25519_TYPE); i++) {
            err = unwrap(r, &stanza, &identities[i], ret_file_key);
            if (err != AGE_OK && err != AGE_E_NO_KEY)
                return err;
            is_found = err == AGE_OK;
        }
    }
}

/* Reads the line "--- BASE64". */
static bool hmac_read(struct reader *r, struct slice *ret_text, uint8_t ret_hmac[LINE_BYTES])
{
    struct slice line;
    size_t size, prefix_bytes = strlen(HMAC_BEGINS " ");
    *ret_text = slice_of(r->bytes.data, r->at + strlen(HMAC_BEGINS));
    if (!line_next(r, &line) || !slice_has_prefix(line, slice_of_text(HMAC_BEGINS " ")))
        return false;
    struct slice hmac = slice_of(line.data + prefix_bytes, line.size - prefix_bytes);
    return line_decode(hmac, ret_hmac, &size) && size == HMAC_BYTES;
}

enum age_err age_header_open(struct slice bytes, const struct age_identity *identities,
                             size_t identity_count, size_t *ret_size,
                             struct age_payload_key *ret_key)
{
    struct reader r = { .bytes = bytes };
    uint8_t file_key[FILE_KEY_BYTES], hmac[LINE_BYTES], expected[HMAC_BYTES];
    struct slice text;
    enum age_err err = version_read(&r);
    if (err != AGE_OK)
        return err;
    err = file_key_find(&r, identities, identity_count, file_key);
    if (err != AGE_OK && err != AGE_E_NO_KEY)
        return err;
    if (!hmac_read(&r, &text, hmac))
        return AGE_E_SYNTAX;
    if (err == AGE_E_NO_KEY)
        return err;
    if (!mac_key_make(file_key, ret_key) || !hmac_make(ret_key, text, expected))
        return AGE_E_FAILED;
    if (memcmp(hmac, expected, HMAC_BYTES) != 0)
        return AGE_E_MAC;
    if (bytes.size - r.at < AGE_NONCE_BYTES)
        return AGE_E_SYNTAX;
    *ret_size = r.at + AGE_NONCE_BYTES;
    return payload_key_make(file_key, bytes.data + r.at, ret_key) ? AGE_OK : AGE_E_FAILED;
}

enum age_err age_header_find(struct slice bytes, const char *type, uint8_t **ret_body,
                             size_t *ret_size)
{
    struct reader r = { .bytes = bytes };
    struct stanza stanza = { 0 };
    enum age_err err = version_read(&r);
    while (err == AGE_OK && !type_is(&stanza, type)) {
        err = stanza_next(&r, &stanza);
        if (err == AGE_OK && stanza.type.size == 0)
            err = AGE_E_SYNTAX;
    }
    if (err != AGE_OK)
        return err;
    struct buffer custom = buffer_growable(r.at - stanza.body_at); /* decoding shrinks it */
    r.at = stanza.body_at;
    if (!buffer_reserve(&custom, custom.size_max) || !body_read(&r, &custom)) {
        buffer_done(&custom);
        return AGE_E_FAILED;
    }
    *ret_body = custom.data;
    *ret_size = custom.size;
    return AGE_OK;
}

/* ---- a stanza that depends on the payload ---- */

enum age_err age_header_split(struct slice file, const char *type, struct slice *ret_stanzas,
                              struct slice *ret_payload)
{
    struct reader r = { .bytes = file };
    struct stanza stanza;
    struct slice text;
    uint8_t hmac[LINE_BYTES];
    enum age_err err = version_read(&r);
    size_t end = r.at;
    while (err == AGE_OK) {
        size_t begins = r.at;
        err = stanza_next(&r, &stanza);
        if (stanza.type.size == 0)
            break;
        end = type_is(&stanza, type) && stanza.argument.size == 0 ? begins : r.at;
    }
    if (err != AGE_OK)
        return err;
    if (!hmac_read(&r, &text, hmac))
        return AGE_E_SYNTAX;
    *ret_stanzas = slice_of(file.data, end);
    *ret_payload = slice_of(file.data + r.at, file.size - r.at);
    return AGE_OK;
}

enum age_err age_header_append(struct buffer *file, const struct age_stanza *custom,
                               const struct age_payload_key *key)
{
    struct slice stanzas, payload;
    enum age_err err = age_header_split(buffer_slice(file), custom->type, &stanzas, &payload);
    if (err != AGE_OK)
        return err;
    char *text = NULL;
    size_t size = 0, old_size = file->size - payload.size;
    FILE *out = open_memstream(&text, &size);
    if (out == NULL)
        return AGE_E_FAILED;
    fwrite(stanzas.data, 1, stanzas.size, out);
    bool ok = end_print(out, &text, custom, key) && !ferror(out);
    /* Grows the file by the size of the stanza. The added bytes are overwritten below. */
    ok = fclose(out) == 0 && ok && size > old_size &&
         buffer_add(file, slice_of(text, size - old_size));
    if (ok) {
        memmove(file->data + size, file->data + old_size, payload.size);
        memcpy(file->data, text, size);
    }
    free(text);
    return ok ? AGE_OK : AGE_E_FAILED;
}
