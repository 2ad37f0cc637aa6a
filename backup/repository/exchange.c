#include "backup/repository/exchange.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/curl.h"
#include "backup/repository/url.h"
#include "base/buffer.h"
#include "base/number.h"
#include "rpc/wire/resolver.h"

enum {
    CONNECT_MS = 10000,
    PROXY_CONNECT_MS = 30000, /* includes a lookup, which may have to skip two dead name servers */
    STALL_S = 15,
    ADDRESS_REUSE_MS = 30000,
    HEADER_BYTES_MAX = 64 << 10,
};

struct exchange {
    const struct curl_library *curl;
    CURL *handle;
    const atomic_bool *is_cancelled;
    atomic_uint *progress;
    bool may_use_proxy; /* only libcurl then knows which name to resolve */
    bool has_failed;    /* the last request, perhaps because the server has moved */
    char detail[CURL_ERROR_SIZE];
    /* Valid during exchange_run. */
    const struct exchange_request *request;
    size_t header_bytes;
    curl_off_t sent_bytes;
    struct slice unsent; /* of a body that is held open */
    struct buffer body;
    struct buffer error; /* in error_storage */
    uint8_t error_storage[EXCHANGE_ERROR_BYTES];
};

/* ---- libcurl's callbacks ---- */

static void progress_count(const struct exchange *e)
{
    if (e->progress != NULL)
        ++*e->progress;
}

static size_t on_body(char *data, size_t one, size_t size, void *owner)
{
    (void)one;
    struct exchange *e = owner;
    long status = 0;
    e->curl->easy_getinfo(e->handle, CURLINFO_RESPONSE_CODE, &status);
    struct slice bytes = slice_of(data, size);
    if (status < 300) {
        progress_count(e);
        return buffer_add(&e->body, bytes) ? size : 0;
    }
    buffer_fill(&e->error, &bytes);
    return size;
}

/* Supplies a body that is held open. Over HTTP/1.1, libcurl sends each piece before the next call.
 */
static size_t on_read(char *to, size_t one, size_t size, void *owner)
{
    (void)one;
    struct exchange *e = owner;
    struct exchange_hold *hold = e->request->hold;
    if (e->unsent.size == 1 && !hold->was_reached) {
        hold->was_reached = true;
        hold->wait(hold);
    }
    size = min_u64(size, e->unsent.size - (e->unsent.size > 1));
    memcpy(to, e->unsent.data, size);
    e->unsent = slice_of(e->unsent.data + size, e->unsent.size - size);
    return size;
}

/* libcurl keeps all headers of a response, and older versions have no limit (CVE-2023-38039). */
static size_t on_header(char *data, size_t one, size_t size, void *owner)
{
    (void)data, (void)one;
    struct exchange *e = owner;
    e->header_bytes += size;
    return e->header_bytes <= HEADER_BYTES_MAX ? size : 0;
}

/* Called at least once a second. A nonzero result aborts the transfer. */
static int on_progress(void *owner, curl_off_t down_total, curl_off_t down, curl_off_t up_total,
                       curl_off_t up)
{
    (void)down_total, (void)down, (void)up_total;
    struct exchange *e = owner;
    if (up > e->sent_bytes)
        progress_count(e);
    e->sent_bytes = up;
    return atomic_load(e->is_cancelled);
}

/* ---- open and close ---- */

static bool proxy_is_configured(void)
{
    static const char *const names[] = { "http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy",
                                         "ALL_PROXY" };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *value = getenv(names[i]);
        if (value != NULL && value[0] != '\0')
            return true;
    }
    return false;
}

static bool options_set(struct exchange *e, const struct exchange_options *options)
{
    const struct curl_library *curl = e->curl;
    CURL *handle = e->handle;
    long connect_ms = options->connect_ms > 0 ? options->connect_ms
                      : e->may_use_proxy      ? PROXY_CONNECT_MS
                                              : CONNECT_MS;
    return curl->easy_setopt(handle, CURLOPT_ERRORBUFFER, e->detail) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_PROTOCOLS_STR, "http,https") == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_NOSIGNAL, 1L) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_PATH_AS_IS, 1L) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_CONNECTTIMEOUT_MS, connect_ms) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_LOW_SPEED_LIMIT, 1L) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_LOW_SPEED_TIME, (long)STALL_S) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_WRITEFUNCTION, on_body) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_WRITEDATA, e) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_READFUNCTION, on_read) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_READDATA, e) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_HEADERFUNCTION, on_header) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_HEADERDATA, e) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_NOPROGRESS, 0L) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_XFERINFOFUNCTION, on_progress) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_XFERINFODATA, e) == CURLE_OK &&
           (!options->is_direct || curl->easy_setopt(handle, CURLOPT_NOPROXY, "*") == CURLE_OK) &&
           (options->ca_file == NULL ||
            curl->easy_setopt(handle, CURLOPT_CAINFO, options->ca_file) == CURLE_OK);
}

