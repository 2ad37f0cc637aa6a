/* Elle's list-append workload: transactions that read lists and append to them. Each one reads its
 * keys, then commits a transaction that succeeds only if none of them has changed. */
#include <inttypes.h>
#include <string.h>

#include "jepsen/load/kv.h"

enum {
    KEYS = 5,      /* active at a time; transactions use only these */
    KEY_OPS = 150, /* operations per key before the keys are rotated */
    PARTS_MAX = 3,
};

struct part {
    char name[KEY_BYTES_MAX];
    uint64_t key;
    uint64_t element;     /* 0: a read */
    int64_t mod;          /* mod revision seen by the initial read; 0: absent */
    struct buffer before; /* the list without its closing bracket; "[" if absent */
    struct buffer after;
};

struct plan {
    struct part parts[PARTS_MAX];
    uint32_t count;
    bool writes;
};

static const char *list_text(const struct buffer *list)
{
    ASSERT(!list->has_overflowed);
    return list->data ? (const char *)list->data : "";
}

static void plan_make(struct worker *w, struct plan *plan)
{
    uint64_t first = load_number(w->load) / (KEYS * KEY_OPS) * KEYS;
    uint32_t offset = below(w, KEYS);
    plan->count = 1 + below(w, PARTS_MAX);
    plan->writes = false;
    for (uint32_t i = 0; i < plan->count; i++) {
        struct part *p = &plan->parts[i];
        p->before = p->after = buffer_growable(BUFFER_UNCAPPED); /* bounded by a value's size */
        p->key = first + (offset + i) % KEYS;
        p->element = below(w, 2) == 0 ? load_number(w->load) : 0;
        plan->writes = plan->writes || p->element != 0;
        snprintf(p->name, sizeof p->name, "append/%" PRIu64, p->key);
    }
}

/* Reads all keys of the plan. Returns the revision of the read, or 0 on failure. */
static int64_t before_read(struct worker *w, struct plan *plan)
{
    struct txn txn;
    struct client_error error;
    txn_begin(&txn);
    for (uint32_t i = 0; i < plan->count; i++)
        txn_get(&txn, plan->parts[i].name);
    Etcdserverpb__TxnResponse *r = txn_run(w, &txn, &error);
    for (uint32_t i = 0; r && i < plan->count; i++) {
        struct part *p = &plan->parts[i];
        const Mvccpb__KeyValue *kv = txn_found(r, i);
        p->mod = kv ? kv->mod_revision : 0;
        if (kv)
            buffer_add(&p->before, slice_of(kv->value.data, kv->value.len - 1));
        else
            buffer_add_text(&p->before, "[");
    }
    int64_t revision = r ? r->header->revision : 0;
    response_free(r);
    return revision;
}

/* Formats the operation's :value, including the lists read once they are known. */
static void value_make(struct worker *w, const struct plan *plan, bool has_response)
{
    buffer_truncate(&w->value, 0);
    for (uint32_t i = 0; i < plan->count; i++) {
        const struct part *p = &plan->parts[i];
        buffer_add_format(&w->value, "%s", i == 0 ? "[" : " ");
        if (p->element != 0)
            buffer_add_format(&w->value, "[:append %" PRIu64 " %" PRIu64 "]", p->key, p->element);
        else if (has_response && p->mod != 0)
            buffer_add_format(&w->value, "[:r %" PRIu64 " %s]]", p->key, list_text(&p->before));
        else
            buffer_add_format(&w->value, "[:r %" PRIu64 " nil]", p->key);
    }
    buffer_add_text(&w->value, "]");
}

static void writes_run(struct worker *w, struct plan *plan)
{
    struct txn txn;
    struct client_error error;
    txn_begin(&txn);
    for (uint32_t i = 0; i < plan->count; i++) {
        struct part *p = &plan->parts[i];
        txn_if_mod(&txn, p->name, p->mod);
        if (p->element == 0)
            continue;
        buffer_add_format(&p->after, "%s%s%" PRIu64 "]", list_text(&p->before),
                          p->mod != 0 ? " " : "", p->element);
        txn_put(&txn, p->name, list_text(&p->after));
    }
    Etcdserverpb__TxnResponse *r = txn_run(w, &txn, &error);
    if (r) {
        value_make(w, plan, true);
        op_end(w, r->succeeded ? OP_OK : OP_FAIL, r->header->revision);
    } else {
        op_end_failed(w, &error);
    }
    response_free(r);
}

static void step(struct worker *w)
{
    struct plan plan = { 0 };
    plan_make(w, &plan);
    value_make(w, &plan, false);
    op_invoke(w, "txn");
    int64_t revision = before_read(w, &plan);
    if (revision == 0) {
        op_end(w, OP_FAIL, 0);
    } else if (plan.writes) {
        writes_run(w, &plan);
    } else {
        value_make(w, &plan, true);
        op_end(w, OP_OK, revision);
    }
    for (uint32_t i = 0; i < plan.count; i++) {
        buffer_done(&plan.parts[i].before);
        buffer_done(&plan.parts[i].after);
    }
}

const struct workload workload_append = { .name = "append", .step = step };
