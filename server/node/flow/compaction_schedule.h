/* compaction_schedule.h: decides when the rows of compacted revisions are removed.
 *
 * Superseded versions are scattered over the whole store. Removing a few writes a page for each,
 * whereas removing a quarter of all rows writes each page only once. A large, busy store therefore
 * lets garbage accumulate, as PostgreSQL's autovacuum does with its scale factor. Clients notice
 * only its size: a revision is unavailable as soon as its compaction has been applied.
 *
 * Pure. Thread: any. */
#ifndef SERVER_NODE_FLOW_COMPACTION_SCHEDULE_H
#define SERVER_NODE_FLOW_COMPACTION_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

enum { COMPACTION_WAIT_US_MAX = 15 * 60 * 1000000 };

struct compaction_schedule {
    int64_t revision;       /* up to which the store removes rows */
    uint64_t began_us;      /* when that was set */
    uint64_t flushed_bytes; /* since then; the caller adds to it */
};

struct compaction_conditions {
    uint64_t now_us;
    uint64_t used_bytes;     /* as counted against the quota */
    uint64_t memtable_bytes; /* the size that triggers a flush */
    uint64_t quota_bytes;    /* 0: none */
    uint64_t free_bytes;     /* on the disk */
    bool is_awaited;         /* by a physical Compact or a Defragment */
    bool is_idle;
};

/* Returns whether a compaction beyond s->revision should be deferred. */
bool compaction_schedule_may_wait(const struct compaction_schedule *s,
                                  const struct compaction_conditions *c);

void compaction_schedule_begin(struct compaction_schedule *s, int64_t revision, uint64_t now_us);

#endif
