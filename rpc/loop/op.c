#include "base/assert.h"
#include "rpc/loop/internal.h"

struct loop_op *loop_op_find(struct loop *l, struct io_ref ref)
{
    if (ref.generation == 0 || ref.slot >= l->ops_high_water)
        return NULL;
    struct loop_op *op = &l->ops[ref.slot];
    return op->kind != LOOP_OP_FREE && op->generation == ref.generation ? op : NULL;
}

int loop_op_alloc(struct loop *l, enum loop_op_kind kind, int fd, void *owner,
                  struct loop_op **ret_op)
{
    if (l->closing)
        return -ECANCELED;
    struct loop_op *op;
    if (l->ops_free != 0) {
        op = &l->ops[l->ops_free - 1];
        l->ops_free = op->free_next;
    } else if (l->ops_high_water < l->options.op_count_max) {
        op = &l->ops[l->ops_high_water++];
        op->generation = 1;
    } else {
        l->counters.operations_refused++;
        return -EAGAIN;
    }
    l->ops_live++;
    op->kind = kind;
    op->fd = fd;
    op->owner = owner;
    op->cancelled = false;
    op->is_single_shot = false;
    op->priority_turn = kind == LOOP_OP_RECV || kind == LOOP_OP_SEND ? UINT64_MAX : 0;
    list_init(&op->link);
    *ret_op = op;
    return 0;
}

void loop_op_free(struct loop *l, struct loop_op *op)
{
    ASSERT(op->kind != LOOP_OP_FREE && l->ops_live > 0);
    list_remove(&op->link);
    op->kind = LOOP_OP_FREE;
    if (++op->generation == 0)
        op->generation = 1;
    op->free_next = l->ops_free;
    l->ops_free = loop_op_ref(l, op).slot + 1;
    l->ops_live--;
}

static bool op_arm(struct loop *l, struct loop_op *op)
{
    op->state = LOOP_OP_ARMED;
    return l->engine->arm(l, op);
}

int loop_op_begin(struct loop *l, struct loop_op *op, struct io_ref *ret_ref)
{
    if (!op_arm(l, op)) {
        loop_op_free(l, op);
        l->counters.operations_refused++;
        return -EAGAIN;
    }
    if (ret_ref)
        *ret_ref = loop_op_ref(l, op);
    return 0;
}

void loop_op_requeue(struct loop *l, struct loop_op *op)
{
    /* The op may be on the list of pending cancellations, but there is no longer a request to
     * cancel. */
    list_remove(&op->link);
    op->state = LOOP_OP_WAITING;
    list_push_back(&l->waiting, &op->link);
}

void loop_op_finish(struct loop *l, struct loop_op *op, int32_t result)
{
    struct loop_op ended = *op;
    loop_op_free(l, op);
    switch (ended.kind) {
    case LOOP_OP_ACCEPT:
        ended.fn.accept(ended.owner, result);
        break;
    case LOOP_OP_RECV:
        ended.fn.recv(ended.owner, (struct slice){ 0 }, result);
        break;
    case LOOP_OP_CONNECT:
        if (result < 0)
            loop_close_stream(&l->io, ended.fd);
        ended.fn.done(ended.owner, result < 0 ? result : ended.fd);
        break;
    case LOOP_OP_SEND:
    case LOOP_OP_WRITE:
    case LOOP_OP_SYNC:
        ended.fn.done(ended.owner, result);
        break;
    case LOOP_OP_WATCH:
    case LOOP_OP_WAKE:
        break;
    case LOOP_OP_FREE:
        ASSERT(ended.kind != LOOP_OP_FREE);
    }
}

void loop_op_cancel(struct loop *l, struct loop_op *op)
{
    if (op->cancelled)
        return;
    op->cancelled = true;
    switch (op->state) {
    case LOOP_OP_ARMED:
        if (!l->engine->cancel(l, op))
            list_push_back(&l->cancels, &op->link);
        break;
    case LOOP_OP_WAITING:
        break; /* loop_op_resume sees the flag */
    case LOOP_OP_BACKOFF:
        timer_heap_cancel(&l->backoffs, &op->body.backoff.timer);
        loop_op_requeue(l, op);
        break;
    }
}

void loop_op_cancel_ref(struct io *io, struct io_ref ref)
{
    struct loop *l = loop_of(io);
    struct loop_op *op = loop_op_find(l, ref);
    if (op)
        loop_op_cancel(l, op);
}

/* A receive gets priority only from the next turn: this turn may have skipped one of its results,
 * which later results must not overtake. */
void loop_op_prioritize(struct io *io, struct io_ref ref)
{
    struct loop *l = loop_of(io);
    struct loop_op *op = loop_op_find(l, ref);
    if (op && !loop_has_priority(l, op))
        op->priority_turn = l->counters.turns + (op->kind == LOOP_OP_RECV);
}

void loop_op_resume(struct loop *l)
{
    /* Unlink each op first, since the engine uses its link. An op that the engine rejects goes back
     * to the front. */
    for (struct list *link = list_pop_front(&l->cancels); link;
         link = list_pop_front(&l->cancels)) {
        if (!l->engine->cancel(l, LIST_ENTRY(link, struct loop_op, link))) {
            list_push_back(l->cancels.next, link);
            break;
        }
    }
    for (struct list *link = list_pop_front(&l->waiting); link;
         link = list_pop_front(&l->waiting)) {
        struct loop_op *op = LIST_ENTRY(link, struct loop_op, link);
        if (op->cancelled) {
            loop_op_finish(l, op, -ECANCELED);
        } else if (!op_arm(l, op)) {
            op->state = LOOP_OP_WAITING;
            list_push_back(l->waiting.next, link);
            break;
        }
    }
}

static void watch_on_result(struct loop *l, struct loop_op *op, const struct loop_result *result)
{
    if (result->value < 0 && !result->more) {
        loop_op_finish(l, op, result->value);
        return;
    }
    if (!result->more)
        loop_op_requeue(l, op);
    if (result->value >= 0)
        op->fn.watch(op->owner);
}

void loop_op_on_result(struct loop *l, struct loop_op *op, const struct loop_result *result)
{
    switch (op->kind) {
    case LOOP_OP_ACCEPT:
        loop_accept_on_result(l, op, result->value);
        break;
    case LOOP_OP_RECV:
        loop_recv_on_result(l, op, result);
        break;
    case LOOP_OP_SEND:
        loop_transfer_on_result(l, op, result->value);
        break;
    case LOOP_OP_WRITE:
        loop_write_on_result(l, op, result->value);
        break;
    case LOOP_OP_CONNECT:
        /* Never retried: the second result would refer to the first attempt (EALREADY). */
        loop_op_finish(l, op, result->value);
        break;
    case LOOP_OP_SYNC:
        loop_sync_on_result(l, op, result->value);
        break;
    case LOOP_OP_WATCH:
        watch_on_result(l, op, result);
        break;
    case LOOP_OP_WAKE:
        loop_wake_on_result(l, op, result);
        break;
    case LOOP_OP_FREE:
        ASSERT(op->kind != LOOP_OP_FREE);
    }
}
