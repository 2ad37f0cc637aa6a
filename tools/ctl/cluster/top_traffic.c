/* The part of `top` that shows who is busy. */
#include "base/escape.h"
#include "base/number.h"
#include "tools/ctl/cli/rows.h"
#include "tools/ctl/cluster/top.h"

constexpr size_t FLOWS_SHOWN = 6;

enum : size_t { NAME, FIRST_COUNT, COLUMNS = FIRST_COUNT + (size_t)FLOW_COUNTS };

typedef void flow_describe_fn(struct buffer *text, const struct flow *flow);

static void describe_prefix(struct buffer *text, const struct flow *flow)
{
    escape_terminal(text, flow->prefix.size > 0 ? flow->prefix : slice_of_text("(others)"));
}

/* Whether no other flow exceeds it in some count. Such a flow is shown even if its load is low. */
static bool is_leading(const struct health_flows *flows, const struct flow *flow)
{
    for (size_t count = 0; count < FLOW_COUNTS; count++) {
        const struct flow *first = flows->items;
        for (const struct flow *f = first; f < flows->items + flows->count; f++)
            first = f->counts[count] > first->counts[count] ? f : first;
        if (first == flow)
            return true;
    }
    return false;
}

static void flows_show(FILE *out, const char *title, const struct health_flows *flows,
                       flow_describe_fn *describe)
{
    const char *headings[COLUMNS] = { title, "REQUESTS", "WRITTEN", "SENT", "WATCHES", "SLOW" };
    const struct flow *shown[FLOWS_SHOWN + FLOW_COUNTS];
    size_t count = 0;
    for (size_t i = 0; i < flows->count; i++)
        if (i < FLOWS_SHOWN || is_leading(flows, &flows->items[i]))
            shown[count++] = &flows->items[i];
    struct ctl_rows rows = ctl_rows_make(headings, COLUMNS, count);
    for (size_t row = 0; row < count; row++) {
        char name[ESCAPE_TEXT_BYTES], size[NUMBER_SIZE_TEXT_BYTES];
        struct buffer text = buffer_text(name, sizeof name);
        describe(&text, shown[row]);
        ctl_rows_set(&rows, row, NAME, "%s", name);
        for (size_t i = 0; i < FLOW_COUNTS; i++) {
            number_format_size(size, (uint64_t)shown[row]->counts[i]);
            if (i == FLOW_WRITTEN_BYTES || i == FLOW_SENT_BYTES)
                ctl_rows_set(&rows, row, FIRST_COUNT + i, "%s", size);
            else
                ctl_rows_set(&rows, row, FIRST_COUNT + i, "%.0f", shown[row]->counts[i]);
        }
    }
    fputc('\n', out);
    ctl_rows_print_columns(out, rows, FIRST_COUNT);
}

void top_show_traffic(FILE *out, const struct health *h)
{
    if (h->is_restricted)
        fputs("\nOnly root can see which clients and prefixes are busy.\n", out);
    if (!h->has_traffic)
        return;
    flows_show(out, "CLIENT (1 MIN)", &h->clients, flow_describe_client);
    flows_show(out, "PREFIX (1 MIN)", &h->prefixes, describe_prefix);
}

/* ---- JSON ---- */

static void json_counts(struct output *o, const struct flow *flow)
{
    static const char *const names[FLOW_COUNTS] = { "requests", "written_bytes", "sent_bytes",
                                                    "watches", "slow_requests" };
    for (size_t i = 0; i < FLOW_COUNTS; i++)
        output_uint(o, names[i], (uint64_t)flow->counts[i]);
}

void top_show_traffic_json(struct output *o, const struct health *h)
{
    if (!h->has_traffic)
        return;
    output_list(o, "clients");
    for (const struct flow *f = h->clients.items; f < h->clients.items + h->clients.count; f++) {
        output_object(o, nullptr);
        output_text(o, "user", TERMINAL_BYTES(f->user));
        output_text(o, "address", TERMINAL_BYTES(f->address));
        json_counts(o, f);
        output_close(o);
    }
    output_close(o);
    output_list(o, "prefixes");
    for (const struct flow *f = h->prefixes.items; f < h->prefixes.items + h->prefixes.count; f++) {
        output_object(o, nullptr);
        output_bytes(o, "prefix", f->prefix);
        json_counts(o, f);
        output_close(o);
    }
    output_close(o);
}
