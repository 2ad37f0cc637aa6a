/* convert.h: converts the node's store from the previous format (storage/convert/convert.h), and
 * logs the progress.
 *
 * Thread: the main thread, before the loop starts; blocking. SIGTERM and SIGINT end the process
 *         meanwhile, and the next start resumes the conversion.
 * Errors: those of store_convert. */
#ifndef SERVER_NODE_CONVERT_H
#define SERVER_NODE_CONVERT_H

#include "storage/store/store.h"

struct node;

enum store_err node_store_convert(const struct node *node, struct error *error) MUST_USE;

#endif
