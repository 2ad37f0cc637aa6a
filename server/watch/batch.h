/* batch.h: the events of some revisions, each encoded once and assigned to the ranges that want it.
 *
 * Owner:    the caller. From watch_batch_begin to watch_batch_end the view stays open.
 * Thread:   one at a time; call begin on the loop. The index may change between two calls of fill,
 *           if the ranges that were found stay.
 * Bounds:   past records_max or bytes_max, a batch ends after the current revision, which is never
 *           cut. Past memory_max or matches_max, it ends before the current revision, or fails
 *           with WATCH_BATCH_FULL if that is its first. */
#ifndef SERVER_WATCH_BATCH_H
#define SERVER_WATCH_BATCH_H

#include "server/watch/range_index.h"
#include "storage/kv/changes.h"

/* Processing this many bytes of keys or events counts as one step. */
enum { HUB_BYTES_PER_STEP = 1024 };

/* Which events a range wants, and in which form; in range_node.kind. */
enum hub_kind {
    HUB_NO_PUTS = 1,
    HUB_NO_DELETES = 2,
    HUB_PREV_KV = 4, /* include each key's state before the change */
};

struct hub_event {
    int64_t revision;
    struct slice bytes; /* as packed by watch_event_pack */
};

/* A range, and the events that a batch found for it, in the order of revisions. */
struct hub_range {
    struct range_node node; /* must be first */
    struct hub_event **events;
    size_t event_count;
    size_t event_capacity;
    struct hub_range *next; /* of batch->found */
};

struct watch_batch_options {
    uint64_t records_max;
    /* Pairs of a change and a range that contains its key, even if the range filters it out. Each
     * takes up to 32 bytes. A batch that matches only one range has no such limit. */
    uint64_t matches_max;
    size_t bytes_max;                          /* of events */
    size_t memory_max;                         /* of events and the data stored with them */
    void (*on_found)(struct hub_range *range); /* a range has got its first event; may be NULL */
};

enum watch_batch_result {
    WATCH_BATCH_DONE,   /* all events up to batch->revision are found */
    WATCH_BATCH_MORE,   /* call again */
    WATCH_BATCH_FULL,   /* one revision exceeds memory_max or matches_max */
    WATCH_BATCH_FAILED, /* see batch->kv_err */
};

struct watch_batch {
    struct watch_batch_options options;
    const struct range_index *index;
    struct kv_changes changes;
    int64_t compact_revision;
    int64_t first;
    int64_t revision;
    struct hub_range *found;
    enum kv_err kv_err;
    struct arena events;
    /* So far. */
    uint64_t records;
    uint64_t matches;
    size_t bytes;
    uint64_t steps_left; /* in this call of watch_batch_fill */
    /* The change that is being matched, and its events. These are made when the first range wants
     * them. */
    struct arena scratch;
    struct kv_record record;
    struct hub_event *plain;
    struct hub_event *with_prev;
    bool is_full;
    /* Matching of the change continues after this range, whose keys are copies in pause_keys. */
    bool is_paused;
    struct range_node paused_at;
    struct arena pause_keys;
};

void watch_batch_init(struct watch_batch *b, const struct watch_batch_options *options);
void watch_batch_done(struct watch_batch *b);

/* Begins a batch of the changes from `first` to `last`, which the view must show. States before
 * compact_revision are no longer known. */
void watch_batch_begin(struct watch_batch *b, const struct range_index *index, struct kv_view *view,
                       int64_t first, int64_t last, int64_t compact_revision);

/* Works for about `steps` steps, at least one. Each change and each range that contains its key is
 * a step, and large keys and events count more. It may stop in the middle of a change. */
enum watch_batch_result watch_batch_fill(struct watch_batch *b, uint64_t steps);

/* Returns the next range that was found; NULL: none is left. Its events live until watch_batch_end,
 * and the caller must clear the range before that. */
struct hub_range *watch_batch_take(struct watch_batch *b);
void hub_range_clear(struct hub_range *range);

void watch_batch_end(struct watch_batch *b);

#endif
