/* auto_compaction.h: automatic compaction (--auto-compaction-mode, --auto-compaction-retention).
 *
 * Owner:    embedded in the daemon.
 * Lifetime: from auto_compaction_open until its component is closed, after the node's.
 * Thread:   the event loop. */
#ifndef SERVER_DAEMON_AUTO_COMPACTION_H
#define SERVER_DAEMON_AUTO_COMPACTION_H

#include "base/component.h"
#include "server/node/node.h"

struct auto_compaction {
    struct io *io;
    struct node *node;
    const struct keyspace *keyspace;
    bool by_revision;
    uint64_t retention; /* revisions, or milliseconds */
    struct timer timer;
    int64_t *samples; /* revisions, a ring of samples_max; NULL: none yet */
    size_t sample_count;
    int64_t requested_revision;
    int64_t compacted_revision;
    bool is_pending;
    struct request request;
    struct arena arena;
    uint8_t command[32];
};

/* A retention of 0 disables automatic compaction. */
void auto_compaction_open(struct auto_compaction *c, struct io *io, struct node *node,
                          const struct keyspace *keyspace, bool by_revision, uint64_t retention);
extern const struct component_ops auto_compaction_component;

#endif
