/* fake_witness.h: an in-memory repository for a simulated cluster's witness.
 *
 * Every request takes 50 to 100 ms. While faults are enabled, each host has outages of its own, and
 * requests are slow, lost, repeated or take effect seconds after they have failed. A listing may
 * miss a record that another host stores meanwhile.
 *
 * Owner:  struct sim. Functions that take a fake_witness accept NULL, for runs without one.
 * Thread: the simulator's. */
#ifndef TESTS_SIM_FAKE_WITNESS_H
#define TESTS_SIM_FAKE_WITNESS_H

#include "server/witness/records.h"
#include "tests/sim/sim.h"

#define FAKE_WITNESS_URL "inmem:witness"

struct fake_witness *fake_witness_new(struct sim *sim);
void fake_witness_free(struct fake_witness *w);

/* For daemon_options: opens this repository or the archive's, for the current process. */
enum repository_err fake_witness_open_any(struct repository **ret_repository, const char *url,
                                          struct error *error);

/* For proc.c: returns and resets the delay of the job that just ran. */
uint64_t fake_witness_delay_take(struct fake_witness *w);

void fake_witness_set_faults(struct fake_witness *w, bool are_enabled);

/* From now on, a put evaluates its condition when it begins, or again when it is committed. */
void fake_witness_set_racy(struct fake_witness *w, bool is_racy);

/* Makes the next put of a record fail, and take effect after this long. */
void fake_witness_delay_next_put(struct fake_witness *w, uint64_t by_ms);

/* Breaks W1, once: the next record stays invisible to the other hosts until one of them has stored
 * its own under the same name. Both puts succeed, and the second remains. */
void fake_witness_race(struct fake_witness *w);
bool fake_witness_has_voted_twice(const struct fake_witness *w);

/* Loses the objects whose names begin with the prefix. */
void fake_witness_wipe(struct fake_witness *w, const char *prefix);

/* Returns the i-th record that was ever stored, or NULL. */
const struct witness_record *fake_witness_record(const struct fake_witness *w, size_t i);
uint64_t fake_witness_requests(const struct fake_witness *w);

/* Asks the leader for a witness, unless the membership wants one already. Call it repeatedly. */
void fake_witness_want(struct fake_witness *w);

/* Whether there is a leader that has a witness if it needs one, and does not depend on it. */
bool fake_witness_is_idle(const struct fake_witness *w);

#endif
