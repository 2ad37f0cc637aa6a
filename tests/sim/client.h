/* client.h: a gRPC client over struct io: one connection, many calls in flight, virtual time.
 *
 * It connects at once, and again after a failure: to the next endpoint, with a pause that doubles
 * after each failed attempt. A call that begins in the meantime waits for the current attempt or
 * the next one, and fails if that fails. A connection is given up when no byte comes during the
 * whole time of a call.
 *
 * Owner:    the caller keeps a sim_call and its request until `done` has run. The response stays in
 *           the call until the call is begun again, or until sim_call_done. Endpoints are copied.
 * Lifetime: open .. the `fn` of close. `done` runs exactly once per call, from the loop and never
 *           inside the function that began the call. It may begin calls, on the same sim_call too,
 *           and close the client.
 * Thread:   the loop's.
 * Bounds:   calls_max in flight and response_bytes_max each; endpoint_count up to
 *           SIM_ENDPOINTS_MAX. One timer per client and one per call. */
#ifndef TESTS_SIM_CLIENT_H
#define TESTS_SIM_CLIENT_H

#include "base/assert.h"
#include "base/io.h"
#include "rpc/http/grpc.h"

enum { SIM_ENDPOINTS_MAX = 16, SIM_CALL_TEXT_BYTES = 160, SIM_CALL_TIMEOUT_BYTES = 12 };

struct sim_client;
struct sim_call;

/* What is known about the result of an ended call. */
enum sim_outcome {
    SIM_ANSWERED, /* status and text are the server's */
    SIM_NOT_SENT, /* no server can have acted on it, so it may be sent again */
    SIM_UNKNOWN,  /* connection lost or deadline passed: it may happen yet */
};

typedef void sim_call_fn(void *owner, struct sim_call *call);

/* The caller embeds this struct, zeroed at first, and fills in the first part before each call. */
struct sim_call {
    const char *path;     /* "/etcdserverpb.KV/Put"; static */
    struct slice request; /* the packed message */
    bool is_framed;       /* request is any number of messages, each behind its gRPC prefix */
    const char *token;    /* of a user who has logged in; NULL: none */
    uint32_t timeout_ms;  /* > 0 */
    sim_call_fn *done;
    void *owner;
    /* For a stream: gets each response as it comes; `response` stays empty. NULL: the call has one
     *               response. It may not begin calls. */
    void (*message)(void *owner, struct slice message);

    /* The result of the call. */
    enum sim_outcome outcome;
    enum grpc_status status;        /* GRPC_UNAVAILABLE if no server gave one */
    char text[SIM_CALL_TEXT_BYTES]; /* from the server, as on the wire; cut if too long */
    struct slice response;          /* only with GRPC_OK */

    /* Used by the client. */
    struct sim_client *client;
    struct list link;
    struct timer timer;
    uint64_t began_ms;
    int32_t stream_id; /* 0: the call waits for a connection */
    size_t sent_bytes; /* of prefix and request */
    uint8_t prefix[5];
    char timeout_text[SIM_CALL_TIMEOUT_BYTES];
    int grpc_status; /* -1: none has come */
    bool too_large;
    uint8_t *reply;
    size_t reply_size;
    size_t reply_capacity;
};

struct sim_client_options {
    struct io *io;                   /* borrowed */
    const struct io_addr *endpoints; /* copied */
    size_t endpoint_count;           /* > 0 */
    size_t endpoint_first;           /* the first to try */
    uint32_t connect_timeout_ms;     /* > 0, per attempt */
    uint32_t pause_min_ms;           /* after the first failure; > 0 */
    uint32_t pause_max_ms;
    uint32_t calls_max;
    uint32_t response_bytes_max;
    uint32_t window_bytes; /* per stream: how much the server may send ahead; 0: plenty */
};

/* NULL: out of memory, or options out of bounds. */
struct sim_client *sim_client_open(const struct sim_client_options *options);

/* False: calls_max are in flight, no timer is left, or the client closes. `done` will not run. */
bool sim_client_call(struct sim_client *c, struct sim_call *call) MUST_USE;

/* Ends the calls in flight first, as unknown or not sent. Then `fn` runs and the client is
 * freed. */
void sim_client_close(struct sim_client *c, void (*fn)(void *owner), void *owner);

/* Changes to the next endpoint, as if the connection had broken. */
void sim_client_move(struct sim_client *c);

bool sim_client_is_up(const struct sim_client *c);
size_t sim_client_endpoint(const struct sim_client *c);  /* the one in use, or the next to try */
uint64_t sim_client_session(const struct sim_client *c); /* connections so far, with this one */
size_t sim_client_calls(const struct sim_client *c);     /* in flight */

/* Frees the memory of a call that is not in flight. */
void sim_call_done(struct sim_call *call);

#endif
