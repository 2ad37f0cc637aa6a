#include "server/incident/alert.h"

#include "base/number.h"
#include "server/incident/burst.h"

enum {
    LOST_SHARE = 4, /* alert if more than one key in so many is lost */
    MAIN_SHARE = 8, /* a main incident has lost this fraction of what the largest has */
    WINDOW_MS = 2 * BURST_LOSSES_MS,
    LONG_LIVED_MS = 10 * 60 * 1000,
    POPULATION_VALID_MS = 5 * 60 * 1000,
    COUNT_STEPS = 200000,
    ARENA_BYTES_MAX = 256 << 20, /* a cursor holds a few keys, of up to 64 MiB */
};

bool alerts_init(struct alerts *a, const char *prefixes)
{
    a->count = 1;
    for (const char *at = prefixes; *at != '\0'; at += *at == ',') {
        struct slice prefix = slice_of(at, strcspn(at, ","));
        if (a->count == INCIDENT_SCOPES || prefix.size > INCIDENT_PREFIX_BYTES_MAX)
            return false;
        a->scopes[a->count++].prefix = prefix;
        at += prefix.size;
    }
    for (size_t n = 0; n < a->count; n++)
        a->scopes[n].resume = buffer_growable(BUFFER_UNCAPPED); /* holds one key */
    return true;
}

void alerts_done(struct alerts *a)
{
    for (size_t n = 0; n < a->count; n++)
        buffer_done(&a->scopes[n].resume);
}

void alerts_invalidate(struct alerts *a)
{
    for (size_t n = 0; n < a->count; n++)
        a->scopes[n].valid_until_ms = 0;
}

int64_t alerts_horizon(const struct trail_clock *clock, uint64_t wall_ms)
{
    uint64_t known_ms = wall_ms - min_u64(clock->first_ms, wall_ms);
    return trail_revision_after(clock, wall_ms - min_u64(known_ms / 4, LONG_LIVED_MS));
}

/* Continues to count the long-lived keys. Returns true at the end, or once there are enough. */
static bool survivors_count(struct alert_scope *s, const struct keyspace_read *read,
                            int64_t horizon, uint64_t enough)
{
    uint8_t end[INCIDENT_PREFIX_BYTES_MAX];
    struct arena arena;
    struct kv_cursor *cursor = NULL;
    struct kv_record key;
    struct buffer resume = s->resume;
    struct kv_range range = kv_range_of_prefix(s->prefix, end, read->revision);
    range.shows_deleted = true;
    if (resume.size > 0)
        range.start = buffer_slice(&resume);
    else
        s->counted = 0;
    s->resume = buffer_growable(BUFFER_UNCAPPED);
    arena_init(&arena, ARENA_BYTES_MAX);
    bool found = true, ok = kv_cursor_open(read->view, &range, &arena, &cursor) == KV_OK;
    for (uint64_t steps = 0; ok && s->counted < enough;) {
        ok = kv_cursor_next(cursor, &key, &found) == KV_OK;
        if (!ok || !found)
            break;
        if (steps >= COUNT_STEPS) {
            buffer_add(&s->resume, key.key);
            break;
        }
        steps += (key.tombstone ? KV_DELETED_STRIDE : 1) + kv_cursor_take_steps(cursor);
        s->counted += !key.tombstone && key.lease == 0 && key.create_revision < horizon;
    }
    kv_cursor_close(cursor);
    arena_done(&arena);
    buffer_done(&resume);
    return ok && (!found || s->counted >= enough);
}

static uint64_t recent_losses(const struct incident *i, size_t scope, uint64_t wall_ms)
{
    bool is_recent = wall_ms < i->extent.first_ms + WINDOW_MS;
    return is_recent && !(i->flags & INCIDENT_RESOLVED) ? i->counts[INCIDENT_LOST + scope] : 0;
}

static bool scope_update(struct alert_scope *s, size_t scope, struct incidents *list,
                         const struct keyspace_read *read, const struct trail_clock *clock,
                         uint64_t wall_ms)
{
    uint64_t lost = 0, deleted = 0, largest = 0, last_ms = 0;
    for (const struct incident *i = list->items; i < list->items + list->count; i++) {
        uint64_t own = recent_losses(i, scope, wall_ms);
        lost += own;
        deleted += min_u64(own, i->counts[INCIDENT_DELETIONS]);
        last_ms = own > largest ? i->extent.last_ms : last_ms;
        largest = max_u64(largest, own);
    }
    if (lost < BURST_KEYS_MIN) {
        buffer_done(&s->resume);
        return false;
    }
    /* Only a fresh count may raise the first alert, since the population may have grown. */
    bool is_stale =
        wall_ms >= s->valid_until_ms || (!s->is_alerting && LOST_SHARE * lost > s->population);
    if (is_stale || s->resume.size > 0) {
        uint64_t enough = 2 * LOST_SHARE * lost;
        if (!survivors_count(s, read, alerts_horizon(clock, last_ms), enough))
            return s->resume.size > 0;
        s->population = s->counted + deleted;
        s->is_alerting = LOST_SHARE * lost > s->population;
        s->valid_until_ms = wall_ms + POPULATION_VALID_MS;
    }
    for (struct incident *i = list->items; i < list->items + list->count; i++)
        if (LOST_SHARE * lost > s->population &&
            MAIN_SHARE * recent_losses(i, scope, wall_ms) >= largest)
            list_raise_alert(list, i, wall_ms);
    return false;
}

bool alerts_update(struct alerts *a, struct incidents *list, const struct keyspace_read *read,
                   const struct trail_clock *clock, uint64_t wall_ms)
{
    for (size_t n = 0; n < a->count; n++)
        if (scope_update(&a->scopes[n], n, list, read, clock, wall_ms))
            return true;
    return false;
}

void alerts_score(struct incidents *list, const struct keyspace_read *read)
{
    struct kv_counting counting = { .steps_left = COUNT_STEPS };
    for (struct incident *i = list->items + list->count; i > list->items;) {
        uint8_t end[INCIDENT_PREFIX_BYTES_MAX];
        uint64_t left;
        bool is_known;
        if ((--i)->jaccard_permille != INCIDENT_UNSCORED)
            continue;
        uint64_t deleted = min_u64(i->counts[INCIDENT_DELETIONS], i->counts[INCIDENT_KEYS]);
        const struct kv_range range =
            kv_range_of_prefix(extent_prefix(&i->extent), end, read->revision);
        if (deleted == 0)
            i->jaccard_permille = 1000;
        else if (counting.steps_left > 0 &&
                 kv_view_count(read->view, &range, &counting, &left, &is_known) == KV_OK &&
                 is_known)
            i->jaccard_permille = (uint32_t)(1000 * left / (left + deleted));
    }
}
