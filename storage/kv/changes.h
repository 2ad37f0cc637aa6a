/* changes.h: iterates over the changes to all keys, in revision order.
 *
 * Older changes come from the store and newer ones from the memtables. A change that is in both is
 * returned once.
 *
 * Owner:  the caller. The iterator must not outlive its view, and needs no cleanup.
 * Thread: kv_changes_begin on the loop; kv_changes_next on one thread at a time.
 * Errors: as for any read through a view. */
#ifndef STORAGE_KV_CHANGES_H
#define STORAGE_KV_CHANGES_H

#include "base/assert.h"
#include "storage/kv/kv.h"

struct memtable_node;

struct kv_changes {
    struct kv_view *view;
    struct kv_revision at; /* lower bound for the next change from the store */
    int64_t store_last;    /* changes up to here come from the store, later ones from memtables */
    int64_t last;
    bool defers_values; /* the caller may set this after kv_changes_begin; see kv_changes_load */
    size_t memtable;    /* index in the view; the newest is 0 */
    const struct memtable_node *node; /* the next change; NULL: end of the memtable */
};

/* Starts iterating over revisions [first, last]. The view must contain all of `last`. Compacted
 * changes are skipped, so the caller must check whether `first` is compacted. */
void kv_changes_begin(struct kv_changes *c, struct kv_view *view, int64_t first, int64_t last);

/* Returns whether the next change must be read from the store. */
static inline bool kv_changes_need_store(const struct kv_changes *c)
{
    return c->at.main <= c->store_last;
}

/* Returns the next change. Its key and value point into the view or the arena. *ret_found is false
 * at the end. */
enum kv_err kv_changes_next(struct kv_changes *c, struct arena *arena, struct kv_record *ret_record,
                            bool *ret_found) MUST_USE;

/* With defers_values, a change may lack a value that is costly to read. This reads it, if so. */
enum kv_err kv_changes_load(struct kv_changes *c, struct arena *arena, struct kv_record *record)
    MUST_USE;

#endif
