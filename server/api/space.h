/* space.h: the space quota as clients see it. */
#ifndef SERVER_API_SPACE_H
#define SERVER_API_SPACE_H

#include "server/api/call.h"

/* False: the call needs space that is not available. It is refused once the alarm NOSPACE is on. */
bool api_has_space(struct api_call *call, const ProtobufCMessage *request) MUST_USE;

#endif
