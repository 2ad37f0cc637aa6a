#include "tests/sim/operator/tool.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/client.h"
#include "proto/pb_arena.h"
#include "tests/sim/fake_repository.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"

enum { WORDS_MAX = 16, LINE_BYTES = 512, ENDPOINT_BYTES = 32, POLL_MS = 2, RETRY_MS = 100 };

/* Stands in for struct client. */
struct connection {
    char endpoints[SIM_NODES_MAX][ENDPOINT_BYTES];
    size_t count;
    size_t current;
    uint32_t timeout_ms;
};

static struct {
    const struct tool_options *options; /* NULL: no command is running */
    bool is_virtual;                    /* its own code is running, in virtual time */
    uint64_t end_us;
    uint64_t skipped_us; /* by which its clock has advanced since it was killed */
    FILE *stream;
    FILE *real_stdout;
    char *output;
    size_t output_size;
    size_t size_at_end; /* of the output when it was killed */
} tool;

/* ---- time ---- */

static uint64_t now_us(void)
{
    return tool.options->run->sim->now_us + tool.skipped_us;
}

/* A killed command runs on, so that it frees its memory, but nothing that it does has an effect. */
static bool is_killed(void)
{
    if (tool.skipped_us == 0 &&
        (now_us() >= tool.end_us || scenario_has_failed(tool.options->run))) {
        fflush(tool.stream);
        tool.size_at_end = tool.output_size;
        tool.skipped_us = 1;
    }
    return tool.skipped_us > 0;
}

static void wait_ms(uint64_t ms)
{
    if (is_killed()) {
        tool.skipped_us += ms * 1000;
        return;
    }
    tool.is_virtual = false;
    stdout = tool.real_stdout;
    tool.options->advance(tool.options->owner, ms);
    stdout = tool.stream;
    tool.is_virtual = true;
}

int __real_clock_gettime(clockid_t clock, struct timespec *ret_time);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time);
int __real_nanosleep(const struct timespec *time, struct timespec *ret_rest);
int __wrap_nanosleep(const struct timespec *time, struct timespec *ret_rest);
int __real_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *),
                          void *argument);
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *),
                          void *argument);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    if (!tool.is_virtual)
        return __real_clock_gettime(clock, ret_time);
    *ret_time =
        (struct timespec){ (time_t)(now_us() / 1000000), (long)(now_us() % 1000000 * 1000) };
    return 0;
}

int __wrap_nanosleep(const struct timespec *time, struct timespec *ret_rest)
{
    if (!tool.is_virtual)
        return __real_nanosleep(time, ret_rest);
    wait_ms((uint64_t)time->tv_sec * 1000 + (uint64_t)time->tv_nsec / 1000000);
    return 0;
}

/* Without threads, holdfastctl probes its endpoints one after another. */
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *),
                          void *argument)
{
    return tool.is_virtual ? EAGAIN : __real_pthread_create(thread, attributes, run, argument);
}

/* ---- the client and the repository ---- */

bool __wrap_client_open(struct connection **ret_connection, const struct client_options *options,
                        struct client_error *ret_error);
void __wrap_client_close(struct connection *c);
const char *__wrap_client_endpoint(const struct connection *c);
void *__wrap_client_ask(struct connection *c, const struct client_method *method,
                        const ProtobufCMessage *request, struct arena *arena,
                        struct client_error *ret_error);
enum repository_err __wrap_repository_open(struct repository **ret_repository, const char *url,
                                           struct error *error);

bool __wrap_client_open(struct connection **ret_connection, const struct client_options *options,
                        struct client_error *ret_error)
{
    struct connection *c = calloc(1, sizeof *c);
    (void)ret_error;
    ASSERT(c && tool.is_virtual && options->endpoint_count <= SIM_NODES_MAX);
    for (; c->count < options->endpoint_count; c->count++)
        snprintf(c->endpoints[c->count], ENDPOINT_BYTES, "%s", options->endpoints[c->count]);
    c->timeout_ms = options->call_timeout_ms;
    *ret_connection = c;
    return true;
}

void __wrap_client_close(struct connection *c)
{
    free(c);
}

const char *__wrap_client_endpoint(const struct connection *c)
{
    return c->endpoints[c->current];
}

