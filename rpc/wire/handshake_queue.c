#include "rpc/wire/handshake_queue.h"

void handshake_queue_init(struct handshake_queue *q, struct hash_seed seed)
{
    *q = (struct handshake_queue){ 0 };
    for (size_t stage = 0; stage < HANDSHAKE_STAGE_COUNT; stage++)
        fair_queue_init(&q->waiting[stage], seed);
}

void handshake_queue_done(struct handshake_queue *q)
{
    for (size_t stage = 0; stage < HANDSHAKE_STAGE_COUNT; stage++)
        fair_queue_done(&q->waiting[stage]);
}

static struct fair_node *step_next(struct handshake_queue *q)
{
    struct fair_node *begun = &q->waiting[HANDSHAKE_BEGUN].root;
    struct fair_node *fresh = &q->waiting[HANDSHAKE_NEW].root;
    if (fresh->item_count == 0)
        return fair_pop(begun);
    bool overtakes = begun->item_count > 0 && q->overtakes < HANDSHAKE_OVERTAKES_MAX;
    q->overtakes = overtakes ? q->overtakes + 1 : 0;
    return fair_pop(overtakes ? begun : fresh);
}

static void start_steps(struct handshake_queue *q)
{
    struct fair_node *item;
    while (q->running_count < HANDSHAKE_RUNNING_MAX && (item = step_next(q))) {
        struct handshake_step *step = LIST_ENTRY(item, struct handshake_step, item);
        q->running_count++;
        step->start(step);
    }
}

/* A source's new handshakes are served LIFO. Clients time out and retry after a few seconds, so a
 * long FIFO queue would only ever reach clients that have already left. */
bool handshake_queue_add(struct handshake_queue *q, struct handshake_step *step,
                         struct addr_source from, enum handshake_stage stage)
{
    struct fair_queue *waiting = &q->waiting[stage];
    uint64_t key = map_key_of(&waiting->flows, slice_of(from.bytes, sizeof from.bytes));
    if (!fair_queue_push(waiting, &step->item, &key, 1))
        return false;
    if (stage == HANDSHAKE_NEW)
        fair_promote(&step->item);
    start_steps(q);
    return true;
}

void handshake_queue_withdraw(struct handshake_step *step)
{
    fair_remove(&step->item);
}

void handshake_queue_finish(struct handshake_queue *q)
{
    q->running_count--;
    start_steps(q);
}
