/* fake_net.h: the clock and the streams of struct io, controlled by the test.
 *
 * The test drives the clock and plays the remote end of each connection. It delivers bytes
 * explicitly, completes sends with fake_net_turn, and can make operations fail. There are no
 * outgoing connections and no files. Jobs run synchronously. */
#ifndef TESTS_SUPPORT_FAKE_NET_H
#define TESTS_SUPPORT_FAKE_NET_H

#include "base/io.h"

enum { FAKE_NET_STREAMS = 24 };

struct fake_stream {
    bool open;
    bool shut; /* shutdown was called */
    io_recv_fn *recv;
    void *recv_owner;
    bool recv_cancelled;
    io_done_fn *sent;
    void *sent_owner;
    bool send_cancelled;
    struct slice sending;
    uint8_t *out; /* everything sent so far */
    size_t out_size;
};

struct fake_net {
    struct io io; /* must be first */
    uint64_t now_ms;
    struct timer_heap timers;
    struct fake_stream streams[FAKE_NET_STREAMS];
    io_accept_fn *accept;
    void *accept_owner;
    bool accept_cancelled;
    bool holds_sends; /* sends stay in flight until cancelled */
    uint64_t fail_at; /* the nth operation from now on is refused; 0: none */
    uint64_t operations;
};

void fake_net_init(struct fake_net *n);
/* Fails the test if a stream is still open. */
void fake_net_done(struct fake_net *n);

/* Connects a client. Returns its stream number, or -1 if it was not accepted or was closed
 * immediately. */
int fake_net_connect(struct fake_net *n);

/* Delivers bytes from the client. Returns false if the server is not reading. */
bool fake_net_deliver(struct fake_net *n, int fd, struct slice bytes);
void fake_net_eof(struct fake_net *n, int fd);

/* Completes sends and cancellations. */
void fake_net_turn(struct fake_net *n);

/* Advances the clock and runs the timers that are due. */
void fake_net_advance(struct fake_net *n, uint64_t ms);

#endif
