/* reads.h: linearizable reads under way: they gather, are confirmed as a batch, and then wait until
 * the state machine has reached their index (I11, thesis §6.4).
 *
 * Owner:    the caller embeds the read, and keeps it until `done` has run or reads_cancel has
 *           returned.
 * Thread:   the loop's.
 * Bounds:   count_max waiting reads, each for timeout_ms. READS_CONTEXTS_MAX batches are under way
 *           at a time; further reads gather for the next one. */
#ifndef SERVER_NODE_FLOW_READS_H
#define SERVER_NODE_FLOW_READS_H

#include "base/io.h"
#include "proto/etcd_error.h"

enum { READS_CONTEXTS_MAX = 4, READS_SLICE_US = 4000 };

struct read {
    /* Called exactly once, unless cancelled. ETCD_OK: read now, the state is new enough. */
    void (*done)(struct read *read, enum etcd_error error);
    /* Whether the read may be served although a long delete before it is not complete. NULL: no. */
    bool (*may_overtake)(const struct read *read);
    /* Runs right before a `done` with ETCD_OK, and may replace that with an error. NULL: none. */
    enum etcd_error (*authorise)(void *caller);
    void *caller;
    /* `done` runs as soon as the read is confirmed, and compares `index` with the state itself. */
    bool skips_apply;
    /* Internal. */
    bool is_waiting;
    uint64_t context; /* the context that Raft was asked with */
    uint64_t index;   /* the index that it waits for */
    struct timer timer;
    struct list link;
    struct reads *set;
};

struct reads {
    struct io *io;
    struct list gathered;  /* Raft has not been asked yet */
    struct list asked;     /* by context, ascending */
    struct list ready;     /* confirmed, with skips_apply */
    struct list confirmed; /* by index, ascending */
    struct list held;      /* the same, of reads that wait for the end of a long delete */
    size_t count;
    size_t count_max;
    uint64_t next_context;
    uint64_t answered_context;
    uint32_t timeout_ms;
    bool leader_was_lost;
    uint64_t served;
    uint64_t refused;
    uint64_t timed_out;
};

void reads_init(struct reads *set, struct io *io, size_t count_max, uint32_t timeout_ms);

/* Set `done` before. False: the limit is reached, and the read was not added. */
bool reads_add(struct reads *set, struct read *read);

/* The read needs nobody's confirmation, but waits until all entries up to the index have taken
 * effect. */
bool reads_hold(struct reads *set, struct read *read, uint64_t index);

/* The context to ask Raft with now; 0: nothing has gathered, or enough batches are under way. */
uint64_t reads_next_context(struct reads *set);

/* Raft's answer. It holds for every context up to this one, since those were asked earlier. */
void reads_on_confirmed(struct reads *set, uint64_t context, uint64_t index);

/* No answer will come: the reads up to this context gather again. */
void reads_on_refused(struct reads *set, uint64_t context);

/* What `done` gets when the read may be served. */
enum etcd_error read_authorise(const struct read *read);

/* For `may_overtake` of reads that look at no keys. */
bool read_needs_no_keys(const struct read *read);

/* Runs `done` of the reads whose index is reached. Each may run a handler or check a request of
 * any size again, so this stops after READS_SLICE_US (I10). False: call again in the next turn. */
bool reads_on_applied(struct reads *set, uint64_t index);

/* All entries up to the index are applied, except a long delete: runs `done` of the reads that may
 * overtake it. Stops and returns as reads_on_applied does, which must have returned true. */
bool reads_on_detached(struct reads *set, uint64_t index);

void reads_cancel(struct reads *set, struct read *read);
void reads_fail_all(struct reads *set, enum etcd_error error);

#endif
