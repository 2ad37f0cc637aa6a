/* space.h: enforces the space quota on client calls. */
#ifndef SERVER_API_SPACE_H
#define SERVER_API_SPACE_H

#include "server/api/call.h"

/* Returns false if the call would exceed the quota. It then fails once the NOSPACE alarm has been
 * raised. */
bool api_has_space(struct api_call *call, const ProtobufCMessage *request) MUST_USE;

#endif
