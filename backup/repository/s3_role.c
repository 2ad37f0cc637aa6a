#include "backup/repository/s3_role.h"

#include <stdio.h>

#include "backup/repository/command.h"
#include "backup/repository/json.h"
#include "backup/repository/sigv4.h"
#include "backup/repository/url.h"
#include "backup/repository/xml.h"
#include "cloud.pb-c.h"

enum { URL_BYTES = 1024, PROCESS_WORDS_MAX = 64 };

/* The text becomes part of a header. */
static bool text_copy(char *to, size_t size, const char *text)
{
    return text != NULL && strpbrk(text, "\r\n") == NULL &&
           (size_t)snprintf(to, size, "%s", text) < size;
}

bool credentials_set(struct credentials *c, const char *key_id, const char *secret,
                     const char *token)
{
    c->lifetime_s = 0;
    return text_copy(c->key_id, sizeof c->key_id, key_id) && key_id[0] != '\0' &&
           text_copy(c->secret, sizeof c->secret, secret) && secret[0] != '\0' &&
           text_copy(c->token, sizeof c->token, token != NULL ? token : "");
}

/* ---- STS ---- */

static bool endpoint_parse(const struct sts *sts, struct url *ret_url, struct error *error)
{
    return url_parse(sts->endpoint, ret_url) ||
           error_set(error, "the STS endpoint \"%.200s\" is not http://HOST or https://HOST",
                     sts->endpoint);
}

static void header_add(struct sts_headers *h, struct buffer *texts, const char *name,
                       const char *value)
{
    h->headers[h->count++] = h->texts + texts->size;
    buffer_add_format(texts, "%s%s%c", name, value, '\0');
}

bool sts_sign(struct sts_headers *h, const struct sts *sts, const struct credentials *c,
              const struct sts_call *call, struct error *error)
{
    char hash[SIGV4_HASH_BYTES], authorization[SIGV4_AUTHORIZATION_BYTES] = "";
    const struct sigv4_time now = sigv4_now();
    struct buffer texts = buffer_text(h->texts, sizeof h->texts);
    struct url url;
    if (!endpoint_parse(sts, &url, error))
        return false;
    h->count = 0;
    header_add(h, &texts, "host:", url.host);
    header_add(h, &texts, "x-amz-date:", now.text);
    if (c->token[0] != '\0')
        header_add(h, &texts, "x-amz-security-token:", c->token);
    if (call->header != nullptr)
        header_add(h, &texts, call->header, "");
    const struct sigv4_request request = { .method = "POST",
                                           .path = url.path,
                                           .query = call->query,
                                           .headers = h->headers,
                                           .header_count = h->count,
                                           .body_hash = hash };
    const struct sigv4_signer signer = { .key_id = c->key_id,
                                         .secret = c->secret,
                                         .region = sts->region,
                                         .service = "sts",
                                         .time = now.text };
    bool ok = !texts.has_overflowed && sigv4_hash(slice_of_text(call->body), hash) &&
              sigv4_sign(&request, &signer, authorization);
    header_add(h, &texts, "authorization:", authorization);
    return (ok && !texts.has_overflowed) || error_set(error, "the request cannot be signed");
}

/* `token` may be NULL. */
static bool form_make(struct token *ret_form, const struct iam_role *role, const char *token,
                      struct error *error)
{
    struct buffer form = buffer_text(ret_form->text, sizeof ret_form->text);
    url_query_add(&form, "Action", token != NULL ? "AssumeRoleWithWebIdentity" : "AssumeRole");
    url_query_add(&form, "Version", "2011-06-15");
    url_query_add(&form, "RoleArn", role->arn);
    url_query_add(&form, "RoleSessionName", role->session != NULL ? role->session : "holdfast");
    url_query_add_if_set(&form, "ExternalId", role->external_id);
    url_query_add_if_set(&form, "DurationSeconds", role->duration_s);
    return url_query_add_if_set(&form, "WebIdentityToken", token) ||
           error_set(error, "the request is too long");
}

