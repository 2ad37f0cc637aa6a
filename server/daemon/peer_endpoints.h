/* peer_endpoints.h: the responses to GET /members and GET /version on the peer URLs, in etcd's
 * JSON.
 *
 * The members are those that this node has applied, so no quorum is needed.
 *
 * Thread: the event loop. Bounds: those of a membership. */
#ifndef SERVER_DAEMON_PEER_ENDPOINTS_H
#define SERVER_DAEMON_PEER_ENDPOINTS_H

extern const struct node_module node_peer_endpoints_module;

#endif
