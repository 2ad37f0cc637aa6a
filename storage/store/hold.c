/* Holds keep compaction away from rows that outgoing snapshots still need, until they finish or
 * expire. Changes are sent in revision order, and the receiver rebuilds the state from them.
 * Suppose that a put at revision 5 has been sent, but the key's deletion at 8 has not. Compacting 8
 * now would remove both rows, and the receiver would keep a key that no longer exists. So a change
 * is compacted only after it has been sent and acknowledged, by which time the version it
 * superseded has been sent too. */
#include "storage/store/access.h"
#include "storage/store/write.h"

bool store_hold_begin(struct store *s, struct store_hold *hold)
{
    if (s->busy || s->hold_count == STORE_HOLDS_MAX)
        return false;
    hold->ended = false;
    list_push_back(&s->holds, &hold->link);
    s->hold_count++;
    return true;
}

void store_hold_end(struct store *s, struct store_hold *hold)
{
    list_remove(&hold->link);
    s->hold_count--;
}

static int64_t holds_limit(const struct store *s, uint64_t now_ms)
{
    int64_t limit = INT64_MAX;
    for (const struct list *l = s->holds.next; l != &s->holds; l = l->next) {
        const struct store_hold *hold = LIST_ENTRY(l, struct store_hold, link);
        if (!hold->ended && hold->until_ms > now_ms && hold->revision - 1 < limit)
            limit = hold->revision - 1;
    }
    return limit;
}

int64_t store_holds_limit(struct store *s)
{
    uint64_t now_ms = io_now_ms(s->io);
    for (struct list *l = s->holds.next; l != &s->holds; l = l->next) {
        struct store_hold *hold = LIST_ENTRY(l, struct store_hold, link);
        hold->ended = hold->ended || hold->until_ms <= now_ms;
    }
    return holds_limit(s, now_ms);
}

int64_t store_tables_limit(const struct store *s)
{
    int64_t limit = INT64_MAX;
    for (const struct list *l = s->holds.next; l != &s->holds; l = l->next) {
        const struct store_hold *hold = LIST_ENTRY(l, struct store_hold, link);
        if (!hold->ended && hold->index < limit)
            limit = hold->index;
    }
    return limit;
}

bool store_may_compact(const struct store *s, int64_t compact_revision)
{
    int64_t limit = holds_limit(s, io_now_ms(s->io));
    return (limit < compact_revision ? limit : compact_revision) > s->published.compacted_revision;
}
