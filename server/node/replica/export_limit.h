/* export_limit.h: decides when an export that another system reads at its own pace must release the
 * store.
 *
 * An export prevents compaction from freeing what it has yet to read, and that history counts
 * against the quota and the disk. Its lifetime is therefore bounded by local space, never by its
 * reader. */
#ifndef SERVER_NODE_REPLICA_EXPORT_LIMIT_H
#define SERVER_NODE_REPLICA_EXPORT_LIMIT_H

#include "server/node/node.h"

enum export_pressure {
    EXPORT_PRESSURE_NONE,
    EXPORT_PRESSURE_REQUEST, /* a physical Compact or a Defragment is waiting */
    EXPORT_PRESSURE_SPACE,
    EXPORT_PRESSURE_REPLACED, /* a snapshot is replacing the export's store */
};

struct export_space {
    uint64_t used_bytes;
    uint64_t quota_bytes;      /* 0: none */
    uint64_t disk_space_bytes; /* above the low-disk threshold; UINT64_MAX: unknown */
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

/* Sets the limit for a new export: the store may grow by half of its free space. History left by
 * earlier exports does not raise the limit, so consecutive or overlapping exports share that
 * half. */
void export_limit_begin(struct export_limit *limit, const struct export_space *space);

enum export_pressure export_limit_check(struct export_limit *limit,
                                        const struct export_space *space);

/* Checks an open export. Call it in every turn (export.c). */
enum export_pressure node_export_pressure(struct node *node, const struct node_export *x);

#endif
