#include "server/daemon/discovery.h"

#include <stdio.h>

#include "base/buffer.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/srv.h"

/* Compares resolved addresses, since a host can have many names. */
static bool is_own(const struct options *options, const char *url)
{
    struct addr_url parsed;
    struct io_addr addr;
    const char *why;
    if (!addr_parse_url(slice_of_text(url), &parsed, &why) || addr_resolve(&parsed, &addr) != 0)
        return false;
    const char *own = options->initial_advertise_peer_urls;
    while (*own != '\0') {
        struct addr_url own_url;
        struct io_addr own_addr;
        size_t size = strcspn(own, ",");
        if (addr_parse_url(slice_of(own, size), &own_url, &why) && own_url.tls == parsed.tls &&
            addr_resolve(&own_url, &own_addr) == 0 && own_addr.sa_size == addr.sa_size &&
            memcmp(&own_addr.sa, &addr.sa, addr.sa_size) == 0)
            return true;
        own += size + (own[size] == ',');
    }
    return false;
}

static bool fail(const struct options *options, struct error *error, const char *why)
{
    return error_set(error, "--discovery-srv: cannot use the etcd-server SRV records of %.300s: %s",
                     options->discovery_srv, why);
}

bool discovery_initial_cluster(const struct options *options, char text[DISCOVERY_TEXT_BYTES_MAX],
                               struct error *error)
{
    static struct srv_record records[SRV_RECORDS_MAX];
    const struct srv_query query = { "etcd-server", options->discovery_srv_name,
                                     options->discovery_srv };
    const char *why;
    size_t count = srv_lookup(&query, records, &why);
    if (count == 0)
        return fail(options, error, why);
    struct buffer cluster = buffer_text(text, DISCOVERY_TEXT_BYTES_MAX);
    unsigned number = 0;
    bool has_own = false;
    for (size_t i = 0; i < count; i++) {
        char url[SRV_URL_BYTES_MAX];
        char name[16];
        srv_url(&records[i], url);
        bool own = is_own(options, url);
        has_own |= own;
        if (!own)
            snprintf(name, sizeof name, "%u", number++);
        if (!buffer_add_format(&cluster, "%s%s=%s", i > 0 ? "," : "", own ? options->name : name,
                               url))
            return fail(options, error, "too many records");
    }
    return has_own || fail(options, error, "no record matches --initial-advertise-peer-urls");
}
