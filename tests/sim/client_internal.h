/* client_internal.h: shared by client.c (connecting, calls) and client_h2.c (HTTP/2). */
#ifndef TESTS_SIM_CLIENT_INTERNAL_H
#define TESTS_SIM_CLIENT_INTERNAL_H

#include <nghttp2/nghttp2.h>

#include "tests/sim/client.h"

enum {
    SIM_OUT_BYTES = 32 * 1024,                     /* fill target for the output buffer */
    SIM_OUT_BYTES_MAX = SIM_OUT_BYTES + 17 * 1024, /* one frame may overshoot it */
};

enum sim_client_state {
    SIM_PAUSING,    /* until the timer fires */
    SIM_CONNECTING, /* the timer is the connect timeout */
    SIM_UP,         /* the timer, if set, means that calls have finished */
    SIM_ENDING,     /* waiting for the socket's last operations */
};

struct sim_client {
    struct sim_client_options options;
    struct io_addr endpoints[SIM_ENDPOINTS_MAX];
    size_t endpoint;
    enum sim_client_state state;
    uint32_t failures; /* consecutive */
    struct timer timer;
    struct io_ref connect_ref;

    struct list waiting;  /* calls for the next connection */
    struct list calls;    /* calls on the connection */
    struct list finished; /* finished calls whose `done` has not run yet */
    size_t call_count;    /* on all three lists */

    int fd;
    nghttp2_session *session;
    struct io_ref recv_ref;
    struct io_ref send_ref;
    bool reading;
    bool sending;
    bool in_bytes; /* nghttp2 is processing input; output waits until it returns */
    bool broken;   /* shut down; the receive operation is about to end */
    bool goaway;   /* open calls may finish, but no new ones are accepted */
    uint64_t received_ms;
    uint64_t session_count;
    size_t out_size;
    uint8_t out[SIM_OUT_BYTES_MAX];

    bool closing;
    void (*closed)(void *owner);
    void *closed_owner;
};

/* Returns false if memory runs out. */
bool sim_h2_open(struct sim_client *c);

/* Submits the call on a new stream. Returns false if nghttp2 rejects it. */
bool sim_h2_submit(struct sim_client *c, struct sim_call *call);

/* Returns false if the bytes are not valid HTTP/2. Moves finished calls to c->finished. */
bool sim_h2_receive(struct sim_client *c, struct slice bytes);

/* Fills c->out. Returns false on a fatal session error. */
bool sim_h2_fill(struct sim_client *c);

/* Returns true if the session has nothing more to send or receive. */
bool sim_h2_is_over(const struct sim_client *c);

/* Resets the call's stream and detaches the call from it. */
void sim_h2_cancel(struct sim_client *c, struct sim_call *call);

/* Moves the call to c->finished. */
void sim_call_finish(struct sim_call *call, enum sim_outcome outcome);

#endif
