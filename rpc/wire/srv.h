/* srv.h: server discovery through the DNS SRV records that etcd uses.
 *
 * Thread: one at a time. srv_lookup blocks, so call it before the loop runs. */
#ifndef RPC_WIRE_SRV_H
#define RPC_WIRE_SRV_H

#include "base/slice.h"

enum {
    SRV_RECORDS_MAX = 32,
    SRV_HOST_BYTES_MAX = 256,
    SRV_URL_BYTES_MAX = SRV_HOST_BYTES_MAX + 16, /* https:// and a port */
};

struct srv_record {
    char host[SRV_HOST_BYTES_MAX]; /* without the trailing dot */
    uint16_t port;
    bool is_tls;
};

struct srv_query {
    const char *service; /* such as etcd-server */
    const char *name;    /* distinguishes clusters in one domain; "": none */
    const char *domain;
};

/* Parses a DNS response. Returns the number of records, or 0 if the response is malformed. */
size_t srv_parse(struct slice response, struct srv_record records[SRV_RECORDS_MAX]);

/* Looks up _SERVICE-ssl-NAME._tcp.DOMAIN (servers with TLS) and _SERVICE-NAME._tcp.DOMAIN. Returns
 * the number of records. If there are none, *ret_why is a static string with the reason. */
size_t srv_lookup(const struct srv_query *query, struct srv_record records[SRV_RECORDS_MAX],
                  const char **ret_why);

void srv_url(const struct srv_record *record, char url[SRV_URL_BYTES_MAX]);

#endif
