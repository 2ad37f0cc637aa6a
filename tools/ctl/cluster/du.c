/* du: shows where the space goes. The member does the measuring (server/services/usage.c). */
#include <inttypes.h>

#include "base/escape.h"
#include "base/number.h"
#include "proto/pb_value.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/rows.h"
#include "tools/ctl/commands.h"
#include "usage.pb-c.h"

constexpr size_t CHILDREN_MAX = 100; /* that a response has */
constexpr size_t HISTORIES_SHOWN = 5;
constexpr size_t NESTED_MAX = 100;
constexpr uint64_t NESTED_PERCENT_MIN = 5;
constexpr uint64_t TIMEOUT_MS = 10 * 60 * 1000;

static const struct flag limit_flag =
    FLAG("limit", FLAG_INT, "20", "how many children to list, up to 100");

static const struct client_method usage_method = {
    .path = "/holdfastpb.Operations/Usage",
    .response = &holdfastpb__usage_response__descriptor,
    .reads_only = true,
};

struct report {
    struct slice prefix;
    const Holdfastpb__UsageResponse *response;
    size_t child_count; /* to list */
};

static uint64_t bytes_of(const Holdfastpb__Usage *u)
{
    return u->live_bytes + u->history_bytes;
}

struct size_text {
    char text[NUMBER_SIZE_TEXT_BYTES];
};

static struct size_text size_text(uint64_t bytes)
{
    struct size_text s;
    number_format_size(s.text, bytes);
    return s;
}

/* ---- text ---- */

enum : size_t { NAME, KEYS, LIVE, HISTORY, SHARE, COLUMNS };

struct tree {
    const Holdfastpb__Usage *lines[CHILDREN_MAX + NESTED_MAX];
    size_t indents[CHILDREN_MAX + NESTED_MAX];
    size_t count;
};

static bool is_child_of(const Holdfastpb__Usage *u, const Holdfastpb__Usage *parent)
{
    return u->depth == parent->depth + 1 &&
           slice_has_prefix(slice_of_pb(u->name), slice_of_pb(parent->name));
}

/* Adds an entry, followed by what is large within it. */
static void tree_add(struct tree *t, const Holdfastpb__UsageResponse *r, const Holdfastpb__Usage *u,
                     size_t indent)
{
    if (t->count == CHILDREN_MAX + NESTED_MAX)
        return;
    t->indents[t->count] = indent;
    t->lines[t->count++] = u;
    for (size_t i = 0; i < r->n_descendants; i++)
        if (is_child_of(r->descendants[i], u) &&
            bytes_of(r->descendants[i]) * 100 >= bytes_of(r->total) * NESTED_PERCENT_MIN)
            tree_add(t, r, r->descendants[i], indent + 1);
}

static void name_set(struct ctl_rows *rows, size_t row, size_t indent, struct slice prefix,
                     const Holdfastpb__Usage *u)
{
    ctl_rows_set(rows, row, NAME, "%*s%s%s", (int)(2 * indent), "", TERMINAL_BYTES(prefix),
                 TERMINAL_BYTES(slice_of_pb(u->name)));
}

static void figures_set(struct ctl_rows *rows, size_t row, const Holdfastpb__Usage *u,
                        const Holdfastpb__Usage *total)
{
    ctl_rows_set(rows, row, KEYS, "%" PRIu64, u->keys);
    ctl_rows_set(rows, row, LIVE, "%s", size_text(u->live_bytes).text);
    ctl_rows_set(rows, row, HISTORY, "%s", size_text(u->history_bytes).text);
    ctl_rows_set(rows, row, SHARE, "%.0f%%",
                 100 * (double)bytes_of(u) / (double)max_u64(bytes_of(total), 1));
}

static void children_print(FILE *out, const struct report *report)
{
    static const char *const headings[COLUMNS] = { "PREFIX", "KEYS", "LIVE", "HISTORY", "SHARE" };
    const Holdfastpb__UsageResponse *r = report->response;
    Holdfastpb__Usage rest = *r->total;
    struct tree tree = {};
    for (size_t i = 0; i < report->child_count; i++) {
        tree_add(&tree, r, r->children[i], 0);
        rest.keys -= r->children[i]->keys;
        rest.live_bytes -= r->children[i]->live_bytes;
        rest.history_bytes -= r->children[i]->history_bytes;
    }
    bool has_rest = r->child_count > report->child_count;
    struct ctl_rows rows = ctl_rows_make(headings, COLUMNS, tree.count + has_rest + 1);
    size_t row = 0;
    for (; row < tree.count; row++) {
        name_set(&rows, row, tree.indents[row], report->prefix, tree.lines[row]);
        figures_set(&rows, row, tree.lines[row], r->total);
    }
    if (has_rest) {
        ctl_rows_set(&rows, row, NAME, "(%" PRIu64 " more)", r->child_count - report->child_count);
        figures_set(&rows, row++, &rest, r->total);
    }
    ctl_rows_set(&rows, row, NAME, "(total)");
    figures_set(&rows, row, r->total, r->total);
    ctl_rows_print_columns(out, rows, KEYS);
}

static void histories_print(FILE *out, const struct report *report)
{
    static const char *const headings[] = { "MOST HISTORY", "VERSIONS", "HISTORY" };
    const Holdfastpb__UsageResponse *r = report->response;
    size_t count = min_u64(r->n_histories, HISTORIES_SHOWN);
    if (count == 0)
        return;
    struct ctl_rows rows = ctl_rows_make(headings, 3, count);
    for (size_t i = 0; i < count; i++) {
        name_set(&rows, i, 0, report->prefix, r->histories[i]);
        ctl_rows_set(&rows, i, 1, "%" PRIu64, r->histories[i]->history_records);
        ctl_rows_set(&rows, i, 2, "%s", size_text(r->histories[i]->history_bytes).text);
    }
    fputc('\n', out);
    ctl_rows_print_columns(out, rows, 1);
}

