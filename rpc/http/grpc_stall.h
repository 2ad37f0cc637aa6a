/* grpc_stall.h: lets the client of a long download stop for any time, even if its whole process
 * stops, so that it no longer reads from its socket.
 *
 * Thread:   the event loop.
 * Bounds:   HTTP2_ALLOWED_STALLS_MAX connections at a time. The call is still ended if others need
 *           its memory. */
#ifndef RPC_HTTP_GRPC_STALL_H
#define RPC_HTTP_GRPC_STALL_H

struct grpc_call;

/* Exempts the call's connection from write_stall_ms until the client has read the response, or the
 * stream is reset. It has no effect on a JSON request. */
void grpc_call_allow_stall(struct grpc_call *call);

#endif
