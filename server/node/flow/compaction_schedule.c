#include "server/node/flow/compaction_schedule.h"

enum { STORE_SHARE = 4 };

/* Deferred garbage must never cause NOSPACE, and the store keeps growing while it is removed. */
static bool has_room(const struct compaction_conditions *c)
{
    return (c->quota_bytes == 0 || c->used_bytes < c->quota_bytes / 2) &&
           c->used_bytes < c->free_bytes;
}

bool compaction_schedule_may_wait(const struct compaction_schedule *s,
                                  const struct compaction_conditions *c)
{
    uint64_t worthwhile_bytes = c->used_bytes / STORE_SHARE;
    return c->memtable_bytes < worthwhile_bytes && s->flushed_bytes < worthwhile_bytes &&
           has_room(c) && !c->is_awaited && !c->is_idle &&
           c->now_us - s->began_us < COMPACTION_WAIT_US_MAX;
}

void compaction_schedule_begin(struct compaction_schedule *s, int64_t revision, uint64_t now_us)
{
    *s = (struct compaction_schedule){ .revision = revision, .began_us = now_us };
}
