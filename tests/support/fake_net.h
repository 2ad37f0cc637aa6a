/* fake_net.h: the clock and the streams of struct io, controlled by the test.
 *
 * The test is the clock and the other end of each connection. Bytes arrive when the test says so,
 * sends complete in fake_net_turn, and operations can be made to fail. Outgoing connections are not
 * possible; jobs run at once, inside the call; files do not exist. */
#ifndef TESTS_SUPPORT_FAKE_NET_H
#define TESTS_SUPPORT_FAKE_NET_H

#include "base/io.h"

enum { FAKE_NET_STREAMS = 24, FAKE_NET_TIMERS_MAX = 64 };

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
    uint8_t *out; /* all bytes that were sent */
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
/* Fails the test when a stream is still open. */
void fake_net_done(struct fake_net *n);

/* Connects a client. Returns the number of its stream; below 0: not accepted, or closed at once. */
int fake_net_connect(struct fake_net *n);

/* Sends bytes from the client. They are delivered only while the server reads. True: delivered. */
bool fake_net_bytes(struct fake_net *n, int fd, struct slice bytes);
void fake_net_end(struct fake_net *n, int fd);

/* Completes sends and cancellations. */
void fake_net_turn(struct fake_net *n);

/* Advances the clock and runs the timers that are due. */
void fake_net_advance(struct fake_net *n, uint64_t ms);

#endif
