#include "server/node/flow/write_order.h"

#include <stdlib.h>

#include "base/array.h"

struct write_item {
    struct waiting_write write;
    uint32_t next; /* like write_queue.first */
};

void write_order_init(struct write_order *o)
{
    *o = (struct write_order){ 0 };
    for (int p = 0; p < WRITE_PRIORITIES; p++)
        fair_flow_init(&o->turns[p], NULL);
}

void write_order_done(struct write_order *o)
{
    free(o->items);
}

void write_order_begin(struct write_order *o)
{
    o->count = 0;
    for (int p = 0; p < WRITE_PRIORITIES; p++) {
        for (struct fair_node *at = fair_first(&o->turns[p]); at; at = fair_next(at))
            LIST_ENTRY(at, struct write_queue, turn)->first = 0;
    }
}

/* The hash need not be keyed, since only root chooses user names. */
size_t write_order_queue_of(struct slice user)
{
    size_t hash = 0;
    for (size_t i = 0; i < user.size; i++)
        hash = (hash * 31 + user.data[i]) % WRITE_ORDER_USER_QUEUES;
    return hash;
}

bool write_order_add(struct write_order *o, struct waiting_write write, struct slice user)
{
    if (!ARRAY_RESERVE(o->items, o->capacity, o->count + 1))
        return false;
    size_t row =
        write.priority + (write.priority == WRITE_PRIORITY_USER ? write_order_queue_of(user) : 0);
    struct write_queue *queue = &o->queues[row][write.is_forwarded];
    o->items[o->count++] = (struct write_item){ .write = write };
    if (queue->first == 0)
        queue->first = o->count;
    else
        o->items[queue->last - 1].next = o->count;
    queue->last = o->count;
    if (!fair_is_queued(&queue->turn))
        fair_push(&o->turns[write.priority], &queue->turn);
    return true;
}

void write_order_serve(struct write_order *o,
                       bool (*take)(void *owner, const struct waiting_write *write), void *owner)
{
    for (int p = 0; p < WRITE_PRIORITIES; p++) {
        for (struct fair_node *next = fair_first(&o->turns[p]); next;) {
            struct write_queue *queue = LIST_ENTRY(next, struct write_queue, turn);
            next = fair_next(next);
            if (queue->first == 0) {
                fair_remove(&queue->turn);
                continue;
            }
            const struct write_item *item = &o->items[queue->first - 1];
            if (!take(owner, &item->write))
                continue;
            queue->first = item->next;
            fair_rotate(&queue->turn);
            if (!next)
                next = &queue->turn;
        }
    }
}
