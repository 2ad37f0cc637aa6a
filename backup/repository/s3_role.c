#include "backup/repository/s3_role.h"

#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/s3_exchange.h"
#include "backup/repository/s3_xml.h"
#include "base/buffer.h"

enum {
    RESPONSE_BYTES = 16 << 10,
    TOKEN_BYTES = 8192,
    URL_BYTES = 1024,
    METADATA_MS = 1000, /* a metadata service is local, if it exists at all */
};

struct fetcher {
    struct exchange *exchange;
    char response[RESPONSE_BYTES]; /* NUL-terminated */
    struct error *error;
};

/* ---- requests ---- */

/* `header` may be NULL. */
static bool fetch(struct fetcher *a, const char *method, const char *url, const char *header,
                  const char *body)
{
    struct exchange_response response;
    const struct exchange_request request = { .method = method,
                                              .url = url,
                                              .headers = &header,
                                              .header_count = header != NULL,
                                              .body = slice_of_text(body),
                                              .to = (uint8_t *)a->response,
                                              .capacity = sizeof a->response - 1 };
    enum exchange_err err = exchange_run(a->exchange, &request, &response);
    if (err != EXCHANGE_OK || response.status != 200)
        return false;
    a->response[response.size] = '\0';
    return true;
}

/* Reads a string from a flat JSON object. Only slashes are ever escaped in credentials. */
static bool json_text(const char *json, const char *name, char *to, size_t size)
{
    char quoted[64];
    snprintf(quoted, sizeof quoted, "\"%s\"", name);
    const char *at = strstr(json, quoted);
    at = at != NULL ? strchr(at + strlen(quoted), '"') : NULL;
    size_t taken = 0;
    if (at == NULL)
        return false;
    for (at++; *at != '"' && *at != '\0' && taken + 1 < size; at++)
        if (*at != '\\')
            to[taken++] = *at;
    to[taken] = '\0';
    return *at == '"' && taken > 0;
}

static bool json_parse(struct credentials *c, const char *json)
{
    return json_text(json, "AccessKeyId", c->key_id, sizeof c->key_id) &&
           json_text(json, "SecretAccessKey", c->secret, sizeof c->secret) &&
           json_text(json, "Token", c->token, sizeof c->token);
}

static bool file_read(const char *path, char *to, size_t size)
{
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    size_t got = fread(to, 1, size - 1, file);
    fclose(file);
    to[got] = '\0';
    to[strcspn(to, "\r\n")] = '\0';
    return got > 0;
}

/* ---- STS ---- */

static bool xml_parse(struct credentials *c, const char *text)
{
    struct slice xml = slice_of_text(text);
    struct xml_element element;
    bool ok = true;
    while (ok && xml_next(&xml, &element)) {
        if (xml_is(&element, "AccessKeyId"))
            ok = xml_text(&element, c->key_id, sizeof c->key_id);
        if (xml_is(&element, "SecretAccessKey"))
            ok = xml_text(&element, c->secret, sizeof c->secret);
        if (xml_is(&element, "SessionToken"))
            ok = xml_text(&element, c->token, sizeof c->token);
    }
    return ok && c->key_id[0] != '\0' && c->secret[0] != '\0';
}

/* Role names and tokens contain no other characters that need encoding. */
static void form_add(struct buffer *form, const char *name, const char *value)
{
    buffer_add_format(form, "&%s=", name);
    for (; *value != '\0'; value++)
        buffer_add_format(form, strchr(":/+=@,", *value) ? "%%%02X" : "%c", (uint8_t)*value);
}

