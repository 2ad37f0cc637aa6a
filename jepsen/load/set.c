/* Adds elements to a set, one key per element, and reads the whole set. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "jepsen/load/kv.h"

enum {
    SET_ELEMENTS = 500, /* per set */
    READ_ONE_IN = 20,
    READ_TRIES_MAX = 20, /* for the final reads; each may take a full timeout */
};

static void name_set(char *name, uint64_t set, char separator)
{
    snprintf(name, KEY_BYTES_MAX, "set/%" PRIu64 "%c", set, separator);
}

/* Each key is written once, so its version shows how many times the write was applied. */
static void element_add(struct worker *w, const Mvccpb__KeyValue *kv)
{
    for (int64_t i = 0; i < kv->version; i++)
        buffer_add_format(&w->value, "%.*s ", (int)kv->value.len, (const char *)kv->value.data);
}

/* Reads a whole set. Returns false on failure. */
static bool read_set(struct worker *w, uint64_t set)
{
    char first[KEY_BYTES_MAX], end[KEY_BYTES_MAX];
    struct client_error error;
    name_set(first, set, '/');
    name_set(end, set, '/' + 1);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " nil]", set);
    op_invoke(w, "read");
    Etcdserverpb__RangeResponse *r = kv_range(w, first, end, &error);
    if (!r) {
        op_end(w, OP_FAIL, 0);
        return false;
    }
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " [", set);
    for (size_t i = 0; i < r->n_kvs; i++)
        element_add(w, r->kvs[i]);
    buffer_add_text(&w->value, "]]");
    op_end(w, OP_OK, r->header->revision);
    response_free(r);
    return true;
}

static void add(struct worker *w, uint64_t set, uint64_t element)
{
    char key[2 * KEY_BYTES_MAX], value[KEY_BYTES_MAX];
    name_set(key, set, '/');
    snprintf(value, sizeof value, "%" PRIu64, element);
    memcpy(key + strlen(key), value, strlen(value) + 1);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " %" PRIu64 "]", set, element);
    op_put(w, "add", key, value);
}

static void step(struct worker *w)
{
    uint64_t element = load_number(w->load), set = 1 + element / SET_ELEMENTS;
    if (below(w, READ_ONE_IN) == 0)
        IGNORE(!read_set(w, set), "recorded in the history");
    else
        add(w, set, element);
}

/* Reads each set once, dividing them among the workers. Without a final read, the check is
 * inconclusive. */
static void finish(struct worker *w)
{
    uint64_t last = 1 + atomic_load(&w->load->numbers) / SET_ELEMENTS;
    int tries = 0;
    for (uint64_t set = 1 + w->number; set <= last; set += w->load->worker_count) {
        while (!read_set(w, set) && tries < READ_TRIES_MAX)
            tries++;
    }
}

const struct workload workload_set = { .name = "set", .step = step, .finish = finish };
