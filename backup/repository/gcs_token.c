#include "backup/repository/gcs_token.h"

#include <openssl/pem.h>
#include <stdio.h>

#include "backup/repository/json.h"
#include "backup/repository/url.h"
#include "base/clock.h"
#include "cloud.pb-c.h"

enum {
    JWT_PART_BYTES = 1024, /* of the claims, or of a signature with up to 8,192 bits */
    JWT_LIFETIME_S = 3600, /* the most that Google accepts */
};

static void base64url_add(struct buffer *out, struct slice bytes)
{
    char text[JWT_PART_BYTES * 4 / 3 + 4];
    ASSERT(bytes.size <= JWT_PART_BYTES);
    EVP_EncodeBlock((uint8_t *)text, bytes.data, (int)bytes.size);
    for (const char *at = text; *at != '\0' && *at != '='; at++)
        buffer_add_byte(out, (uint8_t)(*at == '+' ? '-' : *at == '/' ? '_' : *at));
}

/* Appends the RS256 signature of what the buffer holds from `start` on. */
static bool signature_add(struct buffer *out, size_t start, const char *pem)
{
    uint8_t signature[JWT_PART_BYTES];
    size_t size = sizeof signature;
    BIO *bio = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = bio != NULL ? PEM_read_bio_PrivateKey(bio, NULL, NULL, (char[]){ "" }) : NULL;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool ok = key != NULL && context != NULL && EVP_PKEY_is_a(key, "RSA") &&
              EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key) == 1 &&
              EVP_DigestSign(context, signature, &size, out->data + start, out->size - start) == 1;
    if (ok) {
        buffer_add_byte(out, '.');
        base64url_add(out, slice_of(signature, size));
    }
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    BIO_free(bio);
    return ok;
}

static bool form_make(const Holdfastpb__GcsKey *key, struct token *ret_form)
{
    char claims[JWT_PART_BYTES];
    long long now = (long long)(clock_read_ns(CLOCK_REALTIME) / 1000000000);
    int size = snprintf(claims, sizeof claims,
                        "{\"iss\":\"%s\",\"aud\":\"%s\",\"iat\":%lld,\"exp\":%lld,"
                        "\"scope\":\"https://www.googleapis.com/auth/devstorage.read_write\"}",
                        key->client_email, key->token_uri, now, now + JWT_LIFETIME_S);
    if (size >= (int)sizeof claims)
        return false;
    struct buffer form = buffer_text(ret_form->text, sizeof ret_form->text);
    url_query_add(&form, "grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
    url_query_add(&form, "assertion", "");
    size_t start = form.size;
    base64url_add(&form, slice_of_text("{\"alg\":\"RS256\",\"typ\":\"JWT\"}"));
    buffer_add_byte(&form, '.');
    base64url_add(&form, slice_of_text(claims));
    return signature_add(&form, start, key->private_key);
}

static bool key_exchange(const struct token_client *client, const char *file,
                         struct token *ret_header, struct error *error)
{
    struct token text;
    struct arena arena;
    if (!token_file_read(file, &text, error))
        return false;
    const Holdfastpb__GcsKey *key =
        json_unpack(&arena, &holdfastpb__gcs_key__descriptor, slice_of_text(text.text));
    bool ok = key != NULL && strcmp(key->type, "service_account") == 0 && form_make(key, &text);
    if (ok)
        ok = token_fetch_bearer(
            client,
            &(struct token_request){ .method = "POST", .url = key->token_uri, .form = text.text },
            ret_header, error);
    else
        error_set(error,
                  "%s is not a service account's key; create one with `gcloud iam "
                  "service-accounts keys create`",
                  file);
    explicit_bzero(&text, sizeof text);
    arena_done(&arena);
    return ok;
}

bool gcs_token_find(const struct token_client *client, const char *file, struct token *ret_header,
                    struct error *error)
{
    char url[512];
    const char *host = token_getenv("GCE_METADATA_HOST");
    file = file != NULL ? file : token_getenv("GOOGLE_APPLICATION_CREDENTIALS");
    if (file != NULL)
        return key_exchange(client, file, ret_header, error);
    snprintf(url, sizeof url,
             "http://%.256s/computeMetadata/v1/instance/service-accounts/default/token",
             host != NULL ? host : "169.254.169.254");
    const struct token_request request = { .method = "GET",
                                           .url = url,
                                           .header = "Metadata-Flavor:Google" };
    return token_fetch_bearer(client, &request, ret_header, error) ||
           error_append(error, "; attach a service account to this machine or pod, or add "
                               "credentials=FILE to the URL (a service account's key)");
}
