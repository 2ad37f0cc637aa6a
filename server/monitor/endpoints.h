/* endpoints.h: everything that a member answers over HTTP/1.1: the JSON gateway (gateway.h), health
 * (probes.h), /metrics (metrics.h), /version, /debug/vars; paths and texts are etcd's. And the
 * console (console.h).
 *
 * Owner:    the daemon.
 * Lifetime: as long as its gRPC server, whose option http1 is &pages.http1.
 * Thread:   the loop's.
 * Bounds:   responses are charged to their connection's budget (rpc/http/http1.h). */
#ifndef SERVER_MONITOR_ENDPOINTS_H
#define SERVER_MONITOR_ENDPOINTS_H

#include "server/api/gateway.h"
#include "server/monitor/console/console.h"
#include "server/monitor/probes.h"
#include "server/services/services.h"

struct archives;
struct log_sender;
struct standby;
struct history;
struct loop_counters;
struct tls;

/* The last response of an endpoint that is expensive to render. */
struct rendering {
    char *text; /* from malloc; NULL: none */
    size_t size;
    uint64_t rendered_ms;
};

struct pages {
    struct http1_env http1;
    struct gateway gateway;
    struct probes probes;
    enum console_mode console;
    struct services *services;
    struct api *api;                  /* of these services */
    const struct loop_counters *loop; /* NULL: not known */
    uint64_t started_s;               /* since 1970 */
    const char *origins;              /* --cors */
    const char *hosts;                /* --host-whitelist */
    const struct tls *tls_clients;    /* NULL: none; the same holds for the next field */
    const struct tls *tls_members;
    const struct archives *archive;      /* NULL: none */
    const struct log_sender *log_sender; /* NULL: none */
    const struct standby *standby;       /* NULL: this is a member */
    const int64_t *disk_free_bytes;      /* NULL: not measured; below 0: unknown */
    const uint64_t *old_data_bytes;      /* set with the one before */
    struct history *history;
    struct rendering metrics;
    struct rendering vars;
};

/* Create the server with &p->http1, and pass the server to pages_serve before it listens. False: no
 * memory. */
bool pages_init(struct pages *p, struct services *services, const struct loop_counters *loop)
    MUST_USE;
void pages_serve(struct pages *p, struct grpc_server *grpc, uint32_t message_bytes_max);
void pages_turn_end(struct pages *p);
void pages_stop(struct pages *p); /* the server is gone, or was never made */

#endif
