#include "storage/kv/changes.h"

#include "storage/kv/internal.h"
#include "storage/tree/rev.h"

/* Finds the oldest memtable that reaches `first`, and its first change at or after that revision.
 * Memtables are frozen only between revisions, so all earlier changes are in the store. */
void kv_changes_begin(struct kv_changes *c, struct kv_view *view, int64_t first, int64_t last)
{
    *c = (struct kv_changes){ .view = view, .at = { .main = first }, .last = last };
    c->store_last = last;
    for (size_t i = view->memtable_count; i > 0; i--) {
        const struct memtable *m = view->memtables[i - 1];
        const struct memtable_node *oldest = memtable_next_inserted(m, NULL);
        if (!oldest || memtable_newest(m) < first)
            continue;
        c->memtable = i - 1;
        c->node = memtable_seek_inserted(m, first - 1);
        c->store_last = memtable_revision(oldest) - 1;
        break;
    }
    if (c->store_last > last)
        c->store_last = last;
}

static enum kv_err store_next(struct kv_changes *c, struct arena *arena,
                              struct kv_record *ret_record, bool *ret_found)
{
    enum kv_err err = kv_view_values_open(c->view);
    if (err != KV_OK)
        return err;
    enum rev_wanted wanted = c->defers_values ? REV_WANT_KEY : REV_WANT_RECORD;
    err = kv_err_of_store(
        rev_cursor_seek(&c->view->values, c->at, wanted, arena, ret_record, ret_found));
    if (err != KV_OK)
        return err;
    if (*ret_found && ret_record->mod.main <= c->store_last) {
        c->at = (struct kv_revision){ ret_record->mod.main, ret_record->mod.sub + 1 };
        return KV_OK;
    }
    *ret_found = false;
    c->at = (struct kv_revision){ .main = c->store_last + 1 };
    return KV_OK;
}

enum kv_err kv_changes_next(struct kv_changes *c, struct arena *arena, struct kv_record *ret_record,
                            bool *ret_found)
{
    *ret_found = false;
    if (kv_changes_need_store(c)) {
        enum kv_err err = store_next(c, arena, ret_record, ret_found);
        if (err != KV_OK || *ret_found)
            return err;
    }
    while (!c->node && c->memtable > 0) {
        c->memtable--;
        c->node = memtable_next_inserted(c->view->memtables[c->memtable], NULL);
    }
    if (!c->node || memtable_revision(c->node) > c->last)
        return KV_OK;
    *ret_record = memtable_record(c->node);
    *ret_found = true;
    c->node = memtable_next_inserted(c->view->memtables[c->memtable], c->node);
    return c->defers_values ? KV_OK : kv_changes_load(c, arena, ret_record);
}

enum kv_err kv_changes_load(struct kv_changes *c, struct arena *arena, struct kv_record *record)
{
    return kv_record_has_value(record) ? KV_OK : kv_view_load(c->view, arena, record);
}
