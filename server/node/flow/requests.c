#include "server/node/flow/requests.h"

#include "base/assert.h"

void requests_init(struct requests *set, struct io *io, size_t count_max, uint32_t timeout_ms)
{
    *set = (struct requests){ .io = io, .timeout_ms = timeout_ms };
    map_init(&set->by_id, hash_seed_random(io), count_max);
    list_init(&set->queued);
    list_init(&set->sent);
    list_init(&set->background);
    /* Start at random, so that two processes do not use the same ID in one log. ID 0 marks an entry
     * that no request waits for. */
    set->next_id = io->ops->random(io);
    if (set->next_id == 0)
        set->next_id = 1;
}

void requests_done(struct requests *set)
{
    ASSERT(set->by_id.count == 0);
    map_done(&set->by_id);
}

static void request_remove(struct requests *set, struct request *request)
{
    ASSERT(request->state != REQUEST_IDLE);
    io_timer_cancel(set->io, &request->timer);
    list_remove(&request->link);
    ASSERT(map_remove(&set->by_id, request->id) == request);
    request->state = REQUEST_IDLE;
}

static void on_timeout(void *owner)
{
    struct request *request = owner;
    struct requests *set = request->set;
    set->timed_out++;
    request->reply.error = set->leader_was_lost ? ETCD_E_TIMEOUT_LEADER : ETCD_E_TIMEOUT;
    requests_finish(set, request);
}

static bool is_alarm(const struct request *request)
{
    return machine_command_case(request->command) == HOLDFASTPB__COMMAND__COMMAND_ALARM;
}

bool requests_add(struct requests *set, struct request *request)
{
    request->id = set->next_id;
    request->set = set;
    timer_init(&request->timer, on_timeout, request);
    if (!map_put(&set->by_id, request->id, request)) {
        set->refused++;
        return false;
    }
    io_timer_set(set->io, &request->timer, io_now_ms(set->io) + set->timeout_ms);
    set->next_id += set->next_id == UINT64_MAX ? 2 : 1; /* skips 0 */
    request->state = REQUEST_QUEUED;
    list_push_back(&set->queued, &request->link);
    set->has_new_alarm |= is_alarm(request);
    return true;
}

bool requests_alarms_first(struct requests *set)
{
    if (!set->has_new_alarm)
        return false;
    set->has_new_alarm = false;
    struct list *first_other = NULL;
    for (struct list *at = set->queued.next, *next; at != &set->queued; at = next) {
        next = at->next;
        if (!is_alarm(LIST_ENTRY(at, struct request, link))) {
            first_other = first_other ? first_other : at;
        } else if (first_other) {
            list_move_back(first_other, at); /* inserts before it */
        }
    }
    return true;
}

struct request *requests_queued(const struct requests *set)
{
    if (list_is_empty(&set->queued))
        return NULL;
    return LIST_ENTRY(set->queued.next, struct request, link);
}

void requests_sent(struct requests *set, struct request *request, uint64_t term)
{
    ASSERT(request->state == REQUEST_QUEUED);
    list_move_back(&set->sent, &request->link);
    request->state = REQUEST_SENT;
    request->term = term;
    request->loss = set->losses;
}

uint64_t requests_sent_age_ms(const struct requests *set)
{
    if (list_is_empty(&set->sent))
        return 0;
    const struct request *first = LIST_ENTRY(set->sent.next, struct request, link);
    return io_now_ms(set->io) + set->timeout_ms - first->timer.deadline_ms;
}

static void request_requeue(struct requests *set, struct request *request)
{
    list_remove(&request->link);
    /* Insert at the head of the queue, since it has waited longest. */
    list_push_back(set->queued.next, &request->link);
    request->state = REQUEST_QUEUED;
}

/* Returns NULL if the rejection refers to a different attempt. */
static struct request *refused_find(const struct requests *set, uint64_t id, uint64_t term)
{
    struct request *request = map_get(&set->by_id, id);
    return request && request->state == REQUEST_SENT && request->term == term ? request : NULL;
}

