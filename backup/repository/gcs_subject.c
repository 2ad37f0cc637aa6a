#include "backup/repository/gcs_subject.h"

#include <stdio.h>

#include "backup/repository/command.h"
#include "backup/repository/json.h"
#include "backup/repository/s3_credentials.h"
#include "backup/repository/url.h"
#include "base/escape.h"

#define ALLOW_VARIABLE "GOOGLE_EXTERNAL_ACCOUNT_ALLOW_EXECUTABLES"

constexpr size_t WORDS_MAX = 64;

/* ---- files and URLs ---- */

/* Replaces a JSON document with the field that holds the token. */
static bool format_apply(const Holdfastpb__GcsKey__Source *source, struct token *token,
                         struct error *error)
{
    if (source->format == nullptr || strcmp(source->format->type, "json") != 0)
        return true;
    struct arena arena;
    const char *name = source->format->subject_token_field_name;
    snprintf(token->text, sizeof token->text, "%s",
             json_string_find(&arena, slice_of_text(token->text), name));
    arena_done(&arena);
    return token->text[0] != '\0' ||
           error_set(error, "the credential_source has no JSON field \"%.100s\"", name);
}

static bool url_fetch(const struct token_client *client, const Holdfastpb__GcsKey__Source *source,
                      struct token *ret_token, struct error *error)
{
    char authorization[TOKEN_BYTES_MAX], metadata[64];
    /* A metadata service, such as Azure's, has no TLS. */
    struct token_request request = {
        .service = text_has_prefix(source->url, "http://") ? TOKEN_LOCAL : TOKEN_REMOTE,
        .method = "GET",
        .url = source->url,
    };
    if (source->headers != nullptr) {
        snprintf(authorization, sizeof authorization, "Authorization:%s",
                 source->headers->authorization);
        snprintf(metadata, sizeof metadata, "Metadata:%s", source->headers->metadata);
        request.headers[0] = authorization; /* libcurl omits a header without a value */
        request.headers[1] = metadata;
    }
    return token_fetch(client, &request, ret_token, error);
}

/* ---- programs ---- */

static bool response_read(const char *program, struct token *token, struct error *error)
{
    struct arena arena;
    const Holdfastpb__GcsSubjectToken *m =
        json_unpack(&arena, &holdfastpb__gcs_subject_token__descriptor, slice_of_text(token->text));
    token->text[0] = '\0';
    if (m != nullptr && m->success)
        snprintf(token->text, sizeof token->text, "%s",
                 m->id_token[0] != '\0' ? m->id_token : m->saml_response);
    if (token->text[0] == '\0')
        error_set(error, "%s printed no token%s%s", program, m && m->message[0] ? ": " : "",
                  m != nullptr ? m->message : "");
    arena_done(&arena);
    return token->text[0] != '\0';
}

/* As in Google's libraries, a credentials file alone cannot make us run a program. */
static bool program_run(const struct token_client *client, const Holdfastpb__GcsKey *account,
                        struct token *ret_token, struct error *error)
{
    char audience[1024], type[256], line[4096], stderr_line[COMMAND_STDERR_BYTES];
    const char *words[WORDS_MAX + 1] = { "env", audience, type,
                                         "GOOGLE_EXTERNAL_ACCOUNT_INTERACTIVE=0" };
    constexpr size_t AT_PROGRAM = 4;
    if (strcmp(token_getenv(ALLOW_VARIABLE) ?: "", "1") != 0)
        return error_set(error, "its credential_source is a program: set " ALLOW_VARIABLE "=1");
    snprintf(audience, sizeof audience, "GOOGLE_EXTERNAL_ACCOUNT_AUDIENCE=%s", account->audience);
    snprintf(type, sizeof type, "GOOGLE_EXTERNAL_ACCOUNT_TOKEN_TYPE=%s",
             account->subject_token_type);
    if (!command_split(account->credential_source->executable->command, line, sizeof line,
                       words + AT_PROGRAM, WORDS_MAX - AT_PROGRAM, error))
        return false;
    struct buffer output = buffer_text(ret_token->text, sizeof ret_token->text);
    int status = command_capture(words, client->is_cancelled, &output, stderr_line);
    if (status != 0 && stderr_line[0] != '\0')
        return error_set(error, "%s failed: %s", words[AT_PROGRAM], stderr_line);
    return response_read(words[AT_PROGRAM], ret_token, error);
}

