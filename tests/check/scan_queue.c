/* A queue of unique numbers: :enqueue n, :dequeue n. The invocation of a :dequeue already names the
 * element that it will take. Each element must be dequeued at most once, and at least once if the
 * queue is found :empty at the end. If completions have a :revision, the order must be FIFO. The
 * result is inconclusive if elements remain and the queue was never found :empty. */
#include <inttypes.h>
#include <stdlib.h>

#include "tests/check/scan.h"

struct element {
    struct element *next;
    int64_t number;
    bool was_enqueued, has_failed;
    bool was_dequeued, maybe_dequeued;
    int64_t in_revision, out_revision; /* 0: unknown */
};

struct state {
    struct element *elements;
    bool is_empty;
};

static bool enqueue_check(struct check_scan *w, const struct check_event *e,
                          struct element *element)
{
    element->was_enqueued = element->was_enqueued || e->end == CHECK_OK;
    element->has_failed = element->has_failed || e->end == CHECK_FAIL;
    element->in_revision = e->revision;
    if (element->has_failed && element->was_dequeued)
        return scan_violation(w, "failed enqueue seen", "element %" PRId64, element->number);
    return true;
}

static bool dequeue_check(struct check_scan *w, const struct check_event *e,
                          struct element *element)
{
    element->maybe_dequeued = element->maybe_dequeued || e->end == CHECK_INFO;
    if (e->end != CHECK_OK)
        return true;
    if (element->was_dequeued)
        return scan_violation(w, "element dequeued twice", "%" PRId64, element->number);
    if (element->has_failed)
        return scan_violation(w, "failed enqueue seen", "element %" PRId64, element->number);
    element->was_dequeued = true;
    element->out_revision = e->revision;
    return true;
}

static bool step(struct check_scan *w, const struct check_event *e)
{
    struct state *s = w->state ? w->state : scan_alloc(w, sizeof *s);
    w->state = s;
    if (!s)
        return false;
    bool is_new, is_enqueue = edn_is_keyword(e->f, "enqueue");
    if (edn_is_keyword(e->f, "empty")) {
        s->is_empty = s->is_empty || e->end == CHECK_OK;
        return true;
    }
    if (!is_enqueue && !edn_is_keyword(e->f, "dequeue"))
        return scan_malformed(w, "unsupported :f for this model");
    if (e->value->kind != EDN_INTEGER)
        return scan_malformed(w, "queue elements must be integers");
    struct element *element = scan_record(w, (uint64_t)e->value->integer, sizeof *element, &is_new);
    if (!element)
        return false;
    if (is_new) {
        *element = (struct element){ .next = s->elements, .number = e->value->integer };
        s->elements = element;
        if (!is_enqueue)
            return scan_violation(w, "element never enqueued", "%" PRId64, element->number);
    }
    return is_enqueue ? enqueue_check(w, e, element) : dequeue_check(w, e, element);
}

static int out_order(const void *a, const void *b)
{
    const struct element *x = *(struct element *const *)a, *y = *(struct element *const *)b;
    return x->out_revision < y->out_revision ? -1 : x->out_revision > y->out_revision;
}

static bool order_check(struct check_scan *w, struct element **outs, size_t count)
{
    qsort(outs, count, sizeof *outs, out_order);
    for (size_t i = 1; i < count; i++) {
        if (outs[i]->in_revision < outs[i - 1]->in_revision)
            return scan_violation(w, "out of order",
                                  "%" PRId64 " was enqueued before %" PRId64
                                  ", but dequeued after it",
                                  outs[i]->number, outs[i - 1]->number);
    }
    return true;
}

static bool finish(struct check_scan *w)
{
    size_t count = 0;
    bool is_left = false;
    struct element **outs = scan_alloc(w, (w->records.count + 1) * sizeof *outs);
    if (!outs)
        return false;
    const struct state *s = w->state;
    for (struct element *e = s ? s->elements : NULL; e; e = e->next) {
        bool is_queued = e->was_enqueued && !e->was_dequeued && !e->maybe_dequeued;
        if (is_queued && s->is_empty)
            return scan_violation(w, "element lost", "%" PRId64 " was never dequeued", e->number);
        is_left = is_left || is_queued;
        if (e->in_revision > 0 && e->out_revision > 0)
            outs[count++] = e;
    }
    return order_check(w, outs, count) &&
           (!is_left || scan_inconclusive(w, "the queue was never drained"));
}

const struct check_scan_model check_scan_queue = {
    .name = "queue",
    .step = step,
    .finish = finish,
};
