/* restorable.h: at any moment, a restore returns every archived write of the current history.
 *
 * Drills check that at random. This checks it whenever it depends on more than one timeline: at
 * each change to an archive whose current timeline has no base backup. What is archived is judged
 * by that timeline's own files, without the code that joins it to its ancestors.
 *
 * Owner:  the world (embedded); initially zero.
 * Errors: a violation fails the run (sim_fail). */
#ifndef TESTS_SIM_OPERATOR_RESTORABLE_H
#define TESTS_SIM_OPERATOR_RESTORABLE_H

#include <stdint.h>

struct world;

struct restorable {
    uint64_t puts;     /* fake_repository_puts, at the last check */
    uint32_t write;    /* that the last restore had to return */
    uint64_t stall_us; /* when base backups succeed again; 0: they do */
};

/* Call at every step. */
void restorable_check(struct world *w);

/* Makes the uploads of all base backups fail for this long, or with 0 succeed again. */
void restorable_stall_bases(struct world *w, uint64_t for_ms);

#endif
