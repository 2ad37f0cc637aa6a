/* scrub.h: verifies this member's store in the background (storage/store/scrub.h), and acts when
 * the store is damaged or the state is in doubt (node_trust):
 *
 *   1. The member verifies its whole store at full speed.
 *   2. A leader that is damaged or NODE_SUSPECT hands over leadership, if any voter can take it.
 *   3. A follower gives up its store if the store is damaged, or if a majority agrees on another
 *      state hash. It then restarts, and is repaired (I7). Doubt alone is not enough: of two
 *      members that differ, either may have the only good copy.
 *
 * A repair takes the member out of the quorum, whereas its log is still good. So it needs the
 * leader's permit (server/node/replica/discard.h). Until then the member reports the problem, and
 * continues.
 *
 * Thread: the event loop; each step is a job. */
#ifndef SERVER_CLUSTER_SCRUB_H
#define SERVER_CLUSTER_SCRUB_H

#include "server/node/replica/module.h"

extern const struct node_module node_scrub_module;

#endif