struct exchange *exchange_open(const struct exchange_options *options)
{
    struct exchange *e = calloc(1, sizeof *e);
    if (e == NULL)
        return NULL;
    e->is_cancelled = options->is_cancelled;
    e->progress = options->progress;
    e->may_use_proxy = !options->is_direct && proxy_is_configured();
    e->curl = curl_library();
    /* The first init also initialises the library, once for all threads. */
    e->handle = e->curl != NULL ? e->curl->easy_init() : NULL;
    if (e->handle != NULL && options_set(e, options))
        return e;
    exchange_close(e);
    return NULL;
}

void exchange_close(struct exchange *e)
{
    if (e == NULL)
        return;
    if (e->handle != NULL)
        e->curl->easy_cleanup(e->handle);
    free(e);
}

/* ---- addresses ---- */

static bool server_parse(const char *text, struct addr_url *ret_server)
{
    struct url url;
    if (!url_parse(text, &url) || url.name[0] == '[') /* an IPv6 address needs no lookup */
        return false;
    *ret_server = (struct addr_url){ .tls = url.is_secure, .port = url.port };
    static_assert(sizeof ret_server->host == sizeof url.name);
    memcpy(ret_server->host, url.name, strlen(url.name) + 1);
    return true;
}

/* Sets *ret_addresses for CURLOPT_RESOLVE, unless the lookup is left to libcurl. That caches per
 * handle, counts a lookup against the connect timeout, and discards one that it has not awaited.
 * It does know some names that the system does not, such as those below "localhost". */
static enum exchange_err addresses_find(struct exchange *e, const char *url,
                                        struct curl_slist **ret_addresses)
{
    struct addr_url server;
    struct addr_list list;
    if (e->may_use_proxy || !server_parse(url, &server) || !resolver_is_needed(&server))
        return EXCHANGE_OK;
    const struct resolver_options options = { .reuse_ms = e->has_failed ? 0 : ADDRESS_REUSE_MS,
                                              .is_cancelled = e->is_cancelled };
    int err = resolver_lookup_with(&server, options, &list);
    if (err != 0 && err != EAI_NONAME) {
        snprintf(e->detail, sizeof e->detail, "cannot resolve the host: %s", gai_strerror(err));
        return atomic_load(e->is_cancelled) ? EXCHANGE_E_CANCELLED : EXCHANGE_E_UNSENT;
    }
    char text[(1 + ADDR_LIST_MAX) * ADDR_TEXT_BYTES_MAX], address[ADDR_TEXT_BYTES_MAX];
    struct buffer entry = buffer_text(text, sizeof text);
    buffer_add_format(&entry, "%s%s:%u", err != 0 ? "-" : "", server.host, server.port);
    for (uint32_t i = 0; err == 0 && i < list.count; i++) {
        *strrchr(addr_format(&list.addrs[i], address), ':') = '\0';
        buffer_add_format(&entry, "%c%s", i == 0 ? ':' : ',', address);
    }
    *ret_addresses = e->curl->slist_append(NULL, text);
    return *ret_addresses != NULL ? EXCHANGE_OK : EXCHANGE_E_NOMEM;
}

/* ---- requests ---- */

/* Suppresses the headers that libcurl adds by default: they are not signed, and waiting for "100
 * Continue" costs time. Returns NULL if out of memory. */
static struct curl_slist *headers_make(const struct curl_library *curl,
                                       const struct exchange_request *request)
{
    static const char *const unwanted[] = { "Accept:", "Content-Type:", "Expect:" };
    struct curl_slist *all = NULL;
    size_t count = sizeof unwanted / sizeof unwanted[0] + request->header_count;
    for (size_t i = 0; i < count; i++) {
        const char *header =
            i < request->header_count ? request->headers[i] : unwanted[i - request->header_count];
        struct curl_slist *longer = curl->slist_append(all, header);
        if (longer == NULL) {
            curl->slist_free_all(all);
            return NULL;
        }
        all = longer;
    }
    return all;
}

