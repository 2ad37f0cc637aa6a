/* split_brain.h: stops the members if the witness has elected two leaders in one term.
 *
 * That takes a repository whose conditional writes are not atomic. Both sites then acknowledge
 * writes, and Raft cannot tell their logs apart, because it compares entries by term and index.
 *
 * Each Hello lists the terms in the sender's log that were won with the witness
 * (state/machine/witness_terms.h). The proof is one witness, one term and two leaders. Nothing but
 * a second vote produces it: a witness's ID is random and never reused, so it does not depend on
 * epochs or histories, and an old copy of a member gets no vote in a term that has had one.
 *
 * A member that finds the proof saves it in its node record. From then on it neither campaigns nor
 * accepts a peer, so it has no leader, and its log and the archive stay as they are. Its Hellos
 * carry the proof, which stops everyone who has either log. Only --force-new-cluster ends this
 * (state/lifecycle/rule.c).
 *
 * Thread: the event loop.
 * Bounds: a Hello or a new term scans the unapplied entries. Requests cost nothing. */
#ifndef SERVER_CLUSTER_SPLIT_BRAIN_H
#define SERVER_CLUSTER_SPLIT_BRAIN_H

#include "server/node/replica/module.h"

/* Returns NULL, or why this member has stopped and what to do. The text lives as long as the node.
 */
const char *node_split_brain(const struct node *node);

/* Sets hello->witness_terms, which is valid until the next call. */
void node_split_brain_fill_hello(const struct node *node, struct peer_hello *hello);

extern const struct node_module node_split_brain_module;

#endif
