/* aged_listing.h: pages a listing of the fake repository, adds years of old objects to it, and
 * checks that the reader stops before them (A1).
 *
 * A simulated log begins at entry 1, which leaves no numbers for the past. Each series of a
 * timeline (backup/format/series.h) therefore ends with one valid name that is older than all real
 * ones, followed by that name with a suffix for every other old object. A reader that stops once it
 * has what it needs never gets past the first. Old objects are generated as they are listed, and
 * cannot be read.
 *
 * With has_markers, the old log, bundles and heartbeats have been removed instead, except for the
 * few names that a cluster always leaves. A page that asks for more names than exist has to pass a
 * delete marker for each of the others, unless its prefix excludes them.
 *
 * Owner:  the caller (embedded), for one listing.
 * Errors: listing more than a page of old objects, or passing more than a directory of delete
 *         markers, fails the run (sim_fail). */
#ifndef TESTS_SIM_AGED_LISTING_H
#define TESTS_SIM_AGED_LISTING_H

#include "backup/repository/repository.h"
#include "tests/sim/sim.h"

enum { AGED_LISTING_PAGE_NAMES = 1000 };

struct aged_listing {
    struct sim *sim;
    uint64_t age_s; /* 0: there are no old objects */
    const char *reader;
    const char *prefix;
    repository_visit_fn *visit;
    void *owner;
    bool has_markers;
    /* The rest is initially zero. */
    const char *last; /* the last real name; borrowed */
    bool has_manifest;
    uint64_t count; /* of all names so far */
    uint64_t old_count;
};

/* Visits the next real object, after any old ones that precede it. Pass NULL after the last.
 * Returns whether the listing continues. */
bool aged_listing_next(struct aged_listing *l, const struct repository_entry *entry);

/* Call at the end. Returns how many delete markers the store has passed to find `asked` names, and
 * one more for the next page. `objects` is the number of real ones with the prefix. */
uint64_t aged_listing_markers(const struct aged_listing *l, uint64_t objects, uint64_t asked);

#endif
