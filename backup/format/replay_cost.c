#include "backup/format/replay_cost.h"

#include "base/number.h"

/* CPU time on one core of a small cloud machine. Only the proportions matter much. */
constexpr uint64_t ENCRYPTED_SEGMENT_US = 700;
constexpr uint64_t PLAIN_SEGMENT_US = 50;
constexpr uint64_t ENTRY_US = 10;
constexpr uint64_t BYTES_PER_US = 40; /* into the store, from the log or a base backup */

constexpr uint64_t DAY_S = 24 * 3600;

/* A leader ships a segment a second at most, unless they are large, and logs an entry for each. The
 * estimate therefore needs nothing that only an earlier leader knew. */
static uint64_t replay_us(const struct replay_work *w)
{
    uint64_t segments = min_u64(w->entries / 2, w->age_ms / 1000);
    return segments * (w->is_encrypted ? ENCRYPTED_SEGMENT_US : PLAIN_SEGMENT_US) +
           w->entries * ENTRY_US + w->log.raw / BYTES_PER_US;
}

static bool is_within_budget(const struct replay_work *w, uint64_t interval_ms)
{
    uint64_t allowance = REPLAY_COST_BYTES_PER_DAY / DAY_S * (w->age_ms / 1000);
    return w->age_ms >= interval_ms / REPLAY_COST_BASES_MAX &&
           w->base.stored <= w->log.stored + allowance;
}

bool replay_cost_needs_base(const struct replay_work *work, uint64_t interval_ms)
{
    uint64_t load_us = work->base.raw / BYTES_PER_US;
    return replay_us(work) > max_u64(load_us, 1000 * REPLAY_COST_MS_MIN) &&
           is_within_budget(work, interval_ms);
}
