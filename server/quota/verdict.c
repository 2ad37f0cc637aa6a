#include "server/quota/verdict.h"

#include "base/number.h"

constexpr uint64_t LIMIT_MARGIN_BYTES_MIN = 64 << 10;

static uint32_t cleanup_rate(uint64_t margin_bytes, enum verdict_fill fill)
{
    static const uint64_t seconds_per_margin[] = { [VERDICT_BELOW_LIMIT] = 1,
                                                   [VERDICT_IN_MARGIN] = 60,
                                                   [VERDICT_PAST_HALF_MARGIN] = 24 * 3600 };
    return (uint32_t)min_u64(max_u64(margin_bytes / seconds_per_margin[fill], 1), UINT32_MAX);
}

static bool is_reached(int64_t usage, uint64_t limit)
{
    return limit != 0 && usage > 0 && (uint64_t)usage >= limit;
}

struct quota_verdict verdict_on_limit(struct quota *q)
{
    struct quota_meter *m = &q->meter;
    bool is_measured = m->state == QUOTA_MEASURED;
    if (!is_measured && q->verdict.refuses_keys) /* a partial count only proves that it is full */
        return q->verdict;
    if (!is_reached(m->usage.bytes, q->bytes_max)) {
        m->low_bytes = 0;
        return (struct quota_verdict){ .refuses_keys = is_reached(m->usage.keys, q->keys_max) };
    }
    /* A quota may be set far below the usage, so the margin begins at the lowest usage so far. */
    if (is_measured && (m->low_bytes == 0 || m->usage.bytes < m->low_bytes))
        m->low_bytes = m->usage.bytes;
    uint64_t margin = max_u64(verdict_margin_bytes(q->bytes_max), LIMIT_MARGIN_BYTES_MIN);
    bool is_half_used = is_measured && is_reached(m->usage.bytes - m->low_bytes, margin / 2);
    enum verdict_fill fill = is_half_used ? VERDICT_PAST_HALF_MARGIN : VERDICT_IN_MARGIN;
    return (struct quota_verdict){ true, cleanup_rate(margin, fill) };
}

struct quota_verdict verdict_on_scope(uint64_t quota_bytes, enum verdict_fill fill)
{
    return (struct quota_verdict){ true, cleanup_rate(verdict_margin_bytes(quota_bytes), fill) };
}
