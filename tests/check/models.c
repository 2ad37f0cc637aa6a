#include "tests/check/models.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/checksum.h"
#include "tests/check/clock.h"

enum {
    REVISION_BITS = 40, /* low bits of a register's state; the value is above them */
    SLOTS_INITIAL = 1024,
};

#define REVISION_MASK ((UINT64_C(1) << REVISION_BITS) - 1)

/* ---- revisions ---- */

static int revision_order(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static bool taken_gather(struct check_models *m)
{
    const struct check_calls *calls = m->calls;
    m->taken = malloc((calls->count + 1) * sizeof *m->taken);
    m->free_after = malloc((calls->count + 1) * sizeof *m->free_after);
    if (!m->taken || !m->free_after)
        return false;
    for (size_t i = 0; i < calls->count; i++) {
        if (check_clock_advances(calls, &calls->calls[i]))
            m->taken[m->taken_count++] = (uint64_t)calls->calls[i].revision;
    }
    qsort(m->taken, m->taken_count, sizeof *m->taken, revision_order);
    for (size_t i = m->taken_count; i > 0; i--) {
        bool is_adjacent = i < m->taken_count && m->taken[i] <= m->taken[i - 1] + 1;
        m->free_after[i - 1] = is_adjacent ? m->free_after[i] : m->taken[i - 1] + 1;
    }
    return true;
}

/* Returns the lowest revision after `newest` that a write of unknown outcome can have created. */
static uint64_t free_revision(const struct check_models *m, uint64_t newest)
{
    size_t from = 0, to = m->taken_count;
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        if (m->taken[middle] <= newest)
            from = middle + 1;
        else
            to = middle;
    }
    bool is_taken = from < m->taken_count && m->taken[from] == newest + 1;
    return is_taken ? m->free_after[from] : newest + 1;
}

/* Advances *newest past the call. Returns false if the call's own revision is too old. */
static bool revision_advance(const struct check_models *m, const struct check_call *c, bool wrote,
                             uint64_t *newest)
{
    if (c->revision > 0) {
        bool is_later = (uint64_t)c->revision >= *newest + wrote;
        *newest = (uint64_t)c->revision;
        return is_later;
    }
    if (wrote)
        *newest = free_revision(m, *newest);
    return true;
}

static bool is_read(void *owner, uint32_t id)
{
    const struct check_models *m = owner;
    const struct check_call *c = &m->calls->calls[id];
    bool is_read_only = c->kind == CALL_READ || c->kind == CALL_TXN;
    for (uint32_t i = 0; i < c->steps.count && is_read_only; i++)
        is_read_only = m->calls->steps[c->steps.first + i].kind == CALL_READ;
    return is_read_only;
}

/* ---- registers and counters ---- */

static bool register_step(void *owner, uint32_t id, uint64_t state, uint64_t *ret_state)
{
    const struct check_models *m = owner;
    const struct check_call *c = &m->calls->calls[id];
    bool matches = c->any_value || (uint64_t)c->expect == state;
    switch (c->kind) {
    case CALL_READ:
        *ret_state = state;
        return matches;
    case CALL_WRITE:
        *ret_state = (uint64_t)c->to;
        return true;
    case CALL_CAS:
        *ret_state = (uint64_t)c->to;
        return matches;
    case CALL_ADD:
    case CALL_APPEND:
    case CALL_TXN:
        break;
    }
    return false;
}

/* Steps a register that has revisions. They come from one logical clock, which never goes backwards
 * and which each write advances. */
static bool revision_step(void *owner, uint32_t id, uint64_t state, uint64_t *ret_state)
{
    const struct check_models *m = owner;
    const struct check_call *c = &m->calls->calls[id];
    uint64_t value, newest = state & REVISION_MASK;
    if (!register_step(owner, id, state >> REVISION_BITS, &value))
        return false;
    /* Deleting an absent key does not create a revision. */
    bool is_write = c->kind != CALL_READ && !(value == 0 && state >> REVISION_BITS == 0);
    if (!revision_advance(m, c, is_write, &newest))
        return false;
    *ret_state = value << REVISION_BITS | newest;
    return true;
}

