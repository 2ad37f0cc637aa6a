#include "server/api/sketch.h"

#include <stdlib.h>

#include "base/prng.h"

struct rank {
    double priority; /* 0: unused */
    size_t slot;
};

struct sample {
    uint64_t window;  /* the time, in units of SKETCH_WINDOW_MS */
    double threshold; /* the highest priority that was rejected or evicted */
    size_t count;
    struct rank heap[SKETCH_WINDOW_SAMPLES]; /* lowest priority first */
    double loads[SKETCH_WINDOW_SAMPLES];
    struct sketch_event events[SKETCH_WINDOW_SAMPLES];
};

struct sketch {
    struct prng prng;
    struct sample samples[SKETCH_WINDOWS * SKETCH_KINDS];
};

struct sketch *sketch_new(void)
{
    struct sketch *s = calloc(1, sizeof *s);
    if (s)
        s->prng = prng_seeded(1);
    return s;
}

static void heap_replace_lowest(struct rank heap[static SKETCH_WINDOW_SAMPLES], struct rank rank)
{
    size_t at = 0;
    for (size_t child = 1; child < SKETCH_WINDOW_SAMPLES; child = 2 * at + 1) {
        if (child + 1 < SKETCH_WINDOW_SAMPLES && heap[child + 1].priority < heap[child].priority)
            child++;
        if (heap[child].priority >= rank.priority)
            break;
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = rank;
}

struct sketch_event *sketch_offer(struct sketch *s, uint64_t now_ms, enum sketch_kind kind,
                                  double load)
{
    uint64_t window = now_ms / SKETCH_WINDOW_MS;
    struct sample *sample = &s->samples[window % SKETCH_WINDOWS * SKETCH_KINDS + kind];
    if (sample->window != window) {
        memset(sample, 0, offsetof(struct sample, loads));
        sample->window = window;
    }
    double priority = load / ((double)((prng_next(&s->prng) >> 11) + 1) * 0x1p-53);
    struct rank lowest = sample->heap[0];
    if (priority <= lowest.priority) {
        if (priority > sample->threshold)
            sample->threshold = priority;
        return nullptr;
    }
    size_t slot = sample->count < SKETCH_WINDOW_SAMPLES ? sample->count++ : lowest.slot;
    sample->threshold = lowest.priority;
    heap_replace_lowest(sample->heap, (struct rank){ priority, slot });
    sample->loads[slot] = load;
    sample->events[slot] = (struct sketch_event){};
    return &sample->events[slot];
}

/* The addresses are still binary, since formatting them is slow and most are merged. */
static struct flow estimate(const struct sample *sample, size_t slot)
{
    const struct sketch_event *e = &sample->events[slot];
    struct flow flow = { .user = slice_of(e->user, e->user_bytes),
                         .address = slice_of(&e->host, sizeof e->host),
                         .prefix = slice_of(e->key, e->key_bytes) };
    double scale = sample->threshold / sample->loads[slot];
    for (size_t i = 0; i < FLOW_COUNTS; i++)
        flow.counts[i] = e->counts[i] * (scale > 1 ? scale : 1);
    return flow;
}

struct workspace {
    struct flow clients[SKETCH_SAMPLES_MAX];
    struct flow prefixes[SKETCH_SAMPLES_MAX];
    char addresses[FLOWS_MAX][ADDR_HOST_TEXT_BYTES];
};

Holdfastpb__Traffic *sketch_summarize(const struct sketch *s, uint64_t now_ms, struct arena *arena)
{
    struct workspace *w = malloc(sizeof *w);
    size_t client_count = 0, prefix_count = 0;
    if (!w)
        return nullptr;
    for (size_t i = 0; i < SKETCH_WINDOWS * SKETCH_KINDS; i++) {
        const struct sample *sample = &s->samples[i];
        if (sample->window + SKETCH_WINDOWS <= now_ms / SKETCH_WINDOW_MS)
            continue;
        for (size_t slot = 0; slot < sample->count; slot++) {
            struct flow flow = estimate(sample, slot);
            w->clients[client_count++] = flow;
            if (sample->events[slot].has_key)
                w->prefixes[prefix_count++] = flow;
        }
    }
    client_count = flows_by_client(w->clients, client_count);
    prefix_count = flows_by_prefix(w->prefixes, prefix_count);
    for (size_t i = 0; i < client_count; i++) {
        struct slice *address = &w->clients[i].address;
        if (address->size > 0)
            *address =
                slice_of_text(addr_host_format((const void *)address->data, w->addresses[i]));
    }
    Holdfastpb__Traffic *traffic =
        flows_encode(w->clients, client_count, w->prefixes, prefix_count, arena);
    free(w);
    return traffic;
}
