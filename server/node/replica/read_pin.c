#include "server/node/replica/read_pin.h"

#include "base/log.h"
#include "storage/store/access.h"

static void floor_set(struct read_pins *pins, int64_t revision)
{
    pins->floor = revision;
    store_pin_reads(pins->store, revision);
}

void read_pin_take(struct read_pins *pins, struct read_pin *pin, int64_t revision,
                   int64_t compact_revision)
{
    ASSERT(revision > 0);
    read_pin_release(pin);
    if (revision < compact_revision)
        return;
    *pin = (struct read_pin){ .revision = revision };
    list_init(&pin->link);
    list_push_back(&pins->held, &pin->link);
    if (revision < pins->floor)
        floor_set(pins, revision);
}

void read_pin_move(struct read_pin *to, struct read_pin *from)
{
    if (from->revision == 0)
        return;
    *to = *from;
    list_init(&to->link);
    list_push_back(&from->link, &to->link); /* just before it */
    read_pin_release(from);
}

void read_pin_release(struct read_pin *pin)
{
    if (pin->revision != 0)
        list_remove(&pin->link);
    pin->revision = 0;
}

static void pin_revoke(struct read_pins *pins, struct read_pin *pin, const char *reason)
{
    read_pin_release(pin);
    if (pin->is_precaution)
        return;
    LOG_WARNF("interrupted a slow read of a compacted revision", log_text("reason", reason));
    pins->revoked++;
}

void read_pins_set_store(struct read_pins *pins, struct store *store)
{
    int64_t compact_revision = store_published(store)->compact_revision;
    for (struct list *at = pins->held.next; at != &pins->held;) {
        struct read_pin *pin = LIST_ENTRY(at, struct read_pin, link);
        at = at->next;
        if (pin->revision < compact_revision)
            pin_revoke(pins, pin, "a snapshot has replaced the store");
    }
    pins->store = store;
    floor_set(pins, list_is_empty(&pins->held) ? INT64_MAX : compact_revision);
}

static void overtaken_check(struct read_pins *pins, struct read_pin *pin,
                            const struct export_space *space, uint64_t now_ms)
{
    if (!pin->is_overtaken) {
        pin->is_overtaken = true;
        pin->overtaken_ms = now_ms;
        export_limit_begin(&pins->limit, space);
    }
    enum export_pressure pressure = export_limit_check(&pins->limit, space);
    uint64_t delay_ms = now_ms - pin->overtaken_ms;
    if (pressure == EXPORT_PRESSURE_SPACE)
        pin_revoke(pins, pin, "space is short");
    else if (pressure == EXPORT_PRESSURE_REQUEST && delay_ms >= READ_PIN_AWAITED_MS)
        pin_revoke(pins, pin, "a physical compaction or a defragmentation is waiting");
    else if (delay_ms >= READ_PIN_MS)
        pin_revoke(pins, pin, "it has delayed the compaction for too long");
}

void read_pins_check(struct read_pins *pins, const struct export_space *space, uint64_t now_ms)
{
    int64_t lowest = INT64_MAX;
    for (struct list *at = pins->held.next; at != &pins->held;) {
        struct read_pin *pin = LIST_ENTRY(at, struct read_pin, link);
        at = at->next;
        if (pin->revision < space->compact_revision)
            overtaken_check(pins, pin, space, now_ms);
        if (pin->revision != 0 && pin->revision < lowest)
            lowest = pin->revision;
    }
    floor_set(pins, lowest);
}
