/* The store's quota: how full it is, when it will be full, and who is filling it. */
#include <inttypes.h>

#include "base/escape.h"
#include "base/number.h"
#include "base/prefix.h"
#include "proto/pb_value.h"
#include "server/health/internal.h"

constexpr uint64_t QUOTA_WARNING_PERCENT = 80; /* as for the alert */
constexpr uint64_t MINUTE_S = 60;
constexpr uint64_t HOUR_S = 60 * MINUTE_S;
constexpr uint64_t FORECAST_WARNING_S = 30 * MINUTE_S;
constexpr uint64_t FORECAST_S_MAX = 24 * HOUR_S;
constexpr uint64_t GROWTH_SPAN_MS_MIN = 5'000;
constexpr uint64_t GROWTH_SPAN_MS_MAX = 60'000;

static const char FIX_FILLING[] =
    "Stop the writer, delete keys and compact, or raise --quota-backend-bytes. `holdfastctl du` "
    "shows where the space goes (runbook: HoldfastStoreFillsUp).";

static uint64_t used_bytes_of(const Holdfastpb__MemberStatsResponse *report)
{
    return health_statistic(report, "etcd_mvcc_db_total_size_in_use_in_bytes");
}

static uint64_t quota_bytes_of(const Holdfastpb__MemberStatsResponse *report)
{
    return health_statistic(report, "etcd_server_quota_backend_bytes");
}

/* ---- the culprit ---- */

static const struct flow *top_writer(const struct health_flows *clients)
{
    const struct flow *top = nullptr;
    for (const struct flow *f = clients->items; f < clients->items + clients->count; f++)
        if (f->counts[FLOW_WRITTEN_BYTES] > (top ? top->counts[FLOW_WRITTEN_BYTES] : 0))
            top = f;
    return top;
}

static double written_under(const struct health *h, struct slice prefix)
{
    return flows_total(h->prefixes.items, h->prefixes.count, FLOW_WRITTEN_BYTES, prefix);
}

/* Clients and prefixes are summarized separately. The top writer is behind some writes if they are
 * the majority, or if all other clients together have written less, give or take the rounding. */
static bool is_top_writers(const struct health *h, double written_bytes)
{
    const struct flow *writer = top_writer(&h->clients);
    double all = written_under(h, (struct slice){});
    return writer && (written_bytes > all / 2 ||
                      written_bytes > all - writer->counts[FLOW_WRITTEN_BYTES] + all / 50);
}

static struct slice most_written(const struct health_flows *prefixes)
{
    struct weighted_key keys[FLOWS_MAX] = {};
    for (size_t i = 0; i < prefixes->count; i++)
        keys[i] = (struct weighted_key){ prefixes->items[i].prefix,
                                         (uint64_t)prefixes->items[i].counts[FLOW_WRITTEN_BYTES] };
    return prefix_dominant(keys, prefixes->count, true);
}

/* Once a runaway has stopped, the top writer is an innocent one, so it is named only if it may be
 * to blame. */
static void writer_describe(struct buffer *text, const struct health *h, bool may_be_to_blame)
{
    const struct flow *writer = top_writer(&h->clients);
    char size[NUMBER_SIZE_TEXT_BYTES];
    if (!h->has_traffic)
        return;
    if (!writer) {
        buffer_add_text(text, " Nothing was written in the last minute.");
    } else if (!may_be_to_blame) {
        buffer_add_text(text, " Most writes of the last minute went elsewhere.");
    } else if (writer->address.size == 0) {
        buffer_add_text(text, " No single writer stands out.");
    } else {
        number_format_size(size, (uint64_t)writer->counts[FLOW_WRITTEN_BYTES]);
        buffer_add_text(text, " Top writer: ");
        flow_describe_client(text, writer);
        buffer_add_format(text, ", with %s in the last minute.", size);
    }
}

/* Gives the last finding a detail. Returns false if it is complete, since there are no names. */
static bool detail_begin(struct health *h, char detail[static HEALTH_DETAIL_BYTES],
                         struct buffer *ret_text)
{
    *ret_text = buffer_text(detail, HEALTH_DETAIL_BYTES);
    h->findings[h->finding_count - 1].detail = detail;
    if (h->is_restricted)
        buffer_add_text(ret_text, "Only root can see the prefix and the writer.");
    return !h->is_restricted;
}

/* A member that has restarted knows less of the growth than the others. */
static struct slice growing_prefix(const struct health *h)
{
    struct slice prefix = {};
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        if (m->report && m->report->growing_prefix.len > 0 && (prefix.size == 0 || m == h->leader))
            prefix = slice_of_pb(m->report->growing_prefix);
    return prefix;
}

/* The growth is sampled over up to half of the quota, so a new runaway shows in the traffic first.
 */
static void growth_note(struct health *h, bool is_filling)
{
    struct slice prefix = growing_prefix(h), busy = most_written(&h->prefixes);
    bool is_written = prefix.size > 0 && is_top_writers(h, written_under(h, prefix));
    bool names_busy = (is_filling || prefix.size == 0) && !is_written && busy.size > 0;
    struct buffer text;
    if (!detail_begin(h, h->growth_detail, &text))
        return;
    if (prefix.size > 0)
        buffer_add_format(&text, "Most of the growth is under \"%s\".", TERMINAL_BYTES(prefix));
    else if (!names_busy)
        buffer_add_text(&text, "No prefix stands out.");
    if (names_busy)
        buffer_add_format(&text, "%sMost writes of the last minute went to \"%s\".",
                          prefix.size > 0 ? " " : "", TERMINAL_BYTES(busy));
    writer_describe(&text, h, is_written || is_filling || prefix.size == 0);
}

