#include "backup/repository/token.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup/repository/exchange.h"
#include "backup/repository/json.h"
#include "base/bom.h"
#include "base/clock.h"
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

uint64_t token_seconds_until(const char *time)
{
    struct tm fields = {};
    const char *zone = strptime(time, "%Y-%m-%dT%T", &fields);
    if (zone == nullptr)
        return 0;
    zone += strspn(zone, ".0123456789");
    int hours = 0, minutes = 0;
    if (*zone != 'Z' && (*zone == '\0' || sscanf(zone + 1, "%2d:%2d", &hours, &minutes) != 2))
        return 0;
    int64_t left_s = timegm(&fields) - (*zone == '-' ? -60 : 60) * (int64_t)(60 * hours + minutes) -
                     (int64_t)(clock_read_ns(CLOCK_REALTIME) / 1'000'000'000);
    return left_s > 0 ? (uint64_t)left_s : 0;
}

/* Azure's metadata service responds with 404 or 410 while it is being updated, but another cloud's
 * also has no such path. */
static bool status_is_transient(const struct token_client *client,
                                const struct token_request *request, long status)
{
    if (request->service == TOKEN_METADATA &&
        (status == 410 || (status == 404 && client->has_succeeded)))
        return true;
    return status == 408 || status == 429 || (status >= 500 && status != 501);
}

static bool failure_explain(const struct token_client *client, const struct token_request *request,
                            enum exchange_err err, const char *detail, long status,
                            struct error *error)
{
    const int url_bytes = (int)strcspn(request->url, "?");
    bool is_transient;
    if (err == EXCHANGE_OK) {
        error_set(error, "%.*s returned HTTP status %ld", url_bytes, request->url, status);
        is_transient = status_is_transient(client, request, status);
    } else {
        error_set(error, "no response from %.*s: %s", url_bytes, request->url, detail);
        bool exists = request->service != TOKEN_METADATA || client->has_succeeded;
        is_transient = err == EXCHANGE_E_UNCERTAIN || (err == EXCHANGE_E_UNSENT && exists);
    }
    return error_because(error, is_transient ? CAUSE_TRANSIENT : CAUSE_OTHER);
}

bool token_fetch(const struct token_client *client, const struct token_request *request,
                 struct token *ret_response, struct error *error)
{
    const bool is_local = request->service != TOKEN_REMOTE;
    const char *headers[1 + TOKEN_HEADERS_MAX];
    size_t count = 0;
    if (request->body != nullptr)
        headers[count++] = request->is_json ? "content-type:application/json"
                                            : "content-type:application/x-www-form-urlencoded";
    for (size_t i = 0; i < TOKEN_HEADERS_MAX; i++)
        if (request->headers[i] != nullptr)
            headers[count++] = request->headers[i];
    const struct exchange_options options = { .is_cancelled = client->is_cancelled,
                                              .ca_file = client->ca_file,
                                              .connect_ms = is_local ? METADATA_CONNECT_MS : 0,
                                              .is_direct = is_local };
    const struct exchange_request http = { .method = request->method,
                                           .url = request->url,
                                           .headers = headers,
                                           .header_count = count,
                                           .body = slice_of_text(request->body ?: ""),
                                           .to = (uint8_t *)ret_response->text,
                                           .capacity = sizeof ret_response->text - 1 };
    struct exchange_response response = { 0 };
    struct exchange *exchange = exchange_open(&options);
    ret_response->text[0] = '\0';
    if (exchange == nullptr)
        return error_set(error, "out of memory");
    enum exchange_err err = exchange_run(exchange, &http, &response);
    ret_response->text[response.size] = '\0';
    if (response.error.size > 0)
        snprintf(ret_response->text, sizeof ret_response->text, "%.*s", (int)response.error.size,
                 (const char *)response.error.data);
    bool ok =
        (err == EXCHANGE_OK && response.status == 200) ||
        failure_explain(client, request, err, exchange_detail(exchange), response.status, error);
    exchange_close(exchange);
    return ok;
}

/* Google's own APIs, such as that for impersonation, have another format for errors. */
static void refusal_append(struct slice json, const Holdfastpb__OauthToken *oauth,
                           struct error *error)
{
    struct arena arena;
    const Holdfastpb__GcsError *m = json_unpack(&arena, &holdfastpb__gcs_error__descriptor, json);
    if (oauth != NULL && oauth->error[0] != '\0')
        error_append(error, " (%.64s: %.300s)", oauth->error, oauth->error_description);
    else if (m != nullptr && m->error != nullptr)
        error_append(error, " (%.300s)", m->error->message);
    arena_done(&arena);
}

bool token_fetch_bearer(const struct token_client *client, const struct token_request *request,
                        struct credentials *ret_credentials, struct error *error)
{
    struct arena arena;
    struct token response;
    bool ok = token_fetch(client, request, &response, error);
    const struct slice json = slice_of_text(response.text);
    const Holdfastpb__OauthToken *m =
        json_unpack(&arena, &holdfastpb__oauth_token__descriptor, json);
    if (ok && (m == NULL || m->access_token[0] == '\0' || strpbrk(m->access_token, "\r\n")))
        ok = error_set(error, "%.*s returned no access token", (int)strcspn(request->url, "?"),
                       request->url);
    if (ok) {
        snprintf(ret_credentials->token, sizeof ret_credentials->token, "%s", m->access_token);
        ret_credentials->lifetime_s =
            m->expires_in > 0 ? (uint64_t)m->expires_in : token_seconds_until(m->expire_time);
    } else {
        refusal_append(json, m, error);
    }
    explicit_bzero(&response, sizeof response);
    arena_done(&arena);
    return ok;
}

bool token_advise(struct error *error, const char *advice)
{
    return error->cause != CAUSE_TRANSIENT && error_append(error, "; %s", advice);
}
