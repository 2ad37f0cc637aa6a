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
    for (size_t i = 0; i < sizeof o->queues / sizeof o->queues[0]; i++) {
        list_init(&o->queues[i][0].link);
        list_init(&o->queues[i][1].link);
    }
    for (int p = 0; p < WRITE_PRIORITIES; p++) {
        list_init(&o->ready[p]);
        list_init(&o->skipped[p]);
    }
}

void write_order_done(struct write_order *o)
{
    free(o->items);
}

void write_order_begin(struct write_order *o)
{
    o->count = 0;
    for (int p = 0; p < WRITE_PRIORITIES; p++) {
        list_splice_back(&o->skipped[p], &o->ready[p]);
        list_splice_back(&o->ready[p], &o->skipped[p]);
        for (struct list *at = o->ready[p].next; at != &o->ready[p]; at = at->next)
            LIST_ENTRY(at, struct write_queue, link)->first = 0;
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
    if (list_is_empty(&queue->link))
        list_push_back(&o->ready[write.priority], &queue->link);
    return true;
}

void write_order_serve(struct write_order *o,
                       bool (*take)(void *owner, const struct waiting_write *write), void *owner)
{
    for (int p = 0; p < WRITE_PRIORITIES; p++) {
        struct list *link;
        while ((link = list_pop_front(&o->ready[p]))) {
            struct write_queue *queue = LIST_ENTRY(link, struct write_queue, link);
            if (queue->first == 0)
                continue;
            const struct write_item *item = &o->items[queue->first - 1];
            if (take(owner, &item->write)) {
                queue->first = item->next;
                list_push_back(&o->ready[p], link);
            } else {
                list_push_back(&o->skipped[p], link);
            }
        }
    }
}