static bool revision_is_too_late(void *owner, uint32_t id, uint64_t state)
{
    const struct check_models *m = owner;
    int64_t revision = m->calls->calls[id].revision;
    return revision > 0 && (uint64_t)revision < (state & REVISION_MASK);
}

static bool counter_step(void *owner, uint32_t id, uint64_t state, uint64_t *ret_state)
{
    const struct check_models *m = owner;
    const struct check_call *c = &m->calls->calls[id];
    *ret_state = state;
    if (c->kind == CALL_READ)
        return c->any_value || (uint64_t)c->expect == state;
    *ret_state = state + (uint64_t)c->to;
    return c->kind == CALL_ADD;
}

/* ---- transactions ---- */

/* Appends an element: "[1 2]" and "3" give "[1 2 3]". Returns the new value ID, or 0 if out of
 * memory. */
static uint32_t list_append(struct check_models *m, uint64_t list, uint64_t element)
{
    struct check_history *values = &m->calls->values;
    struct slice old = check_history_bytes(values, (uint32_t)list);
    struct slice more = check_history_bytes(values, (uint32_t)element);
    struct buffer text = buffer_growable(old.size + more.size + 2);
    if (old.size > 1)
        buffer_add(&text, slice_of(old.data, old.size - 1));
    buffer_add_byte(&text, old.size > 1 ? ' ' : '[');
    buffer_add(&text, more);
    uint32_t value =
        buffer_add_byte(&text, ']') ? check_history_value(values, buffer_slice(&text)) : 0;
    buffer_done(&text);
    return value;
}

static size_t state_slot(const struct check_models *m, const uint32_t *slots, size_t slot_count,
                         const uint64_t *state)
{
    size_t bytes = m->state_words * sizeof *state;
    size_t i = checksum(slice_of(state, bytes), 0) & (slot_count - 1);
    while (slots[i] != 0 && memcmp(m->states + (slots[i] - 1) * m->state_words, state, bytes) != 0)
        i = (i + 1) & (slot_count - 1);
    return i;
}

static bool states_grow(struct check_models *m)
{
    if (m->state_count == m->state_count_max)
        return false;
    if (m->state_count == m->state_capacity) {
        size_t capacity = m->state_capacity > 0 ? m->state_capacity * 2 : SLOTS_INITIAL / 2;
        uint64_t *states = realloc(m->states, capacity * m->state_words * sizeof *states);
        if (!states)
            return false;
        m->states = states;
        m->state_capacity = capacity;
    }
    if ((m->state_count + 1) * 2 <= m->slot_count)
        return true;
    size_t slot_count = m->slot_count > 0 ? m->slot_count * 2 : SLOTS_INITIAL;
    uint32_t *slots = calloc(slot_count, sizeof *slots);
    if (!slots)
        return false;
    for (uint32_t i = 0; i < m->state_count; i++)
        slots[state_slot(m, slots, slot_count, m->states + i * m->state_words)] = i + 1;
    free(m->slots);
    m->slots = slots;
    m->slot_count = slot_count;
    return true;
}

/* Interns the state in m->scratch. Returns false if the state table is full. */
static bool state_intern(struct check_models *m, uint64_t *ret_number)
{
    if (!states_grow(m))
        return false;
    size_t slot = state_slot(m, m->slots, m->slot_count, m->scratch);
    if (m->slots[slot] == 0) {
        memcpy(m->states + m->state_count * m->state_words, m->scratch,
               m->state_words * sizeof *m->scratch);
        m->slots[slot] = (uint32_t)++m->state_count;
    }
    *ret_number = m->slots[slot] - 1;
    return true;
}

