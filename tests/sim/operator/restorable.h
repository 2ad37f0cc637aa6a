/* restorable.h: at any moment, a restore returns every archived write of the current history.
 *
 * Drills check that at random. This checks it whenever it depends on more than one timeline: at
 * each change to an archive whose current timeline has no base backup. What is archived is judged
 * by that timeline's own files, without the code that joins it to its ancestors.
 *
 * Owner:  the world (embedded); initially zero.
 * Bounds: RESTORABLE_PRUNES_MAX prunes that remove a base backup; later ones excuse nothing.
 * Errors: a violation fails the run (sim_fail). */
#ifndef TESTS_SIM_OPERATOR_RESTORABLE_H
#define TESTS_SIM_OPERATOR_RESTORABLE_H

#include <stdint.h>

struct base;
struct world;

constexpr uint32_t RESTORABLE_PRUNES_MAX = 64;

/* The pruner could not know of any timeline after `current`. */
struct restorable_prune {
    uint32_t current;    /* the number of the newest record at the time */
    uint32_t timeline;   /* that was pruned */
    uint64_t kept_index; /* of its oldest base backup afterwards */
};

struct restorable {
    uint64_t puts;     /* fake_repository_puts, at the last check */
    uint32_t write;    /* that the last restore had to return */
    uint64_t stall_us; /* when base backups succeed again; 0: they do */
    struct restorable_prune prunes[RESTORABLE_PRUNES_MAX];
    uint32_t prune_count;
};

/* Call at every step. */
void restorable_check(struct world *w);

/* Call after a prune that has removed the base backups before `kept`. */
void restorable_note_prune(struct world *w, const struct base *kept);

/* Makes the uploads of all base backups fail for this long, or with 0 succeed again. */
void restorable_stall_bases(struct world *w, uint64_t for_ms);

#endif
