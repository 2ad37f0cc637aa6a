#include "base/buffer.h"
#include "tools/ctl/cli/watcher.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "tools/ctl/cli/program.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/kv_printer.h"
#include "tools/ctl/etcd/requests.h"
#include "tools/ctl/etcd/txn_parse.h"

static const struct flag interactive_flag = FLAG(
    "interactive", FLAG_BOOL, "false", "read watch commands from standard input", .letter = 'i');
static const struct flag prefix_flag =
    FLAG("prefix", FLAG_BOOL, "false", "watch all keys with the prefix [key]");
static const struct flag rev_flag =
    FLAG("rev", FLAG_INT, "0", "revision to start from; 0 means now");
static const struct flag prev_kv_flag =
    FLAG("prev-kv", FLAG_BOOL, "false", "also print the previous key-value pair");
static const struct flag progress_notify_flag =
    FLAG("progress-notify", FLAG_BOOL, "false", "periodically print the current revision");

/* Returns the value of an environment variable, or "" if it is unset. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value == NULL ? "" : value;
}

/* ---- responses ---- */

static const char *event_name(const Mvccpb__Event *event)
{
    return event->type == MVCCPB__EVENT__EVENT_TYPE__PUT ? "PUT" : "DELETE";
}

static void watch_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__WatchResponse *r = result;
    for (size_t i = 0; i < r->n_events; i++) {
        fprintf(ctl->out, "%s\n", event_name(r->events[i]));
        if (r->events[i]->prev_kv != NULL)
            ctl_print_kv(ctl, r->events[i]->prev_kv);
        ctl_print_kv(ctl, r->events[i]->kv);
    }
}

static void watch_fields(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__WatchResponse *r = result;
    ctl_field_header(ctl, r->header);
    for (size_t i = 0; i < r->n_events; i++) {
        fprintf(ctl->out, "\"Type\" : %s\n", event_name(r->events[i]));
        if (r->events[i]->prev_kv != NULL)
            ctl_field_kv(ctl, "Prev", r->events[i]->prev_kv);
        ctl_field_kv(ctl, "", r->events[i]->kv);
    }
}

/* The field names are those of Go's client, not those of the message. */
static void watch_json(const struct ctl *ctl, const void *result)
{
    static const Etcdserverpb__ResponseHeader none = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    const Etcdserverpb__WatchResponse *r = result;
    fputs("{\"Header\":", ctl->out);
    ctl_json_message(ctl, r->header == NULL ? &none.base : &r->header->base);
    fputs(r->n_events == 0 ? ",\"Events\":null" : ",\"Events\":[", ctl->out);
    for (size_t i = 0; i < r->n_events; i++) {
        fputs(i == 0 ? "" : ",", ctl->out);
        ctl_json_message(ctl, &r->events[i]->base);
    }
    fprintf(ctl->out,
            "%s,\"CompactRevision\":%" PRId64 ",\"Canceled\":%s,\"Created\":%s,"
            "\"CancelReason\":\"\"}\n",
            r->n_events == 0 ? "" : "]", r->compact_revision, r->canceled ? "true" : "false",
            r->created ? "true" : "false");
}

static void watch_protobuf(const struct ctl *ctl, const void *result)
{
    Etcdserverpb__WatchResponse shown = *(const Etcdserverpb__WatchResponse *)result;
    shown.watch_id = 0; /* watch_id and reason are for this program only */
    shown.cancel_reason = pb_string("");
    ctl_show_protobuf(ctl, &shown);
}

static const struct ctl_printer watch_printer = { {
    [CTL_SIMPLE] = watch_simple,
    [CTL_JSON] = watch_json,
    [CTL_FIELDS] = watch_fields,
    [CTL_PROTOBUF] = watch_protobuf,
} };

/* ---- one watch ---- */

struct spec {
    Etcdserverpb__WatchCreateRequest request;
    uint8_t *range_end; /* owned, may be NULL */
    struct slice program[CTL_ARGUMENT_COUNT_MAX];
    size_t program_count; /* 0: no program */
};

