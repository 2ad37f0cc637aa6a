#include "tests/sim/aged_listing.h"

#include <inttypes.h>
#include <stdio.h>

#include "backup/format/series.h"
#include "base/number.h"
#include "tests/sim/fake_repository.h"

enum { MARKERS_MAX = 10000 };
enum { HOUR_S = 3600, OLD_BYTES = 8 << 20 /* too large to be bundled */ };

/* The old objects of one series. */
struct past {
    struct object_path dir;
    struct object_path newest;
    uint64_t interval_s; /* between two of them; 0: there are none */
    uint64_t survivors;  /* where the others have been removed; 0: they are not */
};

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* A bundle cannot end at entry 0, so the old one has entry 1. It must neither hide a real file nor
 * be the end of the log. */
static bool has_old_bundles(const struct aged_listing *l, const struct timeline_id *id)
{
    const struct fake_repository *v = l->sim->fake_repository;
    struct path_log oldest;
    return fake_repository_has_prefix(v, path_dir(id, "log").text) &&
           !fake_repository_has_prefix(v, path_segment(id, 1).text) &&
           !(l->last && path_parse_bundle(l->last, &oldest) && oldest.first_index == 1);
}

/* Describes the series that the listing is in. Readers fetch the newest heartbeat and manifest, so
 * old ones only follow a real one. */
static struct past past_of(const struct aged_listing *l)
{
    const char *at = l->last ? l->last : l->prefix;
    struct timeline_id id;
    if (!path_parse_timeline(at, &id))
        return (struct past){ .interval_s = 0 };
    if (strstr(at, "/log/"))
        return (struct past){ path_dir(&id, "log"), path_segment(&id, 0), 1, 2 };
    if (strstr(at, "/bundles/") && has_old_bundles(l, &id))
        return (struct past){ path_dir(&id, "bundles"), path_log(&id, (struct path_log){ 1, 1 }),
                              64, 2 };
    if (strstr(at, "/heartbeats/") && l->last)
        return (struct past){ path_dir(&id, "heartbeats"), path_numbered(&id, "heartbeats", 0), 5,
                              15 };
    if (strstr(at, "/base/") && l->has_manifest)
        return (struct past){ path_dir(&id, "base"), path_base_manifest(&id, 0), 12 * HOUR_S, 0 };
    if (strstr(at, "/verifications/"))
        return (struct past){ path_dir(&id, "verifications"),
                              path_verification(&id, SIM_WALL_START_MS), HOUR_S, 0 };
    return (struct past){ .interval_s = 0 };
}

static bool past_visit(struct aged_listing *l, const struct past *past)
{
    struct object_path name = past->newest;
    size_t size = strlen(name.text);
    uint64_t count =
        l->has_markers && past->survivors > 0 ? past->survivors : l->age_s / past->interval_s;
    for (uint64_t i = 0; i < count; i++) {
        if (++l->old_count > AGED_LISTING_PAGE_NAMES) {
            sim_fail(l->sim, "A1: %s lists %" PRIu64 " days of old objects in %s", l->reader,
                     l->age_s / (24 * HOUR_S), past->dir.text);
            return false;
        }
        l->count++;
        if (!l->visit(l->owner,
                      &(struct repository_entry){ .name = name.text, .bytes = OLD_BYTES }))
            return false;
        snprintf(name.text + size, sizeof name.text - size, "+%010" PRIu64, i);
    }
    return true;
}

/* Whether two names have the same cluster, timeline and subdirectory. */
static bool is_same_series(const char *a, const char *b)
{
    int slashes = 0;
    for (; *a != '\0' && *a == *b && slashes < 3; a++, b++)
        slashes += *a == '/';
    return slashes == 3;
}

bool aged_listing_next(struct aged_listing *l, const struct repository_entry *entry)
{
    if (l->age_s > 0 && (!entry || (l->last && !is_same_series(l->last, entry->name)))) {
        const struct past past = past_of(l);
        if (past.interval_s > 0 && starts_with(past.newest.text, l->prefix) &&
            !past_visit(l, &past))
            return false;
    }
    if (!entry)
        return false;
    l->last = entry->name;
    l->has_manifest |= strstr(entry->name, "/manifest") != NULL;
    l->count++;
    return l->visit(l->owner, entry);
}

/* Returns how many numbers have keys that begin with this text, or UINT64_MAX if it is very many.
 */
static uint64_t range_size(const char *key)
{
    const struct series_key whole = series_key(0);
    uint64_t size = 1;
    for (size_t i = strlen(key); i < SERIES_KEY_BYTES && size != UINT64_MAX; i++)
        if (whole.text[i] == '9')
            size = size > UINT64_MAX / 10 ? UINT64_MAX : 10 * size;
    return size;
}

uint64_t aged_listing_markers(const struct aged_listing *l, uint64_t objects, uint64_t asked)
{
    if (!l->has_markers || l->age_s == 0)
        return 0;
    const struct past past = past_of(l);
    if (past.survivors == 0 || !starts_with(l->prefix, past.dir.text) ||
        !starts_with(past.newest.text, l->prefix) || asked < objects + past.survivors)
        return 0;
    uint64_t markers =
        min_u64(l->age_s / past.interval_s, range_size(l->prefix + strlen(past.dir.text)));
    if (markers > MARKERS_MAX)
        sim_fail(l->sim, "A1: %s makes the store pass %" PRIu64 " delete markers in %s", l->reader,
                 markers, l->prefix);
    return markers;
}
