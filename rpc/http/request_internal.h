/* request_internal.h: the side of a request (request.h) that its transport uses. */
#ifndef RPC_HTTP_REQUEST_INTERNAL_H
#define RPC_HTTP_REQUEST_INTERNAL_H

#include "rpc/http/request.h"

enum { HTTP_RESPONSE_HEAD_BYTES_MAX = 2048 };

struct http_transport {
    void (*wake)(struct http_request *h);
    /* Abandons the request. It is closed later, never within this call. */
    void (*abort)(struct http_request *h, enum conn_end why);
    void (*set_paused)(struct http_request *h, bool is_paused);
    bool (*to_websocket)(struct http_request *h); /* NULL: not supported */
};

/* Returns the value of the next header with this name, with NULL data if there is none. Start with
 * *offset = 0. */
struct slice http_header_next(const struct http_request *h, const char *name, size_t *offset);

/* Pass the parts of a request to its owner. The method and the head must be set first. */
void http_on_head(struct http_request *h);
void http_on_body(struct http_request *h, struct slice bytes);
void http_on_request_end(struct http_request *h);

/* Returns the most body bytes to deliver between two checks of conn_must_yield. */
size_t http_body_step(const struct http_request *h);

/* Polls the handler if necessary, and returns whether the request has a response. */
bool http_poll(struct http_request *h);

/* Takes the next chunk of the response body, which is valid until the next call and may point into
 * `storage`. Sets h->finished with the last one. Returns false if there is none for now. */
bool http_response_next(struct http_request *h, uint8_t storage[HTTP_FILL_BYTES],
                        struct slice *ret_chunk);

/* Appends the response's headers as lines ending in \r\n. first_bytes is the size of the body's
 * first chunk. Returns whether they include a Content-Length. */
bool http_response_headers(const struct http_request *h, size_t first_bytes, struct buffer *out);

/* Notifies the handler, and frees what the request holds. */
void http_request_done(struct http_request *h);

#endif
