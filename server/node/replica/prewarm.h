/* prewarm.h: reads the store into the page cache after a start, if it fits in memory.
 *
 * After a reboot, every controller and cache lists its keys. That would fault the store in one page
 * at a time and in random order, which takes a network volume twenty times as long as reading the
 * whole file. The node serves meanwhile.
 *
 * Thread: the event loop; each step is a job (storage/store/prewarm.h).
 * Bounds: node_options.prewarm_bytes_max. A larger store is read on demand. */
#ifndef SERVER_NODE_REPLICA_PREWARM_H
#define SERVER_NODE_REPLICA_PREWARM_H

#include "server/node/replica/module.h"

extern const struct node_module node_prewarm_module;

#endif
