/* export.h: snapshot files for clients. Each waits for the flush that brings all of its data to the
 * disk. */
#ifndef SERVER_REPLICA_EXPORT_H
#define SERVER_REPLICA_EXPORT_H

#include "server/replica/part.h"

extern const struct node_part node_export_part;

#endif
