#include "tests/check/load.h"

#include "base/buffer.h"
#include "base/map.h"
#include "tests/check/edn.h"

enum { PROCESSES_MAX = 1 << 20 };

struct load {
    struct check_calls *calls;
    enum check_model_kind kind;
    struct edn_reader reader;
    bool has_response;    /* the form is a completion, so the value read is known */
    struct map open;      /* process -> 1 + index of its open call */
    uint64_t i, next_i;   /* event number; equals Jepsen's :index if none is skipped */
    const struct edn *op; /* the form being read */
    struct error *error;
};

/* Records the first error. Always returns false. */
static bool parse_error(struct load *l, const struct edn *at, const char *what)
{
    size_t line = edn_line(&l->reader, at && at->text.data ? at : l->op);
    if (!error_is_set(l->error))
        error_set(l->error, "line %zu: %s", line, what);
    return false;
}

/* ---- values ---- */

/* Interns a value by its source text, which is canonical within one program's output. nil and []
 * have ID 0. */
static bool value_parse(struct load *l, const struct edn *e, int64_t *ret_value)
{
    *ret_value = 0;
    if (!e || e->kind == EDN_NIL || (edn_is_collection(e) && e->count == 0))
        return true;
    *ret_value = check_history_value(&l->calls->values, e->text);
    return *ret_value != 0 || parse_error(l, e, "out of memory");
}

/* Interns a list in the canonical form "[1 2]", whatever its separators in the source. */
static bool list_parse(struct load *l, const struct edn *e, int64_t *ret_value)
{
    if (!edn_is_collection(e) || e->count == 0)
        return value_parse(l, e, ret_value);
    struct buffer text = buffer_growable(BUFFER_UNCAPPED); /* about as long as its source */
    for (const struct edn *child = e->first; child; child = child->next) {
        buffer_add_byte(&text, child == e->first ? '[' : ' ');
        buffer_add(&text, child->text);
    }
    *ret_value = buffer_add_byte(&text, ']')
                     ? check_history_value(&l->calls->values, buffer_slice(&text))
                     : 0;
    buffer_done(&text);
    return *ret_value != 0 || parse_error(l, e, "out of memory");
}

static bool key_parse(struct load *l, const struct edn *e, uint32_t *ret_key)
{
    int64_t value;
    if (!value_parse(l, e, &value))
        return false;
    *ret_key = (uint32_t)value;
    if (*ret_key >= l->calls->key_count)
        l->calls->key_count = *ret_key + 1;
    return true;
}

/* ---- one operation ---- */

static bool step_parse(struct load *l, struct check_call *txn, const struct edn *e)
{
    const struct edn *f = edn_child(e, 0), *value = edn_child(e, 2);
    if (!edn_is_collection(e) || e->count != 3)
        return parse_error(l, e, "a transaction step must be [f key value]");
    struct check_call *step = check_calls_add_step(l->calls, txn);
    if (!step)
        return parse_error(l, e, "out of memory");
    if (!key_parse(l, edn_child(e, 1), &step->key))
        return false;
    if (edn_is_keyword(f, "r")) {
        step->kind = CALL_READ;
        step->any_value = !l->has_response;
        return list_parse(l, value, &step->expect);
    }
    if (!edn_is_keyword(f, "w") && !edn_is_keyword(f, "append"))
        return parse_error(l, e, "a transaction step must be :r, :w or :append");
    step->kind = edn_is_keyword(f, "w") ? CALL_WRITE : CALL_APPEND;
    return list_parse(l, value, &step->to);
}

static bool txn_parse(struct load *l, struct check_call *call, const struct edn *value)
{
    if (!edn_is_collection(value))
        return parse_error(l, value, "the :value of a :txn must be a list of steps");
    call->kind = CALL_TXN;
    call->steps = (struct check_span){ 0 };
    for (const struct edn *e = value->first; e; e = e->next) {
        if (!step_parse(l, call, e))
            return false;
    }
    return true;
}

static bool number_parse(struct load *l, const struct edn *e, int64_t *ret)
{
    if (!e || e->kind != EDN_INTEGER)
        return parse_error(l, e, "counter values must be integers");
    *ret = e->integer;
    return true;
}

static bool cas_parse(struct load *l, struct check_call *call, const struct edn *pair)
{
    if (!edn_is_collection(pair) || pair->count != 2)
        return parse_error(l, pair, "the :value of a :cas must be [old new]");
    call->kind = CALL_CAS;
    return value_parse(l, edn_child(pair, 0), &call->expect) &&
           value_parse(l, edn_child(pair, 1), &call->to);
}

/* Splits [k v] into key and value, and returns the value. For a cas, v is itself a pair. */
static const struct edn *key_split(struct load *l, struct check_call *call, const struct edn *value,
                                   bool is_cas)
{
    bool is_keyed = edn_is_collection(value) && value->count == 2 &&
                    (!is_cas || edn_is_collection(edn_child(value, 1)));
    if (!is_keyed)
        return value;
    return key_parse(l, edn_child(value, 0), &call->key) ? edn_child(value, 1) : NULL;
}

static bool single_parse(struct load *l, struct check_call *call, const struct edn *f,
                         const struct edn *value)
{
    const struct edn *at = value;
    value = key_split(l, call, value, edn_is_keyword(f, "cas"));
    if (!value)
        return false;
    if (edn_is_keyword(f, "cas"))
        return cas_parse(l, call, value);
    if (edn_is_keyword(f, "add")) {
        call->kind = CALL_ADD;
        return number_parse(l, value, &call->to);
    }
    if (edn_is_keyword(f, "write") || edn_is_keyword(f, "delete")) {
        call->kind = CALL_WRITE;
        return value_parse(l, edn_is_keyword(f, "write") ? value : NULL, &call->to);
    }
    if (!edn_is_keyword(f, "read"))
        return parse_error(l, at, "unsupported :f for this model");
    call->kind = CALL_READ;
    call->is_number = l->kind == CHECK_COUNTER;
    call->any_value = value->kind == EDN_NIL && l->kind == CHECK_COUNTER;
    if (l->kind == CHECK_COUNTER && !call->any_value)
        return number_parse(l, value, &call->expect);
    return value_parse(l, value, &call->expect);
}

