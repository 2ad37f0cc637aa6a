/* filter.h: a layer such as TLS between a socket and its session, for both clients and members.
 *
 * All streams of a listener share one filter, which creates a state for each stream. Socket input
 * goes in through `take` and comes out as plaintext through `read`. Plaintext output goes in
 * through `write` and comes out through `drain`, ready for the socket.
 *
 * Thread:   the event loop, except for `handshake`, which may be slow and runs as a job with
 *           exclusive use of the state. A job may also open and use a state of its own
 *           (rpc/peer/join.h), provided that it calls neither `handshake_done` nor `watch`.
 * Bounds:   a state buffers one record; streams (stream.h) limit how much they pass in. */
#ifndef RPC_WIRE_FILTER_H
#define RPC_WIRE_FILTER_H

#include <stdbool.h>

#include "base/buffer.h"

enum wire_side {
    WIRE_ACCEPTED,
    WIRE_ACCEPTED_MIXED, /* the peer may also send plaintext: the first byte decides */
    WIRE_DIALLED,
};

enum wire_handshake {
    WIRE_HANDSHAKE_PENDING, /* needs more bytes */
    WIRE_HANDSHAKE_DONE,
    WIRE_HANDSHAKE_FAILED,
};

struct io_addr;
struct wire_filter;

struct wire_filter_ops {
    /* `host` is the dialled host, or NULL. Returns NULL if out of memory. */
    void *(*open)(struct wire_filter *filter, enum wire_side side, const char *host);
    void (*close)(void *state);
    enum wire_handshake (*handshake)(void *state);
    const char *(*why)(const void *state); /* the reason for a failure, or "" */
    /* On the loop: counts and logs the result. `remote` is NULL if it is unknown. */
    void (*handshake_done)(void *state, bool is_ok, const struct io_addr *remote);
    /* Optional; called after a successful handshake. Returns false if the peer's credentials are
     * revoked. If they are revoked later, `on_revoked` is called once; it must not close any
     * state. */
    bool (*watch)(void *state, void (*on_revoked)(void *owner), void *owner);
    bool (*take)(void *state, struct slice bytes);
    /* Writes plaintext to `to` and returns its size, 0 if none is available yet, or -errno if no
     * more will arrive. -ESHUTDOWN means that the peer shut the stream down cleanly.
     *
     * *input, which may be empty, follows the bytes given to `take`, and saves copying them. It is
     * advanced past what was consumed, which is all of it if the result is 0. */
    int64_t (*read)(void *state, struct slice *input, uint8_t *to, size_t size);
    bool (*write)(void *state, struct slice plain);
    void (*end)(void *state);                       /* notifies the peer that output is finished */
    bool (*drain)(void *state, struct buffer *out); /* `out` is growable */
    /* Returns false if the peer of a WIRE_ACCEPTED_MIXED stream chose plaintext. */
    bool (*is_encrypted)(const void *state);
    /* Returns the common name in the peer's certificate, or NULL if there is no usable one. */
    const char *(*user)(const void *state);
    /* Returns whether the peer has proved that it is `host`. */
    bool (*proves_host)(const void *state, const char *host);
    /* Optional. Like wire_certifies (stream.h). */
    bool (*certifies)(const void *state, const char *host);
};

/* The first member of each filter's struct. */
struct wire_filter {
    const struct wire_filter_ops *ops;
};

#endif
