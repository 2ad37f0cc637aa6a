/* calls.h: operations in the form that the models use, independent of the history's source.
 *
 * Values and keys are IDs of strings interned in a struct check_history; value 0 is nil.
 * Owner: the caller of open. Thread: one at a time. */
#ifndef TESTS_CHECK_CALLS_H
#define TESTS_CHECK_CALLS_H

#include "tests/check/history.h"
#include "tests/check/wgl.h"

enum check_call_kind {
    CALL_READ,   /* `expect`: the value read */
    CALL_WRITE,  /* `to`: the value; 0 deletes */
    CALL_CAS,    /* `expect`: the expected value; `to`: the new one */
    CALL_ADD,    /* `to`: the number to add */
    CALL_APPEND, /* `to`: the element; only in transactions */
    CALL_TXN,    /* `steps`: the steps */
};

struct check_call {
    enum check_call_kind kind;
    uint32_t key;
    bool any_value; /* the value read is not known */
    bool is_number; /* for counters: `expect` and `to` are integers, not value IDs */
    int64_t expect;
    int64_t to;
    int64_t revision; /* from the response; 0: unknown */
    struct check_span steps;
    uint64_t invoke_i;
    uint64_t end_i; /* UINT64_MAX: the outcome is unknown */
    uint64_t where; /* position of the invocation in the file or history, for reports */
    int64_t process;
};

struct check_calls {
    struct check_call *calls;
    size_t count, capacity;
    struct check_call *steps; /* steps of transactions: READ, WRITE and APPEND */
    size_t step_count, step_capacity;
    struct check_history values; /* interned values and keys */
    uint32_t key_count;          /* all keys are below this */
};

/* Returns false if out of memory. */
bool check_calls_open(struct check_calls *c);
void check_calls_close(struct check_calls *c);

/* These append a call or a step, and return NULL if out of memory. The pointer is valid until the
 * same function is called again. */
struct check_call *check_calls_add(struct check_calls *c);
struct check_call *check_calls_add_step(struct check_calls *c, struct check_call *txn);

enum check_model_kind {
    CHECK_CAS_REGISTER, /* independent keys, initially nil */
    CHECK_REGISTER,     /* likewise, with monotonic revisions that are unique per write */
    CHECK_COUNTER,      /* independent keys, initially 0 */
    CHECK_TXN,          /* registers and lists, all keys together */
};

/* Checks each key separately or, for CHECK_TXN, each group of keys linked by transactions. */
enum check_verdict check_calls_verify(struct check_calls *c, enum check_model_kind kind,
                                      const struct check_wgl_budget *budget,
                                      struct check_report *ret_report);

/* Formats one call as text. */
void check_call_describe(const struct check_calls *c, const struct check_call *call, char *to,
                         size_t capacity);

#endif
