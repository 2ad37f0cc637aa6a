/* Adds elements to a set, one key per element, and reads the whole set. It uses libholdfast, and so
 * checks that the library never repeats a write, nor reports an applied one as failed. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "client/library/holdfast.h"
#include "jepsen/load/kv.h"

enum {
    SET_ELEMENTS = 500, /* per set */
    READ_ONE_IN = 20,
    RECONNECT_ONE_IN = 500,
    PAUSE_AFTER_ERROR_MS = 20,
    READ_TRIES_MAX = 20, /* for the final reads; each may take a full timeout */
};

static void disconnect(struct worker *w)
{
    holdfast_close(w->own);
    w->own = NULL;
}

/* Starts at a random member. Returns NULL, with which any request fails, if the login fails. */
static struct holdfast *connection(struct worker *w)
{
    if (w->own)
        return w->own;
    const struct load *l = w->load;
    char endpoints[ENDPOINTS_MAX * CLIENT_ENDPOINT_BYTES_MAX];
    struct buffer list = buffer_text(endpoints, sizeof endpoints);
    size_t first = below(w, (uint32_t)l->endpoint_count);
    for (size_t i = 0; i < l->endpoint_count; i++)
        buffer_add_format(&list, "%s,", l->endpoints[(first + i) % l->endpoint_count]);
    const struct holdfast_options options = { .endpoints = endpoints,
                                              .ca_file = l->ca_file,
                                              .user = l->auth_is_enabled ? LOAD_USER : NULL,
                                              .password = LOAD_USER,
                                              .timeout_ms = l->timeout_ms };
    struct holdfast *h;
    if (holdfast_open(&options, &h) == HOLDFAST_OK)
        w->own = h;
    else
        holdfast_close(h);
    return w->own;
}

static void name_set(char *name, uint64_t set)
{
    snprintf(name, KEY_BYTES_MAX, "set/%" PRIu64 "/", set);
}

/* Each key is written once, so its version shows how many times the write was applied. */
static void element_add(struct worker *w, const struct holdfast_kv *kv)
{
    for (int64_t i = 0; i < kv->version; i++)
        buffer_add_format(&w->value, "%s ", kv->value.data);
}

/* Reads a whole set. Returns false on failure. */
static bool read_set(struct worker *w, uint64_t set)
{
    char prefix[KEY_BYTES_MAX];
    struct holdfast_result *r;
    name_set(prefix, set);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " nil]", set);
    op_invoke(w, "read");
    if (holdfast_get(connection(w), holdfast_prefix(prefix), &r) != HOLDFAST_OK) {
        op_end(w, OP_FAIL, 0);
        return false;
    }
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " [", set);
    for (size_t i = 0; i < r->kv_count; i++)
        element_add(w, &r->kvs[i]);
    buffer_add_text(&w->value, "]]");
    op_end(w, OP_OK, r->revision);
    holdfast_result_free(r);
    return true;
}

static void add(struct worker *w, uint64_t set, uint64_t element)
{
    char key[2 * KEY_BYTES_MAX], value[KEY_BYTES_MAX];
    name_set(key, set);
    snprintf(value, sizeof value, "%" PRIu64, element);
    memcpy(key + strlen(key), value, strlen(value) + 1);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " %" PRIu64 "]", set, element);
    op_invoke(w, "add");
    struct holdfast_result *r;
    enum holdfast_status status =
        holdfast_put(connection(w), holdfast_text(key), holdfast_text(value), 0, &r);
    if (status == HOLDFAST_OK) {
        op_end(w, OP_OK, r->revision);
    } else {
        op_end(w, status == HOLDFAST_IN_DOUBT ? OP_INFO : OP_FAIL, 0);
        pause_ms(PAUSE_AFTER_ERROR_MS);
    }
    holdfast_result_free(r);
}

static void step(struct worker *w)
{
    uint64_t element = load_number(w->load), set = 1 + element / SET_ELEMENTS;
    if (below(w, READ_ONE_IN) == 0)
        IGNORE(!read_set(w, set), "recorded in the history");
    else
        add(w, set, element);
    if (below(w, RECONNECT_ONE_IN) == 0)
        disconnect(w);
}

/* Reads each set once, dividing them among the workers. Without a final read, the check is
 * inconclusive. */
static void finish(struct worker *w)
{
    uint64_t last = 1 + atomic_load(&w->load->numbers) / SET_ELEMENTS;
    int tries = 0;
    disconnect(w);
    for (uint64_t set = 1 + w->number; set <= last; set += w->load->worker_count) {
        while (!read_set(w, set) && tries < READ_TRIES_MAX)
            tries++;
    }
    disconnect(w);
}

const struct workload workload_set = { .name = "set", .step = step, .finish = finish };
