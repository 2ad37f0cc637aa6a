#include "server/health/flows.h"

#include "base/escape.h"
#include "base/number.h"
#include "base/prefix.h"
#include "base/sort.h"
#include "proto/pb_value.h"

/* Rewrites an array in place: each flow that is kept has consumed at least one. */
struct summary {
    struct flow *flows;
    size_t count;
    size_t next;
    size_t kept;
    struct flow total;
};

static void flow_add(struct flow *to, const struct flow *from)
{
    for (size_t i = 0; i < FLOW_COUNTS; i++)
        to->counts[i] += from->counts[i];
}

static int compare_clients(const void *a, const void *b, void *)
{
    const struct flow *x = a, *y = b;
    int order = slice_compare(x->address, y->address);
    return order != 0 ? order : slice_compare(x->user, y->user);
}

static int compare_prefixes(const void *a, const void *b, void *)
{
    return slice_compare(((const struct flow *)a)->prefix, ((const struct flow *)b)->prefix);
}

static int compare_loads(const void *a, const void *b, void *)
{
    const struct flow *x = a, *y = b;
    return NUMBER_ORDER(flow_load(y->counts), flow_load(x->counts));
}

static struct summary summary_begin(struct flow *flows, size_t count, sort_compare_fn *compare)
{
    struct summary s = { .flows = flows, .count = count };
    sort_stable(flows, count, sizeof *flows, compare, nullptr);
    for (size_t i = 0; i < count; i++)
        flow_add(&s.total, &flows[i]);
    return s;
}

/* Keeps the flow if it is heavy, or else adds it to `rest`. */
static void summary_offer(struct summary *s, const struct flow *flow, struct flow *rest)
{
    bool is_heavy = false;
    for (size_t i = 0; i < FLOW_COUNTS; i++)
        is_heavy |=
            flow->counts[i] > 0 && flow->counts[i] * 100 >= s->total.counts[i] * FLOW_PERCENT_MIN;
    if (is_heavy && s->kept < FLOWS_MAX - 1)
        s->flows[s->kept++] = *flow;
    else
        flow_add(rest, flow);
}

static size_t summary_end(struct summary *s, const struct flow *rest)
{
    if (flow_load(rest->counts) > 0)
        s->flows[s->kept++] = *rest;
    sort_stable(s->flows, s->kept, sizeof *s->flows, compare_loads, nullptr);
    return s->kept;
}

size_t flows_by_client(struct flow *flows, size_t count)
{
    struct summary s = summary_begin(flows, count, compare_clients);
    struct flow others = {};
    while (s.next < count) {
        struct flow client = { .user = flows[s.next].user, .address = flows[s.next].address };
        while (s.next < count && compare_clients(&client, &flows[s.next], nullptr) == 0)
            flow_add(&client, &flows[s.next++]);
        if (client.address.size == 0)
            flow_add(&others, &client);
        else
            summary_offer(&s, &client, &others);
    }
    return summary_end(&s, &others);
}

/* Consumes the flows of one child of the parent. The key "a/1" does not contain "a/10". */
static void roll_up(struct summary *s, struct flow *parent)
{
    size_t parent_bytes = parent->prefix.size;
    struct flow child = { .prefix = prefix_child(s->flows[s->next].prefix, parent_bytes) };
    if (child.prefix.size == parent_bytes) {
        flow_add(parent, &s->flows[s->next++]);
        return;
    }
    while (s->next < s->count && slice_has_prefix(s->flows[s->next].prefix, child.prefix) &&
           prefix_child(s->flows[s->next].prefix, parent_bytes).size == child.prefix.size)
        roll_up(s, &child);
    summary_offer(s, &child, parent);
}

size_t flows_by_prefix(struct flow *flows, size_t count)
{
    struct summary s = summary_begin(flows, count, compare_prefixes);
    struct flow root = {};
    while (s.next < count)
        roll_up(&s, &root);
    return summary_end(&s, &root);
}

double flows_total(const struct flow *flows, size_t count, enum flow_count of, struct slice prefix)
{
    double total = 0;
    for (size_t i = 0; i < count; i++)
        if (slice_has_prefix(flows[i].prefix, prefix))
            total += flows[i].counts[of];
    return total;
}

void flow_describe_client(struct buffer *text, const struct flow *flow)
{
    escape_terminal(text, flow->user);
    buffer_add_text(text, flow->user.size > 0 ? " at " : "");
    escape_terminal(text, flow->address.size > 0 ? flow->address : slice_of_text("(others)"));
}

/* ---- messages ---- */

struct flow flow_decode(const Holdfastpb__Flow *m)
{
    return (struct flow){
        .user = slice_of(m->user.data, min_u64(m->user.len, FLOW_USER_BYTES_MAX)),
        .address = slice_of_text(m->address),
        .prefix = slice_of(m->prefix.data, min_u64(m->prefix.len, FLOW_PREFIX_BYTES_MAX)),
        .counts = { (double)m->requests, (double)m->written_bytes, (double)m->sent_bytes,
                    (double)m->watches, (double)m->slow_requests },
    };
}

static Holdfastpb__Flow **list_encode(const struct flow *flows, size_t count, struct arena *arena)
{
    Holdfastpb__Flow **list = arena_alloc(arena, (count + 1) * sizeof *list);
    for (size_t i = 0; list && i < count; i++) {
        const struct flow *f = &flows[i];
        Holdfastpb__Flow *m = list[i] = arena_alloc(arena, sizeof *m);
        char *address = arena_alloc(arena, f->address.size + 1);
        if (!m || !address)
            return nullptr;
        slice_copy_text(address, f->address);
        holdfastpb__flow__init(m);
        m->user = pb_of_slice(f->user);
        m->address = address;
        m->prefix = pb_of_slice(f->prefix);
        m->requests = (uint64_t)(f->counts[FLOW_REQUESTS] + 0.5);
        m->written_bytes = (uint64_t)(f->counts[FLOW_WRITTEN_BYTES] + 0.5);
        m->sent_bytes = (uint64_t)(f->counts[FLOW_SENT_BYTES] + 0.5);
        m->watches = (uint64_t)(f->counts[FLOW_WATCHES] + 0.5);
        m->slow_requests = (uint64_t)(f->counts[FLOW_SLOW_REQUESTS] + 0.5);
    }
    return list;
}

Holdfastpb__Traffic *flows_encode(const struct flow *clients, size_t client_count,
                                  const struct flow *prefixes, size_t prefix_count,
                                  struct arena *arena)
{
    Holdfastpb__Traffic *traffic = arena_alloc(arena, sizeof *traffic);
    if (!traffic)
        return nullptr;
    holdfastpb__traffic__init(traffic);
    traffic->clients = list_encode(clients, client_count, arena);
    traffic->n_clients = client_count;
    traffic->prefixes = list_encode(prefixes, prefix_count, arena);
    traffic->n_prefixes = prefix_count;
    return traffic->clients && traffic->prefixes ? traffic : nullptr;
}
