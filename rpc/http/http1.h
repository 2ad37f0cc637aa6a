/* http1.h: an HTTP/1.1 server session on a connection (conn.h), parsed with llhttp.
 *
 * Sources:  RFC 9110, RFC 9112.
 *
 * Requests (request.h) are handled one at a time: the next is parsed only after the previous
 * response, which keeps responses in order.
 *
 * Owner:    the session belongs to its connection.
 * Thread:   the event loop.
 * Bounds:   a head over HTTP_HEAD_BYTES_MAX gets a 431. Pipelined requests wait in the connection's
 *           backlog, for HTTP_STALL_MS per response. The connection is closed after HTTP1_IDLE_MS
 *           between requests. conn.h handles clients that stop reading.
 * Errors:   invalid HTTP gets a 400 and closes the connection. So does anything that a proxy might
 *           frame differently: a bare CR or LF, a folded header, a repeated Host, or any
 *           Transfer-Encoding other than a single "chunked" without Content-Length. */
#ifndef RPC_HTTP_HTTP1_H
#define RPC_HTTP_HTTP1_H

#include "rpc/http/request.h"

enum { HTTP1_IDLE_MS = 5 * 60 * 1000 };

struct http1 {
    struct http_request http; /* the current request */
    struct conn *conn;
    uint64_t since_ms;     /* start or last progress of the request, or end of the last response */
    size_t progress_bytes; /* body bytes received since then */

    bool is_http_1_0;
    bool is_open;                /* between on_request and the handler's `closed` */
    struct websocket *websocket; /* NULL for an ordinary request */
    bool is_last;                /* close the connection after this response */
    bool head_sent;
    bool is_chunked;

    bool closing; /* accept no further requests */
};

extern const char http1_llhttp_version[]; /* at compile time */

/* ---- for the connection's owner: as in http2.h ---- */

bool http1_open(const struct http_env *env, struct conn *c);
size_t http1_recv(struct http1 *h, struct slice bytes);
bool http1_pump(struct http1 *h);
uint64_t http1_time(struct http1 *h, uint64_t now_ms);
void http1_close(struct http1 *h);
void http1_shutdown(struct http1 *h);

#endif
