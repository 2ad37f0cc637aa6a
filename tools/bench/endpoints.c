#include "tools/bench/endpoints.h"

#include <netdb.h>
#include <stdio.h>

#include "base/assert.h"
#include "rpc/wire/addr.h"

static bool fail(struct error *error, struct slice word, const char *reason)
{
    return error_set(error, "endpoint \"%.*s\": %s", (int)word.size, (const char *)word.data,
                     reason);
}

static bool resolve(struct slice word, bool is_tls, struct bench_endpoint *endpoint,
                    struct error *why)
{
    char url_text[ADDR_TEXT_BYTES_MAX];
    struct addr_url url;
    const char *reason;
    bool has_scheme = memmem(word.data, word.size, "://", 3) != NULL;
    const char *scheme = has_scheme ? "" : is_tls ? "https://" : "http://";
    int size = snprintf(url_text, sizeof url_text, "%s%.*s", scheme, (int)word.size,
                        (const char *)word.data);
    if (size < 0 || (size_t)size >= sizeof url_text)
        return fail(why, word, "too long");
    if (!addr_parse_url(slice_of(url_text, (size_t)size), &url, &reason))
        return fail(why, word, reason);
    int error = addr_resolve(&url, &endpoint->addr);
    if (error != 0)
        return fail(why, word, gai_strerror(error));
    endpoint->is_tls = url.tls;
    IGNORE(snprintf(endpoint->host, sizeof endpoint->host, "%s",
                    url.is_unix ? "localhost" : url.host) < 0,
           "it fits");
    bool is_v6 = strchr(url.host, ':') != NULL;
    size = snprintf(endpoint->authority, sizeof endpoint->authority, is_v6 ? "[%s]:%u" : "%s:%u",
                    url.host, url.port);
    ASSERT(size > 0 && (size_t)size < sizeof endpoint->authority);
    return true;
}

size_t bench_endpoints_resolve(const char *text, bool is_tls, struct bench_endpoint endpoints[],
                               struct error *error)
{
    size_t count = 0;
    for (const char *at = text; *at != '\0';) {
        size_t size = strcspn(at, ",");
        struct slice word = slice_of(at, size);
        if (count == BENCH_ENDPOINTS_MAX)
            return (size_t)fail(error, word, "too many endpoints");
        if (!resolve(word, is_tls, &endpoints[count], error))
            return 0;
        count++;
        at += size + (at[size] == ',');
    }
    if (count == 0)
        return (size_t)fail(error, slice_of_text(text), "no endpoint given");
    return count;
}