static bool request_set(struct exchange *e, struct curl_slist *headers)
{
    const struct exchange_request *request = e->request;
    bool is_head = strcmp(request->method, "HEAD") == 0;
    bool has_body = strcmp(request->method, "PUT") == 0 || strcmp(request->method, "POST") == 0;
    const char *body = request->body.size > 0 ? (const char *)request->body.data : "";
    bool is_held = request->hold != NULL && !request->hold->was_reached;
    const struct curl_library *curl = e->curl;
    CURL *handle = e->handle;
    /* libcurl cannot rewind a held body, as it would have to if an idle connection had died. */
    return curl->easy_setopt(handle, CURLOPT_FRESH_CONNECT, (long)is_held) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_HTTPGET, 1L) == CURLE_OK && /* resets the method */
           curl->easy_setopt(handle, CURLOPT_NOBODY, (long)is_head) == CURLE_OK &&
           (!has_body ||
            (curl->easy_setopt(handle, CURLOPT_POST, 1L) == CURLE_OK &&
             curl->easy_setopt(handle, CURLOPT_POSTFIELDSIZE_LARGE,
                               (curl_off_t)request->body.size) == CURLE_OK &&
             curl->easy_setopt(handle, CURLOPT_POSTFIELDS, is_held ? NULL : body) == CURLE_OK)) &&
           curl->easy_setopt(handle, CURLOPT_CUSTOMREQUEST, request->method) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_HTTPHEADER, headers) == CURLE_OK &&
           curl->easy_setopt(handle, CURLOPT_URL, request->url) == CURLE_OK;
}

static enum exchange_err err_translate(const struct exchange *e, CURLcode result)
{
    if (result == CURLE_OK)
        return EXCHANGE_OK;
    if (e->body.has_overflowed || e->header_bytes > HEADER_BYTES_MAX)
        return EXCHANGE_E_TOO_LARGE;
    if (atomic_load(e->is_cancelled))
        return EXCHANGE_E_CANCELLED;
    long request_bytes = 0; /* 0 if no connection was established */
    e->curl->easy_getinfo(e->handle, CURLINFO_REQUEST_SIZE, &request_bytes);
    if (result == CURLE_OUT_OF_MEMORY)
        return EXCHANGE_E_NOMEM;
    if (result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE)
        return EXCHANGE_E_TRUST;
    return request_bytes == 0 ? EXCHANGE_E_UNSENT : EXCHANGE_E_UNCERTAIN;
}

static enum exchange_err transfer(struct exchange *e, const struct exchange_request *request,
                                  struct exchange_response *ret_response)
{
    e->request = request;
    e->header_bytes = 0;
    e->sent_bytes = 0;
    e->unsent = request->body;
    e->body = buffer_fixed(request->to, request->capacity);
    e->error = buffer_fixed(e->error_storage, sizeof e->error_storage);
    e->detail[0] = '\0';
    struct curl_slist *headers = headers_make(e->curl, request);
    if (headers == NULL || !request_set(e, headers)) {
        e->curl->slist_free_all(headers);
        return EXCHANGE_E_NOMEM;
    }
    CURLcode result = e->curl->easy_perform(e->handle);
    if (result != CURLE_OK && e->detail[0] == '\0')
        memcpy(e->detail, e->curl->easy_strerror(result),
               strlen(e->curl->easy_strerror(result)) + 1);
    enum exchange_err err = err_translate(e, result);
    struct exchange_response response = { .size = e->body.size, .error = buffer_slice(&e->error) };
    e->curl->easy_getinfo(e->handle, CURLINFO_RESPONSE_CODE, &response.status);
    e->curl->slist_free_all(headers);
    if (err == EXCHANGE_OK)
        *ret_response = response;
    return err;
}

enum exchange_err exchange_run(struct exchange *e, const struct exchange_request *request,
                               struct exchange_response *ret_response)
{
    struct curl_slist *addresses = NULL;
    enum exchange_err err = addresses_find(e, request->url, &addresses);
    if (err == EXCHANGE_OK)
        err = e->curl->easy_setopt(e->handle, CURLOPT_RESOLVE, addresses) == CURLE_OK
                  ? transfer(e, request, ret_response)
                  : EXCHANGE_E_NOMEM;
    e->curl->slist_free_all(addresses);
    e->has_failed = err != EXCHANGE_OK;
    return err;
}

const char *exchange_header(struct exchange *e, const char *name)
{
    struct curl_header *header;
    return e->curl->easy_header(e->handle, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK
               ? header->value
               : NULL;
}

const char *exchange_detail(const struct exchange *e)
{
    return e->detail;
}
