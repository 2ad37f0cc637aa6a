/* message.h: an assessment as a protobuf message, for the console.
 *
 * Owner:    the arena. The message points into the assessment and its reports.
 * Thread:   the arena's. */
#ifndef SERVER_HEALTH_MESSAGE_H
#define SERVER_HEALTH_MESSAGE_H

#include "base/arena.h"
#include "server/health/health.h"

/* Returns NULL if the arena is full. */
Holdfastpb__Assessment *health_message(const struct health *h, struct arena *a);

#endif