static uint32_t node_of(const char *endpoint)
{
    static const char network[] = "10.0.0.";
    const char *address = strstr(endpoint, network);
    ASSERT(address);
    return (uint32_t)strtoul(address + sizeof network - 1, NULL, 10) - 1;
}

/* Retries as client/client.h describes. */
void *__wrap_client_ask(struct connection *c, const struct client_method *method,
                        const ProtobufCMessage *request, struct arena *arena,
                        struct client_error *ret_error)
{
    uint64_t end_us = now_us() + (uint64_t)c->timeout_ms * 1000;
    *ret_error = (struct client_error){ .code = GRPC_DEADLINE_EXCEEDED,
                                        .is_unsent = true,
                                        .message = "context deadline exceeded" };
    while (now_us() < end_us && !is_killed()) {
        uint32_t node = node_of(c->endpoints[c->current]);
        if (tool.options->hidden & 1u << node) {
            c->current = (c->current + 1) % c->count;
            wait_ms(RETRY_MS);
            continue;
        }
        const struct scenario_op *op =
            scenario_begin(tool.options->run, node, method->path, request);
        const struct sim_call *call = &op->call;
        while (!op->is_done && now_us() < end_us && !is_killed())
            wait_ms(POLL_MS);
        ret_error->is_unsent &= op->is_done && call->outcome == SIM_NOT_SENT;
        if (op->response.is_ok)
            return pb_arena_unpack(arena, method->response,
                                   slice_of(call->response.data, call->response.size));
        if (op->is_done && call->outcome == SIM_RESPONDED) {
            ret_error->code = call->status;
            snprintf(ret_error->message, sizeof ret_error->message, "%s", call->text);
        }
        if (op->is_done && call->status != GRPC_UNAVAILABLE && call->outcome == SIM_RESPONDED)
            return NULL;
        c->current = (c->current + 1) % c->count;
        if (!method->reads_only && !ret_error->is_unsent)
            return NULL;
        wait_ms(RETRY_MS);
    }
    if (is_killed())
        wait_ms(c->timeout_ms);
    return NULL;
}

enum repository_err __wrap_repository_open(struct repository **ret_repository, const char *url,
                                           struct error *error)
{
    (void)url, (void)error;
    ASSERT(tool.options);
    *ret_repository = fake_repository_reader_open(tool.options->run->sim->fake_repository);
    return REPOSITORY_OK;
}

/* ---- commands ---- */

static enum ctl_exit command_run(const char *line)
{
    static struct ctl ctl;
    static char text[LINE_BYTES];
    struct slice words[WORDS_MAX];
    struct ctl_error error;
    size_t count = 0;
    char *rest = text;
    snprintf(text, sizeof text, "%s", line);
    while (rest) {
        ASSERT(count < WORDS_MAX);
        words[count++] = slice_of_text(strsep(&rest, " "));
    }
    ctl = (struct ctl){ .in = stdin, .out = tool.stream, .errors = tool.stream };
    if (!ctl_parse(&ctl.args, ctl_commands, words, count, &error))
        return ctl_report(&ctl, &error);
    return output_command_run(&ctl);
}

struct tool_result tool_run(const struct tool_options *options, const char *line)
{
    struct sim *sim = options->run->sim;
    sim_trace_line(sim, "$ holdfastctl %s", line);
    free(tool.output);
    tool.options = options;
    tool.end_us = sim->now_us + options->patience_ms * 1000;
    tool.skipped_us = 0;
    tool.real_stdout = stdout;
    tool.stream = open_memstream(&tool.output, &tool.output_size);
    ASSERT(tool.stream);
    stdout = tool.stream;
    tool.is_virtual = options->patience_ms > 0;
    int code = (int)command_run(line);
    tool.is_virtual = false;
    stdout = tool.real_stdout;
    ASSERT(fclose(tool.stream) == 0);
    tool.options = NULL;
    if (tool.skipped_us > 0) {
        tool.output[tool.size_at_end] = '\0';
        code = TOOL_INTERRUPTED;
    }
    if (sim->trace.is_shown) /* it may name temporary files, so it is not hashed */
        fputs(tool.output, stdout);
    sim_trace_line(sim, "exit code %d", code);
    return (struct tool_result){ code, tool.output };
}
