/* backup.h: a client that periodically saves a snapshot and compares it with the previous one.
 *
 * Regardless of which members served the two snapshots and what happened in between, both must hold
 * the same changes for the revisions that neither has compacted, and the same live keys at their
 * newest common revision. An interrupted transfer is resumed if the member still has the file.
 *
 * Owner: the caller. Thread: the simulator's. */
#ifndef TESTS_SIM_BACKUP_H
#define TESTS_SIM_BACKUP_H

#include "tests/sim/sim.h"

struct backup;

struct backup *backup_open(struct sim *sim, const struct io_addr *endpoints, size_t endpoint_count);
void backup_stop(struct backup *b);
bool backup_is_drained(const struct backup *b);
uint64_t backup_count(const struct backup *b); /* completed snapshots */
void backup_close(struct backup *b, void (*fn)(void *owner), void *owner);

#endif
