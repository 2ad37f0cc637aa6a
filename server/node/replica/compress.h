/* compress.h: compresses the values of writes once, on the member that received them. The peer
 * links, the journals, the archive and the stores then all use the same frames.
 *
 * This is never required: a write that is passed over is proposed as it is, and each member
 * compresses its values at the flush.
 *
 * Thread: the event loop, and jobs that work on copies.
 * Bounds: node_options.compress_bytes_max. Further writes are passed over, and
 * counted. */
#ifndef SERVER_NODE_REPLICA_COMPRESS_H
#define SERVER_NODE_REPLICA_COMPRESS_H

#include "server/node/replica/module.h"

struct request;

extern const struct node_module node_compress_module;

/* Adds a request that has just been queued to the next job. It may still be cancelled or time out.
 */
void node_compress_add(struct node *node, const struct request *request);

/* Starts that job, unless it is too small to pay. Call this before proposing. */
void node_compress_start(struct node *node);

#endif
