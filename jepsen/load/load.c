#include "jepsen/load/load.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"

enum { DIAL_TIMEOUT_MS = 500, RECEIVE_BYTES_MAX = 64 << 20, PAUSE_AFTER_ERROR_MS = 20 };

uint64_t load_number(struct load *l)
{
    return atomic_fetch_add(&l->numbers, 1) + 1;
}

uint32_t below(struct worker *w, uint32_t bound)
{
    return (uint32_t)prng_below(&w->rng, bound);
}

void pause_ms(uint32_t ms)
{
    IGNORE(poll(NULL, 0, (int)ms) < 0, "an interrupted pause is merely shorter");
}

struct client *load_client(const struct load *l, size_t first, const char *user,
                           bool *ret_is_logged_in)
{
    const char *endpoints[ENDPOINTS_MAX];
    for (size_t i = 0; i < l->endpoint_count; i++)
        endpoints[i] = l->endpoints[(first + i) % l->endpoint_count];
    struct client *client = NULL;
    struct client_error error;
    const struct client_options options = { .endpoints = endpoints,
                                            .endpoint_count = l->endpoint_count,
                                            .tls.ca_file = l->ca_file,
                                            .dial_timeout_ms = DIAL_TIMEOUT_MS,
                                            .call_timeout_ms = l->timeout_ms,
                                            .receive_bytes_max = RECEIVE_BYTES_MAX };
    if (!client_open(&client, &options, &error)) {
        fprintf(stderr, "load: %s\n", error.message);
        exit(1);
    }
    *ret_is_logged_in = !l->auth_is_enabled || client_login(client, user, user, &error);
    return client;
}

/* ---- the history ----
 * One map per line: {:type :ok, :f :write, :value [3 17], :process 4, :time 12000, :index 5,
 * :revision 99}. Lines are in real-time order: an operation that completed before another was
 * invoked appears before it. */

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void event_write(struct worker *w, const char *type, const struct buffer *value,
                        int64_t revision)
{
    struct load *l = w->load;
    ASSERT(!value->has_overflowed);
    fprintf(l->history,
            "{:type :%s, :f :%s, :value %s, :process %" PRIu64 ", :time %" PRIu64
            ", :index %" PRIu64,
            type, w->f, value->size > 0 ? (const char *)value->data : "nil", w->process,
            now_ns() - l->epoch_ns, l->index++);
    if (revision > 0)
        fprintf(l->history, ", :revision %" PRId64, revision);
    fputs("}\n", l->history);
}

void op_invoke(struct worker *w, const char *f)
{
    w->f = f;
    w->op_count++;
    buffer_truncate(&w->invoked, 0);
    ASSERT(!w->value.has_overflowed);
    buffer_add(&w->invoked, buffer_slice(&w->value));
    pthread_mutex_lock(&w->load->lock);
    event_write(w, "invoke", &w->invoked, 0);
    pthread_mutex_unlock(&w->load->lock);
}

void op_end(struct worker *w, enum op_end end, int64_t revision)
{
    static const char *const types[] = { [OP_OK] = "ok", [OP_FAIL] = "fail", [OP_INFO] = "info" };
    pthread_mutex_lock(&w->load->lock);
    event_write(w, types[end], end == OP_OK ? &w->value : &w->invoked, revision);
    w->load->ends[end]++;
    pthread_mutex_unlock(&w->load->lock);
    if (end == OP_INFO)
        w->process += w->load->worker_count;
}

/* Returns whether this status code guarantees that the request had no effect. */
static bool is_refusal(enum grpc_status code)
{
    return code == GRPC_INVALID_ARGUMENT || code == GRPC_NOT_FOUND ||
           code == GRPC_FAILED_PRECONDITION || code == GRPC_OUT_OF_RANGE ||
           code == GRPC_RESOURCE_EXHAUSTED || code == GRPC_UNIMPLEMENTED;
}

void op_end_failed(struct worker *w, const struct client_error *error)
{
    op_end(w, error->is_unsent || is_refusal(error->code) ? OP_FAIL : OP_INFO, 0);
    pause_ms(PAUSE_AFTER_ERROR_MS);
}
