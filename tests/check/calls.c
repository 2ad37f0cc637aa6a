#include "tests/check/calls.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/buffer.h"
#include "tests/check/clock.h"
#include "tests/check/models.h"
#include "tests/check/observed.h"

enum { WINDOW_LINES_MAX = 24, VALUE_BYTES_MAX = 60 };

bool check_calls_open(struct check_calls *c)
{
    *c = (struct check_calls){ 0 };
    return check_history_open(&c->values, 0, 1);
}

void check_calls_close(struct check_calls *c)
{
    free(c->calls);
    free(c->steps);
    check_history_close(&c->values);
    *c = (struct check_calls){ 0 };
}

static struct check_call *add(struct check_call **array, size_t *count, size_t *capacity)
{
    if (!ARRAY_RESERVE(*array, *capacity, *count + 1))
        return NULL;
    struct check_call *call = &(*array)[(*count)++];
    *call = (struct check_call){ .end_i = UINT64_MAX };
    return call;
}

struct check_call *check_calls_add(struct check_calls *c)
{
    return add(&c->calls, &c->count, &c->capacity);
}

struct check_call *check_calls_add_step(struct check_calls *c, struct check_call *txn)
{
    if (txn->steps.count == 0)
        txn->steps.first = (uint32_t)c->step_count;
    ASSERT(txn->steps.first + txn->steps.count == c->step_count);
    txn->steps.count++;
    return add(&c->steps, &c->step_count, &c->step_capacity);
}

/* ---- formatting ---- */

static void add_value(struct buffer *t, const struct check_calls *c, int64_t value)
{
    struct slice bytes = check_history_bytes(&c->values, (uint32_t)value);
    size_t shown = bytes.size < VALUE_BYTES_MAX ? bytes.size : VALUE_BYTES_MAX;
    if (value == 0)
        buffer_add_format(t, "nil");
    else
        buffer_add_format(t, "%s%.*s", shown < bytes.size ? "..." : "", (int)shown,
                          (const char *)bytes.data + (bytes.size - shown));
}

static void add_call(struct buffer *t, const struct check_calls *c, const struct check_call *call,
                     bool names_key)
{
    static const char *const names[] = { "read", "write", "cas", "add", "append", "txn" };
    buffer_add_format(t, "%s", names[call->kind]);
    if (names_key && call->kind != CALL_TXN) {
        buffer_add_format(t, " ");
        add_value(t, c, call->key);
    }
    if (call->kind == CALL_READ || call->kind == CALL_CAS) {
        buffer_add_format(t, " ");
        if (call->any_value)
            buffer_add_format(t, "?");
        else if (call->is_number)
            buffer_add_format(t, "%" PRId64, call->expect);
        else
            add_value(t, c, call->expect);
    }
    if (call->kind == CALL_ADD) {
        buffer_add_format(t, " %" PRId64, call->to);
    } else if (call->kind != CALL_READ && call->kind != CALL_TXN) {
        buffer_add_format(t, " ");
        add_value(t, c, call->to);
    }
    for (uint32_t i = 0; i < call->steps.count; i++) {
        buffer_add_format(t, i > 0 ? ", " : " ");
        add_call(t, c, &c->steps[call->steps.first + i], true);
    }
}

void check_call_describe(const struct check_calls *c, const struct check_call *call, char *to,
                         size_t capacity)
{
    struct buffer t = buffer_text(to, capacity);
    buffer_add_format(&t, "at %" PRIu64 " process %" PRId64 " %" PRIu64 "..", call->where,
                      call->process, call->invoke_i);
    if (call->end_i != UINT64_MAX)
        buffer_add_format(&t, "%" PRIu64, call->end_i);
    buffer_add_format(&t, " ");
    add_call(&t, c, call, call->key != 0);
    if (call->revision > 0)
        buffer_add_format(&t, " revision %" PRId64, call->revision);
}

/* ---- checking ---- */

struct keyed {
    struct check_wgl_op op;
    uint32_t key;
};

static int keyed_order(const void *a, const void *b)
{
    const struct keyed *x = a, *y = b;
    if (x->key != y->key)
        return x->key < y->key ? -1 : 1;
    return x->op.invoke_i < y->op.invoke_i ? -1 : x->op.invoke_i > y->op.invoke_i;
}

