/* witness.h: a member's client of the witness's repository (docs/internals/consensus.md).
 *
 * It registers the cluster (registration.h), carries out the node's requests for a vote, and probes
 * the repository so that a problem shows before the witness is needed. On the leader, it also
 * closes the witness of the cluster's predecessor, replaces one that is obstructed, has lost
 * records or has voted for a copy of a member, and adds a new one if the membership wants one.
 * It retires a witness whose repository is faulty, and adds none there. Client requests never
 * involve it.
 *
 * Owner:    the daemon, which registers it as a component that closes after the node.
 * Thread:   the event loop. The repository is used on a thread of its own, because the archive's
 *           may be blocked for minutes.
 * Bounds:   one job at a time, which is cancelled after five election timeouts without progress, or
 *           5 s if that is longer. The limit doubles while jobs keep exceeding it.
 * Errors:   reported to the node (node_witness_report), logged, and retried. */
#ifndef SERVER_WITNESS_WITNESS_H
#define SERVER_WITNESS_WITNESS_H

#include "base/component.h"
#include "server/archiver/prober.h"

struct witness;

/* repository->url is NULL without --witness, in which case every job fails. `address_ids`
 * (borrowed) names the registrations: the member's own, then those of the listed members, then 0.
 * `probed` (borrowed) is the same repository. Returns NULL if out of memory. */
struct witness *witness_open(struct node *node, const struct repository_job_options *repository,
                             struct prober_target *probed, uint32_t election_timeout_ms,
                             const uint64_t *address_ids);

extern const struct component_ops witness_component;

#endif