static bool response_read(const struct xml *xml, struct credentials *c)
{
    const char *token = xml_text(xml, "SessionToken");
    if (token[0] == '\0' ||
        !credentials_set(c, xml_find(xml, "AccessKeyId"), xml_find(xml, "SecretAccessKey"), token))
        return false;
    c->lifetime_s = token_seconds_until(xml_text(xml, "Expiration"));
    return true;
}

/* STS reports these two with status 400. */
static void refusal_append(const struct xml *xml, struct error *error)
{
    const char *code = xml_find(xml, "Code");
    if (code == nullptr)
        return;
    error_append(error, " (%.64s: %.400s)", code, xml_text(xml, "Message"));
    if (text_has_prefix(code, "Throttling") || strcmp(code, "IDPCommunicationError") == 0)
        error_because(error, CAUSE_TRANSIENT);
}

/* `h` may be NULL. */
static bool form_send(const struct sts *sts, const struct token *form, const struct sts_headers *h,
                      struct credentials *c, struct error *error)
{
    struct token response;
    struct url url;
    struct token_request request = { .method = "POST", .url = sts->endpoint, .body = form->text };
    if (!endpoint_parse(sts, &url, error))
        return false;
    if (h != nullptr) {
        ASSERT(h->count <= TOKEN_HEADERS_MAX);
        memcpy(request.headers, h->headers, h->count * sizeof *h->headers);
    }
    bool ok = token_fetch(sts->client, &request, &response, error);
    struct xml xml = xml_parse(slice_of_text(response.text));
    ok = ok && (response_read(&xml, c) || error_set(error, "%s returned none", sts->endpoint));
    if (!ok)
        refusal_append(&xml, error);
    xml_done(&xml);
    explicit_bzero(&response, sizeof response);
    return ok;
}

static bool role_fail(const char *name, struct error *error)
{
    return error_wrap(error, "no credentials for role %.200s", name);
}

bool iam_role_assume(struct credentials *credentials, const struct sts *sts,
                     const struct iam_role *role, struct error *error)
{
    struct token form;
    struct sts_headers headers;
    const struct sts_call call = { .query = "", .body = form.text };
    return (form_make(&form, role, NULL, error) &&
            sts_sign(&headers, sts, credentials, &call, error) &&
            form_send(sts, &form, &headers, credentials, error)) ||
           role_fail(role->arn, error);
}

bool iam_role_assume_with_token(struct credentials *ret_credentials, const struct sts *sts,
                                const struct iam_role *role, const char *token_file,
                                struct error *error)
{
    struct token token, form;
    return (token_file_read(token_file, &token, error) &&
            form_make(&form, role, token.text, error) &&
            form_send(sts, &form, nullptr, ret_credentials, error)) ||
           role_fail(role->arn, error);
}

/* ---- containers and instances ---- */

static bool metadata_fetch(const struct token_client *client, const char *method, const char *url,
                           const char *header, struct token *ret_response, struct error *error)
{
    const struct token_request request = { TOKEN_METADATA, method, url, .headers = { header } };
    return token_fetch(client, &request, ret_response, error);
}

static bool json_parse(struct credentials *c, const char *text, bool is_from_process)
{
    struct arena arena;
    const Holdfastpb__AwsCredentials *m =
        json_unpack(&arena, &holdfastpb__aws_credentials__descriptor, slice_of_text(text));
    bool ok = m != NULL && (is_from_process ? m->version == 1 : m->token[0] != '\0') &&
              credentials_set(c, m->accesskeyid, m->secretaccesskey,
                              is_from_process ? m->sessiontoken : m->token);
    if (ok)
        c->lifetime_s = token_seconds_until(m->expiration);
    arena_done(&arena);
    return ok;
}

bool iam_role_is_in_container(void)
{
    return token_getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != NULL ||
           token_getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != NULL;
}