static void report_fill(const struct check_calls *c, const struct check_wgl_op *ops, size_t count,
                        const struct check_wgl_result *found, struct check_report *report)
{
    struct buffer t = buffer_text(report->text, sizeof report->text);
    char line[300];
    const struct check_wgl_op *stuck = &ops[found->stuck];
    report->rule = "not linearizable";
    report->op = stuck->id;
    check_call_describe(c, &c->calls[stuck->id], line, sizeof line);
    buffer_add_format(&t,
                      "cannot linearize: %s\nthe shortest counterexample has %zu operations:", line,
                      found->window_count);
    size_t left = found->window_count;
    for (size_t i = 0; i < count && left > 0; i++) {
        if (ops[i].end_i <= found->window_i || ops[i].invoke_i > stuck->end_i)
            continue;
        if (left-- > WINDOW_LINES_MAX)
            continue; /* show the last ones: they are next to the stuck operation */
        check_call_describe(c, &c->calls[ops[i].id], line, sizeof line);
        buffer_add_format(&t, "\n  %s", line);
    }
}

static enum check_verdict partition_check(struct check_calls *c, const struct check_wgl_op *ops,
                                          size_t count, struct check_models *models,
                                          const struct check_wgl_budget *budget,
                                          struct check_report *report)
{
    struct check_wgl_result found;
    check_models_restart(models);
    check_wgl(ops, count, &models->model, budget, &found);
    if (found.verdict == CHECK_INVALID)
        report_fill(c, ops, count, &found, report);
    else if (found.verdict == CHECK_UNKNOWN && report->verdict == CHECK_VALID)
        report->rule = "budget exceeded";
    return found.verdict;
}

/* Returns the more serious verdict: INVALID, then UNKNOWN, then VALID. */
static enum check_verdict worse(enum check_verdict a, enum check_verdict b)
{
    if (a == CHECK_INVALID || b == CHECK_INVALID)
        return CHECK_INVALID;
    return a == CHECK_UNKNOWN || b == CHECK_UNKNOWN ? CHECK_UNKNOWN : CHECK_VALID;
}

/* Collects the calls that have an effect or a response, sorted into partitions that are checked
 * separately. Returns the number of calls. */
static size_t partitions_gather(const struct check_calls *c, enum check_model_kind kind,
                                const struct check_models *models,
                                const struct check_observed *observed, struct keyed *all)
{
    size_t count = 0;
    for (size_t i = 0; i < c->count; i++) {
        const struct check_call *call = &c->calls[i];
        if (!check_observed_can_drop(observed, c, call))
            all[count++] = (struct keyed){
                .op = { call->invoke_i, call->end_i, (uint32_t)i },
                .key = kind == CHECK_TXN ? check_groups_of(&models->groups, c, call) : call->key,
            };
    }
    qsort(all, count, sizeof *all, keyed_order);
    return count;
}

enum check_verdict check_calls_verify(struct check_calls *c, enum check_model_kind kind,
                                      const struct check_wgl_budget *budget,
                                      struct check_report *report)
{
    *report = (struct check_report){ .verdict = CHECK_UNKNOWN, .op = UINT32_MAX };
    struct keyed *all = malloc((c->count + 1) * sizeof *all);
    struct check_wgl_op *ops = malloc((c->count + 1) * sizeof *ops);
    struct check_models models;
    struct check_observed observed;
    size_t count = 0;
    bool is_open = check_observed_open(&observed, c);
    if (check_models_open(&models, c, kind, budget->memory_bytes) && is_open && all && ops) {
        bool has_revisions = kind == CHECK_REGISTER || kind == CHECK_TXN;
        report->verdict = has_revisions ? check_clock(c, report) : CHECK_VALID;
        count = partitions_gather(c, kind, &models, &observed, all);
    } else {
        report->rule = "out of memory";
    }
    for (size_t i = 0; i < count && report->verdict != CHECK_INVALID;) {
        size_t n = 0;
        uint32_t key = all[i].key;
        while (i < count && all[i].key == key)
            ops[n++] = all[i++].op;
        report->verdict =
            worse(report->verdict, partition_check(c, ops, n, &models, budget, report));
    }
    check_models_close(&models);
    check_observed_close(&observed);
    free(all);
    free(ops);
    return report->verdict;
}
