/* meter.h: counts the keys that were in a prefix before its quota was set, or loaded from the
 * store. From then on, apply keeps the count exact (state/keyspace/quota.h).
 *
 * The scan advances in steps, each with a view of its own, so it pins nothing for long, and neither
 * writes nor compactions disturb it. A step counts a range of keys as of its view. Apply adds the
 * changes to that range from the moment that the view is opened, so the range must be known by
 * then: each step also looks ahead for the end of the next.
 *
 * Owner:    the quota module. Zero-initialise it.
 * Thread:   the event loop, except for meter_run.
 * Bounds:   one prefix at a time, and three keys in memory.
 * Errors:   after a failed step, the prefix is counted again from its start. */
#ifndef SERVER_QUOTA_METER_H
#define SERVER_QUOTA_METER_H

#include "base/buffer.h"
#include "state/keyspace/quota.h"

struct meter {
    uint8_t prefix[QUOTA_PREFIX_BYTES_MAX];
    size_t prefix_bytes;
    /* The step counts [from, to), and finds `next`. An empty key is the end of the prefix. */
    struct buffer from, to, next;
    uint64_t step_keys;
    struct quota_usage found;
};

/* Whether any quota has yet to be measured. */
bool meter_has_work(const struct quotas *quotas);

/* Begins a step, if meter_has_work. No entry may be partly applied, and the view for meter_run must
 * be opened before the next one is. */
void meter_begin(struct meter *m, struct quotas *quotas, uint64_t step_keys);
enum kv_err meter_run(struct meter *m, const struct keyspace_read *read) MUST_USE; /* blocks */
void meter_end(struct meter *m, struct quotas *quotas, bool has_failed);

void meter_done(struct meter *m);

#endif
