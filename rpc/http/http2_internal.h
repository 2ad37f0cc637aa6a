/* http2_internal.h: shared by http2.c (session, receiving), http2_send.c (responses),
 * http2_request.c and grpc_local.c. Local sessions have no nghttp2 (ng is NULL); grpc_local.c reads
 * the responses directly from their single stream. */
#ifndef RPC_HTTP_HTTP2_INTERNAL_H
#define RPC_HTTP_HTTP2_INTERNAL_H

#include "rpc/http/http2_request.h"

static inline const struct http2_events *http2_stream_events(const struct http2_stream *s)
{
    return s->request ? &http2_request_events : s->session->env->options.events;
}

/* Resets the stream, and ignores the rest of its request. Returns 0 or an nghttp2 error. */
int http2_stream_reset(struct http2_stream *s, uint32_t error_code);

/* Submits the headers of a response that has no trailers. Returns false if out of memory. */
bool http2_stream_respond(struct http2_stream *s, const nghttp2_nv *fields, size_t count);

/* Returns the initial window for a new session's first SETTINGS frame. http2_window_close must be
 * called before the session is freed. */
uint32_t http2_window_open(struct http2 *h);
void http2_window_close(struct http2 *h);

/* Registers nghttp2's callbacks for sending. */
void http2_send_register(nghttp2_session_callbacks *callbacks);

/* Frees a stream's output buffer and releases its charge. */
void http2_out_free(struct http2 *h, struct http2_out *out);

/* Charges for nghttp2's memory. If over budget, closes the connection and returns false. */
bool http2_charge_session(struct http2 *h);

/* Subtracts `size` from the session's queued bytes. */
void http2_count_sent(struct http2 *h, size_t size, enum http2_lane_id lane);

/* Reports the stream as drained if it has no output left and reports_drained is set. */
void http2_stream_drained(struct http2_stream *s);

/* Discards the queued output of a closing stream, and ends its HTTP request if it has one. */
void http2_stream_detach(struct http2_stream *s);

/* Queues the acknowledgement of a held bandwidth probe if it is due, and then returns 1.
 * Otherwise returns 0 or an nghttp2 error. */
int http2_probe_release(struct http2 *h);

#endif
