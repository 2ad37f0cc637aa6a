/* measure.h: measures the failover time that clients see after the loss of a leader, in virtual
 * time, and the speed of the simulator itself. */
#ifndef TESTS_SIM_MEASURE_H
#define TESTS_SIM_MEASURE_H

#include <stdbool.h>

/* Arguments: "failover" or "speed", then optionally the number of runs. Returns an exit code. */
int measure_main(int argc, char **argv);

/* Returns true if a fixed set of seeds meets the failover time targets. Prints the results on
 * stdout. */
bool measure_failover_holds(void);

#endif
