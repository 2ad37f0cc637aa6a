/* drill.h: the archive under one chosen fault each, and a restore from it (docs/testing.md).
 *
 * A drill fails unless its fault was met. It ends in a restore whose state is the members', or in a
 * message that names the file and what can still be restored. */
#ifndef TESTS_SIM_DRILL_H
#define TESTS_SIM_DRILL_H

#include "tests/sim/scenario_run.h"

enum { DRILL_SEEDS = 2 };

const char *drill_name(size_t number); /* NULL: there are fewer */
/* The scene has three nodes and an archive. */
void drill_play(struct scenario_run *s, const char *name);

#endif
