/* watch_response.h: packs WatchResponses in two parts, so that an event is packed only once for all
 * its watchers.
 *
 * A response is a preamble followed by any number of events. The output matches protobuf-c's.
 * Owner: the caller; nothing is retained. Thread: any. */
#ifndef PROTO_WATCH_RESPONSE_H
#define PROTO_WATCH_RESPONSE_H

#include "watch.pb-c.h"

/* An event as it is encoded in a response, including its tag. Both functions return the size. */
size_t watch_event_size(const Mvccpb__Event *event);
size_t watch_event_pack(const Mvccpb__Event *event, uint8_t *to);

/* Like watch_event_pack, but leaves gaps for the values of kv and prev_kv, and returns their
 * offsets. An empty or absent value has an empty gap. */
enum { WATCH_EVENT_VALUES = 2 };
void watch_event_pack_around(const Mvccpb__Event *event, uint8_t *to,
                             size_t ret_offsets[WATCH_EVENT_VALUES]);

/* A response's preamble: header, watch_id and fragment. Other fields are ignored. Both functions
 * return the size. */
size_t watch_preamble_size(const Etcdserverpb__WatchResponse *response);
size_t watch_preamble_pack(const Etcdserverpb__WatchResponse *response, uint8_t *to);

#endif
