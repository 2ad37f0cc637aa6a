/* export_limit.h: when an export that is read at the pace of another system must release the store.
 *
 * An export keeps compaction from freeing what it has yet to read, and that history counts against
 * the quota and the disk. So its lifetime is bounded by local space, never by its reader. */
#ifndef SERVER_NODE_REPLICA_EXPORT_LIMIT_H
#define SERVER_NODE_REPLICA_EXPORT_LIMIT_H

#include "server/node/node.h"

enum export_pressure {
    EXPORT_PRESSURE_NONE,
    EXPORT_PRESSURE_REQUEST, /* a physical Compact or a Defragment waits for compaction */
    EXPORT_PRESSURE_SPACE,
    EXPORT_PRESSURE_REPLACED, /* the export keeps a store open that a snapshot replaces */
};

struct export_space {
    uint64_t used_bytes;
    uint64_t quota_bytes;      /* 0: none */
    uint64_t disk_space_bytes; /* above the level at which the disk is low; UINT64_MAX: unknown */
    bool has_alarm;            /* NOSPACE */
    bool is_awaited;           /* by a request to reclaim space */
    int64_t compact_revision;  /* requested */
    int64_t compacted_revision;
};

/* Shared by a member's exports; initially zeroed. */
struct export_limit {
    uint64_t used_bytes_max;
    int64_t delayed_revision; /* the last compaction that an export may have delayed */
};

/* For a new export: the store may grow by half of its free space. History that earlier exports
 * have left does not raise the limit, so consecutive or overlapping ones share that half. */
void export_limit_begin(struct export_limit *limit, const struct export_space *space);

enum export_pressure export_limit_check(struct export_limit *limit,
                                        const struct export_space *space);

/* For an open export; call it in every turn (export.c). */
enum export_pressure node_export_pressure(struct node *node, const struct node_export *x);

#endif