/* Turns the call into a transaction of one or two steps. */
static bool single_to_txn(struct load *l, struct check_call *call)
{
    const struct check_call single = *call;
    call->kind = CALL_TXN;
    call->steps = (struct check_span){ 0 };
    for (int is_write = 0; is_write < 2; is_write++) {
        if (single.kind == (is_write ? CALL_READ : CALL_WRITE))
            continue;
        struct check_call *step = check_calls_add_step(l->calls, call);
        if (!step)
            return parse_error(l, l->op, "out of memory");
        step->kind = is_write ? CALL_WRITE : CALL_READ;
        step->key = single.key;
        step->expect = single.expect;
        step->to = single.to;
    }
    call->key = 0;
    return true;
}

static bool kind_fits(const struct load *l, const struct check_call *call)
{
    switch (l->kind) {
    case CHECK_CAS_REGISTER:
    case CHECK_REGISTER:
        return call->kind == CALL_READ || call->kind == CALL_WRITE || call->kind == CALL_CAS;
    case CHECK_COUNTER:
        return call->kind == CALL_READ || call->kind == CALL_ADD;
    case CHECK_TXN:
        return call->kind == CALL_TXN;
    }
    return false;
}

static bool operation_parse(struct load *l, struct check_call *call, const struct edn *op)
{
    static const struct edn nil = { .kind = EDN_NIL };
    const struct edn *f = edn_get(op, "f"), *value = edn_get(op, "value");
    if (!f || f->kind != EDN_KEYWORD)
        return parse_error(l, op, "an operation must have a keyword :f");
    if (!value && edn_is_keyword(f, "txn"))
        return parse_error(l, op, ":txn has no :value");
    bool ok = edn_is_keyword(f, "txn") ? txn_parse(l, call, value)
                                       : single_parse(l, call, f, value ? value : &nil);
    if (ok && l->kind == CHECK_TXN && call->key != 0 && call->kind != CALL_ADD)
        ok = single_to_txn(l, call);
    if (ok && !kind_fits(l, call))
        return parse_error(l, op, "unsupported :f for this model");
    return ok;
}

/* ---- one event ---- */

static bool invoke_parse(struct load *l, const struct edn *op, uint64_t process)
{
    l->has_response = false;
    if (map_get(&l->open, process))
        return parse_error(l, op, "the process already has an operation in progress");
    struct check_call *call = check_calls_add(l->calls);
    if (!call || !map_put(&l->open, process, (void *)(uintptr_t)l->calls->count))
        return parse_error(l, op, "too many processes, or out of memory");
    call->invoke_i = l->i;
    call->where = edn_line(&l->reader, op);
    call->process = (int64_t)process;
    return operation_parse(l, call, op);
}

static bool end_parse(struct load *l, const struct edn *op, uint64_t process)
{
    const struct edn *type = edn_get(op, "type"), *revision = edn_get(op, "revision");
    size_t place = (uintptr_t)map_remove(&l->open, process);
    if (place == 0)
        return parse_error(l, op, "completion without an invocation");
    struct check_call *call = &l->calls->calls[place - 1];
    if (edn_is_keyword(type, "info"))
        return true;
    if (edn_is_keyword(type, "fail")) {
        call->kind = CALL_READ; /* it had no effect: treat it as a read without a response */
        call->steps.count = 0;
        return true;
    }
    if (revision && revision->kind == EDN_INTEGER && revision->integer > 0)
        call->revision = revision->integer;
    call->end_i = l->i;
    l->has_response = true;
    return operation_parse(l, call, op);
}

static bool event_parse(struct load *l, const struct edn *op)
{
    if (op->kind != EDN_MAP)
        return parse_error(l, op, "an operation must be a map");
    const struct edn *type = edn_get(op, "type"), *process = edn_get(op, "process");
    if (!process || process->kind != EDN_INTEGER)
        return true;
    if (edn_get(op, "serializable") || edn_get(op, "at-revision") ||
        edn_is_keyword(edn_get(op, "f"), "compact"))
        return true;
    l->i = l->next_i++;
    if (edn_is_keyword(type, "invoke"))
        return invoke_parse(l, op, (uint64_t)process->integer);
    if (edn_is_keyword(type, "ok") || edn_is_keyword(type, "fail") || edn_is_keyword(type, "info"))
        return end_parse(l, op, (uint64_t)process->integer);
    return parse_error(l, op, ":type must be :invoke, :ok, :fail or :info");
}

bool check_load(struct check_calls *calls, enum check_model_kind kind, struct slice text,
                struct error *error)
{
    struct load l = { .calls = calls, .kind = kind, .error = error };
    error_clear(error);
    edn_open(&l.reader, text);
    map_init(&l.open, hash_seed_fixed(1), PROCESSES_MAX);
    bool ok = true;
    while (ok && (l.op = edn_next(&l.reader)) != NULL)
        ok = event_parse(&l, l.op);
    if (ok && error_is_set(&l.reader.error)) {
        ok = false;
        error_set(error, "line %s", l.reader.error.message);
    }
    map_done(&l.open);
    edn_close(&l.reader);
    return ok;
}