/* ---- AWS ---- */

static void header_describe(struct buffer *json, const char *header)
{
    size_t name_bytes = strcspn(header, ":");
    bool is_authorization = text_has_prefix(header, "authorization:");
    buffer_add_format(json, "{\"key\":\"%.*s\",\"value\":", (int)name_bytes,
                      is_authorization ? "Authorization" : header);
    escape_json(json, slice_of_text(header + name_bytes + 1));
    buffer_add_text(json, is_authorization ? "}" : "},");
}

/* The token describes a signed GetCallerIdentity request, which Google sends to AWS. Any region's
 * STS can serve that. */
static bool aws_request_describe(const struct token_client *client,
                                 const Holdfastpb__GcsKey *account, struct token *ret_token,
                                 struct error *error)
{
    const char *pattern = account->credential_source->regional_cred_verification_url;
    const char *gap = strstr(pattern, "{region}"), *query = strchr(pattern, '?');
    const char *region =
        token_getenv("AWS_REGION") ?: token_getenv("AWS_DEFAULT_REGION") ?: "us-east-1";
    char endpoint[512], audience[1024];
    if (gap == nullptr || query == nullptr || query < gap)
        return error_set(error, "its regional_cred_verification_url is invalid");
    const char *rest = gap + strlen("{region}");
    snprintf(endpoint, sizeof endpoint, "%.*s%s%.*s", (int)(gap - pattern), pattern, region,
             (int)(query - rest), rest);
    snprintf(audience, sizeof audience, "x-goog-cloud-target-resource:%s", account->audience);
    const struct sts sts = { client, endpoint, region };
    const struct credentials_search search = {
        .sts = { client, token_getenv("AWS_ENDPOINT_URL_STS") ?: endpoint, region }
    };
    struct credentials found;
    struct sts_headers signed_headers;
    bool ok =
        credentials_find(&found, &search, nullptr, error) &&
        sts_sign(&signed_headers, &sts, &found,
                 &(struct sts_call){ .query = query + 1, .body = "", .header = audience }, error);
    explicit_bzero(&found, sizeof found);
    if (!ok)
        return false;
    struct token text;
    struct buffer json = buffer_text(text.text, sizeof text.text);
    struct buffer token = buffer_text(ret_token->text, sizeof ret_token->text);
    buffer_add_format(&json, "{\"url\":\"%s%s\",\"method\":\"POST\",\"headers\":[", endpoint,
                      query);
    for (size_t i = 0; i < signed_headers.count; i++)
        header_describe(&json, signed_headers.headers[i]);
    return (buffer_add_text(&json, "]}") && url_encode(&token, text.text, "")) ||
           error_set(error, "the AWS credentials are too long");
}

bool gcs_subject_fetch(const struct token_client *client, const Holdfastpb__GcsKey *account,
                       struct token *ret_token, struct error *error)
{
    const Holdfastpb__GcsKey__Source *source = account->credential_source;
    if (source != nullptr && strcmp(source->environment_id, "aws1") == 0)
        return aws_request_describe(client, account, ret_token, error);
    if (source != nullptr && source->file[0] != '\0')
        return token_file_read(source->file, ret_token, error) &&
               format_apply(source, ret_token, error);
    if (source != nullptr && source->url[0] != '\0')
        return url_fetch(client, source, ret_token, error) &&
               format_apply(source, ret_token, error);
    if (source != nullptr && source->executable != nullptr)
        return program_run(client, account, ret_token, error);
    return error_set(error, "its credential_source must be a file, a URL, a program or AWS");
}
