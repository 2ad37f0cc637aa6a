#include "backup/repository/token.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/exchange.h"
#include "backup/repository/json.h"
#include "base/bom.h"
#include "cloud.pb-c.h"

enum { METADATA_CONNECT_MS = 1000 };

const char *token_getenv(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

bool token_file_read(const char *path, struct token *ret_token, struct error *error)
{
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return error_set(error, "cannot read the credentials in %s: %s", path, strerror(errno));
    size_t size = fread(ret_token->text, 1, sizeof ret_token->text, file);
    fclose(file);
    if (size == sizeof ret_token->text)
        return error_set(error, "%s is too large to hold credentials", path);
    size = bom_remove(ret_token->text, size);
    while (size > 0 && strchr(" \t\r\n", ret_token->text[size - 1]) != NULL)
        size--;
    ret_token->text[size] = '\0';
    return size > 0 || error_set(error, "%s holds no credentials", path);
}

bool token_fetch(const struct token_client *client, const struct token_request *request,
                 struct token *ret_response)
{
    bool is_local = request->form == NULL;
    const char *headers[1 + TOKEN_HEADERS_MAX] = {
        is_local ? request->header : "content-type:application/x-www-form-urlencoded"
    };
    size_t count = headers[0] != NULL;
    for (const char *const *more = request->form_headers; more != NULL && *more != NULL; more++) {
        ASSERT(count <= TOKEN_HEADERS_MAX);
        headers[count++] = *more;
    }
    const struct exchange_options options = { .is_cancelled = client->is_cancelled,
                                              .ca_file = client->ca_file,
                                              .connect_ms = is_local ? METADATA_CONNECT_MS : 0,
                                              .is_direct = is_local };
    const struct exchange_request http = { .method = request->method,
                                           .url = request->url,
                                           .headers = headers,
                                           .header_count = count,
                                           .body = slice_of_text(is_local ? "" : request->form),
                                           .to = (uint8_t *)ret_response->text,
                                           .capacity = sizeof ret_response->text - 1 };
    struct exchange_response response = { 0 };
    struct exchange *exchange = exchange_open(&options);
    bool ok = exchange != NULL && exchange_run(exchange, &http, &response) == EXCHANGE_OK;
    ret_response->text[response.size] = '\0';
    if (response.error.size > 0)
        snprintf(ret_response->text, sizeof ret_response->text, "%.*s", (int)response.error.size,
                 (const char *)response.error.data);
    exchange_close(exchange);
    return ok && response.status == 200;
}

bool token_fetch_bearer(const struct token_client *client, const struct token_request *request,
                        struct token *ret_header, struct error *error)
{
    struct arena arena;
    bool ok = token_fetch(client, request, ret_header);
    const Holdfastpb__OauthToken *m =
        json_unpack(&arena, &holdfastpb__oauth_token__descriptor, slice_of_text(ret_header->text));
    ok = ok && m != NULL && m->access_token[0] != '\0' && !strpbrk(m->access_token, "\r\n") &&
         snprintf(ret_header->text, sizeof ret_header->text, "authorization:Bearer %s",
                  m->access_token) < (int)sizeof ret_header->text;
    if (!ok)
        error_set(error, "%.*s returned no access token", (int)strcspn(request->url, "?"),
                  request->url);
    if (!ok && m != NULL && m->error[0] != '\0')
        error_append(error, " (%.64s: %.300s)", m->error, m->error_description);
    arena_done(&arena);
    return ok;
}

bool token_replace(struct token *current, struct token *found)
{
    bool is_new = strcmp(current->text, found->text) != 0;
    *current = *found;
    explicit_bzero(found, sizeof *found);
    return is_new;
}
