#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "tests/check/describe.h"
#include "tests/check/revision_internal.h"

bool check_violation(const struct check_history *h, struct check_report *report, const char *rule,
                     uint32_t op, const char *format, ...)
{
    report->verdict = CHECK_INVALID;
    report->rule = rule;
    report->op = op;
    struct buffer text = buffer_text(report->text, sizeof report->text);
    va_list arguments;
    va_start(arguments, format);
    buffer_add_vformat(&text, format, arguments);
    va_end(arguments);
    if (op < h->op_count && buffer_add_byte(&text, '\n'))
        check_describe(h, op, &text);
    return false;
}

bool check_replay_open(struct check_replay *r, const struct check_history *h,
                       struct check_report *report)
{
    *r = (struct check_replay){ .history = h, .report = report };
    r->keys = calloc((size_t)h->key_count + 1, sizeof *r->keys);
    for (uint32_t k = 0; r->keys && k < h->key_count; k++) {
        r->keys[k].count = 1;
        r->keys[k].list[0] = (struct check_kv){ .key = k };
    }
    return r->keys != NULL;
}

void check_replay_close(struct check_replay *r)
{
    free(r->keys);
    r->keys = NULL;
}

/* ---- the possible states of a key ---- */

static bool seen_equal(const struct check_kv *a, const struct check_kv *b)
{
    return a->value == b->value && a->create_revision == b->create_revision &&
           a->mod_revision == b->mod_revision && a->version == b->version;
}

static void states_set(struct check_states *m, const struct check_kv *only)
{
    m->any = false;
    m->count = 1;
    m->list[0] = *only;
}

static void states_add(struct check_states *m, const struct check_kv *more)
{
    for (uint32_t i = 0; i < m->count; i++) {
        if (seen_equal(&m->list[i], more))
            return;
    }
    if (m->count == CHECK_STATES_MAX)
        m->any = true;
    else
        m->list[m->count++] = *more;
}

/* Narrows the key's states to this one. Returns false if it is impossible. */
static bool states_narrow(struct check_states *m, const struct check_kv *seen)
{
    bool is_possible = m->any;
    for (uint32_t i = 0; i < m->count && !is_possible; i++)
        is_possible = seen_equal(&m->list[i], seen);
    if (is_possible)
        states_set(m, seen);
    return is_possible;
}

/* Narrows the key's states by whether it exists. Returns false if none remain. */
static bool states_exist(struct check_states *m, uint32_t key, bool exists)
{
    if (m->any && exists)
        return true;
    if (!exists)
        return states_narrow(m, &(struct check_kv){ .key = key });
    uint32_t kept = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->list[i].version > 0)
            m->list[kept++] = m->list[i];
    }
    m->count = kept;
    return kept > 0;
}

static void states_count(const struct check_states *m, int64_t *at_least, int64_t *at_most)
{
    uint32_t present = 0;
    for (uint32_t i = 0; i < m->count; i++)
        present += m->list[i].version > 0;
    if (m->any || present > 0)
        ++*at_most;
    if (!m->any && present == m->count)
        ++*at_least;
}

static void states_put(struct check_states *m, uint32_t value, int64_t revision)
{
    if (m->any)
        return; /* create revision and version stay unknown until the next read */
    for (uint32_t i = 0; i < m->count; i++) {
        struct check_kv *s = &m->list[i];
        if (s->version == 0)
            s->create_revision = revision;
        s->version++;
        s->mod_revision = revision;
        s->value = value;
    }
}

/* ---- compares ---- */

static bool compare_holds(const struct check_compare *c, const struct check_kv *s)
{
    if (c->target == CHECK_VALUE) /* as in etcd, a value compare on an absent key fails */
        return s->version > 0 && (c->relation == CHECK_EQUAL) == ((int64_t)s->value == c->operand);
    int64_t actual = c->target == CHECK_MOD      ? s->mod_revision
                     : c->target == CHECK_CREATE ? s->create_revision
                                                 : s->version;
    switch (c->relation) {
    case CHECK_EQUAL:
        return actual == c->operand;
    case CHECK_GREATER:
        return actual > c->operand;
    case CHECK_LESS:
        return actual < c->operand;
    case CHECK_NOT_EQUAL:
        return actual != c->operand;
    }
    return false;
}

/* Keeps the states in which the compare has this outcome. Returns false if none remain. */
static bool compare_filter(struct check_states *m, const struct check_compare *c, bool holds)
{
    if (m->any)
        return true;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        if (compare_holds(c, &m->list[i]) == holds)
            m->list[kept++] = m->list[i];
    }
    m->count = kept;
    return kept > 0;
}

static bool compare_may_fail(const struct check_states *m, const struct check_compare *c)
{
    bool may = m->any;
    for (uint32_t i = 0; i < m->count && !may; i++)
        may = !compare_holds(c, &m->list[i]);
    return may;
}

static bool compares_check(struct check_replay *r, const struct check_op *op, bool succeeded)
{
    const struct check_compare *c = r->history->compares + op->compares.first;
    uint32_t count = op->compares.count;
    if (count == 0)
        return true;
    if (succeeded || count == 1) {
        for (uint32_t i = 0; i < count; i++) {
            if (!compare_filter(&r->keys[c[i].key], &c[i], succeeded))
                return false;
        }
        return true;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (compare_may_fail(&r->keys[c[i].key], &c[i]))
            return true;
    }
    return false;
}

/* ---- steps ---- */

