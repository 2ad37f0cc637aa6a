#include "backup/repository/gcs_token.h"

#include <limits.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <unistd.h>

#include "backup/repository/gcs_subject.h"
#include "backup/repository/json.h"
#include "backup/repository/url.h"
#include "base/base64.h"
#include "base/clock.h"
#include "base/escape.h"
#include "cloud.pb-c.h"

#define FILE_VARIABLE "GOOGLE_APPLICATION_CREDENTIALS"
#define STORAGE_SCOPE "https://www.googleapis.com/auth/devstorage.read_write"
#define PLATFORM_SCOPE                                                        \
    "https://www.googleapis.com/auth/cloud-platform" /* needed to impersonate \
                                                      */

enum {
    JWT_PART_BYTES = 1024, /* of the claims, or of a signature with up to 8,192 bits */
    JWT_LIFETIME_S = 3600, /* the most that Google accepts */
};

/* ---- a service account's key ---- */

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
        base64_add(out, slice_of(signature, size), BASE64_URL);
    }
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    BIO_free(bio);
    return ok;
}

static bool form_make(const Holdfastpb__GcsKey *key, const char *scope, struct token *ret_form)
{
    char claims[JWT_PART_BYTES];
    long long now = (long long)(clock_read_ns(CLOCK_REALTIME) / 1000000000);
    int size = snprintf(claims, sizeof claims,
                        "{\"iss\":\"%s\",\"aud\":\"%s\",\"iat\":%lld,\"exp\":%lld,"
                        "\"scope\":\"%s\"}",
                        key->client_email, key->token_uri, now, now + JWT_LIFETIME_S, scope);
    if (size >= (int)sizeof claims)
        return false;
    struct buffer form = buffer_text(ret_form->text, sizeof ret_form->text);
    url_query_add(&form, "grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
    url_query_add(&form, "assertion", "");
    size_t start = form.size;
    base64_add(&form, slice_of_text("{\"alg\":\"RS256\",\"typ\":\"JWT\"}"), BASE64_URL);
    buffer_add_byte(&form, '.');
    base64_add(&form, slice_of_text(claims), BASE64_URL);
    return signature_add(&form, start, key->private_key);
}

static bool key_exchange(const struct token_client *client, const Holdfastpb__GcsKey *key,
                         const char *scope, struct credentials *c, struct error *error)
{
    struct token form;
    const struct token_request request = { .method = "POST",
                                           .url = key->token_uri,
                                           .body = form.text };
    return form_make(key, scope, &form) ? token_fetch_bearer(client, &request, c, error)
                                        : error_set(error, "its private_key is not an RSA key");
}

/* ---- users and external accounts ---- */

/* Sends a form to Google's Security Token Service, as the account's OAuth client if it has one. */
static bool sts_send(const struct token_client *client, const Holdfastpb__GcsKey *account,
                     const struct buffer *form, struct credentials *c, struct error *error)
{
    char pair[512], header[2 * sizeof pair];
    struct buffer basic = buffer_text(header, sizeof header);
    snprintf(pair, sizeof pair, "%s:%s", account->client_id, account->client_secret);
    buffer_add_text(&basic, "authorization:Basic ");
    base64_add(&basic, slice_of_text(pair), BASE64_STANDARD);
    const struct token_request request = {
        .method = "POST",
        .url = account->token_url,
        .headers = { account->client_id[0] != '\0' ? header : nullptr },
        .body = (const char *)form->data,
    };
    if (account->token_url[0] == '\0')
        return error_set(error, "it has no token_url");
    return form->has_overflowed ? error_set(error, "its token is too long")
                                : token_fetch_bearer(client, &request, c, error);
}

static bool user_refresh(const struct token_client *client, const Holdfastpb__GcsKey *user,
                         bool is_external, struct credentials *c, struct error *error)
{
    struct token text;
    struct buffer form = buffer_text(text.text, sizeof text.text);
    url_query_add(&form, "grant_type", "refresh_token");
    url_query_add(&form, "refresh_token", user->refresh_token);
    url_query_add_if_set(&form, "client_id", is_external ? "" : user->client_id);
    url_query_add_if_set(&form, "client_secret", is_external ? "" : user->client_secret);
    const struct token_request request = {
        .method = "POST",
        .url = user->token_uri[0] != '\0' ? user->token_uri : "https://oauth2.googleapis.com/token",
        .body = text.text,
    };
    bool ok = is_external ? sts_send(client, user, &form, c, error)
                          : token_fetch_bearer(client, &request, c, error);
    explicit_bzero(&text, sizeof text);
    return ok || token_advise(error, "sign in again with `gcloud auth application-default login`");
}

static bool subject_exchange(const struct token_client *client, const Holdfastpb__GcsKey *account,
                             struct credentials *c, struct error *error)
{
    struct token subject;
    char options[256];
    if (!gcs_subject_fetch(client, account, &subject, error))
        return false;
    char text[3 * sizeof subject]; /* a SAML assertion is long, and grows when it is encoded */
    struct buffer form = buffer_text(text, sizeof text);
    url_query_add(&form, "grant_type", "urn:ietf:params:oauth:grant-type:token-exchange");
    url_query_add(&form, "audience", account->audience);
    url_query_add(&form, "scope", PLATFORM_SCOPE);
    url_query_add(&form, "requested_token_type", "urn:ietf:params:oauth:token-type:access_token");
    url_query_add(&form, "subject_token_type", account->subject_token_type);
    url_query_add(&form, "subject_token", subject.text);
    snprintf(options, sizeof options, "{\"userProject\":\"%.200s\"}",
             account->workforce_pool_user_project);
    if (account->workforce_pool_user_project[0] != '\0' && account->client_id[0] == '\0')
        url_query_add(&form, "options", options);
    return sts_send(client, account, &form, c, error);
}

/* Replaces the access token with one of the service account that the file names. */
static bool impersonate(const struct token_client *client, const Holdfastpb__GcsKey *account,
                        struct credentials *c, struct error *error)
{
    char header[TOKEN_BYTES_MAX + 32], text[2048];
    struct buffer json = buffer_text(text, sizeof text);
    snprintf(header, sizeof header, "authorization:Bearer %s", c->token);
    buffer_add_text(&json, "{\"scope\":[\"" STORAGE_SCOPE "\"],\"delegates\":[");
    for (size_t i = 0; i < account->n_delegates; i++) {
        buffer_add_text(&json, i > 0 ? "," : "");
        escape_json(&json, slice_of_text(account->delegates[i]));
    }
    const struct token_request request = { .method = "POST",
                                           .url = account->service_account_impersonation_url,
                                           .headers = { header },
                                           .body = text,
                                           .is_json = true };
    return buffer_add_text(&json, "]}") ? token_fetch_bearer(client, &request, c, error)
                                        : error_set(error, "it has too many delegates");
}

/* ---- files ---- */

static bool type_is(const Holdfastpb__GcsKey *account, const char *type)
{
    return account != nullptr && strcmp(account->type, type) == 0;
}

static bool account_fetch(const struct token_client *client, const Holdfastpb__GcsKey *account,
                          struct credentials *c, struct error *error)
{
    const Holdfastpb__GcsKey *source =
        type_is(account, "impersonated_service_account") ? account->source_credentials : account;
    bool impersonates = account != nullptr && account->service_account_impersonation_url[0] != '\0';
    bool ok;
    if (type_is(source, "service_account"))
        ok = key_exchange(client, source, impersonates ? PLATFORM_SCOPE : STORAGE_SCOPE, c, error);
    else if (type_is(source, "authorized_user"))
        ok = user_refresh(client, source, false, c, error);
    else if (type_is(source, "external_account_authorized_user"))
        ok = user_refresh(client, source, true, c, error);
    else if (type_is(source, "external_account"))
        ok = subject_exchange(client, source, c, error);
    else
        ok = error_set(error, "it is not a service account's key, an external account's "
                              "configuration, or from `gcloud auth application-default login`");
    if (ok && source != account && source->service_account_impersonation_url[0] != '\0')
        ok = impersonate(client, source, c, error);
    else if (ok && source != account && !impersonates)
        ok = error_set(error, "it has no service_account_impersonation_url");
    return ok && (!impersonates || impersonate(client, account, c, error));
}

/* Returns the file that applies without one in the URL, or NULL. */
static const char *default_file(char storage[PATH_MAX])
{
    const char *named = token_getenv(FILE_VARIABLE), *config = token_getenv("CLOUDSDK_CONFIG");
    snprintf(storage, PATH_MAX, "%s%s/application_default_credentials.json",
             config ?: token_getenv("HOME") ?: "", config != nullptr ? "" : "/.config/gcloud");
    return named != nullptr || access(storage, F_OK) != 0 ? named : storage;
}

static bool metadata_fetch(const struct token_client *client, struct credentials *c,
                           struct error *error)
{
    char url[512];
    snprintf(url, sizeof url,
             "http://%.256s/computeMetadata/v1/instance/service-accounts/default/token",
             token_getenv("GCE_METADATA_HOST") ?: "169.254.169.254");
    const struct token_request request = { TOKEN_METADATA, "GET", url,
                                           .headers = { "Metadata-Flavor:Google" } };
    return token_fetch_bearer(client, &request, c, error) ||
           token_advise(error, "attach a service account to this machine or pod, run `gcloud auth "
                               "application-default login`, or add credentials=FILE to the URL");
}

bool gcs_token_fetch(const struct identity_source *source, const struct token_client *client,
                     struct credentials *ret_credentials, struct error *error)
{
    char storage[PATH_MAX];
    struct token text;
    struct arena arena;
    const char *file = source->options[IDENTITY_FILE] ?: default_file(storage);
    if (file == nullptr)
        return metadata_fetch(client, ret_credentials, error);
    if (!token_file_read(file, &text, error))
        return false;
    const Holdfastpb__GcsKey *account =
        json_unpack(&arena, &holdfastpb__gcs_key__descriptor, slice_of_text(text.text));
    explicit_bzero(&text, sizeof text);
    bool ok = account_fetch(client, account, ret_credentials, error) ||
              error_wrap(error, "the credentials in %s", file);
    arena_done(&arena);
    return ok;
}

bool gcs_token_export(const char *file, struct portable *portable, struct error *error)
{
    char storage[PATH_MAX];
    struct arena arena;
    const char *source = "";
    if (file == nullptr && default_file(storage) != nullptr)
        source = token_getenv(FILE_VARIABLE) != nullptr ? FILE_VARIABLE : "your gcloud login";
    if (file != nullptr && !token_file_read(file, &portable->credentials, error))
        return false;
    const Holdfastpb__GcsKey *account = json_unpack(&arena, &holdfastpb__gcs_key__descriptor,
                                                    slice_of_text(portable->credentials.text));
    if (account != nullptr && !type_is(account, "service_account"))
        source = type_is(account, "external_account") ? "the credential_source in that file"
                                                      : "a person's gcloud login, which expires";
    snprintf(portable->source, sizeof portable->source, "%s", source);
    arena_done(&arena);
    return true;
}
