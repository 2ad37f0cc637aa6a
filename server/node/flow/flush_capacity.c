#include "server/node/flow/flush_capacity.h"

#include "base/number.h"

enum {
    ALL = 1000,
    SCALE = 1000 * 1000,
    /* About what saturating writers settle at. If a smaller flush left them more, large and small
     * flushes would alternate. */
    HELD_MIN = 1300,
    HEAD_START_MAX = 530,
    HEAD_START_MIN = 4,
    /* The filter's time constant is a quarter of a cycle. Its input leads by as much as its output
     * lags, so that an even progress gives an even rate from the start. */
    CYCLE_SHARE = 4,
    INPUT_FIRST = 190,
    INPUT_LAST = 950,
};

void flush_capacity_begin(struct flush_capacity *c, uint32_t held, uint64_t now_us)
{
    c->previous_us = c->updated_us - c->began_us;
    c->is_binding &= now_us - c->updated_us < c->previous_us;
    c->began_us = c->updated_us = now_us;
    c->free = FLUSH_CAPACITY_TOTAL -
              (uint32_t)min_u64(max_u64(held, HELD_MIN), FLUSH_CAPACITY_TOTAL - FLUSH_CAPACITY_MIN);
    c->head_start = c->is_binding ? HEAD_START_MIN : HEAD_START_MAX;
    c->allowed = (uint64_t)c->head_start * SCALE;
}

void flush_capacity_update(struct flush_capacity *c, uint32_t progress, uint32_t fill,
                           uint64_t now_us)
{
    uint64_t first = c->head_start + INPUT_FIRST * (INPUT_LAST - c->head_start) / INPUT_LAST;
    uint64_t input = first * SCALE + (INPUT_LAST - first) * SCALE * progress / ALL;
    uint64_t constant_us = max_u64(c->previous_us, now_us - c->began_us) / CYCLE_SHARE + 1;
    uint64_t step_us = min_u64(now_us - c->updated_us, UINT32_MAX);
    if (input > c->allowed)
        c->allowed += (input - c->allowed) * step_us / (constant_us + step_us);
    c->updated_us = now_us;
    c->is_binding = 4ull * fill >= 3ull * flush_capacity_limit(c);
}

uint32_t flush_capacity_limit(const struct flush_capacity *c)
{
    return (uint32_t)(c->allowed * c->free / SCALE / ALL);
}

uint64_t flush_capacity_entries(uint32_t limit, uint32_t fill, uint64_t applied, uint64_t accepted)
{
    if (fill == 0 || applied == 0)
        return UINT64_MAX;
    uint64_t expected = accepted * fill / applied;
    return expected < limit ? (limit - expected) * applied / fill : 0;
}
