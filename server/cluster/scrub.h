/* scrub.h: verifies this member's store in the background (storage/store/scrub.h), and has it
 * repaired if it is damaged.
 *
 * A repair takes the member out of the quorum, whereas damage that no request touches does no harm
 * yet. So it begins only if the leader reports that all other voters have caught up, and that they
 * form a majority. Until then the member reports the damage, and continues.
 *
 * Thread: the event loop; each step is a job. */
#ifndef SERVER_CLUSTER_SCRUB_H
#define SERVER_CLUSTER_SCRUB_H

#include "server/node/replica/module.h"

extern const struct node_module node_scrub_module;

#endif
