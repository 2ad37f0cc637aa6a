#include "server/monitor/quotas.h"

#include <inttypes.h>

#include "proto/pb_value.h"
#include "server/monitor/metrics_internal.h"
#include "state/keyspace/growth.h"

constexpr size_t FULL_QUOTAS_MAX = 16; /* that a report names */

enum series { BYTES, BYTES_MAX, KEYS, KEYS_MAX, FULL, SERIES_COUNT };

static const struct {
    const char *name;
    const char *help;
} series[SERIES_COUNT] = {
    [BYTES] = { "holdfast_quota_used_bytes",
                "Uncompressed bytes of the live keys and values under a prefix that has a quota." },
    [BYTES_MAX] = { "holdfast_quota_limit_bytes", "The quota's limit on those bytes, if any." },
    [KEYS] = { "holdfast_quota_used_keys", "Number of keys under a prefix that has a quota." },
    [KEYS_MAX] = { "holdfast_quota_limit_keys", "The quota's limit on those keys, if any." },
    [FULL] = { "holdfast_quota_full", "Whether the prefix has reached its quota (1 or 0)." },
};

/* Returns false if there is no value. */
static bool value_of(const struct quota *q, enum series which, uint64_t *ret_value)
{
    const uint64_t values[SERIES_COUNT] = { [BYTES] = (uint64_t)q->meter.usage.bytes,
                                            [BYTES_MAX] = q->bytes_max,
                                            [KEYS] = (uint64_t)q->meter.usage.keys,
                                            [KEYS_MAX] = q->keys_max,
                                            [FULL] = q->verdict.refuses_keys };
    *ret_value = values[which];
    if (which == BYTES || which == KEYS)
        return q->meter.state == QUOTA_MEASURED;
    return which == FULL || *ret_value != 0;
}

/* A label must be UTF-8, and two prefixes must not share one, so it is percent-encoded. */
static void label_write(FILE *out, struct slice prefix)
{
    for (const uint8_t *at = prefix.data; at < prefix.data + prefix.size; at++) {
        if (*at < ' ' || *at > '~' || strchr("%\"\\", *at))
            fprintf(out, "%%%02X", *at);
        else
            fputc(*at, out);
    }
}

void quotas_write_metrics(const struct node *node, FILE *out)
{
    const struct quotas *quotas = keyspace_quotas(node_keyspace(node));
    for (enum series which = 0; which < SERIES_COUNT; which++) {
        metrics_write_help(out, series[which].name, "gauge", series[which].help);
        for (const struct quota *q = quotas->items; q < quotas->items + quotas->count; q++) {
            uint64_t value;
            if (q->kind != QUOTA_LIMIT || !value_of(q, which, &value))
                continue;
            fprintf(out, "%s{prefix=\"", series[which].name);
            label_write(out, quota_prefix(q));
            fprintf(out, "\"} %" PRIu64 "\n", value);
        }
    }
}

static bool prefix_copy(struct arena *a, struct slice prefix, ProtobufCBinaryData *ret_copy)
{
    if (!arena_copy(a, prefix, &prefix))
        return false;
    *ret_copy = pb_of_slice(prefix);
    return true;
}

bool quotas_fill(const struct node *node, struct arena *a, Holdfastpb__MemberStatsResponse *to)
{
    const struct keyspace *ks = node_keyspace(node);
    struct quotas *quotas = keyspace_quotas(ks);
    to->is_nospace_scoped = machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_FULL) &&
                            !machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_NOSPACE);
    to->nospace_prefixes = arena_alloc(a, QUOTA_SCOPES_MAX * sizeof *to->nospace_prefixes);
    to->full_quotas = arena_alloc(a, FULL_QUOTAS_MAX * sizeof *to->full_quotas);
    struct slice growing = growth_summarise(keyspace_growth(ks), quotas).prefix;
    bool ok =
        to->nospace_prefixes && to->full_quotas && prefix_copy(a, growing, &to->growing_prefix);
    for (const struct quota *q = quotas->items; q < quotas->items + quotas->count && ok; q++) {
        if (q->kind == QUOTA_SCOPE && to->is_nospace_scoped)
            ok = prefix_copy(a, quota_prefix(q), &to->nospace_prefixes[to->n_nospace_prefixes++]);
        if (q->kind == QUOTA_LIMIT && q->verdict.refuses_keys &&
            to->n_full_quotas < FULL_QUOTAS_MAX)
            ok = prefix_copy(a, quota_prefix(q), &to->full_quotas[to->n_full_quotas++]);
    }
    return ok;
}
