/* propose.h: a call that waits for a command to be applied (I1). */
#ifndef SERVER_API_PROPOSE_H
#define SERVER_API_PROPOSE_H

#include "command.pb-c.h"
#include "server/api/api.h"
#include "server/machine/machine.h"

/* Proposes the command, which is packed at once, and answers when it has been applied on this node.
 * If the command fails, its error ends the call; otherwise `answer` ends it. */
void api_propose(struct api_call *call, const Holdfastpb__Command *command,
                 void (*answer)(struct api_call *call, const struct command_reply *reply));

#endif
