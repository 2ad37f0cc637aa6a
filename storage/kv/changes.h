/* changes.h: the changes of all keys in the order in which they were made.
 *
 * Older changes come from the store and newer ones from the memtables. A change that is in both is
 * returned once.
 * Owner:  the caller. The struct must not outlive its view; nothing has to be closed.
 * Thread: kv_changes_begin on the loop, kv_changes_next then on one thread at a time.
 * Errors: those of reading through a view. */
#ifndef STORAGE_KV_CHANGES_H
#define STORAGE_KV_CHANGES_H

#include "base/assert.h"
#include "storage/kv/kv.h"

struct memtable_node;

struct kv_changes {
    struct kv_view *view;
    struct kv_revision at; /* the next change to read from the store is here or later */
    int64_t store_last;    /* changes up to here come from the store, later ones from memtables */
    int64_t last;
    size_t memtable;                  /* index in the view; the newest is 0 */
    const struct memtable_node *node; /* the next change; NULL: end of the memtable */
};

/* Starts with revision `first` and ends with `last`. The view must show `last` completely.
 * Compacted changes are left out; the caller must know whether `first` is compacted. */
void kv_changes_begin(struct kv_changes *c, struct kv_view *view, int64_t first, int64_t last);

/* Whether the next change has to be read from the store. */
static inline bool kv_changes_need_store(const struct kv_changes *c)
{
    return c->at.main <= c->store_last;
}

/* Returns the next change with its key and value. These are views that live as long as the view, or
 * copies in the arena. *ret_found is false at the end. */
enum kv_err kv_changes_next(struct kv_changes *c, struct arena *arena, struct kv_record *ret_record,
                            bool *ret_found) MUST_USE;

#endif
