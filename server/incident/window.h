/* window.h: the recent losses of one kind, either deletions or overwrites.
 *
 * A loss records only the key's directory: the key up to its last slash or, without one, its last
 * colon, its first digit or its last punctuation mark. Arbitrary prefixes would not do, since any
 * run of adjacent keys is all of some prefix.
 *
 * Owner:    the detector.
 * Thread:   one at a time.
 * Bounds:   WINDOW_LOSSES_MAX. A full window merges the losses of each directory and second, and
 *           then moves the deepest ones to their parents. Nothing here fails. */
#ifndef SERVER_INCIDENT_WINDOW_H
#define SERVER_INCIDENT_WINDOW_H

#include "state/machine/incident.h"

enum { WINDOW_LOSSES_MAX = 4096, WINDOW_MS = 10 * 60 * 1000 };

enum loss_grade {
    LOSS_SUSPECT,
    LOSS_ROUTINE,  /* no evidence of an incident, but it may be a part of one */
    LOSS_RESOLVED, /* only evidence of the directory's churn */
};

struct loss {
    struct extent extent;
    int64_t born_revision; /* of the deleted key or the overwritten value */
    uint64_t seen_ms;      /* on the detector's monotonic clock */
    uint64_t keys;
    uint32_t cosine_permille;
    enum loss_grade grade;
    bool is_bulk;    /* its revision has other losses */
    bool is_claimed; /* by a burst, since window_prepare */
};

struct window {
    size_t count;
    struct loss losses[WINDOW_LOSSES_MAX];
};

/* These return a prefix of their first argument. */
struct slice directory_of(struct slice key);
struct slice directory_common(struct slice a, struct slice b);
struct slice directory_child(struct slice directory, size_t parent_bytes);

/* Widens `e` so that it includes `other`. */
void extent_include(struct extent *e, const struct extent *other);
/* Whether `inner` begins within the prefix and the revisions of `e`. */
bool extent_covers(const struct extent *e, const struct extent *inner);

void window_add(struct window *w, const struct loss *loss);

/* Drops the losses that are old or belong to a revert, grades the others, and sorts them by
 * directory. */
void window_prepare(struct window *w, const struct incidents *list, uint64_t now_ms);

#endif