static void scopes_note(struct health *h, const Holdfastpb__MemberStatsResponse *report)
{
    struct buffer text;
    double written = 0;
    if (!detail_begin(h, h->nospace_detail, &text))
        return;
    buffer_add_text(&text, "Other writes continue.");
    for (size_t i = 0; i < report->n_nospace_prefixes; i++) {
        struct slice scope = slice_of_pb(report->nospace_prefixes[i]);
        buffer_add_format(&text, "%s \"%s\"%s", i == 0 ? " The alarm applies to" : "",
                          TERMINAL_BYTES(scope), i + 1 < report->n_nospace_prefixes ? "," : ".");
        written += written_under(h, scope);
    }
    writer_describe(&text, h, is_top_writers(h, written));
}

void health_check_nospace(const struct check *c)
{
    struct health *h = c->health;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        if (m->report && m->report->is_nospace_scoped) {
            health_note(c, HEALTH_FAILED,
                        "Stop the writer, delete its keys and compact (runbook: HoldfastNoSpace).",
                        "NOSPACE: the cluster rejects puts under the prefix that filled it");
            scopes_note(h, m->report);
            return;
        }
        if (health_is_set(m, "holdfast_alarm_nospace")) {
            health_note(c, HEALTH_FAILED,
                        "Delete keys and compact, or add capacity (runbook: HoldfastNoSpace).",
                        "NOSPACE: the cluster rejects puts");
            return;
        }
    }
}

/* ---- the forecast ---- */

struct forecast {
    uint64_t bytes_per_s;
    uint64_t left_s; /* UINT64_MAX: it is not filling */
};

/* Extrapolates the last minute. A store that is compacted periodically grows most of the time, so
 * it is filling only once it exceeds its recent peak. */
static struct forecast forecast_of(const Holdfastpb__MemberStatsResponse *r)
{
    const struct forecast none = { .left_s = UINT64_MAX };
    uint64_t used_bytes = used_bytes_of(r), quota_bytes = quota_bytes_of(r), peak_bytes = 0;
    const Holdfastpb__Sample *from = nullptr;
    for (size_t i = 0; i < r->n_samples; i++) {
        const Holdfastpb__Sample *s = r->samples[i];
        uint64_t age_ms = r->unix_ms - s->unix_ms;
        if (age_ms < GROWTH_SPAN_MS_MIN || age_ms > HEALTH_HISTORY_MS)
            continue;
        peak_bytes = max_u64(peak_bytes, s->store_bytes);
        /* Growth that began within the minute is measured from its beginning. */
        if (age_ms <= GROWTH_SPAN_MS_MAX && (!from || s->store_bytes <= from->store_bytes))
            from = s;
    }
    if (!from || used_bytes <= peak_bytes || used_bytes >= quota_bytes)
        return none;
    uint64_t rate = (used_bytes - from->store_bytes) * 1000 / (r->unix_ms - from->unix_ms);
    return rate > 0 ? (struct forecast){ rate, (quota_bytes - used_bytes) / rate } : none;
}

static void forecast_describe(struct buffer *text, struct forecast f)
{
    char rate[NUMBER_SIZE_TEXT_BYTES];
    number_format_size(rate, f.bytes_per_s);
    buffer_add_format(text, "the store is growing by %s/s, and will be full in about ", rate);
    if (f.left_s < 2 * MINUTE_S)
        buffer_add_format(text, "%" PRIu64 " s", max_u64(f.left_s, 1));
    else if (f.left_s < 2 * HOUR_S)
        buffer_add_format(text, "%" PRIu64 " min", f.left_s / MINUTE_S);
    else
        buffer_add_format(text, "%" PRIu64 " h", f.left_s / HOUR_S);
}

/* ---- the check ---- */

void health_check_quota(const struct check *c)
{
    struct health *h = c->health;
    struct forecast soonest = { .left_s = UINT64_MAX };
    uint64_t worst_percent = 0;
    bool has_quota = false;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        uint64_t quota_bytes = quota_bytes_of(m->report);
        if (quota_bytes == 0)
            continue;
        uint64_t percent = used_bytes_of(m->report) * 100 / quota_bytes;
        char size[NUMBER_SIZE_TEXT_BYTES];
        number_format_size(size, quota_bytes);
        has_quota = true;
        worst_percent = max_u64(worst_percent, percent);
        /* The alarm is raised by a write that would not fit, so usage may stay below 100%. */
        bool is_full = percent >= 100 || health_is_set(m, "holdfast_alarm_nospace");
        if (percent >= QUOTA_WARNING_PERCENT)
            health_note(c, is_full ? HEALTH_FAILED : HEALTH_WARNING, FIX_FILLING,
                        "%s uses %" PRIu64 "%% of its quota of %s", m->name, percent, size);
        struct forecast forecast = forecast_of(m->report);
        if (!is_full && forecast.left_s < soonest.left_s)
            soonest = forecast;
    }
    char storage[HEALTH_TEXT_BYTES];
    struct buffer forecast = buffer_text(storage, sizeof storage);
    bool is_filling = soonest.left_s <= FORECAST_S_MAX;
    bool is_high = worst_percent >= QUOTA_WARNING_PERCENT;
    if (is_filling)
        forecast_describe(&forecast, soonest);
    if (is_filling && (is_high || soonest.left_s <= FORECAST_WARNING_S))
        health_note(c, HEALTH_WARNING, FIX_FILLING, "%s", storage);
    if (has_quota)
        health_note(c, HEALTH_OK, "", "the fullest member uses %" PRIu64 "%% of its quota%s%s",
                    worst_percent, is_filling ? "; " : "", storage);
    else
        health_note(c, HEALTH_OK, "", "no quota is set");
    if (is_high || is_filling)
        growth_note(h, is_filling);
    health_check_full_quotas(c);
}