static bool count_is_possible(const struct check_replay *r, const struct check_step *s)
{
    int64_t at_least = 0, at_most = 0;
    for (uint32_t k = s->key; k < s->key_end; k++)
        states_count(&r->keys[k], &at_least, &at_most);
    return s->count >= at_least && s->count <= at_most;
}

/* Returns whether the response is self-consistent: sorted, and within its range and limit. */
static bool get_is_well_formed(const struct check_replay *r, const struct check_step *s)
{
    const struct check_kv *seen = r->history->seen + s->seen_first;
    for (uint32_t i = 0; i < s->seen_count; i++) {
        if (seen[i].key < s->key || seen[i].key >= s->key_end ||
            (i > 0 && seen[i].key <= seen[i - 1].key))
            return false;
    }
    bool is_at_limit = s->limit > 0 && s->seen_count == s->limit;
    return (s->limit == 0 || s->seen_count <= s->limit) && s->count >= s->seen_count &&
           s->more == (s->count > s->seen_count) && (is_at_limit || !s->more);
}

static bool get_check(struct check_replay *r, const struct check_step *s)
{
    if (!get_is_well_formed(r, s) || !count_is_possible(r, s))
        return false;
    const struct check_kv *seen = r->history->seen + s->seen_first;
    uint32_t i = 0;
    for (uint32_t k = s->key; k < s->key_end; k++) {
        if (i < s->seen_count && seen[i].key == k) {
            if (!states_narrow(&r->keys[k], &seen[i++]))
                return false;
        } else if (i == s->seen_count && s->more) {
            return true; /* the limit cut off the others */
        } else if (!states_exist(&r->keys[k], k, false)) {
            return false;
        }
    }
    return true;
}

static bool delete_check(struct check_replay *r, const struct check_step *s, bool has_response)
{
    if (has_response && !(s->prev ? get_check(r, s) : count_is_possible(r, s)))
        return false;
    if (has_response && s->key_end == s->key + 1 &&
        !states_exist(&r->keys[s->key], s->key, s->count > 0))
        return false;
    for (uint32_t k = s->key; k < s->key_end; k++)
        states_set(&r->keys[k], &(struct check_kv){ .key = k });
    return true;
}

static bool step_check(struct check_replay *r, const struct check_step *s, bool has_response)
{
    switch (s->kind) {
    case CHECK_GET:
        return !has_response || get_check(r, s);
    case CHECK_PUT:
        if (has_response && s->prev && !get_check(r, s))
            return false;
        states_put(&r->keys[s->key], s->value, r->revision);
        return true;
    case CHECK_DELETE:
        return delete_check(r, s, has_response);
    case CHECK_STEP_KINDS:
        break;
    }
    return false;
}

/* Formats the replayed state of the keys in [first, end) as one line. */
static void keys_describe(const struct check_replay *r, uint32_t first, uint32_t end, char *to,
                          size_t capacity)
{
    struct buffer text = buffer_text(to, capacity);
    for (uint32_t k = first; k < end && !text.has_overflowed; k++) {
        const struct check_states *m = &r->keys[k];
        const struct check_kv *s = &m->list[0];
        struct slice v = check_history_bytes(r->history, m->count > 0 ? s->value : 0);
        buffer_add_format(&text,
                          " key %" PRIu32 ": %.*s mod %" PRId64 " create %" PRId64
                          " version %" PRId64 "%s",
                          k, (int)(v.size < 40 ? v.size : 40), (const char *)v.data,
                          s->mod_revision, s->create_revision, s->version,
                          m->any         ? " or any"
                          : m->count > 1 ? " or others"
                                         : "");
    }
}

bool check_replay_op(struct check_replay *r, uint32_t i, bool branch)
{
    const struct check_history *h = r->history;
    const struct check_op *op = &h->ops[i];
    bool has_response = op->end == CHECK_OK;
    char state[400];
    if (!compares_check(r, op, branch))
        return check_violation(h, r->report, "compare contradicts state", i,
                               "at revision %" PRId64 " its compares cannot evaluate to %s",
                               r->revision, branch ? "true" : "false");
    struct check_span span = op->branches[branch ? 1 : 0];
    for (uint32_t n = 0; n < span.count; n++) {
        const struct check_step *s = &h->steps[span.first + n];
        keys_describe(r, s->key, s->key_end, state, sizeof state);
        if (!step_check(r, s, has_response))
            return check_violation(h, r->report, "response contradicts state", i,
                                   "step %" PRIu32 " does not match the state at revision %" PRId64
                                   ":%s",
                                   n, r->revision, state);
    }
    return true;
}

void check_replay_maybe(struct check_replay *r, const struct check_states *before, uint32_t i)
{
    const struct check_history *h = r->history;
    for (int branch = 0; branch < 2; branch++) {
        struct check_span span = h->ops[i].branches[branch];
        for (uint32_t n = 0; n < span.count; n++) {
            const struct check_step *s = &h->steps[span.first + n];
            for (uint32_t k = s->key; k < s->key_end && s->kind != CHECK_GET; k++) {
                struct check_states after = before[k];
                if (s->kind == CHECK_PUT)
                    states_put(&after, s->value, r->revision);
                else
                    states_set(&after, &(struct check_kv){ .key = k });
                r->keys[k].any = r->keys[k].any || after.any;
                for (uint32_t m = 0; m < after.count; m++)
                    states_add(&r->keys[k], &after.list[m]);
            }
        }
    }
}