void requests_on_refused(struct requests *set, uint64_t id, uint64_t term)
{
    struct request *request = refused_find(set, id, term);
    if (request)
        request_requeue(set, request);
}

void requests_on_failed(struct requests *set, uint64_t id, uint64_t term, enum etcd_error error)
{
    struct request *request = refused_find(set, id, term);
    if (!request)
        return;
    request->reply.error = error;
    requests_finish(set, request);
}

struct request *requests_find(const struct requests *set, uint64_t id)
{
    return id == 0 ? NULL : map_get(&set->by_id, id);
}

void requests_on_background(struct requests *set, struct request *request)
{
    list_move_back(&set->background, &request->link);
    request->state = REQUEST_BACKGROUND;
}

void requests_finish(struct requests *set, struct request *request)
{
    request_remove(set, request);
    request->done(request);
}

void requests_on_term_applied(struct requests *set, uint64_t term)
{
    /* Requests are sent in ascending terms, so the lost ones come first. Requeueing them in reverse
     * preserves their order. */
    struct list *node = set->sent.next;
    while (node != &set->sent && LIST_ENTRY(node, struct request, link)->term < term)
        node = node->next;
    for (node = node->prev; node != &set->sent;) {
        struct list *before = node->prev;
        request_requeue(set, LIST_ENTRY(node, struct request, link));
        node = before;
    }
}

bool requests_on_link_lost(struct requests *set, uint64_t term)
{
    set->losses++;
    return !list_is_empty(&set->sent) &&
           LIST_ENTRY(set->sent.prev, struct request, link)->term == term;
}

void requests_on_last_index(struct requests *set, uint64_t term, uint64_t losses, uint64_t index)
{
    if (losses != set->losses)
        return; /* the link was lost again, so another query follows */
    set->leader_last.is_set = true;
    set->leader_last.loss = losses;
    set->leader_last.term = term;
    set->leader_last.index = index;
}

void requests_on_applied(struct requests *set, uint64_t index)
{
    if (!set->leader_last.is_set || index < set->leader_last.index)
        return;
    set->leader_last.is_set = false;
    /* Requeueing in reverse preserves their order. */
    for (struct list *node = set->sent.prev; node != &set->sent;) {
        struct request *request = LIST_ENTRY(node, struct request, link);
        node = node->prev;
        if (request->term == set->leader_last.term && request->loss < set->leader_last.loss)
            request_requeue(set, request);
    }
}

void requests_on_skipped(struct requests *set, uint64_t term)
{
    /* Unlink them first, because `done` may append new requests to the list. */
    struct list skipped;
    list_init(&skipped);
    while (!list_is_empty(&set->background))
        list_push_back(&skipped, list_pop_front(&set->background));
    while (!list_is_empty(&set->sent)) {
        struct request *request = LIST_ENTRY(set->sent.next, struct request, link);
        if (request->term > term)
            break; /* sent in ascending terms */
        list_move_back(&skipped, &request->link);
    }
    while (!list_is_empty(&skipped)) {
        struct request *request = LIST_ENTRY(skipped.next, struct request, link);
        request->reply.error = set->leader_was_lost ? ETCD_E_TIMEOUT_LEADER : ETCD_E_TIMEOUT;
        requests_finish(set, request);
    }
}

void requests_cancel(struct requests *set, struct request *request)
{
    if (request->state != REQUEST_IDLE)
        request_remove(set, request);
}

static void fail_list(struct requests *set, struct list *head, enum etcd_error error)
{
    while (!list_is_empty(head)) {
        struct request *request = LIST_ENTRY(head->next, struct request, link);
        request->reply.error = error;
        requests_finish(set, request);
    }
}

void requests_fail_all(struct requests *set, enum etcd_error error)
{
    fail_list(set, &set->queued, error);
    fail_list(set, &set->sent, error);
    fail_list(set, &set->background, error);
}
