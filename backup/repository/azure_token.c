#include "backup/repository/azure_token.h"

#include <stdio.h>

#include "backup/repository/url.h"

#define RESOURCE     "https://storage.azure.com/"
#define SAS_VARIABLE "AZURE_STORAGE_SAS_TOKEN"

enum { URL_BYTES = 1024 };

/* The portal shows a SAS alone, after a question mark, or as part of a URL. */
static bool sas_extract(const char *text, const char *source, struct credentials *c,
                        struct error *error)
{
    const char *mark = strchr(text, '?');
    snprintf(c->token, sizeof c->token, "%s", mark != NULL ? mark + 1 : text);
    c->is_sas = true;
    return (strstr(c->token, "sig=") != NULL && strpbrk(c->token, " \t\r\n\";#") == NULL) ||
           error_set(error,
                     "%s is not a shared access signature (sv=...&sig=...); create one with `az "
                     "storage container generate-sas --output tsv`",
                     source);
}

/* Starts a URL with the variable's value, or else the default. */
static struct buffer url_begin(char url[URL_BYTES], const char *variable, const char *otherwise)
{
    const char *host = token_getenv(variable);
    struct buffer text = buffer_text(url, URL_BYTES);
    buffer_add_text(&text, host != NULL ? host : otherwise);
    if (url[text.size - 1] != '/')
        buffer_add_byte(&text, '/');
    return text;
}

static bool workload_identity_fetch(const struct token_client *client, const char *path,
                                    struct credentials *ret_credentials, struct error *error)
{
    const char *id = token_getenv("AZURE_CLIENT_ID"), *tenant = token_getenv("AZURE_TENANT_ID");
    char url[URL_BYTES];
    struct token assertion, form;
    if (id == NULL || tenant == NULL)
        return error_set(error, "AZURE_FEDERATED_TOKEN_FILE is set, but AZURE_CLIENT_ID or "
                                "AZURE_TENANT_ID is not");
    if (!token_file_read(path, &assertion, error))
        return false;
    struct buffer text =
        url_begin(url, "AZURE_AUTHORITY_HOST", "https://login.microsoftonline.com");
    buffer_add_format(&text, "%s/oauth2/v2.0/token", tenant);
    struct buffer fields = buffer_text(form.text, sizeof form.text);
    url_query_add(&fields, "grant_type", "client_credentials");
    url_query_add(&fields, "client_id", id);
    url_query_add(&fields, "scope", RESOURCE ".default");
    url_query_add(&fields, "client_assertion_type",
                  "urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
    if (!url_query_add(&fields, "client_assertion", assertion.text))
        return error_set(error, "the token in %s is too long", path);
    const struct token_request request = { .method = "POST", .url = url, .body = form.text };
    return token_fetch_bearer(client, &request, ret_credentials, error);
}

static bool managed_identity_fetch(const struct token_client *client,
                                   struct credentials *ret_credentials, struct error *error)
{
    char url[URL_BYTES];
    struct buffer text =
        url_begin(url, "AZURE_POD_IDENTITY_AUTHORITY_HOST", "http://169.254.169.254");
    buffer_add_text(&text, "metadata/identity/oauth2/token?api-version=2018-02-01");
    url_query_add(&text, "resource", RESOURCE);
    url_query_add_if_set(&text, "client_id", token_getenv("AZURE_CLIENT_ID"));
    const struct token_request request = { TOKEN_METADATA, "GET", url,
                                           .headers = { "Metadata:true" } };
    return token_fetch_bearer(client, &request, ret_credentials, error) ||
           token_advise(error, "give this machine or pod an identity, or add credentials=FILE to "
                               "the URL (a shared access signature)");
}

bool azure_token_fetch(const struct identity_source *source, const struct token_client *client,
                       struct credentials *ret_credentials, struct error *error)
{
    const char *file = source->options[IDENTITY_FILE], *sas = token_getenv(SAS_VARIABLE);
    const char *path = token_getenv("AZURE_FEDERATED_TOKEN_FILE");
    if (file != NULL) {
        struct token text;
        bool ok = token_file_read(file, &text, error) &&
                  sas_extract(text.text, file, ret_credentials, error);
        explicit_bzero(&text, sizeof text);
        return ok;
    }
    if (sas != NULL)
        return sas_extract(sas, SAS_VARIABLE, ret_credentials, error);
    return path != NULL ? workload_identity_fetch(client, path, ret_credentials, error)
                        : managed_identity_fetch(client, ret_credentials, error);
}
