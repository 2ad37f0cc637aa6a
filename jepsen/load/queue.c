/* A client-side queue: each element is a key, and a client dequeues by deleting the oldest one. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "jepsen/load/kv.h"

enum {
    LENGTH_MAX = 100, /* producers stop here, so that the final drain is short */
    DRAIN_TRIES_MAX = 100,
};

static atomic_int length; /* elements known to be in the queue */

static void enqueue(struct worker *w)
{
    char key[KEY_BYTES_MAX], value[KEY_BYTES_MAX];
    uint64_t number = load_number(w->load);
    snprintf(key, sizeof key, "queue/%" PRIu64, number);
    snprintf(value, sizeof value, "%" PRIu64, number);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "%s", value);
    length += op_put(w, "enqueue", key, value);
}

enum taken { TAKEN, TAKEN_NOTHING, TAKEN_FAILED };

static enum taken dequeue(struct worker *w)
{
    char key[KEY_BYTES_MAX];
    struct client_error error;
    Etcdserverpb__RangeResponse *head = kv_oldest(w, "queue/", "queue0", &error);
    if (!head || head->n_kvs == 0) {
        enum taken none = head ? TAKEN_NOTHING : TAKEN_FAILED;
        response_free(head);
        return none;
    }
    const Mvccpb__KeyValue *kv = head->kvs[0];
    snprintf(key, sizeof key, "%.*s", (int)kv->key.len, (const char *)kv->key.data);
    buffer_truncate(&w->value, 0);
    buffer_add(&w->value, slice_of(kv->value.data, kv->value.len));
    struct txn txn;
    txn_begin(&txn);
    txn_if_mod(&txn, key, kv->mod_revision);
    txn_delete(&txn, key);
    response_free(head);
    bool is_taken = op_txn(w, "dequeue", &txn);
    length -= is_taken;
    return is_taken ? TAKEN : TAKEN_FAILED;
}

static void step(struct worker *w)
{
    if (w->number % 2 == 0 && length < LENGTH_MAX)
        enqueue(w);
    else
        IGNORE(dequeue(w) == TAKEN_FAILED, "recorded in the history");
}

/* Drains the queue. Only one worker does so, to avoid contention. */
static void finish(struct worker *w)
{
    if (w->number != 0)
        return;
    int tries = 0;
    for (enum taken taken = TAKEN; taken != TAKEN_NOTHING && tries < DRAIN_TRIES_MAX;) {
        taken = dequeue(w);
        tries += taken == TAKEN_FAILED;
    }
    buffer_truncate(&w->value, 0);
    op_invoke(w, "empty");
    op_end(w, tries < DRAIN_TRIES_MAX ? OP_OK : OP_FAIL, 0);
}

const struct workload workload_queue = { .name = "queue", .step = step, .finish = finish };
