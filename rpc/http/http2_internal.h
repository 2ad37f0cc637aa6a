/* http2_internal.h: shared by http2.c (session, receiving), http2_send.c (answers) and
 * grpc_local.c. The sessions of grpc_local.c have no nghttp2 (ng is NULL); it reads the answers of
 * their one stream directly. */
#ifndef RPC_HTTP_HTTP2_INTERNAL_H
#define RPC_HTTP_HTTP2_INTERNAL_H

#include "rpc/http/http2.h"

/* Registers nghttp2's callbacks for sending. */
void http2_send_register(nghttp2_session_callbacks *callbacks);

/* Frees a buffer that a stream of the session has filled, and releases its charge. */
void http2_out_free(struct http2 *h, struct http2_out *out);

/* Charges the session for nghttp2's memory. False: it is over budget, and the connection ends. */
bool http2_charge_session(struct http2 *h);

/* Subtracts size from the waiting bytes. */
void http2_count_sent(struct http2 *h, size_t size, bool is_given);

/* Bytes have left the stream: reports it as drained if these were the last and tells_drained is
 * set. */
void http2_stream_drained(struct http2_stream *s);

/* Drops the bytes that wait on a stream that closes. */
void http2_stream_forget(struct http2_stream *s);

#endif