/* Applies the step to the state in m->scratch. Returns false if its result is impossible there. */
static bool step_apply(struct check_models *m, const struct check_call *step, bool *wrote)
{
    uint64_t *value = &m->scratch[m->groups.indexes[step->key]];
    switch (step->kind) {
    case CALL_READ:
        return step->any_value || *value == (uint64_t)step->expect;
    case CALL_WRITE:
        *wrote = *wrote || *value != 0 || step->to != 0; /* a delete may be a no-op */
        *value = (uint64_t)step->to;
        return true;
    case CALL_APPEND:
        *wrote = true;
        *value = list_append(m, *value, (uint64_t)step->to);
        m->is_full = m->is_full || *value == 0;
        return *value != 0;
    case CALL_CAS:
    case CALL_ADD:
    case CALL_TXN:
        break;
    }
    return false;
}

static bool txn_step(void *owner, uint32_t id, uint64_t state, uint64_t *ret_state)
{
    struct check_models *m = owner;
    const struct check_call *c = &m->calls->calls[id];
    bool wrote = false;
    memcpy(m->scratch, m->states + state * m->state_words, m->state_words * sizeof *m->scratch);
    for (uint32_t i = 0; i < c->steps.count; i++) {
        if (!step_apply(m, &m->calls->steps[c->steps.first + i], &wrote))
            return false;
    }
    if (!revision_advance(m, c, wrote, &m->scratch[m->state_words - 1]))
        return false;
    if (!state_intern(m, ret_state)) {
        m->is_full = true;
        return false;
    }
    return true;
}

static bool txn_is_too_late(void *owner, uint32_t id, uint64_t state)
{
    const struct check_models *m = owner;
    int64_t revision = m->calls->calls[id].revision;
    return revision > 0 &&
           (uint64_t)revision < m->states[state * m->state_words + m->state_words - 1];
}

/* ---- model selection ---- */

void check_models_restart(struct check_models *m)
{
    m->is_full = false;
    if (m->state_words == 0)
        return;
    m->state_count = 0;
    if (m->slots)
        memset(m->slots, 0, m->slot_count * sizeof *m->slots);
    memset(m->scratch, 0, m->state_words * sizeof *m->scratch);
    m->is_full = !state_intern(m, &m->model.initial);
}

static bool txn_open(struct check_models *m, size_t memory_bytes)
{
    if (!check_groups_open(&m->groups, m->calls))
        return false;
    m->state_words = (size_t)m->groups.key_count_max + 1;
    m->state_count_max = memory_bytes / (m->state_words * sizeof *m->states + 8);
    if (m->state_count_max > UINT32_MAX - 1)
        m->state_count_max = UINT32_MAX - 1;
    m->scratch = calloc(m->state_words, sizeof *m->scratch);
    if (!m->scratch || !taken_gather(m))
        return false;
    check_models_restart(m);
    return !m->is_full;
}

bool check_models_open(struct check_models *m, struct check_calls *calls,
                       enum check_model_kind kind, size_t memory_bytes)
{
    *m = (struct check_models){ .calls = calls };
    m->model.owner = m;
    m->model.has_failed = &m->is_full;
    m->model.is_read = is_read;
    switch (kind) {
    case CHECK_CAS_REGISTER:
        m->model.step = register_step;
        return true;
    case CHECK_REGISTER:
        m->model.step = revision_step;
        m->model.is_too_late = revision_is_too_late;
        for (size_t i = 0; i < calls->count; i++) {
            if ((uint64_t)calls->calls[i].revision > REVISION_MASK / 2)
                return false;
        }
        return taken_gather(m) && calls->values.value_count < UINT64_C(1) << (64 - REVISION_BITS);
    case CHECK_COUNTER:
        m->model.step = counter_step;
        return true;
    case CHECK_TXN:
        m->model.step = txn_step;
        m->model.is_too_late = txn_is_too_late;
        return txn_open(m, memory_bytes);
    }
    return false;
}

void check_models_close(struct check_models *m)
{
    check_groups_close(&m->groups);
    free(m->taken);
    free(m->free_after);
    free(m->states);
    free(m->slots);
    free(m->scratch);
    m->taken = m->free_after = NULL;
    m->states = NULL;
    m->slots = NULL;
    m->scratch = NULL;
}
