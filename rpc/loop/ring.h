/* ring.h: the io_uring engine: one ring, and a buffer pool shared by all receives.
 *
 * A request's user_data holds its slot and generation. The completion without F_MORE is a request's
 * last, so a slot is freed only once the kernel is done with it. If a completion for an older
 * generation arrives anyway, it is counted and dropped. */
#ifndef RPC_LOOP_RING_H
#define RPC_LOOP_RING_H

#include <liburing.h>

#include "rpc/loop/internal.h"

enum {
    LOOP_SQ_ENTRIES_MAX = 2048,
    LOOP_CQ_ENTRIES_MAX = 32768,
};

struct loop_buffers {
    struct io_uring_buf_ring *ring;
    size_t ring_bytes;
    uint8_t *data;
    size_t data_bytes;
    uint32_t count;
    uint32_t each_bytes;
};

struct loop_ring {
    struct io_uring uring;
    bool is_open;
    struct loop_buffers buffers;
    uint8_t *spare_buffer; /* recv_buffer_bytes, used when the pool is exhausted */
    uint64_t wake_count;   /* the buffer for reads of the jobs' eventfd */
};

uint32_t loop_ring_cq_entries(const struct loop_options *options);

/* Returns NULL if the kernel cannot accept more requests for now. */
struct io_uring_sqe *loop_ring_sqe(struct loop *l);

void loop_ring_on_cqe(struct loop *l, const struct io_uring_cqe *cqe);

/* ---- ring_request.c ---- */

void loop_ring_prepare(struct loop *l, struct loop_op *op, struct io_uring_sqe *sqe);

/* ---- ring_buffers.c ---- */

enum { LOOP_BUFFER_GROUP = 1 };

int loop_buffers_open(struct loop *l);
void loop_buffers_close(struct loop_ring *r);
uint64_t loop_buffers_memory_bytes(const struct loop_options *options);

/* Returns the received bytes that a completion refers to, or NULL. */
const uint8_t *loop_buffers_find(const struct loop_ring *r, uint32_t cqe_flags);

/* Returns the buffer of a completion to the ring, if it has one. */
void loop_buffers_return(struct loop_ring *r, uint32_t cqe_flags);

#endif
