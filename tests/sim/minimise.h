/* minimise.h: shrinks a failing run to fewer faults, fewer clients and less time. */
#ifndef TESTS_SIM_MINIMISE_H
#define TESTS_SIM_MINIMISE_H

#include "tests/sim/run.h"

/* Prints its progress on stderr, and finally a command that reproduces the failure. Returns false
 * if the original run does not fail. */
bool minimise(const struct run_options *options);

#endif