/* Parses [key] [range_end] [--] [program argument...]. Key and end may come from the
 * environment. */
static bool spec_parse(const struct ctl_args *args, struct spec *ret_spec,
                       struct ctl_error *ret_error)
{
    const char *key = variable("ETCDCTL_WATCH_KEY");
    const char *end = variable("ETCDCTL_WATCH_RANGE_END");
    struct ctl_args keys = *args;
    bool has_program = args->dashes_at <= args->argument_count;
    *ret_spec = (struct spec){ 0 };
    if (has_program) {
        keys.argument_count = args->dashes_at;
        ret_spec->program_count = args->argument_count - args->dashes_at;
        memcpy(ret_spec->program, args->arguments + args->dashes_at,
               ret_spec->program_count * sizeof args->arguments[0]);
        if (ret_spec->program_count == 0)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "bad number of arguments (found separator --, but no commands)");
    }
    if (key[0] != '\0') {
        if (keys.argument_count > 0)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "bad number of arguments (found conflicting environment key)");
        keys.arguments[keys.argument_count++] = slice_of_text(key);
        if (end[0] != '\0')
            keys.arguments[keys.argument_count++] = slice_of_text(end);
    }
    if (keys.argument_count == 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "bad number of arguments");
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    if (keys.argument_count > 1 && ctl_flag_bool(args, &prefix_flag))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "`range_end` and `--prefix` are mutually exclusive");
    request.start_revision = ctl_flag_int(args, &rev_flag);
    request.prev_kv = ctl_flag_bool(args, &prev_kv_flag);
    request.progress_notify = ctl_flag_bool(args, &progress_notify_flag);
    bool ok = ctl_range_parse(&keys, ctl_flag_bool(args, &prefix_flag), false, &request.key,
                              &request.range_end, &ret_spec->range_end, ret_error);
    ret_spec->request = request;
    return ok;
}

/* ---- events ---- */

/* Formats NAME="value", quoted as Go does. */
static char *variable_make(const char *name, struct slice value)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    if (out == NULL)
        return NULL;
    fprintf(out, "%s=", name);
    text_print_quoted(out, value);
    return fclose(out) == 0 ? text : NULL;
}

static bool program_run(const struct ctl *ctl, const struct spec *spec, int64_t revision,
                        const Mvccpb__Event *event)
{
    struct ctl_error error;
    char number[64];
    IGNORE(snprintf(number, sizeof number, "ETCD_WATCH_REVISION=%" PRId64, revision) < 0,
           "cannot truncate");
    char *variables[] = {
        number,
        variable_make("ETCD_WATCH_EVENT_TYPE", slice_of_text(event_name(event))),
        variable_make("ETCD_WATCH_KEY", slice_of_pb(event->kv->key)),
        variable_make("ETCD_WATCH_VALUE", slice_of_pb(event->kv->value)),
        NULL,
    };
    bool ok = ctl_program_run(spec->program, spec->program_count, variables, &error);
    for (size_t i = 1; i < 4; i++)
        free(variables[i]);
    if (ok)
        return true;
    fputs("command [", ctl->errors);
    for (size_t i = 0; i < spec->program_count; i++) {
        fputs(i == 0 ? "" : " ", ctl->errors);
        text_print_quoted(ctl->errors, spec->program[i]);
    }
    fprintf(ctl->errors, "] error (%s)\n", error.cause.message);
    return false;
}

/* Prints a response and runs the program for each event. Returns false if the program fails. */
static bool response_show(const struct ctl *ctl, const struct spec *spec,
                          const Etcdserverpb__WatchResponse *r)
{
    bool is_progress = r->n_events == 0 && !r->canceled && r->compact_revision == 0;
    if (r->canceled)
        fprintf(ctl->errors, "watch was canceled (%s)\n",
                r->compact_revision != 0 ? "etcdserver: mvcc: required revision has been compacted"
                                         : r->cancel_reason);
    if (is_progress)
        fprintf(ctl->out, "progress notify: %" PRId64 "\n", r->header->revision);
    ctl_show(ctl, &watch_printer, r);
    fflush(ctl->out);
    for (size_t i = 0; spec->program_count > 0 && i < r->n_events; i++) {
        if (!program_run(ctl, spec, r->header->revision, r->events[i]))
            return false;
    }
    return true;
}

