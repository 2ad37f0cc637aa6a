/* http1_internal.h: shared by http1.c (requests) and http1_send.c (answers). */
#ifndef RPC_HTTP_HTTP1_INTERNAL_H
#define RPC_HTTP_HTTP1_INTERNAL_H

#include "rpc/http/http1.h"

/* False: no memory. */

/* Appends to what is being sent; only within http1_pump. False: no memory, and the connection
 * ends. */
bool http1_put(struct http1 *h, struct slice bytes);

/* Ends the current request, whether or not it was answered. The session is ready for the next. */
void http1_request_close(struct http1 *h);

#endif