bool iam_role_of_container(struct credentials *c, const struct token_client *client,
                           struct error *error)
{
    const char *full = token_getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    const char *relative = token_getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *path = token_getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const char *secret = token_getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    char url[URL_BYTES], header[TOKEN_BYTES_MAX + 32];
    struct token token;
    if (!iam_role_is_in_container())
        return error_set(error, "this is not a container with an IAM role");
    snprintf(url, sizeof url, "%s%s", full != NULL ? "" : "http://169.254.170.2",
             full != NULL ? full : relative);
    if (path != NULL && !token_file_read(path, &token, error))
        return false;
    secret = path != NULL ? token.text : secret;
    snprintf(header, sizeof header, "authorization:%s", secret != NULL ? secret : "");
    const struct token_request request = { TOKEN_LOCAL, "GET", url,
                                           .headers = { secret != NULL ? header : NULL } };
    if (!token_fetch(client, &request, &token, error))
        return error_wrap(error, "no credentials for this container");
    return json_parse(c, token.text, false) ||
           error_set(error, "%s returned no credentials for this container", url);
}

/* IMDSv2: requests a session token, then the instance's role name, then its credentials. */
bool iam_role_of_instance(struct credentials *c, const struct token_client *client,
                          struct error *error)
{
    static const char path[] = "latest/meta-data/iam/security-credentials/";
    const char *endpoint = token_getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    const char *disabled = token_getenv("AWS_EC2_METADATA_DISABLED");
    char url[URL_BYTES], header[URL_BYTES], role[128];
    struct token response;
    endpoint = endpoint != NULL ? endpoint : "http://169.254.169.254";
    if (disabled != NULL && strcasecmp(disabled, "true") == 0)
        return error_set(error, "AWS_EC2_METADATA_DISABLED rules out the instance's role");
    snprintf(url, sizeof url, "%s/latest/api/token", endpoint);
    if (!metadata_fetch(client, "PUT", url, "x-aws-ec2-metadata-token-ttl-seconds:300", &response,
                        error))
        return error_wrap(error, "the instance metadata service");
    snprintf(header, sizeof header, "x-aws-ec2-metadata-token:%.512s", response.text);
    snprintf(url, sizeof url, "%s/%s", endpoint, path);
    if (!metadata_fetch(client, "GET", url, header, &response, error))
        return token_advise(error, "attach an IAM role with access to the bucket to this instance");
    snprintf(role, sizeof role, "%.*s", (int)strcspn(response.text, "\r\n"), response.text);
    snprintf(url, sizeof url, "%s/%s%s", endpoint, path, role);
    if (!metadata_fetch(client, "GET", url, header, &response, error))
        return role_fail(role, error);
    return json_parse(c, response.text, false) ||
           error_set(error, "%s returned no credentials for role %s", endpoint, role);
}

/* ---- credential_process ---- */

bool credentials_of_process(struct credentials *ret_credentials, const char *command_line,
                            const atomic_bool *is_cancelled, struct error *error)
{
    char line[4096], stderr_line[COMMAND_STDERR_BYTES];
    const char *words[PROCESS_WORDS_MAX + 1];
    struct token json;
    struct buffer output = buffer_text(json.text, sizeof json.text);
    if (!command_split(command_line, line, sizeof line, words, PROCESS_WORDS_MAX, error))
        return false;
    int status = command_capture(words, is_cancelled, &output, stderr_line);
    bool ok = status == 0 && json_parse(ret_credentials, json.text, true);
    explicit_bzero(&json, sizeof json);
    if (status != 0 && !output.has_overflowed)
        return error_set(error, "%s failed%s%s", words[0], stderr_line[0] != '\0' ? ": " : "",
                         stderr_line);
    return ok || error_set(error,
                           "%s did not print JSON with \"Version\": 1, AccessKeyId and "
                           "SecretAccessKey",
                           words[0]);
}
