/* Pins keep compaction away from rows that outgoing snapshots still need, until they finish or
 * expire. Changes are sent in revision order, and the receiver rebuilds the state from them.
 * Suppose that a put at revision 5 has been sent, but the key's deletion at 8 has not. Compacting 8
 * now would remove both rows, and the receiver would keep a key that no longer exists. So a change
 * is compacted only after it has been sent and acknowledged, by which time the version it
 * superseded has been sent too. */
#include "storage/store/access.h"
#include "storage/store/write.h"

bool store_pin_add(struct store *s, struct store_pin *pin)
{
    if (s->busy || s->pin_count == STORE_PINS_MAX)
        return false;
    pin->expired = false;
    list_push_back(&s->pins, &pin->link);
    s->pin_count++;
    return true;
}

void store_pin_remove(struct store *s, struct store_pin *pin)
{
    list_remove(&pin->link);
    s->pin_count--;
}

void store_pin_reads(struct store *s, int64_t revision)
{
    s->read_floor = revision;
}

static int64_t pins_limit(const struct store *s, uint64_t now_ms)
{
    int64_t limit = s->read_floor;
    for (const struct list *l = s->pins.next; l != &s->pins; l = l->next) {
        const struct store_pin *pin = LIST_ENTRY(l, struct store_pin, link);
        if (!pin->expired && pin->until_ms > now_ms && pin->revision - 1 < limit)
            limit = pin->revision - 1;
    }
    return limit;
}

int64_t store_pins_limit(struct store *s)
{
    uint64_t now_ms = io_now_ms(s->io);
    for (struct list *l = s->pins.next; l != &s->pins; l = l->next) {
        struct store_pin *pin = LIST_ENTRY(l, struct store_pin, link);
        pin->expired = pin->expired || pin->until_ms <= now_ms;
    }
    return pins_limit(s, now_ms);
}

int64_t store_tables_limit(const struct store *s)
{
    int64_t limit = INT64_MAX;
    for (const struct list *l = s->pins.next; l != &s->pins; l = l->next) {
        const struct store_pin *pin = LIST_ENTRY(l, struct store_pin, link);
        if (!pin->expired && pin->index < limit)
            limit = pin->index;
    }
    return limit;
}

bool store_may_compact(const struct store *s, int64_t compact_revision)
{
    int64_t limit = pins_limit(s, io_now_ms(s->io));
    return !s->is_append_only &&
           (limit < compact_revision ? limit : compact_revision) > s->published.compacted_revision;
}
