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
    return text_copy(c->key_id, sizeof c->key_id, key_id) && key_id[0] != '\0' &&
           text_copy(c->secret, sizeof c->secret, secret) && secret[0] != '\0' &&
           text_copy(c->token, sizeof c->token, token != NULL ? token : "");
}

/* ---- STS ---- */

static bool xml_parse(struct credentials *c, struct slice xml)
{
    struct credentials read;
    xml_find(xml, "AccessKeyId", read.key_id, sizeof read.key_id);
    xml_find(xml, "SecretAccessKey", read.secret, sizeof read.secret);
    xml_find(xml, "SessionToken", read.token, sizeof read.token);
    bool ok = read.token[0] != '\0' && credentials_set(c, read.key_id, read.secret, read.token);
    explicit_bzero(&read, sizeof read);
    return ok;
}

struct sts_request {
    char url[URL_BYTES];
    struct token form;
    char header_texts[TOKEN_BYTES_MAX];
    const char *headers[TOKEN_HEADERS_MAX + 1];
};

/* `token` may be NULL. */
static bool sts_request_make(struct sts_request *r, const struct sts *sts,
                             const struct iam_role *role, const char *token, struct error *error)
{
    struct buffer url = buffer_text(r->url, sizeof r->url);
    struct buffer form = buffer_text(r->form.text, sizeof r->form.text);
    if (!text_has_prefix(sts->endpoint, "https://") && !text_has_prefix(sts->endpoint, "http://"))
        return error_set(error, "missing http:// or https:// in the STS endpoint \"%.200s\"",
                         sts->endpoint);
    buffer_add_text(&url, sts->endpoint);
    if (strchr(strstr(r->url, "://") + 3, '/') == NULL)
        buffer_add_byte(&url, '/');
    url_query_add(&form, "Action", token != NULL ? "AssumeRoleWithWebIdentity" : "AssumeRole");
    url_query_add(&form, "Version", "2011-06-15");
    url_query_add(&form, "RoleArn", role->arn);
    url_query_add(&form, "RoleSessionName", role->session != NULL ? role->session : "holdfast");
    url_query_add_if_set(&form, "ExternalId", role->external_id);
    url_query_add_if_set(&form, "DurationSeconds", role->duration_s);
    url_query_add_if_set(&form, "WebIdentityToken", token);
    r->headers[0] = NULL;
    return (!url.has_overflowed && !form.has_overflowed) ||
           error_set(error, "the request for the role %.200s is too long", role->arn);
}

static bool sts_request_sign(struct sts_request *r, const struct sts *sts,
                             const struct credentials *c)
{
    char hash[SIGV4_HASH_BYTES], authorization[SIGV4_AUTHORIZATION_BYTES];
    const struct sigv4_time now = sigv4_now();
    const char *host = strstr(r->url, "://") + 3, *path = strchr(host, '/');
    struct buffer texts = buffer_text(r->header_texts, sizeof r->header_texts);
    size_t count = 0;
    r->headers[count++] = r->header_texts;
    buffer_add_format(&texts, "host:%.*s%c", (int)(path - host), host, '\0');
    r->headers[count++] = r->header_texts + texts.size;
    buffer_add_format(&texts, "x-amz-date:%s%c", now.text, '\0');
    if (c->token[0] != '\0') {
        r->headers[count++] = r->header_texts + texts.size;
        buffer_add_format(&texts, "x-amz-security-token:%s%c", c->token, '\0');
    }
    const struct sigv4_request request = { .method = "POST",
                                           .path = path,
                                           .query = "",
                                           .headers = r->headers,
                                           .header_count = count,
                                           .body_hash = hash };
    const struct sigv4_signer signer = { .key_id = c->key_id,
                                         .secret = c->secret,
                                         .region = sts->region,
                                         .service = "sts",
                                         .time = now.text };
    if (!sigv4_hash(slice_of_text(r->form.text), hash) ||
        !sigv4_sign(&request, &signer, authorization))
        return false;
    r->headers[count++] = r->header_texts + texts.size;
    r->headers[count] = NULL;
    return buffer_add_format(&texts, "authorization:%s", authorization);
}

static bool sts_request_send(const struct sts_request *r, const struct sts *sts,
                             const struct iam_role *role, struct credentials *c,
                             struct error *error)
{
    char code[64], message[400];
    struct token response;
    const struct token_request request = {
        .method = "POST", .url = r->url, .form = r->form.text, .form_headers = r->headers
    };
    bool ok =
        token_fetch(sts->client, &request, &response) && xml_parse(c, slice_of_text(response.text));
    if (!ok)
        error_set(error, "%s returned no credentials for role %s", r->url, role->arn);
    xml_find(slice_of_text(response.text), "Message", message, sizeof message);
    if (!ok && xml_find(slice_of_text(response.text), "Code", code, sizeof code))
        error_append(error, " (%s: %s)", code, message);
    explicit_bzero(&response, sizeof response);
    return ok;
}

