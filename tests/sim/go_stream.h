/* go_stream.h: a bidirectional stream that is opened as etcd's Go client opens it. The client logs
 * in before every attempt, sets no deadline and sends no pings.
 *
 * Owner: a client of a pool, whose call and connection the stream uses. The callbacks receive that
 * client. Bounds: one request at a time waits for flow control, as in grpc-go. */
#ifndef TESTS_SIM_GO_STREAM_H
#define TESTS_SIM_GO_STREAM_H

#include <protobuf-c/protobuf-c.h>

#include "tests/sim/client_pool.h"

enum { GO_STREAM_REQUEST_BYTES = 256 };

struct go_stream {
    struct pool_client *client;
    const char *path;
    void (*opened)(void *client); /* sends the first request */
    void (*message)(void *client, struct slice message);
    sim_call_fn *ended; /* also runs if the login fails, but not while the pool closes */

    /* Initially zero, and read-only for the client. */
    enum { GO_STREAM_CLOSED, GO_STREAM_LOGGING_IN, GO_STREAM_OPEN } state;
    char token[SIM_TOKEN_BYTES];
    uint8_t request[GO_STREAM_REQUEST_BYTES];
};

/* Starts opening the stream if it is closed. */
void go_stream_open(struct go_stream *s);

/* Returns false if the stream is not open, or the previous request is still waiting. */
bool go_stream_send(struct go_stream *s, const ProtobufCMessage *const *messages, size_t count);

/* Returns true if the Go client closes all watches of a stream that ends in this way, instead of
 * resuming them (clientv3: isHaltErr, watchGRPCStream.run). */
bool go_stream_halts_watches(const struct sim_call *call);

#endif
