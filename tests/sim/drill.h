/* drill.h: injects one fault into the archive, then restores from it (docs/internals/testing.md).
 *
 * A drill fails if its fault was never triggered. The restore must either reproduce the members'
 * state, or fail with a message that names the file and reports what can still be restored. */
#ifndef TESTS_SIM_DRILL_H
#define TESTS_SIM_DRILL_H

#include "tests/sim/scenario_run.h"

const char *drill_name(size_t number); /* NULL: past the last drill */
/* Runs the drill. The cluster must have three nodes and an archive. */
void drill_run(struct scenario_run *s, const char *name);

#endif
