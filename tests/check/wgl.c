#include "tests/check/wgl.h"

#include <stdlib.h>

#include "base/assert.h"
#include "tests/check/visited.h"

enum {
    WINDOW_STATES_MAX = 64, /* states to start from; a window must fail from each of them */
    FIRST_ATTEMPT_PART = 8, /* the first attempt gets 1/8 of the budget's steps */
    WINDOW_OPS_MAX = 2048,
    WINDOW_MEMORY_BYTES = 32 << 20,
    WINDOW_STEPS_MAX = 2000000, /* for all attempts together */
};

/* An invocation or a completion, in a list ordered by time. */
struct entry {
    struct entry *next;
    struct entry *prev;
    struct entry *end; /* for an invocation: its completion, or NULL */
    uint64_t i;
    size_t op;
    size_t bit; /* index in visited.known or visited.unknown */
    bool is_end;
};

struct placed {
    struct entry *entry;
    uint64_t state; /* before the operation */
    bool is_only_choice;
};

struct search {
    const struct check_wgl_op *ops;
    size_t count;
    const struct check_model *model;
    struct entry *entries;
    struct entry head;
    struct placed *placed;
    size_t placed_count;
    size_t unplaced; /* operations of known outcome that are not placed yet */
    bool unknown_last;
    uint64_t steps_left;
    struct check_visited visited;
    struct entry *stuck; /* the latest completion that the search could not pass */
};

struct check_wgl_budget check_wgl_budget_default(void)
{
    return (struct check_wgl_budget){ .steps_max = 20 * 1000 * 1000,
                                      .memory_bytes = (size_t)256 << 20 };
}

/* ---- the list ---- */

static int entry_order(const void *a, const void *b)
{
    const struct entry *const *x = a, *const *y = b;
    return (*x)->i < (*y)->i ? -1 : (*x)->i > (*y)->i;
}

static bool entries_link(struct search *s, size_t entry_count)
{
    struct entry **order = malloc((entry_count + 1) * sizeof(struct entry *));
    if (!order)
        return false;
    for (size_t i = 0; i < entry_count; i++)
        order[i] = &s->entries[i];
    if (entry_count > 0)
        qsort(order, entry_count, sizeof(struct entry *), entry_order);
    struct entry *last = &s->head;
    for (size_t i = 0; i < entry_count; i++) {
        last->next = order[i];
        order[i]->prev = last;
        last = order[i];
    }
    last->next = NULL;
    free(order);
    return true;
}

static bool search_open(struct search *s, const struct check_wgl_budget *budget)
{
    size_t known = 0, unknown = 0, made = 0;
    s->entries = calloc(2 * s->count + 1, sizeof *s->entries);
    s->placed = malloc((s->count + 1) * sizeof *s->placed);
    if (!s->entries || !s->placed)
        return false;
    for (size_t i = 0; i < s->count; i++) {
        bool is_known = s->ops[i].end_i != UINT64_MAX;
        struct entry *begin = &s->entries[made++];
        *begin = (struct entry){ .i = s->ops[i].invoke_i,
                                 .op = i,
                                 .bit = is_known ? known++ : unknown++ };
        if (is_known) {
            begin->end = &s->entries[made++];
            *begin->end = (struct entry){ .i = s->ops[i].end_i, .op = i, .is_end = true };
        }
    }
    s->unplaced = known;
    s->steps_left = budget->steps_max;
    return entries_link(s, made) &&
           check_visited_open(&s->visited, known, unknown, budget->memory_bytes);
}

static void search_close(struct search *s)
{
    free(s->entries);
    free(s->placed);
    check_visited_close(&s->visited);
}

static void entry_remove(struct entry *e)
{
    e->prev->next = e->next;
    if (e->next)
        e->next->prev = e->prev;
}

static void entry_restore(struct entry *e)
{
    e->prev->next = e;
    if (e->next)
        e->next->prev = e;
}

static struct check_bits *bits_of(struct search *s, const struct entry *e)
{
    return e->end ? &s->visited.known : &s->visited.unknown;
}

static void place(struct search *s, struct entry *e, uint64_t state_before, bool is_only_choice)
{
    s->placed[s->placed_count++] =
        (struct placed){ .entry = e, .state = state_before, .is_only_choice = is_only_choice };
    entry_remove(e);
    if (e->end) {
        entry_remove(e->end);
        s->unplaced--;
    }
}

/* Puts the most recently placed operation back into the list. Operations must be restored in
 * reverse order of removal. */
