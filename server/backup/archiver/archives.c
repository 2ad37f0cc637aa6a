#include "server/backup/archiver/archives.h"

#include <stdlib.h>

#include "base/assert.h"

const char *const archives_slots[ARCHIVES_MAX] = { ARCHIVE_SLOT, ARCHIVE_SLOT "-2",
                                                   ARCHIVE_SLOT "-3", ARCHIVE_SLOT "-4" };

struct archives {
    struct archive *items[ARCHIVES_MAX];
    size_t count;
    size_t open_count; /* while they close */
    void (*closed)(void *owner);
    void *closed_owner;
};

static void on_nothing(void *owner)
{
    (void)owner;
}

struct archives *archives_open(const struct archive_options *options, const char *const *urls,
                               size_t count)
{
    struct archives *all = calloc(1, sizeof *all);
    ASSERT(count <= ARCHIVES_MAX);
    for (size_t i = 0; all && i < count; i++) {
        struct archive_options own = *options;
        own.url = urls[i];
        own.position = (uint32_t)i;
        own.slot = archives_slots[i];
        all->items[i] = archive_open(&own);
        if (all->items[i]) {
            all->count++;
            continue;
        }
        archives_stop(all);
        archives_close(all, on_nothing, NULL);
        return NULL;
    }
    return all;
}

void archives_turn_end(struct archives *all)
{
    for (size_t i = 0; all && i < all->count; i++)
        archive_turn_end(all->items[i]);
}

void archives_stop(struct archives *all)
{
    for (size_t i = 0; all && i < all->count; i++)
        archive_stop(all->items[i]);
}

static void on_closed(void *owner)
{
    struct archives *all = owner;
    if (--all->open_count > 0)
        return;
    void (*fn)(void *owner) = all->closed;
    void *fn_owner = all->closed_owner;
    free(all);
    fn(fn_owner);
}

void archives_close(struct archives *all, void (*fn)(void *owner), void *owner)
{
    if (!all) {
        fn(owner);
        return;
    }
    all->closed = fn;
    all->closed_owner = owner;
    all->open_count = all->count + 1; /* until all have been told */
    for (size_t i = 0, count = all->count; i < count; i++)
        archive_close(all->items[i], on_closed, all);
    on_closed(all);
}

static void counters_add(struct archive_counters *to, const struct archive_counters *from)
{
    to->segments += from->segments;
    to->segment_bytes += from->segment_bytes;
    to->bases += from->bases;
    to->base_bytes += from->base_bytes;
    to->bases_abandoned += from->bases_abandoned;
    to->conflicts += from->conflicts;
    to->gaps += from->gaps;
    to->suspicions += from->suspicions;
    to->failures += from->failures;
}

struct archive_status archives_status(const struct archives *all)
{
    struct archive_status worst = archive_status(all->items[0]);
    struct archive_counters counters = worst.counters;
    bool has_alarm = worst.has_alarm;
    const char *fence_trouble = worst.fence_trouble;
    uint64_t failing_fence_checks = worst.failing_fence_checks;
    for (size_t i = 1; i < all->count; i++) {
        struct archive_status status = archive_status(all->items[i]);
        counters_add(&counters, &status.counters);
        has_alarm = has_alarm || status.has_alarm;
        failing_fence_checks += status.failing_fence_checks;
        if (fence_trouble[0] == '\0')
            fence_trouble = status.fence_trouble;
        if (status.behind_ms > worst.behind_ms ||
            (status.behind_ms == worst.behind_ms && worst.trouble[0] == '\0'))
            worst = status;
    }
    worst.counters = counters;
    worst.has_alarm = has_alarm;
    worst.fence_trouble = fence_trouble;
    worst.failing_fence_checks = failing_fence_checks;
    return worst;
}
