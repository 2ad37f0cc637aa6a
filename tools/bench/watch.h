/* watch.h: counts the responses and events on a watch stream, without unpacking them.
 *
 * Input may arrive in chunks of any size. Arbitrary bytes are safe: anything other than a
 * WatchResponse only makes the counts wrong.
 *
 * Owner: the caller; a zeroed reader is ready. Thread: the owner's. */
#ifndef TOOLS_BENCH_WATCH_H
#define TOOLS_BENCH_WATCH_H

#include "base/slice.h"
#include "rpc/http/grpc_codec.h"

struct bench_watch {
    uint64_t created;  /* watches that the server has created */
    uint64_t canceled; /* watches that it has cancelled or rejected */
    uint64_t events;

    uint8_t prefix[GRPC_PREFIX_BYTES];
    size_t prefix_size;
    uint64_t message_left; /* bytes of the message not yet received */
    uint64_t field_left;   /* bytes of the current field still to skip */
    uint64_t number;       /* the varint that is being read */
    unsigned shift;
    uint64_t tag; /* of the field whose number or size comes next; 0: a tag comes next */
};

void bench_watch_read(struct bench_watch *w, struct slice bytes);

#endif
