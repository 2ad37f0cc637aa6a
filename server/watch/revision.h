/* revision.h: reads one revision's events for one range, a part at a time, so that a revision of
 * any size needs memory for only one part. Each part may come from another view.
 *
 * Owner:    the caller, which keeps the view open from revision_part_begin to revision_part_read.
 * Thread:   revision_part_begin on the event loop, and revision_part_read on any.
 * Bounds:   a part has at most bytes_max, or else a single event, unless it splits that.
 *           The arena bounds one event.
 * Errors:   those of the view; KV_E_NOMEM also if the arena or the buffer is full. */
#ifndef SERVER_WATCH_REVISION_H
#define SERVER_WATCH_REVISION_H

#include "base/buffer.h"
#include "server/watch/batch.h"

struct revision_part {
    struct key_range range;
    uint32_t kind; /* a mask of enum hub_kind */
    int64_t compact_revision;
    struct kv_revision from; /* the first change to consider */
    size_t from_offset;      /* not 0: the part continues that event, and has no other */
    uint64_t bytes_max;
    bool splits_event; /* if the first exceeds bytes_max */
    bool measures_rest;
    const atomic_bool *is_cancelled; /* the outcome is then meaningless */
    /* The outcome; initially zero. */
    struct kv_revision next; /* `from` of the next part; zero: this is the last */
    size_t next_offset;
    bool has_later_event; /* which this part does not begin */
    uint64_t rest_bytes;  /* of the split event and, with measures_rest, of all later ones */
    /* Internal. */
    struct kv_changes changes;
};

void revision_part_begin(struct revision_part *part, struct kv_view *view);

/* Appends the events, as watch_event_pack encodes them. Resets the arena for each. */
enum kv_err revision_part_read(struct revision_part *part, struct arena *arena, struct buffer *out)
    MUST_USE;

#endif
