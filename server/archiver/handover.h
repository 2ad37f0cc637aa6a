/* handover.h: transfers leadership to a voter that can reach a repository which the leader cannot.
 *
 * Only the leader archives. While one of its archives is stalled, it has itself and the other
 * voters probe all repositories (write_probe.h), in rounds. A member's *reach* is the set of
 * repositories that passed, and reaches are ordered by the first repository in which they differ.
 * Leadership moves only to a greater reach, and priority or speed never move it to a lesser one
 * (server/cluster/prefer.h). A broken link can, but then it does not come back, so it cannot move
 * in a circle.
 *
 * Owner:    the archives.
 * Lifetime: handover_open; handover_stop before the node closes; handover_free once it is idle.
 * Thread:   the loop's.
 * Bounds:   one job per archive, and one RPC per voter.
 * Errors:   none. A member that does not respond reaches nothing. */
#ifndef SERVER_ARCHIVER_HANDOVER_H
#define SERVER_ARCHIVER_HANDOVER_H

#include "server/archiver/archive.h"

struct handover;

/* Borrows the archives, of which there are 1 to ARCHIVES_MAX. Returns NULL if out of memory. */
struct handover *handover_open(struct archive *const *archives, size_t count);

void handover_turn_end(struct handover *h);

/* Returns the number of completed transfers from this member. */
uint64_t handover_count(const struct handover *h);

void handover_stop(struct handover *h);
bool handover_is_idle(const struct handover *h);
void handover_free(struct handover *h);

#endif
