/* Reads, writes and compare-and-set on single keys, recorded with their response revisions. */
#include <inttypes.h>

#include "jepsen/load/kv.h"

enum {
    KEYS = 4,       /* active at a time */
    KEY_OPS = 1000, /* operations per key before rotation, to keep the search short */
    VALUE_BYTES_MAX = 24,
};

struct key {
    uint64_t number;
    char name[KEY_BYTES_MAX];
};

static struct key key_choose(struct worker *w)
{
    struct key key;
    key.number = load_number(w->load) / (KEYS * KEY_OPS) * KEYS + below(w, KEYS);
    snprintf(key.name, sizeof key.name, "register/%" PRIu64, key.number);
    return key;
}

static void read_step(struct worker *w, const struct key *key)
{
    struct client_error error;
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " nil]", key->number);
    op_invoke(w, "read");
    Etcdserverpb__RangeResponse *r = kv_range(w, key->name, NULL, &error);
    if (!r) {
        op_end(w, OP_FAIL, 0);
        return;
    }
    if (r->n_kvs > 0) {
        buffer_truncate(&w->value, 0);
        buffer_add_format(&w->value, "[%" PRIu64 " %.*s]", key->number, (int)r->kvs[0]->value.len,
                          (const char *)r->kvs[0]->value.data);
    }
    op_end(w, OP_OK, r->header->revision);
    response_free(r);
}

/* Reads from another member right after a write, to expose stale reads. */
static void read_from_other(struct worker *w, const struct key *key)
{
    struct client *here = w->client;
    w->client = w->other_client;
    read_step(w, key);
    w->client = here;
}

static void write_step(struct worker *w, const struct key *key)
{
    char value[VALUE_BYTES_MAX];
    snprintf(value, sizeof value, "%" PRIu64, load_number(w->load));
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " %s]", key->number, value);
    if (op_put(w, "write", key->name, value) && below(w, 2) == 0)
        read_from_other(w, key);
}

/* Runs a compare-and-set whose expected value comes from an unrecorded read just before it. */
static void cas_step(struct worker *w, const struct key *key)
{
    struct client_error error;
    char old[VALUE_BYTES_MAX], new[VALUE_BYTES_MAX];
    Etcdserverpb__RangeResponse *before = kv_range(w, key->name, NULL, &error);
    bool exists = before && before->n_kvs > 0;
    if (exists)
        snprintf(old, sizeof old, "%.*s", (int)before->kvs[0]->value.len,
                 (const char *)before->kvs[0]->value.data);
    response_free(before);
    if (!exists)
        return;
    snprintf(new, sizeof new, "%" PRIu64, load_number(w->load));
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " [%s %s]]", key->number, old, new);
    struct txn txn;
    txn_begin(&txn);
    txn_if_value(&txn, key->name, old);
    txn_put(&txn, key->name, new);
    op_txn(w, "cas", &txn);
}

static void step(struct worker *w)
{
    const struct key key = key_choose(w);
    switch (below(w, 4)) {
    case 0:
    case 1:
        read_step(w, &key);
        return;
    case 2:
        write_step(w, &key);
        return;
    default:
        cas_step(w, &key);
    }
}

const struct workload workload_register = { .name = "register", .step = step };