static struct entry *unplace(struct search *s, uint64_t *ret_state)
{
    struct placed *last = &s->placed[--s->placed_count];
    struct entry *e = last->entry;
    *ret_state = last->state;
    if (e->end) {
        entry_restore(e->end);
        s->unplaced++;
    }
    entry_restore(e);
    check_bits_clear(bits_of(s, e), e->bit);
    return e;
}

/* ---- the search ---- */

static struct entry *unknown_before(const struct search *s, struct entry *e)
{
    for (e = e->prev; e != &s->head; e = e->prev) {
        if (!e->end)
            return e;
    }
    return NULL;
}

static void stuck_update(struct search *s, struct entry *e)
{
    if (!s->stuck || e->i > s->stuck->i)
        s->stuck = e;
}

/* Returns the next candidate after `e`, which is the last one tried or the list head, or NULL if
 * there are no more.
 *
 * By default, the candidates are the operations invoked before the next completion, in invocation
 * order. With unknown_last, those of known outcome come first, then those of unknown outcome,
 * newest first. Which order is faster depends on whether most operations of unknown outcome took
 * effect promptly, late or never. */
static struct entry *choice_after(struct search *s, struct entry *e)
{
    if (s->unknown_last && e != &s->head && !e->end)
        return unknown_before(s, e);
    do
        e = e->next;
    while (s->unknown_last && !e->is_end && !e->end);
    if (!e->is_end)
        return e;
    stuck_update(s, e);
    return s->unknown_last ? unknown_before(s, e) : NULL;
}

/* Backtracks to the last point with another candidate, and returns that candidate or NULL. */
static struct entry *backtrack(struct search *s, uint64_t *ret_state)
{
    struct entry *next = NULL;
    while (!next && s->placed_count > 0) {
        bool is_only_choice = s->placed[s->placed_count - 1].is_only_choice;
        struct entry *e = unplace(s, ret_state);
        if (!is_only_choice)
            next = choice_after(s, e);
    }
    return next;
}

static bool is_read(const struct search *s, const struct entry *e)
{
    return e->end && s->model->is_read && s->model->is_read(s->model->owner, s->ops[e->op].id);
}

/* Returns whether placing e makes the next operation to complete impossible. Returns false if that
 * operation is e itself. */
static bool is_dead_end(const struct search *s, const struct entry *e, uint64_t after)
{
    if (!s->model->is_too_late)
        return false;
    const struct entry *next = s->head.next;
    while (!next->is_end)
        next = next->next;
    return next != e->end && s->model->is_too_late(s->model->owner, s->ops[next->op].id, after);
}

/* Places e if the model allows it, and returns CHECK_VISITED_NEW. CHECK_VISITED_ALREADY means that
 * another candidate must be tried. *is_final is set if the search must backtrack instead, because
 * this is the best position for e and it has been fully explored. */
static enum check_visited_result entry_try(struct search *s, struct entry *e, uint64_t *state,
                                           bool *is_final)
{
    uint64_t after;
    *is_final = false;
    if (!s->model->step(s->model->owner, s->ops[e->op].id, *state, &after))
        return *s->model->has_failed ? CHECK_VISITED_FULL : CHECK_VISITED_ALREADY;
    /* An operation of unknown outcome that changes nothing need not be placed: leaving it out keeps
     * more choices open. */
    if ((!e->end && after == *state) || is_dead_end(s, e, after))
        return CHECK_VISITED_ALREADY;
    bool is_only_choice = after == *state && is_read(s, e);
    check_bits_set(bits_of(s, e), e->bit);
    enum check_visited_result result = check_visited_add(&s->visited, after);
    if (result == CHECK_VISITED_NEW) {
        place(s, e, *state, is_only_choice);
        *state = after;
    } else {
        check_bits_clear(bits_of(s, e), e->bit);
        *is_final = is_only_choice;
    }
    return result;
}

static enum check_verdict search_run(struct search *s, uint64_t state)
{
    struct entry *e = s->unplaced > 0 ? choice_after(s, &s->head) : NULL;
    while (s->unplaced > 0) {
        bool is_final = true;
        enum check_visited_result result = CHECK_VISITED_ALREADY;
        if (e) {
            if (s->steps_left == 0)
                return CHECK_UNKNOWN;
            s->steps_left--;
            result = entry_try(s, e, &state, &is_final);
        }
        switch (result) {
        case CHECK_VISITED_FULL:
            return CHECK_UNKNOWN;
        case CHECK_VISITED_NEW:
            e = s->unplaced > 0 ? choice_after(s, &s->head) : NULL;
            break;
        case CHECK_VISITED_ALREADY:
            e = is_final ? NULL : choice_after(s, e);
            if (!e)
                e = backtrack(s, &state);
            if (!e)
                return CHECK_INVALID;
            break;
        }
    }
    return CHECK_VALID;
}