static bool web_identity_fetch(struct fetcher *a, struct credentials *c, const char *region)
{
    static const char begin[] = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15";
    const char *path = s3_getenv("AWS_WEB_IDENTITY_TOKEN_FILE");
    const char *role = s3_getenv("AWS_ROLE_ARN");
    const char *session = s3_getenv("AWS_ROLE_SESSION_NAME");
    const char *endpoint = s3_getenv("AWS_ENDPOINT_URL_STS");
    char token[TOKEN_BYTES], form[TOKEN_BYTES + 2048], url[URL_BYTES];
    if (role == NULL)
        return error_set(a->error, "AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not");
    if (!file_read(path, token, sizeof token))
        return error_set(a->error, "cannot read AWS_WEB_IDENTITY_TOKEN_FILE %s", path);
    struct buffer fields = buffer_text(form, sizeof form);
    buffer_add_text(&fields, begin);
    form_add(&fields, "RoleArn", role);
    form_add(&fields, "RoleSessionName", session != NULL ? session : "holdfast");
    form_add(&fields, "WebIdentityToken", token);
    if (fields.has_overflowed)
        return error_set(a->error, "the role name and web identity token are too long");
    if (endpoint != NULL)
        snprintf(url, sizeof url, "%s/", endpoint);
    else
        snprintf(url, sizeof url, "https://sts.%s.amazonaws.com/", region);
    return (fetch(a, "POST", url, "content-type:application/x-www-form-urlencoded", form) &&
            xml_parse(c, a->response)) ||
           error_set(a->error, "%s returned no credentials for role %s", url, role);
}

/* ---- containers and instances ---- */

static bool container_fetch(struct fetcher *a, struct credentials *c)
{
    const char *full = s3_getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    const char *relative = s3_getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *path = s3_getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const char *token = s3_getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    char url[URL_BYTES], header[TOKEN_BYTES + 32], read[TOKEN_BYTES];
    snprintf(url, sizeof url, "%s%s", full != NULL ? "" : "http://169.254.170.2",
             full != NULL ? full : relative);
    if (path != NULL)
        token = file_read(path, read, sizeof read) ? read : NULL;
    snprintf(header, sizeof header, "authorization:%s", token != NULL ? token : "");
    return (fetch(a, "GET", url, token != NULL ? header : NULL, "") &&
            json_parse(c, a->response)) ||
           error_set(a->error, "%s returned no credentials for this container", url);
}

/* IMDSv2: requests a session token, then the instance's role name, then its credentials. */
static bool instance_fetch(struct fetcher *a, struct credentials *c)
{
    static const char path[] = "latest/meta-data/iam/security-credentials/";
    const char *endpoint = s3_getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    const char *disabled = s3_getenv("AWS_EC2_METADATA_DISABLED");
    char url[URL_BYTES], header[URL_BYTES], role[128];
    endpoint = endpoint != NULL ? endpoint : "http://169.254.169.254";
    if (disabled != NULL && strcmp(disabled, "true") == 0)
        return false;
    snprintf(url, sizeof url, "%s/latest/api/token", endpoint);
    if (!fetch(a, "PUT", url, "x-aws-ec2-metadata-token-ttl-seconds:300", ""))
        return false;
    snprintf(header, sizeof header, "x-aws-ec2-metadata-token:%.512s", a->response);
    snprintf(url, sizeof url, "%s/%s", endpoint, path);
    if (!fetch(a, "GET", url, header, ""))
        return error_set(a->error,
                         "this instance has no IAM role; attach one that has access to the bucket");
    snprintf(role, sizeof role, "%.*s", (int)strcspn(a->response, "\r\n"), a->response);
    snprintf(url, sizeof url, "%s/%s%s", endpoint, path, role);
    return (fetch(a, "GET", url, header, "") && json_parse(c, a->response)) ||
           error_set(a->error, "%s returned no credentials for role %s", endpoint, role);
}

/* ---- choosing the source ---- */

bool iam_role_find(struct credentials *ret_credentials, const char *region,
                   const atomic_bool *is_cancelled, struct error *error)
{
    bool is_web = s3_getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != NULL;
    bool is_container = s3_getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != NULL ||
                        s3_getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != NULL;
    const struct exchange_options options = { .is_cancelled = is_cancelled,
                                              .ca_file = getenv("AWS_CA_BUNDLE"),
                                              .connect_ms = is_web ? 0 : METADATA_MS,
                                              .is_direct = !is_web };
    struct fetcher *a = calloc(1, sizeof *a);
    if (a == NULL)
        return false;
    a->error = error;
    a->exchange = exchange_open(&options);
    *ret_credentials = (struct credentials){ 0 };
    bool ok = a->exchange != NULL && (is_web ? web_identity_fetch(a, ret_credentials, region)
                                      : is_container ? container_fetch(a, ret_credentials)
                                                     : instance_fetch(a, ret_credentials));
    exchange_close(a->exchange);
    explicit_bzero(a->response, sizeof a->response);
    free(a);
    return ok;
}
