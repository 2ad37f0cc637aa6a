/* move.h: notices that a member has started under another name or peer URL than before, or
 * under another peer URL than the membership has for it.
 *
 * Its directory may then be a copy, and the original may still be running, or the other way round.
 * A copy that used the witness or the repository could win an election beside the original, or fork
 * its archive. So the member uses neither until the move is confirmed:
 *
 * - by another voter, which sends only to the peer URL in the membership. A member that has a
 *   leader without the witness, and is not the only voter, is thus the one at that URL;
 * - or by the operator, who deletes the file "location" or passes --force-new-cluster.
 *
 * Its peers also refuse it until one of them has dialled it, or it would keep displacing the
 * connections of the original. For a sole voter, a request to join counts as well, since a new
 * member dials no peers until it has received the log.
 *
 * The file has the last confirmed name and peer URLs, one per line.
 *
 * Thread: the event loop. */
#ifndef SERVER_CLUSTER_MOVE_H
#define SERVER_CLUSTER_MOVE_H

#include "server/node/replica/module.h"

#define MOVE_LOCATION_FILE "location"

/* Returns why the member must not use the witness or the repository, or NULL if it may. The text is
 * static. */
const char *node_move_objection(const struct node *node);

bool node_move_is_unreached(const struct node *node);

void node_move_on_join_request(struct node *node);

extern const struct node_module node_move_module;

#endif
