#include "server/incident/list.h"

#include <ctype.h>

#include "base/number.h"

enum {
    WORD_LETTERS_MIN = 4, /* hexadecimal keys often begin with fewer */
    ALERTS_MAX = INCIDENTS_MAX * 3 / 4,
    REFRESH_MS_MAX = 5 * 60 * 1000,
};

struct slice directory_of(struct slice key)
{
    size_t size = (size_t)min_u64(key.size, INCIDENT_PREFIX_BYTES_MAX), word = 0;
    for (size_t end = size; end > 1; end--)
        if (key.data[end - 1] == '/' || key.data[end - 1] == ':')
            return slice_of(key.data, end);
    while (word < size && isalpha(key.data[word]))
        word++;
    if (word < WORD_LETTERS_MIN || word == size)
        return slice_of(key.data, 0);
    return slice_of(key.data, ispunct(key.data[word]) ? word + 1 : word);
}

struct slice directory_parent(struct slice directory)
{
    return directory_of(slice_of(directory.data, directory.size - 1));
}

struct slice directory_common(struct slice a, struct slice b)
{
    while (!slice_has_prefix(b, a))
        a = directory_parent(a);
    return a;
}

struct incident *list_incident(struct incidents *list, uint64_t id)
{
    for (struct incident *i = list->items; i < list->items + list->count; i++)
        if (i->id == id)
            return i;
    return NULL;
}

void list_remove_incident(struct incidents *list, struct incident *i)
{
    memmove(i, i + 1, (size_t)(list->items + --list->count - i) * sizeof *i);
}

/* A job that runs all the time displaces its own earlier runs, rather than a one-off change. */
static uint64_t expendability(const struct incidents *list, const struct incident *i,
                              uint64_t wall_ms)
{
    uint64_t likeness = 0;
    if (i->flags & INCIDENT_RESOLVED)
        return UINT64_MAX;
    if (incident_is_open(i, wall_ms, INCIDENT_PRUNE_HOLD_MS))
        return 0;
    for (const struct incident *j = list->items; j < list->items + list->count; j++) {
        size_t common = directory_common(extent_prefix(&i->extent), extent_prefix(&j->extent)).size;
        if (strcmp(i->extent.user, j->extent.user) == 0 && common > 0)
            likeness += common == j->extent.prefix_bytes ? 4 : common * 4 / j->extent.prefix_bytes;
    }
    return 1 + (1 + likeness * likeness) * (wall_ms - min_u64(i->extent.last_ms, wall_ms));
}

struct incident *list_add_incident(struct incidents *list, uint64_t wall_ms)
{
    if (list->count == INCIDENTS_MAX) {
        struct incident *victim = list->items;
        uint64_t most = 0;
        for (struct incident *i = list->items; i < list->items + list->count; i++) {
            uint64_t score = expendability(list, i, wall_ms);
            victim = score > most ? i : victim;
            most = max_u64(most, score);
        }
        list_remove_incident(list, victim);
    }
    list->items[list->count] = (struct incident){ .id = ++list->last_id };
    return &list->items[list->count++];
}

void list_raise_alert(struct incidents *list, struct incident *i, uint64_t wall_ms)
{
    if (incidents_open(list, wall_ms, INCIDENT_PRUNE_HOLD_MS).count < ALERTS_MAX)
        i->flags |= INCIDENT_ALERT;
}

bool list_is_outdated(const struct incidents *replicated, const struct incidents *draft)
{
    if (replicated->count != draft->count)
        return true;
    for (uint32_t n = 0; n < draft->count; n++) {
        const struct incident *old = &replicated->items[n], *new = &draft->items[n];
        uint64_t refresh_ms = min_u64(old->extent.last_ms - old->extent.first_ms, REFRESH_MS_MAX);
        if (old->id != new->id || old->flags != new->flags)
            return true;
        if (new->flags & INCIDENT_ONGOING
                ? new->extent.last_ms > old->extent.last_ms + refresh_ms
                : memcmp(old->counts, new->counts, sizeof old->counts) != 0)
            return true;
    }
    return false;
}