bool iam_role_assume(struct credentials *credentials, const struct sts *sts,
                     const struct iam_role *role, struct error *error)
{
    struct sts_request r;
    return sts_request_make(&r, sts, role, NULL, error) &&
           (sts_request_sign(&r, sts, credentials) ||
            error_set(error, "the request for the role %.200s cannot be signed", role->arn)) &&
           sts_request_send(&r, sts, role, credentials, error);
}

bool iam_role_assume_with_token(struct credentials *ret_credentials, const struct sts *sts,
                                const struct iam_role *role, const char *token_file,
                                struct error *error)
{
    struct sts_request r;
    struct token token;
    return token_file_read(token_file, &token, error) &&
           sts_request_make(&r, sts, role, token.text, error) &&
           sts_request_send(&r, sts, role, ret_credentials, error);
}

/* ---- containers and instances ---- */

static bool metadata_fetch(const struct token_client *client, const char *method, const char *url,
                           const char *header, struct token *ret_response)
{
    const struct token_request request = { .method = method, .url = url, .header = header };
    return token_fetch(client, &request, ret_response);
}

static bool json_parse(struct credentials *c, const char *text, bool is_from_process)
{
    struct arena arena;
    const Holdfastpb__AwsCredentials *m =
        json_unpack(&arena, &holdfastpb__aws_credentials__descriptor, slice_of_text(text));
    bool ok = m != NULL && (is_from_process ? m->version == 1 : m->token[0] != '\0') &&
              credentials_set(c, m->accesskeyid, m->secretaccesskey,
                              is_from_process ? m->sessiontoken : m->token);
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
    return (metadata_fetch(client, "GET", url, secret != NULL ? header : NULL, &token) &&
            json_parse(c, token.text, false)) ||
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
    if (!metadata_fetch(client, "PUT", url, "x-aws-ec2-metadata-token-ttl-seconds:300", &response))
        return error_set(error, "no instance metadata service responds");
    snprintf(header, sizeof header, "x-aws-ec2-metadata-token:%.512s", response.text);
    snprintf(url, sizeof url, "%s/%s", endpoint, path);
    if (!metadata_fetch(client, "GET", url, header, &response))
        return error_set(error,
                         "this instance has no IAM role; attach one that has access to the bucket");
    snprintf(role, sizeof role, "%.*s", (int)strcspn(response.text, "\r\n"), response.text);
    snprintf(url, sizeof url, "%s/%s%s", endpoint, path, role);
    return (metadata_fetch(client, "GET", url, header, &response) &&
            json_parse(c, response.text, false)) ||
           error_set(error, "%s returned no credentials for role %s", endpoint, role);
}

/* ---- credential_process ---- */

/* Splits a line in place at white space, with the quotes and backslashes of a POSIX shell. */
static bool words_split(char *line, const char *ret_words[PROCESS_WORDS_MAX + 1])
{
    size_t count = 0;
    char *to = line, quote = '\0';
    bool is_in_word = false;
    for (const char *at = line; *at != '\0'; at++) {
        if (quote == '\0' && (*at == ' ' || *at == '\t')) {
            if (is_in_word)
                *to++ = '\0';
            is_in_word = false;
            continue;
        }
        if (!is_in_word && count == PROCESS_WORDS_MAX)
            return false;
        if (!is_in_word)
            ret_words[count++] = to;
        is_in_word = true;
        if (*at == '\\' && at[1] != '\0' &&
            (quote == '\0' || (quote == '"' && strchr("\"\\", at[1]))))
            *to++ = *++at;
        else if (*at == quote)
            quote = '\0';
        else if (quote == '\0' && (*at == '"' || *at == '\''))
            quote = *at;
        else
            *to++ = *at;
    }
    *to = '\0';
    ret_words[count] = NULL;
    return count > 0 && quote == '\0';
}

static bool output_add(void *owner, struct slice bytes)
{
    return buffer_add(owner, bytes);
}

bool credentials_of_process(struct credentials *ret_credentials, const char *command_line,
                            const atomic_bool *is_cancelled, struct error *error)
{
    char line[4096], stderr_line[COMMAND_STDERR_BYTES];
    const char *words[PROCESS_WORDS_MAX + 1];
    struct token json;
    struct buffer output = buffer_text(json.text, sizeof json.text);
    if (!text_copy(line, sizeof line, command_line) || !words_split(line, words))
        return error_set(error, "the command is too long, or lacks a closing quote");
    const struct command command = { .arguments = words,
                                     .input_fd = -1,
                                     .output = output_add,
                                     .owner = &output,
                                     .is_cancelled = is_cancelled };
    int status = command_run(&command, stderr_line);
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
