#include "server/daemon/listeners.h"

#include <errno.h>
#include <netdb.h>

#include "base/log.h"
#include "rpc/wire/conn.h"

static enum exit_code resolve(const char *flag, const char *text, struct addr_listen *ret_addr,
                              struct error *error)
{
    struct addr_url url;
    const char *why;
    if (!addr_parse_url(slice_of_text(text), &url, &why)) {
        error_set(error, "--%s: \"%s\": %s", flag, text, why);
        return EXIT_CODE_USAGE;
    }
    ret_addr->is_tls = url.tls;
    int err = addr_resolve(&url, &ret_addr->addr);
    if (err != 0) {
        error_set(error, "--%s: cannot resolve \"%s\": %s", flag, text, gai_strerror(err));
        return EXIT_CODE_ADDRESS;
    }
    return EXIT_CODE_OK;
}

static enum exit_code resolve_all(const char *flag, const struct options_urls *urls,
                                  struct addr_listen *addrs, struct error *error)
{
    for (size_t i = 0; i < urls->count; i++) {
        enum exit_code code = resolve(flag, urls->texts[i], &addrs[i], error);
        if (code != EXIT_CODE_OK)
            return code;
    }
    return EXIT_CODE_OK;
}

enum exit_code listeners_resolve(struct listeners *l, const struct options *o, struct error *error)
{
    enum exit_code code =
        resolve_all("listen-client-urls", &o->listen_client_urls, l->client, error);
    if (code == EXIT_CODE_OK)
        code = resolve_all("listen-client-http-urls", &o->listen_http_urls, l->http, error);
    if (code == EXIT_CODE_OK)
        code = resolve_all("listen-peer-urls", &o->listen_peer_urls, l->peer, error);
    if (code == EXIT_CODE_OK)
        code = resolve_all("listen-metrics-urls", &o->listen_metrics_urls, l->metrics, error);
    return code;
}

static enum exit_code listen_on(struct grpc_server *grpc, struct tls *tls,
                                const struct addr_listen *at, const char *flag, unsigned kind,
                                struct error *error)
{
    bool is_monitoring_only = kind & CONN_MONITORING_ONLY;
    struct io_addr bound;
    char text[ADDR_TEXT_BYTES_MAX];
    struct grpc_listen_options options = {
        .filter = at->is_tls ? tls_filter(tls) : NULL,
        .kind = kind,
    };
    int err = grpc_server_listen_as(grpc, &at->addr, &options, &bound);
    if (err < 0) {
        error_set(error, "cannot listen for %s on %s: %s; free the address or change --%s",
                  is_monitoring_only ? "metrics" : "clients", addr_format(&at->addr, text),
                  strerror(-err), flag);
        return EXIT_CODE_ADDRESS;
    }
    LOG_INFOF(is_monitoring_only ? "serving metrics" : "serving client traffic",
              log_text("address", addr_format(&bound, text)),
              log_text("tls", kind & CONN_MIXED ? "optional"
                              : at->is_tls      ? "yes"
                                                : "no"));
    return EXIT_CODE_OK;
}

/* The control socket lets the operator in regardless of certificates, users and quorum. Clients do
 * not need it, so a failure to open it is not fatal. */
static void listen_for_control(struct grpc_server *grpc, const char *path)
{
    struct io_addr addr;
    struct grpc_listen_options options = { .kind = CONN_CONTROL };
    if (!path)
        return;
    int err = addr_of_path(path, &addr) ? grpc_server_listen_as(grpc, &addr, &options, NULL)
                                        : -ENAMETOOLONG;
    if (err < 0)
        LOG_WARNF("cannot open the control socket, so holdfastctl --socket will not work; see "
                  "--control-socket",
                  log_text("path", path), log_text("why", strerror(-err)));
}

/* Returns whether the address is also listed with the other scheme. One listener then serves both,
 * so that clients can migrate to TLS one at a time. */
static bool is_mixed(const struct listeners *l, const struct options *o,
                     const struct addr_listen *at)
{
    for (size_t i = 0; i < o->listen_client_urls.count; i++) {
        const struct addr_listen *other = &l->client[i];
        if (other->is_tls != at->is_tls && other->addr.sa_size == at->addr.sa_size &&
            memcmp(&other->addr.sa, &at->addr.sa, at->addr.sa_size) == 0)
            return true;
    }
    return false;
}

enum exit_code listeners_open(const struct listeners *l, const struct options *o,
                              struct grpc_server *grpc, struct tls *tls, const char *control_socket,
                              struct error *error)
{
    enum exit_code code = EXIT_CODE_OK;
    listen_for_control(grpc, control_socket);
    for (size_t i = 0; i < o->listen_client_urls.count && code == EXIT_CODE_OK; i++) {
        const struct addr_listen *at = &l->client[i];
        bool has_both = is_mixed(l, o, at);
        if (at->is_tls || !has_both)
            code = listen_on(grpc, tls, at, "listen-client-urls", has_both ? CONN_MIXED : 0, error);
    }
    for (size_t i = 0; i < o->listen_http_urls.count && code == EXIT_CODE_OK; i++)
        code = listen_on(grpc, tls, &l->http[i], "listen-client-http-urls", 0, error);
    for (size_t i = 0; i < o->listen_metrics_urls.count && code == EXIT_CODE_OK; i++)
        code = listen_on(grpc, tls, &l->metrics[i], "listen-metrics-urls", CONN_MONITORING_ONLY,
                         error);
    return code;
}