/* ---- the window ---- */

struct window {
    const struct check_wgl_op *ops;
    const struct check_model *model;
    uint64_t end_i; /* when the stuck operation ends */
    size_t count;   /* number of ops that begin before that */
    uint64_t states[WINDOW_STATES_MAX];
    size_t state_count;
    struct check_wgl_op *subset;
    uint64_t steps_left;
};

static bool states_gather(struct window *w, const struct check_visited *visited)
{
    size_t position = 0;
    uint64_t state;
    w->states[w->state_count++] = w->model->initial;
    while (check_visited_next_state(visited, &position, &state)) {
        size_t i = 0;
        while (i < w->state_count && w->states[i] != state)
            i++;
        if (i < w->state_count)
            continue;
        if (w->state_count == WINDOW_STATES_MAX)
            return false;
        w->states[w->state_count++] = state;
    }
    return true;
}

/* Selects the operations that end after `from`, and returns their number. Those that end after the
 * stuck one are treated as having an unknown outcome. */
static size_t window_select(const struct window *w, uint64_t from)
{
    size_t count = 0;
    for (size_t i = 0; i < w->count; i++) {
        if (w->ops[i].end_i <= from)
            continue;
        w->subset[count] = w->ops[i];
        if (w->subset[count].end_i > w->end_i)
            w->subset[count].end_i = UINT64_MAX;
        count++;
    }
    return count;
}

static bool window_fails(struct window *w, uint64_t from)
{
    size_t count = window_select(w, from);
    bool fails = count <= WINDOW_OPS_MAX;
    for (size_t i = 0; fails && i < w->state_count; i++) {
        struct search s = { .ops = w->subset, .count = count, .model = w->model };
        const struct check_wgl_budget budget = { .steps_max = w->steps_left,
                                                 .memory_bytes = WINDOW_MEMORY_BYTES };
        fails = search_open(&s, &budget) && search_run(&s, w->states[i]) == CHECK_INVALID;
        w->steps_left = s.steps_left;
        search_close(&s);
    }
    return fails;
}

/* Bisects for the latest start from which the window still fails. A later start means fewer
 * operations, and so a lower chance of failing. */
static void window_find(const struct search *s, struct check_wgl_result *result)
{
    struct window w = {
        .ops = s->ops, .model = s->model, .end_i = s->stuck->i, .steps_left = WINDOW_STEPS_MAX
    };
    while (w.count < s->count && s->ops[w.count].invoke_i < w.end_i)
        w.count++;
    result->window_count = w.count;
    w.subset = malloc((w.count + 1) * sizeof *w.subset);
    if (w.subset && states_gather(&w, &s->visited)) {
        uint64_t fails = 0, holds = w.end_i;
        while (holds - fails > 1) {
            uint64_t middle = fails + (holds - fails) / 2;
            if (window_fails(&w, middle))
                fails = middle;
            else
                holds = middle;
        }
        result->window_i = fails;
        result->window_count = window_select(&w, fails);
    }
    free(w.subset);
}

/* Runs one search, with one candidate order. */
static enum check_verdict attempt(const struct check_wgl_op *ops, size_t count,
                                  const struct check_model *model,
                                  const struct check_wgl_budget *budget, bool unknown_last,
                                  struct check_wgl_result *ret_result)
{
    struct search s = { .ops = ops, .count = count, .model = model, .unknown_last = unknown_last };
    *ret_result = (struct check_wgl_result){ .verdict = CHECK_UNKNOWN };
    if (search_open(&s, budget))
        ret_result->verdict = search_run(&s, model->initial);
    if (ret_result->verdict == CHECK_INVALID) {
        ret_result->stuck = s.stuck->op;
        window_find(&s, ret_result);
    }
    search_close(&s);
    return ret_result->verdict;
}

enum check_verdict check_wgl(const struct check_wgl_op *ops, size_t count,
                             const struct check_model *model, const struct check_wgl_budget *budget,
                             struct check_wgl_result *ret_result)
{
    for (size_t i = 1; i < count; i++)
        ASSERT(ops[i - 1].invoke_i < ops[i].invoke_i);
    struct check_wgl_budget first = *budget, second = *budget;
    first.steps_max = budget->steps_max / FIRST_ATTEMPT_PART;
    second.steps_max -= first.steps_max;
    enum check_verdict verdict = attempt(ops, count, model, &first, false, ret_result);
    if (verdict == CHECK_UNKNOWN && !*model->has_failed)
        verdict = attempt(ops, count, model, &second, true, ret_result);
    return verdict;
}
