/* conn_internal.h: shared by conn.c (lifetime, output, timeouts), conn_input.c and conn_socket.c.
 */
#ifndef RPC_WIRE_CONN_INTERNAL_H
#define RPC_WIRE_CONN_INTERNAL_H

#include "rpc/wire/conn.h"

/* What a buffer of this capacity costs the budget. An authenticated connection has one small buffer
 * in each direction for free, so a burst on all connections at once does not exhaust the pool. */
static inline uint64_t conn_chargeable_bytes(const struct conn *c, size_t capacity)
{
    return capacity > CONN_SPARE_BYTES || budget_is_anonymous(&c->usage.account) ? capacity : 0;
}

void conn_free_if_idle(struct conn *c);

/* Starts a receive. False: the loop has no capacity for one. */
bool conn_read(struct conn *c);

/* Input stops while the client does not read its responses. */
void conn_pause(struct conn *c);
void conn_resume(struct conn *c);

/* Undoes conn_hold. */
void conn_release(struct conn *c);

void conn_on_ciphertext(struct wire_stream *s);
void conn_on_read_time(struct wire_stream *s, uint64_t spent_us);
void conn_backlog_free(struct conn *c);
void conn_set_on_backlog_timer(void *owner);
void conn_set_input_turn_end(struct conn_set *set);

/* Counts traffic, and takes a permit for the socket's buffer if there is enough of it. */
void conn_socket_on_bytes(struct conn *c, enum io_direction d, size_t size);

/* Returns permits that are no longer needed. The result is when to call again, or UINT64_MAX. */
uint64_t conn_socket_check(struct conn *c, uint64_t now_ms);

/* After the last send: whether the client has yet to acknowledge some of it, and has not stalled.
 */
bool conn_socket_is_delivering(struct conn *c);

/* Returns the permits. Unless the set is closing, what the socket still holds is discarded. */
void conn_socket_done(struct conn *c);

#endif
