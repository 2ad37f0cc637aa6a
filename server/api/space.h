/* space.h: enforces the space quota on client calls. */
#ifndef SERVER_API_SPACE_H
#define SERVER_API_SPACE_H

#include "server/api/call.h"

/* Returns false if the NOSPACE alarm refuses the call, or if it would exceed the quota and its
 * margin (server/quota/module.h). It then fails once the alarm has been raised. */
bool api_has_space(struct api_call *call, const ProtobufCMessage *request) MUST_USE;

#endif
