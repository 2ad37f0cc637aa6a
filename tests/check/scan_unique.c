/* Unique numbers: :generate n. Each number must be unique, and larger than all numbers returned
 * before it was requested. */
#include <inttypes.h>

#include "tests/check/scan.h"

struct state {
    int64_t newest;
};

struct number {
    size_t line;
};

struct invocation {
    int64_t newest; /* at the time of the invocation */
};

static uint64_t process_id(uint64_t process)
{
    return UINT64_MAX - process;
}

static bool step(struct check_scan *w, const struct check_event *e)
{
    bool is_new;
    struct state *s = w->state ? w->state : scan_alloc(w, sizeof *s);
    w->state = s;
    if (!edn_is_keyword(e->f, "generate"))
        return scan_malformed(w, "unsupported :f for this model");
    struct invocation *invocation =
        s ? scan_record(w, process_id(e->process), sizeof *invocation, NULL) : NULL;
    if (!invocation)
        return false;
    if (e->end == CHECK_OPEN)
        invocation->newest = s->newest;
    if (e->end != CHECK_OK)
        return true;
    if (e->value->kind != EDN_INTEGER)
        return scan_malformed(w, "expected an integer");
    struct number *number = scan_record(w, (uint64_t)e->value->integer, sizeof *number, &is_new);
    if (!number)
        return false;
    if (!is_new)
        return scan_violation(w, "duplicate number", "%" PRId64 ", first at line %zu",
                              e->value->integer, number->line);
    number->line = e->line;
    if (e->value->integer <= invocation->newest)
        return scan_violation(w, "number went backwards",
                              "%" PRId64 ", after %" PRId64 " had been returned", e->value->integer,
                              invocation->newest);
    s->newest = e->value->integer > s->newest ? e->value->integer : s->newest;
    return true;
}

const struct check_scan_model check_scan_unique = {
    .name = "unique",
    .step = step,
};
