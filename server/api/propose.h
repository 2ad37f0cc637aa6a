/* propose.h: a call that waits for a command to be applied (I1). */
#ifndef SERVER_API_PROPOSE_H
#define SERVER_API_PROPOSE_H

#include "command.pb-c.h"
#include "server/api/api.h"

/* Packs and proposes the command, and responds once it has been applied on this node. If the
 * command fails, the call is finished with its error; otherwise `respond` must finish it. */
void api_propose(struct api_call *call, const Holdfastpb__Command *command,
                 void (*respond)(struct api_call *call, const struct command_reply *reply));

/* Whether the cluster's feature level has the command. The leader checks that too, but one of an
 * older release cannot name the reason. */
bool api_is_capable(const struct api_call *call, Holdfastpb__Command__CommandCase command);

#endif
