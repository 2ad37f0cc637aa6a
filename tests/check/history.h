/* history.h: an in-memory history of client operations on a key-value store, and their responses.
 *
 * Every operation is a transaction: compares, then one of two lists of steps. A plain put, get or
 * delete is one step without compares. Keys are small integers. Values are interned: equal bytes
 * have the same ID, and 0 means no value. To identify writes of unknown outcome, the checkers need
 * every written value to be unique, which the recorder ensures.
 *
 * Owner:    the caller of open; pointers into the history are valid until the next addition.
 * Bounds:   ops_max operations. Additions fail at that limit, and when memory runs out.
 * Thread:   one at a time. */
#ifndef TESTS_CHECK_HISTORY_H
#define TESTS_CHECK_HISTORY_H

#include "base/buffer.h"
#include "base/slice.h"

enum check_end {
    CHECK_OPEN, /* not completed; treated as CHECK_INFO */
    CHECK_OK,
    CHECK_FAIL, /* it had no effect and never will */
    CHECK_INFO, /* it may have taken effect once, or may still do so */
};

enum check_step_kind { CHECK_GET, CHECK_PUT, CHECK_DELETE, CHECK_STEP_KINDS };

/* A key-value pair as returned in a response. */
struct check_kv {
    uint32_t key;
    uint32_t value;
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
};

struct check_step {
    enum check_step_kind kind;
    uint32_t key;
    uint32_t key_end; /* exclusive; key + 1 unless the step is on a range */
    uint32_t value;   /* of a put */
    uint32_t limit;   /* of a get; 0: none */
    bool prev;        /* a put or delete that returns the previous key-value pairs */
    /* The response, if the operation is CHECK_OK and took this branch. */
    int64_t count; /* keys in the whole range, or keys deleted */
    bool more;
    uint32_t seen_first;
    uint32_t seen_count;
};

enum check_target { CHECK_VALUE, CHECK_MOD, CHECK_CREATE, CHECK_VERSION };
enum check_relation { CHECK_EQUAL, CHECK_GREATER, CHECK_LESS, CHECK_NOT_EQUAL };

struct check_compare {
    enum check_target target;
    enum check_relation relation; /* for CHECK_VALUE only equal or not equal */
    uint32_t key;
    int64_t operand; /* a value ID, or a revision */
};

/* A range of history->steps or history->compares. */
struct check_span {
    uint32_t first;
    uint32_t count;
};

struct check_op {
    const char *f; /* static: the client's name for the operation */
    uint32_t process;
    uint32_t endpoint;
    uint64_t session;  /* one connection to one run of the endpoint's process; 0: unknown */
    uint64_t invoke_i; /* position among all invocations and completions */
    uint64_t end_i;    /* UINT64_MAX while CHECK_OPEN */
    uint64_t invoke_ns;
    uint64_t end_ns;
    enum check_end end;
    bool serializable;
    bool succeeded;      /* the branch taken; true without compares */
    int64_t at_revision; /* the past revision to read; 0: the newest state */
    int64_t compacts;    /* compacts up to this revision; 0: no compaction */
    int64_t revision;    /* from the response header, if CHECK_OK */
    struct check_span compares;
    struct check_span branches[2]; /* [1] runs when all compares hold */
};

#define CHECK_OP_NONE    UINT32_MAX
#define CHECK_OP_SEVERAL (UINT32_MAX - 1)

struct check_value {
    uint64_t offset;
    uint32_t size;
    uint32_t op; /* the operation that puts it, CHECK_OP_NONE or CHECK_OP_SEVERAL */
};

struct check_history {
    struct check_op *ops;
    size_t op_count, op_capacity, ops_max;
    struct check_step *steps;
    size_t step_count, step_capacity;
    struct check_compare *compares;
    size_t compare_count, compare_capacity;
    struct check_kv *seen;
    size_t seen_count, seen_capacity;
    struct check_value *values; /* [0] stands for no value */
    size_t value_count, value_capacity;
    struct buffer bytes;   /* of all values; bounded by the input */
    uint32_t *value_slots; /* hash table of value IDs */
    size_t value_slot_count;
    uint64_t next_i;
    uint32_t key_count;
    /* Revisions that unrecorded clients created by writing other keys; borrowed. */
    const int64_t *foreign;
    size_t foreign_count;
};

/* Returns false if out of memory. */
bool check_history_open(struct check_history *h, uint32_t key_count, size_t ops_max);
void check_history_close(struct check_history *h);

/* Interns the bytes and returns their value ID, or 0 if out of memory. */
uint32_t check_history_value(struct check_history *h, struct slice bytes);
struct slice check_history_bytes(const struct check_history *h, uint32_t value);

/* Starts an operation. Steps and compares added until the next call belong to it, and must be added
 * one branch at a time. Returns NULL if ops_max is reached or memory runs out. */
struct check_op *check_history_invoke(struct check_history *h, uint64_t now_ns);
bool check_lineage_compare(struct check_history *h, const struct check_compare *compare);
bool check_history_step(struct check_history *h, bool branch, const struct check_step *step);

/* Completes ops[i]. The key-value pairs of its response are added afterwards, one step at a
 * time. */
void check_history_end(struct check_history *h, size_t i, enum check_end end, uint64_t now_ns);
bool check_history_kv(struct check_history *h, struct check_step *step,
                      const struct check_kv *seen);

/* Returns the branch that ran or, without compares, the one that would have run. */
static inline struct check_span check_op_branch(const struct check_op *op)
{
    return op->branches[op->succeeded ? 1 : 0];
}

/* Returns whether this branch puts or deletes. */
bool check_history_branch_writes(const struct check_history *h, const struct check_op *op,
                                 bool branch);
/* Returns whether the operation succeeded and created a revision. */
bool check_history_op_wrote(const struct check_history *h, const struct check_op *op);

#endif