static enum ctl_exit watch_one(struct ctl *ctl, struct spec *spec)
{
    struct ctl_error error;
    struct client_error why;
    struct client_watcher *watcher = NULL;
    Etcdserverpb__WatchResponse *response = NULL;
    if (!ctl_watcher_open(ctl, &watcher, &error))
        return ctl_report(ctl, &error);
    bool ok = client_watcher_add(watcher, 1, &spec->request);
    bool is_canceled = false;
    while (ok && !is_canceled && client_watcher_next(watcher, UINT64_MAX, -1, &response, &why)) {
        ok = response_show(ctl, spec, response);
        is_canceled = response->canceled;
        protobuf_c_message_free_unpacked(&response->base, NULL);
    }
    client_watcher_close(watcher);
    if (!ok)
        return CTL_EXIT_ERROR;
    if (!is_canceled)
        fprintf(ctl->errors, "watch was canceled (%s)\n", why.message);
    return ctl_report_format(ctl, CTL_EXIT_INTERRUPTED, "watch is canceled by the server");
}

/* ---- interactive ---- */

struct session {
    struct ctl *ctl;
    struct client_watcher *watcher;
    struct spec *specs[CTL_WATCH_COUNT_MAX + 1];
    int64_t spec_count;
    struct arena arena;  /* holds the words of the lines; the watches point to them */
    struct buffer input; /* an incomplete line */
};

/* Runs a `watch ...` line. Returns false on a fatal error. */
static bool line_watch(struct session *s, const struct slice *words, size_t count, const char *line,
                       struct ctl_error *ret_error)
{
    static struct ctl_args args;
    struct spec *spec = arena_zalloc(&s->arena, sizeof *spec);
    struct ctl_error why;
    if (count < 2 && variable("ETCDCTL_WATCH_KEY")[0] == '\0') {
        fprintf(s->ctl->errors, "Invalid command %s (command type or key is not provided)\n", line);
        return true;
    }
    if (!ctl_parse(&args, ctl_commands, words, count, &why))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s", why.cause.message);
    if (spec == NULL || s->spec_count == CTL_WATCH_COUNT_MAX)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "too many watches");
    if (!spec_parse(&args, spec, &why) ||
        !client_watcher_add(s->watcher, s->spec_count + 1, &spec->request)) {
        fprintf(s->ctl->errors, "Invalid command %s (%s)\n", line, why.cause.message);
        return true;
    }
    s->specs[++s->spec_count] = spec;
    return true;
}

static bool line_run(struct session *s, const char *line, struct ctl_error *ret_error)
{
    struct slice words[CTL_TXN_WORD_COUNT_MAX];
    size_t count = 0;
    if (!ctl_txn_split(&s->arena, slice_of_text(line), words, &count, ret_error))
        return false;
    if (count == 0)
        fprintf(s->ctl->errors, "Invalid command: %s (watch and progress supported)\n", line);
    else if (slice_equal(words[0], slice_of_text("watch")))
        return line_watch(s, words, count, line, ret_error);
    else if (slice_equal(words[0], slice_of_text("progress")))
        client_watcher_request_progress(s->watcher);
    else
        fprintf(s->ctl->errors, "Invalid command %s (only support watch)\n", line);
    return true;
}

