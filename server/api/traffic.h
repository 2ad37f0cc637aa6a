/* traffic.h: attributes requests and watch events to a client and a key, for the sketch (sketch.h).
 *
 * A range is attributed to the prefix that its keys share, and a transaction to its largest put, to
 * the prefix of a batch of puts, or else to its first key. A write counts as written bytes even if
 * its comparison fails or it meets NOSPACE, so that a runaway can still be found once it has filled
 * the store. The requests of holdfastpb.Operations, such as those of `top`, do not count.
 *
 * Thread: the event loop. */
#ifndef SERVER_API_TRAFFIC_H
#define SERVER_API_TRAFFIC_H

#include "server/api/call.h"
#include "state/keyspace/key_range.h"

/* Counts a unary call that has ended. */
void traffic_count_call(const struct api_call *call, bool is_slow);

/* Count the parts of streams. The range of a request is NULL if it has no keys. */
void traffic_count_request(const struct api_call *call, const struct key_range *range);
void traffic_count_watch(const struct api_call *call, const struct key_range *range);
void traffic_count_sent(const struct api_call *call, const struct key_range *range, size_t bytes);

#endif
