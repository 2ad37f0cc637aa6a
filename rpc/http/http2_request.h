/* http2_request.h: an HTTP request (request.h) on an HTTP/2 stream that is not a gRPC call.
 *
 * Sources:  RFC 9113 §8.
 *
 * The request takes over a stream whose headers have arrived. From then on it receives the stream's
 * events and writes the response, one chunk at a time, as the client reads it.
 *
 * Owner:    the stream. Its own owner still gets events->closed, but no other event.
 * Lifetime: until the stream closes.
 * Thread:   the event loop.
 * Bounds:   the head is charged as BUDGET_HEADER_BYTES. A stream queues at most HTTP_FILL_BYTES of
 *           output, which the client must read within write_stall_ms.
 * Errors:   a request with two different hosts gets a 400. Any other failure resets the stream. */
#ifndef RPC_HTTP_HTTP2_REQUEST_H
#define RPC_HTTP_HTTP2_REQUEST_H

#include "rpc/http/http2.h"
#include "rpc/http/request.h"

extern const struct http2_events http2_request_events;

/* Adds a validated field to a head that starts out zeroed. Returns false if out of memory. */
bool http2_head_add(struct buffer *head, struct slice name, struct slice value);

/* Starts the request, and moves *head into it. Returns false, without using the stream or the head,
 * if over budget or out of memory. */
bool http2_request_open(struct http2_stream *s, const struct http_env *env, struct slice method,
                        struct buffer *head) MUST_USE;

/* Advances the response of the session's next waiting request. Returns false if none can be. */
bool http2_request_serve_next(struct http2 *session);

/* Returns whether the request is waiting for http2_request_serve_next. */
bool http2_request_is_ready(const struct http2_stream *s);

/* Resets the stream, and ends its request without waiting for the reset to be sent. */
void http2_request_evict(struct http2_stream *s);

/* Ends the request of a stream that is closing. */
void http2_request_close(struct http2_stream *s);

#endif
