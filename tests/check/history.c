#include "tests/check/history.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/checksum.h"

enum { SLOTS_INITIAL = 1024 };

bool check_history_open(struct check_history *h, uint32_t key_count, size_t ops_max)
{
    *h = (struct check_history){ .ops_max = ops_max, .key_count = key_count };
    h->bytes = buffer_growable(BUFFER_UNCAPPED);
    h->value_slots = calloc(SLOTS_INITIAL, sizeof *h->value_slots);
    h->value_slot_count = SLOTS_INITIAL;
    if (!h->value_slots || !ARRAY_RESERVE(h->values, h->value_capacity, 1)) {
        check_history_close(h);
        return false;
    }
    h->values[0] = (struct check_value){ .op = CHECK_OP_NONE };
    h->value_count = 1;
    return true;
}

void check_history_close(struct check_history *h)
{
    free(h->ops);
    free(h->steps);
    free(h->compares);
    free(h->seen);
    free(h->values);
    buffer_done(&h->bytes);
    free(h->value_slots);
    *h = (struct check_history){ 0 };
}

/* ---- values ---- */

struct slice check_history_bytes(const struct check_history *h, uint32_t value)
{
    ASSERT(value < h->value_count);
    if (h->values[value].size == 0)
        return slice_of(NULL, 0);
    return slice_of(h->bytes.data + h->values[value].offset, h->values[value].size);
}

/* Returns the slot of the value with these bytes, or an empty slot. */
static size_t value_slot(const struct check_history *h, const uint32_t *slots, size_t slot_count,
                         struct slice bytes)
{
    size_t i = checksum(bytes, 0) & (slot_count - 1);
    while (slots[i] != 0 && !slice_equal(check_history_bytes(h, slots[i]), bytes))
        i = (i + 1) & (slot_count - 1);
    return i;
}

static bool value_slots_grow(struct check_history *h)
{
    if (h->value_count * 2 < h->value_slot_count)
        return true;
    size_t count = h->value_slot_count * 2;
    uint32_t *slots = calloc(count, sizeof *slots);
    if (!slots)
        return false;
    for (uint32_t v = 1; v < h->value_count; v++)
        slots[value_slot(h, slots, count, check_history_bytes(h, v))] = v;
    free(h->value_slots);
    h->value_slots = slots;
    h->value_slot_count = count;
    return true;
}

uint32_t check_history_value(struct check_history *h, struct slice bytes)
{
    size_t i = value_slot(h, h->value_slots, h->value_slot_count, bytes);
    if (h->value_slots[i] != 0)
        return h->value_slots[i];
    if (h->value_count >= UINT32_MAX || bytes.size > UINT32_MAX || !value_slots_grow(h) ||
        !ARRAY_RESERVE(h->values, h->value_capacity, h->value_count + 1) ||
        !buffer_add(&h->bytes, bytes))
        return 0;
    uint32_t value = (uint32_t)h->value_count++;
    h->values[value] = (struct check_value){ .offset = h->bytes.size - bytes.size,
                                             .size = (uint32_t)bytes.size,
                                             .op = CHECK_OP_NONE };
    h->value_slots[value_slot(h, h->value_slots, h->value_slot_count, bytes)] = value;
    return value;
}

/* ---- operations ---- */

struct check_op *check_history_invoke(struct check_history *h, uint64_t now_ns)
{
    if (h->op_count >= h->ops_max || h->op_count >= UINT32_MAX ||
        !ARRAY_RESERVE(h->ops, h->op_capacity, h->op_count + 1))
        return NULL;
    struct check_op *op = &h->ops[h->op_count++];
    *op = (struct check_op){ .f = "txn",
                             .invoke_i = h->next_i++,
                             .end_i = UINT64_MAX,
                             .invoke_ns = now_ns,
                             .end = CHECK_OPEN,
                             .succeeded = true };
    return op;
}

static struct check_op *last_op(struct check_history *h)
{
    ASSERT(h->op_count > 0);
    return &h->ops[h->op_count - 1];
}

bool check_lineage_compare(struct check_history *h, const struct check_compare *compare)
{
    ASSERT(compare->key < h->key_count);
    if (!ARRAY_RESERVE(h->compares, h->compare_capacity, h->compare_count + 1))
        return false;
    struct check_span *span = &last_op(h)->compares;
    if (span->count == 0)
        span->first = (uint32_t)h->compare_count;
    ASSERT(span->first + span->count == h->compare_count);
    span->count++;
    h->compares[h->compare_count++] = *compare;
    return true;
}

static void value_written(struct check_value *value, uint32_t op)
{
    value->op = value->op == CHECK_OP_NONE || value->op == op ? op : CHECK_OP_SEVERAL;
}

bool check_history_step(struct check_history *h, bool branch, const struct check_step *step)
{
    ASSERT(step->key < step->key_end);
    ASSERT(step->key_end <= h->key_count);
    if (!ARRAY_RESERVE(h->steps, h->step_capacity, h->step_count + 1))
        return false;
    struct check_span *span = &last_op(h)->branches[branch ? 1 : 0];
    if (span->count == 0)
        span->first = (uint32_t)h->step_count;
    ASSERT(span->first + span->count == h->step_count); /* branches are contiguous */
    span->count++;
    if (step->kind == CHECK_PUT)
        value_written(&h->values[step->value], (uint32_t)(h->op_count - 1));
    h->steps[h->step_count++] = *step;
    return true;
}

void check_history_end(struct check_history *h, size_t i, enum check_end end, uint64_t now_ns)
{
    ASSERT(i < h->op_count);
    ASSERT(h->ops[i].end == CHECK_OPEN);
    h->ops[i].end = end;
    h->ops[i].end_i = h->next_i++;
    h->ops[i].end_ns = now_ns;
}

bool check_history_kv(struct check_history *h, struct check_step *step, const struct check_kv *seen)
{
    if (!ARRAY_RESERVE(h->seen, h->seen_capacity, h->seen_count + 1))
        return false;
    if (step->seen_count == 0)
        step->seen_first = (uint32_t)h->seen_count;
    ASSERT(step->seen_first + step->seen_count == h->seen_count);
    step->seen_count++;
    h->seen[h->seen_count++] = *seen;
    return true;
}

bool check_history_branch_writes(const struct check_history *h, const struct check_op *op,
                                 bool branch)
{
    struct check_span span = op->branches[branch ? 1 : 0];
    for (uint32_t i = 0; i < span.count; i++) {
        if (h->steps[span.first + i].kind != CHECK_GET)
            return true;
    }
    return false;
}

bool check_history_op_wrote(const struct check_history *h, const struct check_op *op)
{
    struct check_span span = check_op_branch(op);
    for (uint32_t i = 0; op->end == CHECK_OK && i < span.count; i++) {
        const struct check_step *s = &h->steps[span.first + i];
        if (s->kind == CHECK_PUT || (s->kind == CHECK_DELETE && s->count > 0))
            return true;
    }
    return false;
}
