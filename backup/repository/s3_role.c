#include "backup/repository/s3_role.h"

#include <stdio.h>

#include "backup/repository/json.h"
#include "backup/repository/url.h"
#include "backup/repository/xml.h"
#include "cloud.pb-c.h"

enum { URL_BYTES = 1024 };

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

static bool web_identity_fetch(const struct token_client *client, struct credentials *c,
                               const char *region, struct error *error)
{
    const char *path = token_getenv("AWS_WEB_IDENTITY_TOKEN_FILE");
    const char *role = token_getenv("AWS_ROLE_ARN");
    const char *session = token_getenv("AWS_ROLE_SESSION_NAME");
    const char *endpoint = token_getenv("AWS_ENDPOINT_URL_STS");
    char url[URL_BYTES];
    struct token token, form, response;
    if (role == NULL)
        return error_set(error, "AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not");
    if (!token_file_read(path, &token, error))
        return false;
    struct buffer fields = buffer_text(form.text, sizeof form.text);
    url_query_add(&fields, "Action", "AssumeRoleWithWebIdentity");
    url_query_add(&fields, "Version", "2011-06-15");
    url_query_add(&fields, "RoleArn", role);
    url_query_add(&fields, "RoleSessionName", session != NULL ? session : "holdfast");
    if (!url_query_add(&fields, "WebIdentityToken", token.text))
        return error_set(error, "the role name and web identity token are too long");
    if (endpoint != NULL)
        snprintf(url, sizeof url, "%s/", endpoint);
    else
        snprintf(url, sizeof url, "https://sts.%s.amazonaws.com/", region);
    const struct token_request request = { .method = "POST", .url = url, .form = form.text };
    return (token_fetch(client, &request, &response) && xml_parse(c, response.text)) ||
           error_set(error, "%s returned no credentials for role %s", url, role);
}

/* ---- containers and instances ---- */

static bool metadata_fetch(const struct token_client *client, const char *method, const char *url,
                           const char *header, struct token *ret_response)
{
    const struct token_request request = { .method = method, .url = url, .header = header };
    return token_fetch(client, &request, ret_response);
}

static bool text_copy(char *to, size_t size, const char *text)
{
    return text[0] != '\0' && (size_t)snprintf(to, size, "%s", text) < size;
}

static bool json_parse(struct credentials *c, const char *text)
{
    struct arena arena;
    const Holdfastpb__AwsCredentials *m =
        json_unpack(&arena, &holdfastpb__aws_credentials__descriptor, slice_of_text(text));
    bool ok = m != NULL && text_copy(c->key_id, sizeof c->key_id, m->accesskeyid) &&
              text_copy(c->secret, sizeof c->secret, m->secretaccesskey) &&
              text_copy(c->token, sizeof c->token, m->token);
    arena_done(&arena);
    return ok;
}

static bool container_fetch(const struct token_client *client, struct credentials *c,
                            struct error *error)
{
    const char *full = token_getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    const char *relative = token_getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *path = token_getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const char *secret = token_getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    char url[URL_BYTES], header[TOKEN_BYTES_MAX + 32];
    struct token token;
    snprintf(url, sizeof url, "%s%s", full != NULL ? "" : "http://169.254.170.2",
             full != NULL ? full : relative);
    if (path != NULL && !token_file_read(path, &token, error))
        return false;
    secret = path != NULL ? token.text : secret;
    snprintf(header, sizeof header, "authorization:%s", secret != NULL ? secret : "");
    return (metadata_fetch(client, "GET", url, secret != NULL ? header : NULL, &token) &&
            json_parse(c, token.text)) ||
           error_set(error, "%s returned no credentials for this container", url);
}

/* IMDSv2: requests a session token, then the instance's role name, then its credentials. */
static bool instance_fetch(const struct token_client *client, struct credentials *c,
                           struct error *error)
{
    static const char path[] = "latest/meta-data/iam/security-credentials/";
    const char *endpoint = token_getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    const char *disabled = token_getenv("AWS_EC2_METADATA_DISABLED");
    char url[URL_BYTES], header[URL_BYTES], role[128];
    struct token response;
    endpoint = endpoint != NULL ? endpoint : "http://169.254.169.254";
    if (disabled != NULL && strcmp(disabled, "true") == 0)
        return false;
    snprintf(url, sizeof url, "%s/latest/api/token", endpoint);
    if (!metadata_fetch(client, "PUT", url, "x-aws-ec2-metadata-token-ttl-seconds:300", &response))
        return false;
    snprintf(header, sizeof header, "x-aws-ec2-metadata-token:%.512s", response.text);
    snprintf(url, sizeof url, "%s/%s", endpoint, path);
    if (!metadata_fetch(client, "GET", url, header, &response))
        return error_set(error,
                         "this instance has no IAM role; attach one that has access to the bucket");
    snprintf(role, sizeof role, "%.*s", (int)strcspn(response.text, "\r\n"), response.text);
    snprintf(url, sizeof url, "%s/%s%s", endpoint, path, role);
    return (metadata_fetch(client, "GET", url, header, &response) &&
            json_parse(c, response.text)) ||
           error_set(error, "%s returned no credentials for role %s", endpoint, role);
}

/* ---- choosing the source ---- */

bool iam_role_find(struct credentials *ret_credentials, const char *region,
                   const struct token_client *client, struct error *error)
{
    *ret_credentials = (struct credentials){ 0 };
    if (token_getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != NULL)
        return web_identity_fetch(client, ret_credentials, region, error);
    if (token_getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != NULL ||
        token_getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != NULL)
        return container_fetch(client, ret_credentials, error);
    return instance_fetch(client, ret_credentials, error);
}
