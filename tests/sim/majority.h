/* majority.h: the phase of a run that checks L1, that a healthy majority serves at its own speed.
 *
 * It picks a bare majority of the voters, not counting the witness, and ends every fault within it.
 * The faults outside it last for the whole phase: either those that the fault phase has left, or
 * new ones (majority_faults.c). Every member of the majority must then keep completing writes and
 * linearizable reads, and its median write latency must come within a limit. Both bounds derive
 * from the simulated links and disks, not from anything that the members measure. Long-lived
 * clients of those members must keep their watches and leases throughout (L2).
 *
 * Thread: the simulator's, but not from within an event. */
#ifndef TESTS_SIM_MAJORITY_H
#define TESTS_SIM_MAJORITY_H

#include "tests/sim/fault.h"
#include "tests/sim/region.h"
#include "tests/sim/tally.h"
#include "tests/sim/timing.h"

struct majority_options {
    struct sim *sim;
    const struct timing *timing; /* in effect */
    struct sim_nemesis *nemesis; /* whose faults are kept; NULL: all have ended, so draw new ones */
    struct region *region;       /* NULL: none */
    struct tally *tally;         /* counts the faults and the outcome */
};

/* Runs the phase, and reports a violation with sim_fail. Afterwards the caller must call
 * sim_nemesis_heal, which also ends the new faults. */
void majority_check(const struct majority_options *options);

#endif
