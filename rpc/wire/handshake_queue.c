#include "rpc/wire/handshake_queue.h"

#include <stdlib.h>

struct handshake_source {
    uint64_t key;
    struct recent_time used;
    uint32_t step_count; /* waiting or running */
    struct list steps[HANDSHAKE_STAGE_COUNT];
    struct list link; /* in a level while a step is waiting; in `idle` while it has no steps */
};

/* Halving every source's time moves each one down a level. */
static void age(struct handshake_queue *q)
{
    uint64_t epoch = io_now_ms(q->io) / HANDSHAKE_HALF_LIFE_MS;
    for (uint64_t i = 0; i < epoch - q->epoch && i < RECENT_TIME_LEVEL_COUNT; i++) {
        for (size_t level = 1; level < RECENT_TIME_LEVEL_COUNT; level++) {
            for (size_t stage = 0; stage < HANDSHAKE_STAGE_COUNT; stage++)
                list_splice_back(&q->levels[level - 1][stage], &q->levels[level][stage]);
        }
    }
    q->epoch = epoch;
}

static unsigned level_of(const struct handshake_queue *q, const struct handshake_source *s)
{
    return recent_time_level(s->used, q->epoch, HANDSHAKE_LIGHT_US);
}

static void refund(const struct handshake_queue *q, struct handshake_source *s,
                   const struct handshake_step *step)
{
    uint64_t used_us = recent_time_us(s->used, q->epoch);
    uint64_t refund_us = recent_time_us(step->penalty, q->epoch);
    s->used = (struct recent_time){ used_us > refund_us ? used_us - refund_us : 0, q->epoch };
}

static enum handshake_stage stage_of(const struct handshake_source *s)
{
    return list_is_empty(&s->steps[HANDSHAKE_BEGUN]) ? HANDSHAKE_NEW : HANDSHAKE_BEGUN;
}

static void forget_oldest(struct handshake_queue *q)
{
    struct handshake_source *s =
        LIST_ENTRY(list_pop_front(&q->idle), struct handshake_source, link);
    map_remove(&q->sources, s->key);
    q->idle_count--;
    free(s);
}

/* Moves the source to the end of the list that it now belongs on. */
static void requeue(struct handshake_queue *q, struct handshake_source *s)
{
    list_remove(&s->link);
    if (!list_is_empty(&s->steps[stage_of(s)])) {
        list_push_back(&q->levels[level_of(q, s)][stage_of(s)], &s->link);
    } else if (s->step_count == 0) {
        list_push_back(&q->idle, &s->link);
        if (++q->idle_count > HANDSHAKE_IDLE_SOURCES_MAX)
            forget_oldest(q);
    }
}

static struct handshake_source *source_next(struct handshake_queue *q)
{
    for (size_t level = 0; level < RECENT_TIME_LEVEL_COUNT; level++) {
        for (size_t stage = 0; stage < HANDSHAKE_STAGE_COUNT; stage++) {
            if (!list_is_empty(&q->levels[level][stage]))
                return LIST_ENTRY(q->levels[level][stage].next, struct handshake_source, link);
        }
    }
    return NULL;
}

static void start_steps(struct handshake_queue *q)
{
    struct handshake_source *s;
    while (q->running_count < HANDSHAKE_RUNNING_MAX && (s = source_next(q))) {
        struct handshake_step *step =
            LIST_ENTRY(list_pop_front(&s->steps[stage_of(s)]), struct handshake_step, link);
        requeue(q, s);
        q->running_count++;
        step->start(step);
    }
}

/* Returns NULL if out of memory. */
static struct handshake_source *source_take(struct handshake_queue *q, uint64_t key)
{
    struct handshake_source *s = map_get(&q->sources, key);
    if (s && s->step_count == 0) {
        list_remove(&s->link);
        q->idle_count--;
    }
    if (s)
        return s;
    s = malloc(sizeof *s);
    if (!s || !map_put(&q->sources, key, s)) {
        free(s);
        return NULL;
    }
    *s = (struct handshake_source){ .key = key };
    list_init(&s->link);
    for (size_t stage = 0; stage < HANDSHAKE_STAGE_COUNT; stage++)
        list_init(&s->steps[stage]);
    return s;
}

void handshake_queue_init(struct handshake_queue *q, struct io *io, struct hash_seed seed)
{
    *q = (struct handshake_queue){ .io = io };
    map_init(&q->sources, seed, UINT32_MAX); /* the owner bounds its connections */
    list_init(&q->idle);
    for (size_t level = 0; level < RECENT_TIME_LEVEL_COUNT; level++) {
        for (size_t stage = 0; stage < HANDSHAKE_STAGE_COUNT; stage++)
            list_init(&q->levels[level][stage]);
    }
}

void handshake_queue_done(struct handshake_queue *q)
{
    ASSERT(q->sources.count == q->idle_count);
    while (q->idle_count > 0)
        forget_oldest(q);
    map_done(&q->sources);
}

/* New handshakes are served LIFO. Clients time out and retry after a few seconds, so a long FIFO
 * queue would only ever reach clients that have already left. */
bool handshake_queue_add(struct handshake_queue *q, struct handshake_step *step,
                         struct addr_source from, enum handshake_stage stage)
{
    age(q);
    struct handshake_source *s =
        source_take(q, map_key_of(&q->sources, slice_of(from.bytes, sizeof from.bytes)));
    if (!s)
        return false;
    step->source = s;
    s->step_count++;
    unsigned level = level_of(q, s);
    bool had_begun = stage_of(s) == HANDSHAKE_BEGUN;
    if (stage == HANDSHAKE_NEW) {
        step->penalty = (struct recent_time){ HANDSHAKE_PENALTY_US, q->epoch };
        recent_time_add(&s->used, q->epoch, step->penalty.us);
        list_push_front(&s->steps[stage], &step->link);
    } else {
        list_push_back(&s->steps[stage], &step->link);
    }
    if (stage_of(s) == HANDSHAKE_NEW) {
        list_remove(&s->link);
        list_push_front(&q->levels[level_of(q, s)][HANDSHAKE_NEW], &s->link);
    } else if (!had_begun || level_of(q, s) != level) {
        requeue(q, s);
    }
    start_steps(q);
    return true;
}

void handshake_queue_withdraw(struct handshake_queue *q, struct handshake_step *step)
{
    struct handshake_source *s = step->source;
    enum handshake_stage stage = stage_of(s);
    list_remove(&step->link);
    s->step_count--;
    if (list_is_empty(&s->steps[stage]))
        requeue(q, s);
}

void handshake_queue_finish(struct handshake_queue *q, struct handshake_step *step, uint64_t cpu_us,
                            bool has_succeeded)
{
    struct handshake_source *s = step->source;
    age(q);
    recent_time_add(&s->used, q->epoch,
                    cpu_us > HANDSHAKE_STEP_US_MIN ? cpu_us : HANDSHAKE_STEP_US_MIN);
    if (has_succeeded)
        refund(q, s, step);
    s->step_count--;
    q->running_count--;
    requeue(q, s);
    start_steps(q);
}
