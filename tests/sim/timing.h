/* timing.h: a seed's round-trip times between members, and the fsync time of each member's disk.
 *
 * Round-trip times range from 0.1 to 200 ms, and fsync times from 0.1 ms to 3 s. Clients stay close
 * to every member, and standbys keep the profile's timing. Plain data. */
#ifndef TESTS_SIM_TIMING_H
#define TESTS_SIM_TIMING_H

#include "tests/sim/sim.h"

enum { TIMING_RTT_US_MAX = 200000, TIMING_FSYNC_US_MAX = 3000000 };

struct timing {
    uint32_t rtt_us[SIM_NODES_MAX][SIM_NODES_MAX]; /* symmetric; 0 on the diagonal */
    uint32_t fsync_us[SIM_NODES_MAX];
    uint32_t rtt_us_max;
    uint32_t fsync_us_max;
};

/* Returns the same result whenever it is called in a run. */
struct timing timing_of(const struct sim *sim);

struct timing timing_slowest(void); /* every link and disk at its maximum */

/* Affects the packets and writes that begin from now on. */
void timing_apply(struct sim *sim, const struct timing *t);

/* Whether the tiny limits of host.c would turn a light load into overload. */
bool timing_has_slow_disks(const struct timing *t);

/* Draws from low to high, with about the same probability for each doubling. `low` > 0. */
uint32_t timing_log_uniform(struct prng *rng, uint32_t low, uint32_t high);

#endif
