/* random.h: the profile "operator", in which a seeded operator runs any command at any time on
 * three sites (world.h), and an oracle checks the outcome (oracle.h). */
#ifndef TESTS_SIM_OPERATOR_RANDOM_H
#define TESTS_SIM_OPERATOR_RANDOM_H

#include "tests/sim/run.h"

/* Uses the seed, the tracing options and left_out, which numbers the operator's actions. */
struct run_result random_operator_run(const struct run_options *options);

/* Returns the number of actions, which follows from `seconds`. */
uint32_t random_operator_actions(const struct run_options *options);

#endif
