#include "tests/check/keys.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/map.h"

struct keys {
    struct check_calls *calls;
    const struct check_history *history;
    uint32_t *values;    /* value ID in the history -> ID in calls; 0: not yet mapped */
    struct map versions; /* key and mod revision -> value ID */
};

/* What an operation did to one key. */
struct effect {
    bool has_read, has_write;
    uint32_t read, write; /* value IDs in the history; 0: absent */
};

/* Unique, since keys are few and revisions far below 2^50. */
static uint64_t version_id(uint32_t key, int64_t revision)
{
    return (uint64_t)key << 50 ^ (uint64_t)revision;
}

static bool version_put(struct keys *k, uint32_t key, int64_t revision, uint32_t value)
{
    return revision <= 0 ||
           map_put(&k->versions, version_id(key, revision), (void *)(uintptr_t)value);
}

/* Collects the value of each key at each mod revision, from both writes and responses. */
static bool versions_gather(struct keys *k)
{
    const struct check_history *h = k->history;
    bool ok = true;
    for (size_t i = 0; i < h->op_count && ok; i++) {
        const struct check_op *op = &h->ops[i];
        struct check_span span = check_op_branch(op);
        for (uint32_t n = 0; op->end == CHECK_OK && n < span.count && ok; n++) {
            const struct check_step *s = &h->steps[span.first + n];
            if (s->kind == CHECK_PUT)
                ok = version_put(k, s->key, op->revision, s->value);
            for (uint32_t j = 0; j < s->seen_count && ok; j++) {
                const struct check_kv *seen = &h->seen[s->seen_first + j];
                ok = version_put(k, seen->key, seen->mod_revision, seen->value);
            }
        }
    }
    return ok;
}

/* ---- one operation on one key ---- */

static void effect_read(struct effect *e, uint32_t value)
{
    if (e->has_read || e->has_write)
        return; /* a second read, perhaps of its own write: left to revision.h */
    e->has_read = true;
    e->read = value;
}

/* Treats a successful compare as a read, if it determines the key's value. */
static void compare_effect(const struct keys *k, const struct check_compare *c, struct effect *e)
{
    if (c->relation != CHECK_EQUAL)
        return;
    if (c->target == CHECK_VALUE)
        effect_read(e, (uint32_t)c->operand);
    else if (c->operand == 0)
        effect_read(e, 0);
    else if (c->target == CHECK_MOD && map_get(&k->versions, version_id(c->key, c->operand)))
        effect_read(e, (uint32_t)(uintptr_t)map_get(&k->versions, version_id(c->key, c->operand)));
}

static void get_effect(const struct keys *k, const struct check_step *s, uint32_t key,
                       struct effect *e)
{
    const struct check_kv *seen = k->history->seen + s->seen_first;
    for (uint32_t i = 0; i < s->seen_count; i++) {
        if (seen[i].key == key) {
            effect_read(e, seen[i].value);
            return;
        }
    }
    if (!s->more)
        effect_read(e, 0);
}

static void step_effect(const struct keys *k, const struct check_step *s, uint32_t key,
                        bool has_response, struct effect *e)
{
    if (key < s->key || key >= s->key_end)
        return;
    switch (s->kind) {
    case CHECK_GET:
        if (has_response)
            get_effect(k, s, key, e);
        break;
    case CHECK_PUT:
        if (has_response && s->prev)
            get_effect(k, s, key, e);
        e->has_write = true;
        e->write = s->value;
        break;
    case CHECK_DELETE:
        if (has_response && s->count == 0) {
            effect_read(e, 0);
        } else {
            if (has_response && s->prev)
                get_effect(k, s, key, e);
            e->has_write = true;
            e->write = 0;
        }
        break;
    case CHECK_STEP_KINDS:
        break;
    }
}

static struct effect effect_of(const struct keys *k, const struct check_op *op, uint32_t key,
                               bool branch)
{
    const struct check_history *h = k->history;
    struct effect e = { 0 };
    struct check_span span = op->branches[branch ? 1 : 0];
    for (uint32_t n = 0; branch && n < op->compares.count; n++) {
        if (h->compares[op->compares.first + n].key == key)
            compare_effect(k, &h->compares[op->compares.first + n], &e);
    }
    for (uint32_t n = 0; n < span.count; n++)
        step_effect(k, &h->steps[span.first + n], key, op->end == CHECK_OK, &e);
    return e;
}

/* ---- calls ---- */

static bool value_map(struct keys *k, uint32_t value, int64_t *ret)
{
    if (value != 0 && k->values[value] == 0)
        k->values[value] =
            check_history_value(&k->calls->values, check_history_bytes(k->history, value));
    *ret = value == 0 ? 0 : k->values[value];
    return value == 0 || *ret != 0;
}

static bool call_add(struct keys *k, size_t i, uint32_t key, const struct effect *e)
{
    const struct check_op *op = &k->history->ops[i];
    struct check_call *call = check_calls_add(k->calls);
    if (!call)
        return false;
    call->kind = e->has_read && e->has_write ? CALL_CAS : e->has_write ? CALL_WRITE : CALL_READ;
    call->key = key;
    call->revision = op->end == CHECK_OK ? op->revision : 0;
    call->invoke_i = op->invoke_i;
    call->end_i = op->end == CHECK_OK ? op->end_i : UINT64_MAX;
    call->where = i;
    call->process = op->process;
    return value_map(k, e->read, &call->expect) && value_map(k, e->write, &call->to);
}

static bool op_project(struct keys *k, size_t i, uint32_t key)
{
    const struct check_op *op = &k->history->ops[i];
    if (op->end == CHECK_FAIL || op->serializable || op->at_revision > 0)
        return true;
    if (op->end == CHECK_OK) {
        struct effect e = effect_of(k, op, key, op->succeeded);
        return (!e.has_read && !e.has_write) || call_add(k, i, key, &e);
    }
    struct effect e = effect_of(k, op, key, true), other = effect_of(k, op, key, false);
    if (e.has_write && other.has_write && op->compares.count > 0)
        return false;
    if (other.has_write)
        e = other;
    return !e.has_write || call_add(k, i, key, &e);
}

/* Interns a name for the key, for use in reports. */
static bool key_name(struct keys *k, uint32_t key, uint32_t *ret)
{
    char text[32];
    int size = snprintf(text, sizeof text, "key %u", key);
    *ret = size > 0 ? check_history_value(&k->calls->values, slice_of(text, (size_t)size)) : 0;
    return *ret != 0;
}

bool check_keys_load(struct check_calls *calls, const struct check_history *h)
{
    struct keys k = { .calls = calls, .history = h };
    k.values = calloc(h->value_count + 1, sizeof *k.values);
    map_init(&k.versions, hash_seed_fixed(1), 2 * (h->step_count + h->seen_count) + 1);
    bool ok = k.values && versions_gather(&k);
    for (uint32_t key = 0; key < h->key_count && ok; key++) {
        uint32_t name;
        ok = key_name(&k, key, &name);
        size_t first = calls->count;
        for (size_t i = 0; i < h->op_count && ok; i++)
            ok = op_project(&k, i, key);
        for (size_t i = first; i < calls->count && ok; i++)
            calls->calls[i].key = name;
    }
    map_done(&k.versions);
    free(k.values);
    return ok;
}