/* Reads the available input and runs each complete line. */
static bool input_run(struct session *s, struct ctl_error *ret_error)
{
    char chunk[BUFSIZ];
    ssize_t got = read(fileno(s->ctl->in), chunk, sizeof chunk);
    if (got <= 0)
        return ctl_fail(ret_error, CTL_EXIT_INVALID_INPUT, "error reading watch request line: EOF");
    if (!buffer_add(&s->input, slice_of(chunk, (size_t)got)))
        return ctl_fail(ret_error, CTL_EXIT_INVALID_INPUT, "the watch request line is too long");
    char *line = (char *)s->input.data;
    char *newline = NULL;
    while ((newline = memchr(line, '\n', s->input.size)) != NULL) {
        *newline = '\0';
        if (!line_run(s, line, ret_error))
            return false;
        buffer_consume(&s->input, (size_t)(newline - line) + 1);
    }
    return true;
}

static bool interactive_show(struct session *s, const Etcdserverpb__WatchResponse *r)
{
    if (r->watch_id >= 1 && r->watch_id <= s->spec_count)
        return response_show(s->ctl, s->specs[r->watch_id], r);
    for (int64_t i = 1; i <= s->spec_count; i++) { /* progress applies to all watches */
        if (!response_show(s->ctl, s->specs[i], r))
            return false;
    }
    return true;
}

static enum ctl_exit watch_interactive(struct ctl *ctl)
{
    static struct session s;
    struct ctl_error error = { 0 };
    struct client_error why;
    Etcdserverpb__WatchResponse *response = NULL;
    s = (struct session){ .ctl = ctl, .input = buffer_growable(CTL_INPUT_BYTES_MAX) };
    arena_init(&s.arena, CTL_TXN_BYTES_MAX);
    bool ok = ctl_watcher_open(ctl, &s.watcher, &error);
    while (ok) {
        ok = client_watcher_next(s.watcher, UINT64_MAX, fileno(ctl->in), &response, &why);
        if (!ok)
            ctl_fail(&error, CTL_EXIT_INTERRUPTED, "watch is canceled by the server\n\n%s",
                     why.message);
        else if (response == NULL)
            ok = input_run(&s, &error);
        else
            ok = interactive_show(&s, response);
        if (response != NULL)
            protobuf_c_message_free_unpacked(&response->base, NULL);
    }
    client_watcher_close(s.watcher);
    for (int64_t i = 1; i <= s.spec_count; i++)
        free(s.specs[i]->range_end);
    buffer_done(&s.input);
    arena_done(&s.arena);
    return error.code == CTL_EXIT_SUCCESS ? CTL_EXIT_ERROR : ctl_report(ctl, &error);
}

static enum ctl_exit watch_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct spec spec = { 0 };
    const char *end = variable("ETCDCTL_WATCH_RANGE_END");
    bool ok = variable("ETCDCTL_WATCH_KEY")[0] != '\0' || end[0] == '\0' ||
              ctl_fail(&error, CTL_EXIT_BAD_ARGS,
                       "ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=\"%s\"", end);
    ok = ok && ctl_printer_check(ctl, &watch_printer, &error);
    if (ok && ctl_flag_bool(&ctl->args, &interactive_flag))
        return watch_interactive(ctl);
    if (!ok || !spec_parse(&ctl->args, &spec, &error))
        return ctl_report(ctl, &error);
    enum ctl_exit code = watch_one(ctl, &spec);
    free(spec.range_end);
    return code;
}

const struct ctl_command ctl_watch_command = {
    .name = "watch",
    .arguments = "[key] [range_end] [-- program argument...]",
    .summary = "Watches a key or range of keys and prints each event",
    .details =
        "If a program is given, it runs once per event with ETCD_WATCH_EVENT_TYPE,\n"
        "ETCD_WATCH_KEY, ETCD_WATCH_VALUE and ETCD_WATCH_REVISION set. With --interactive,\n"
        "commands such as `watch users/ --prefix` are read from standard input, and `progress`\n"
        "requests a progress notification. The key and range end can also be set with\n"
        "ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END.",
    .examples = "holdfastctl watch --prefix app/\n"
                "holdfastctl watch --prefix app/ --rev 1200",
    .is_etcd = true,
    .run = watch_run,
    .flags = CTL_COMMAND_FLAGS(&interactive_flag, &prefix_flag, &rev_flag, &prev_kv_flag,
                               &progress_notify_flag),
};
