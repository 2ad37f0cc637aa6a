/* conn_internal.h: shared by conn.c and conn_input.c. */
#ifndef RPC_WIRE_CONN_INTERNAL_H
#define RPC_WIRE_CONN_INTERNAL_H

#include "rpc/wire/conn.h"

/* Returns the charge for a buffer of this capacity. An authenticated connection gets one small
 * buffer in each direction for free, so a burst across all connections does not exhaust the
 * pool. */
static inline uint64_t conn_chargeable_bytes(const struct conn *c, size_t capacity)
{
    return capacity > CONN_SPARE_BYTES || budget_is_anonymous(&c->usage.account) ? capacity : 0;
}

void conn_free_if_idle(struct conn *c);

/* Starts a receive. Returns false if the loop has no capacity for one. */
bool conn_read(struct conn *c);

/* Pause and resume input while the client is not reading its responses. */
void conn_pause(struct conn *c);
void conn_resume(struct conn *c);

/* Undoes conn_throttle. */
void conn_unthrottle(struct conn *c);

void conn_on_ciphertext(struct wire_stream *s);
void conn_on_read_time(struct wire_stream *s, uint64_t spent_us);
void conn_backlog_free(struct conn *c);
void conn_set_on_backlog_timer(void *owner);
void conn_set_input_turn_end(struct conn_set *set);

#endif
