/* mix.h: draws from the seed whatever the command line leaves open.
 *
 * Each draw has the same result whether or not the others are needed, and none affects the run's
 * other random streams. Giving the drawn values explicitly therefore reproduces the run. */
#ifndef TESTS_SIM_MIX_H
#define TESTS_SIM_MIX_H

#include "tests/sim/run.h"

#define MIX_DRAWN UINT32_MAX

/* Replaces MIX_DRAWN in `seconds`, `think_ms` and `fault_percent`. If `is_mixed`, this also picks
 * the profile and the cluster size, and makes some runs check the healthy majority. */
void mix_draw(struct run_options *o, bool is_mixed);

#endif
