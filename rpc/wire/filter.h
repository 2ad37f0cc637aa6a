/* filter.h: a layer between a socket and its session, for clients and members alike: TLS.
 *
 * All streams of a listener share one filter, which makes a state for each stream. Bytes from the
 * socket go in by `take` and come out as plain bytes by `read`. Plain bytes go in by `write`, and
 * the bytes for the socket come out by `drain`.
 *
 * Thread:   the loop's, except for `greet`, which may take long and runs as a job; nothing else is
 *           called on that state in the meantime. A job may also open and use a state of its own
 *           (rpc/peer/join.h), provided that it calls neither `greeted` nor `watch`.
 * Bounds:   a state holds what one record needs; streams (stream.h) limit what they pass in. */
#ifndef RPC_WIRE_FILTER_H
#define RPC_WIRE_FILTER_H

#include <stdbool.h>

#include "base/buffer.h"

enum wire_side {
    WIRE_ACCEPTED,
    WIRE_ACCEPTED_MIXED, /* the other side may also send plain bytes: the first one tells */
    WIRE_DIALLED,
};

enum wire_greeting {
    WIRE_GREETING_GOES_ON, /* needs more bytes */
    WIRE_GREETING_DONE,
    WIRE_GREETING_FAILED,
};

struct wire_filter;

struct wire_filter_ops {
    /* host: the one that was dialled, or NULL. NULL: no memory. */
    void *(*open)(struct wire_filter *filter, enum wire_side side, const char *host);
    void (*close)(void *state);
    enum wire_greeting (*greet)(void *state);
    const char *(*why)(const void *state);      /* why it failed, in words; "" if it did not */
    void (*greeted)(void *state, bool is_good); /* runs on the loop, to count and log */
    /* Optional; after a good greeting. `on_revoked` is called at most once, if the other side's
     * credentials are revoked later, and must not close a state. False: they already are. */
    bool (*watch)(void *state, void (*on_revoked)(void *owner), void *owner);
    bool (*take)(void *state, struct slice bytes);
    /* Writes plain bytes to `to` and returns how many: 0 when there are none for now, or -errno
     * when no more will come. -ESHUTDOWN: the other side has ended the stream in order. */
    int64_t (*read)(void *state, uint8_t *to, size_t size);
    bool (*write)(void *state, struct slice plain);
    void (*end)(void *state); /* nothing more will be written: tells the other side */
    bool (*drain)(void *state, struct buffer *out); /* `out` is growable */
    /* False where the other side of a WIRE_ACCEPTED_MIXED stream has chosen plain bytes. */
    bool (*is_encrypted)(const void *state);
    /* The common name in the other side's certificate; NULL: it sent none, or no usable one. */
    const char *(*user)(const void *state);
    /* Whether the other side has proven that it is this host. */
    bool (*proves_host)(const void *state, const char *host);
};

/* The first member of each filter's struct. */
struct wire_filter {
    const struct wire_filter_ops *ops;
};

#endif