static void text_print(FILE *out, const struct report *report)
{
    const Holdfastpb__UsageResponse *r = report->response;
    children_print(out, report);
    histories_print(out, report);
    fprintf(out, "\nUncompressed, %s %s. The whole store uses %s",
            report->prefix.size > 0 ? "this prefix takes"
                                    : "as in a snapshot or in etcd, the data takes",
            size_text(bytes_of(r->total)).text, size_text(r->store_bytes).text);
    if (r->quota_bytes > 0)
        fprintf(out, " of its quota of %s", size_text(r->quota_bytes).text);
    fputs(".\n", out);
}

/* ---- JSON ---- */

static void json_figures(struct output *o, const Holdfastpb__Usage *u)
{
    output_uint(o, "keys", u->keys);
    output_uint(o, "live_bytes", u->live_bytes);
    output_uint(o, "history_versions", u->history_records);
    output_uint(o, "history_bytes", u->history_bytes);
}

static bool json_list(struct output *o, const char *name, struct slice prefix,
                      Holdfastpb__Usage *const *list, size_t count)
{
    struct buffer key = buffer_growable(BUFFER_UNCAPPED); /* an argument and a short name */
    output_list(o, name);
    for (size_t i = 0; i < count; i++) {
        buffer_truncate(&key, 0);
        if (!buffer_add(&key, prefix) || !buffer_add(&key, slice_of_pb(list[i]->name)))
            break;
        output_object(o, nullptr);
        output_bytes(o, "prefix", buffer_slice(&key));
        json_figures(o, list[i]);
        output_close(o);
    }
    output_close(o);
    bool is_complete = !key.has_overflowed;
    buffer_done(&key);
    return is_complete;
}

static bool json_print(struct output *o, const struct report *report)
{
    const Holdfastpb__UsageResponse *r = report->response;
    json_figures(o, r->total);
    output_uint(o, "uncompressed_bytes", bytes_of(r->total));
    output_uint(o, "store_bytes", r->store_bytes);
    output_uint(o, "quota_bytes", r->quota_bytes);
    output_uint(o, "child_count", r->child_count);
    return json_list(o, "children", report->prefix, r->children, report->child_count) &&
           json_list(o, "descendants", report->prefix, r->descendants, r->n_descendants) &&
           json_list(o, "most_history", report->prefix, r->histories, r->n_histories);
}

/* ---- the command ---- */

static const Holdfastpb__UsageResponse *usage_ask(struct ctl *ctl, struct slice prefix,
                                                  struct arena *arena, struct ctl_error *ret_error)
{
    Holdfastpb__UsageRequest request = HOLDFASTPB__USAGE_REQUEST__INIT;
    struct client *client = nullptr;
    struct client_error why;
    request.prefix = pb_of_slice(prefix);
    if (!ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &client, ret_error))
        return nullptr;
    const Holdfastpb__UsageResponse *r =
        client_ask(client, &usage_method, &request.base, arena, &why);
    client_close(client);
    if (r && r->total)
        return r;
    if (r || why.code == GRPC_UNIMPLEMENTED) {
        ctl_fail(ret_error, CTL_EXIT_ERROR, "this server cannot measure its usage: upgrade it");
        return nullptr;
    }
    ctl_error_of_call(&why, ret_error);
    if (why.code == GRPC_PERMISSION_DENIED)
        error_append(&ret_error->cause, ": `du` names keys, so it needs the root role");
    return nullptr;
}

static enum ctl_exit du_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    int64_t limit = ctl_flag_int(&ctl->args, &limit_flag);
    if (limit < 1 || limit > (int64_t)CHILDREN_MAX)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "--limit must be between 1 and %zu",
                                 CHILDREN_MAX);
    if (ctl->args.argument_count > 1)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "du takes at most one prefix");
    if (!ctl_flag_is_given(&ctl->args, &ctl_command_timeout_flag))
        ctl_flag_override(&ctl->args, &ctl_command_timeout_flag)->ms = TIMEOUT_MS;
    struct output o = output_begin(ctl);
    struct report report = {
        .prefix = slice_of_text(ctl->args.argument_count > 0 ? ctl_argument(ctl, 0) : ""),
    };
    report.response = usage_ask(ctl, report.prefix, &arena, &error);
    if (!report.response)
        return output_end(&o, &error);
    report.child_count = min_u64(report.response->n_children, (uint64_t)limit);
    if (!o.is_json)
        text_print(ctl->out, &report);
    bool ok = json_print(&o, &report) || ctl_fail(&error, CTL_EXIT_ERROR, "out of memory");
    return output_end(&o, ok ? nullptr : &error);
}

const struct ctl_command ctl_du_command = {
    .name = "du",
    .arguments = "[prefix]",
    .summary = "Shows which prefixes and keys take up the space",
    .details =
        "Lists the children of the prefix, largest first, and under each whatever holds 5% of the\n"
        "total. A child ends at the next '/' or ':'. HISTORY is what a compaction would remove.\n"
        "Sizes are those of keys and uncompressed values. Requires the root role, but no leader.",
    .examples = "holdfastctl du\n"
                "holdfastctl du /registry/ --limit 50",
    .has_json = true,
    .run = du_run,
    .flags = CTL_COMMAND_FLAGS(&limit_flag),
};
