/* admission.h: authorises a decoded request and passes it to its handler.
 *
 * The decision is deferred in two cases:
 *   - This process does not know the cluster's auth state yet (node_auth_is_known). The request
 *     waits for it, up to the request timeout. A client stream cannot buffer its messages, so it
 *     fails immediately with UNAVAILABLE.
 *   - The request is denied, but this member may not have applied a permission that the client has
 *     already been granted. The denial is confirmed after a ReadIndex.
 *
 * A node that will not serve it soon sends the client elsewhere instead (redirect.h).
 *
 * Thread:   the event loop.
 * Bounds:   up to node_options.requests_max requests wait for the auth state; further ones fail
 *           with RESOURCE_EXHAUSTED. */
#ifndef SERVER_API_ADMISSION_H
#define SERVER_API_ADMISSION_H

#include "server/api/call.h"

/* Runs the handler, now or after a wait, or fails the call. See method.h for the lifetime of
 * `request`. */
void api_admit(struct api_call *call, const ProtobufCMessage *request);

/* Whether the request is a serializable Range, or a transaction of those. */
bool api_is_serializable(const ProtobufCMessage *request);

/* Returns ETCD_E_MOVED if the cluster is fenced, unless the call is a serializable read or its
 * method has API_IGNORES_FENCE. This is checked at admission, again after each ReadIndex, and for
 * all open streams when the fence is applied. Likewise, returns ETCD_E_STANDBY for a watch on a
 * standby that has lost its source. */
enum etcd_error api_fence_check(const struct api_call *call);

#endif
