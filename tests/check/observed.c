#include "tests/check/observed.h"

#include <stdlib.h>
#include <string.h>

static bool mark(struct check_observed *s, uint64_t value)
{
    if (value >= s->capacity) {
        size_t capacity = (size_t)value * 2 + 1;
        bool *grown = realloc(s->values, capacity * sizeof *grown);
        if (!grown)
            return false;
        memset(grown + s->capacity, 0, (capacity - s->capacity) * sizeof *grown);
        s->values = grown;
        s->capacity = capacity;
    }
    s->values[value] = true;
    return true;
}

static bool is_marked(const struct check_observed *s, uint64_t value)
{
    return value < s->capacity && s->values[value];
}

/* Marks the elements of a list such as "[3 4]". `list` must be a copy, since interning a value may
 * move all others. */
static bool elements_mark(struct check_observed *s, struct check_calls *c, struct slice list)
{
    for (size_t at = 1, end = 1; end < list.size; end++) {
        if (list.data[end] != ' ' && list.data[end] != ']')
            continue;
        uint32_t element = check_history_value(&c->values, slice_of(list.data + at, end - at));
        if (element == 0 || !mark(s, element))
            return false;
        at = end + 1;
    }
    return true;
}

static bool list_mark(struct check_observed *s, struct check_calls *c, struct slice text)
{
    uint8_t *copy = malloc(text.size);
    if (!copy)
        return false;
    memcpy(copy, text.data, text.size);
    bool ok = elements_mark(s, c, slice_of(copy, text.size));
    free(copy);
    return ok;
}

static bool observed_mark(struct check_observed *s, struct check_calls *c,
                          const struct check_call *call)
{
    bool observes = call->kind == CALL_READ || call->kind == CALL_CAS;
    if (!observes || call->any_value || call->is_number || is_marked(s, (uint64_t)call->expect))
        return true;
    struct slice text = check_history_bytes(&c->values, (uint32_t)call->expect);
    bool is_list = call->expect != 0 && text.size > 0 && text.data[0] == '[';
    return mark(s, (uint64_t)call->expect) && (!is_list || list_mark(s, c, text));
}

bool check_observed_open(struct check_observed *s, struct check_calls *c)
{
    *s = (struct check_observed){ 0 };
    bool ok = mark(s, 0); /* a deleted key is indistinguishable from an absent one */
    for (size_t i = 0; i < c->count && ok; i++)
        ok = observed_mark(s, c, &c->calls[i]);
    for (size_t i = 0; i < c->step_count && ok; i++)
        ok = observed_mark(s, c, &c->steps[i]);
    return ok;
}

void check_observed_close(struct check_observed *s)
{
    free(s->values);
    *s = (struct check_observed){ 0 };
}

static bool is_observed(const struct check_observed *s, const struct check_call *call)
{
    switch (call->kind) {
    case CALL_READ:
    case CALL_TXN:
        return false;
    case CALL_WRITE:
    case CALL_CAS:
    case CALL_APPEND:
        return is_marked(s, (uint64_t)call->to);
    case CALL_ADD:
        break;
    }
    return true;
}

bool check_observed_can_drop(const struct check_observed *s, const struct check_calls *c,
                             const struct check_call *call)
{
    if (call->end_i != UINT64_MAX || is_observed(s, call))
        return false;
    for (uint32_t i = 0; i < call->steps.count; i++) {
        if (is_observed(s, &c->steps[call->steps.first + i]))
            return false;
    }
    return true;
}
