/* Keeps the events of live watchers readable across a compaction.
 *
 * etcd hands a synced watcher its events as it applies them, so no compaction can overtake it.
 * Here, such a watcher reads them from history whenever they do not fit in memory. While there are
 * watchers, the hub therefore pins the compact revision (read_pin.h), and follows a new one only
 * when they have all caught up, or have had the time to. */
#include "base/number.h"
#include "server/watch/internal.h"

constexpr uint64_t CATCH_UP_MS = 30'000;

static int64_t compact_revision_of(const struct hub *hub)
{
    return keyspace_gapless(hub->options.keyspace)->compact_revision;
}

int64_t hub_history_start(const struct hub *hub)
{
    int64_t pinned = hub->retention.pin.revision;
    int64_t compact_revision = compact_revision_of(hub);
    return pinned != 0 && pinned < compact_revision ? pinned : compact_revision;
}

static void pin_move(struct hub *hub, int64_t revision)
{
    struct hub_retention *r = &hub->retention;
    read_pin_take(node_read_pins(hub->options.node), &r->pin, revision > 0 ? revision : 1,
                  hub_history_start(hub));
    r->pin.is_precaution = true;
    r->next_revision = 0;
}

/* A watcher that fell behind long before the compaction does not delay it. */
static bool must_wait(const struct hub *hub)
{
    const struct hub_retention *r = &hub->retention;
    struct io *io = hub->options.io;
    if (hub->revision < r->next_revision)
        return true;
    uint64_t until_ms = min_u64(r->fell_behind_ms, r->compacted_ms) + CATCH_UP_MS;
    if (hub->live_count == hub->counters.watchers || r->fell_behind_ms == 0 ||
        io_now_ms(io) >= until_ms)
        return false;
    io_wake_at(io, until_ms);
    return true;
}

void hub_retention_advance(struct hub *hub)
{
    struct hub_retention *r = &hub->retention;
    int64_t compact_revision = compact_revision_of(hub);
    if (r->pin.revision == 0)
        pin_move(hub, compact_revision);
    if (r->pin.revision >= compact_revision)
        return;
    if (r->next_revision == 0) {
        r->next_revision = compact_revision;
        r->compacted_ms = io_now_ms(hub->options.io);
    }
    if (must_wait(hub))
        return;
    pin_move(hub, r->next_revision);
    hub_want_turn(hub); /* for the store to begin compacting */
}
