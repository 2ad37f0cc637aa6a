/* measure.h: measures the failover time that clients see after the loss of a leader, in virtual
 * time, and the speed of the simulator itself. */
#ifndef TESTS_SIM_MEASURE_H
#define TESTS_SIM_MEASURE_H

/* Arguments: "failover" or "speed", then optionally the number of runs. Returns an exit code. */
int measure_main(int argc, char **argv);

#endif
