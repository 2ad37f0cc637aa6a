#include "tests/check/clock.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"

enum { LINE_BYTES = 300 };

bool check_clock_advances(const struct check_calls *calls, const struct check_call *c)
{
    bool writes = (c->kind == CALL_WRITE || c->kind == CALL_CAS) && c->to != 0;
    for (uint32_t i = 0; i < c->steps.count && !writes; i++) {
        const struct check_call *step = &calls->steps[c->steps.first + i];
        writes = step->kind == CALL_APPEND || (step->kind == CALL_WRITE && step->to != 0);
    }
    return writes && c->revision > 0;
}

static int by_revision(const void *a, const void *b)
{
    const struct check_call *const *x = a, *const *y = b;
    return NUMBER_ORDER((uint64_t)(*x)->revision, (uint64_t)(*y)->revision);
}

static int by_invocation(const void *a, const void *b)
{
    const struct check_call *const *x = a, *const *y = b;
    return NUMBER_ORDER((*x)->invoke_i, (*y)->invoke_i);
}

static int by_end(const void *a, const void *b)
{
    const struct check_call *const *x = a, *const *y = b;
    return NUMBER_ORDER((*x)->end_i, (*y)->end_i);
}

static enum check_verdict violation(const struct check_calls *calls, const char *rule,
                                    const struct check_call *first, const struct check_call *second,
                                    struct check_report *report)
{
    char lines[2][LINE_BYTES];
    check_call_describe(calls, first, lines[0], LINE_BYTES);
    check_call_describe(calls, second, lines[1], LINE_BYTES);
    IGNORE(snprintf(report->text, sizeof report->text, "%s\n%s", lines[0], lines[1]) < 0,
           "truncation is harmless");
    report->rule = rule;
    report->op = (uint32_t)(second - calls->calls);
    return CHECK_INVALID;
}

static enum check_verdict uniqueness_check(const struct check_calls *calls,
                                           const struct check_call **responses, size_t count,
                                           struct check_report *report)
{
    const struct check_call *last = NULL; /* the previous write */
    qsort(responses, count, sizeof *responses, by_revision);
    for (size_t i = 0; i < count; i++) {
        if (!check_clock_advances(calls, responses[i]))
            continue;
        /* Calls with the same invocation are one transaction, split by key (keys.h). */
        if (last && last->revision == responses[i]->revision &&
            last->invoke_i != responses[i]->invoke_i)
            return violation(calls, "two writes with one revision", last, responses[i], report);
        last = responses[i];
    }
    return CHECK_VALID;
}

/* Compares each response with the highest revision returned before its call was invoked. */
static enum check_verdict order_check(const struct check_calls *calls,
                                      const struct check_call **begun,
                                      const struct check_call **ended, size_t count,
                                      struct check_report *report)
{
    const struct check_call *newest = NULL;
    qsort(begun, count, sizeof *begun, by_invocation);
    qsort(ended, count, sizeof *ended, by_end);
    for (size_t i = 0, k = 0; i < count; i++) {
        for (; k < count && ended[k]->end_i < begun[i]->invoke_i; k++) {
            if (!newest || ended[k]->revision > newest->revision)
                newest = ended[k];
        }
        if (newest && begun[i]->revision < newest->revision + check_clock_advances(calls, begun[i]))
            return violation(calls, "revision went backwards", newest, begun[i], report);
    }
    return CHECK_VALID;
}

enum check_verdict check_clock(const struct check_calls *calls, struct check_report *report)
{
    size_t count = 0;
    const struct check_call **begun = malloc((calls->count + 1) * sizeof *begun);
    const struct check_call **ended = malloc((calls->count + 1) * sizeof *ended);
    enum check_verdict verdict = begun && ended ? CHECK_VALID : CHECK_UNKNOWN;
    if (verdict == CHECK_UNKNOWN)
        report->rule = "out of memory";
    for (size_t i = 0; i < calls->count && verdict == CHECK_VALID; i++) {
        if (calls->calls[i].revision == 0)
            continue;
        begun[count] = ended[count] = &calls->calls[i];
        count++;
    }
    if (verdict == CHECK_VALID)
        verdict = uniqueness_check(calls, begun, count, report);
    if (verdict == CHECK_VALID)
        verdict = order_check(calls, begun, ended, count, report);
    free(begun);
    free(ended);
    return verdict;
}
