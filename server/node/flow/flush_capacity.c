#include "server/node/flow/flush_capacity.h"

#include <stdbool.h>

uint32_t flush_capacity_limit(uint32_t held, uint32_t progress)
{
    enum {
        FREE = 450,
        PACED = 400,
        ALL = 1000
    }; /* permille of the memory not held by the flush; the rest is headroom */
    bool holds_most = held > FLUSH_CAPACITY_TOTAL - FLUSH_CAPACITY_MIN;
    uint64_t left = holds_most ? FLUSH_CAPACITY_MIN : FLUSH_CAPACITY_TOTAL - held;
    uint64_t limit = left * (FREE + (uint64_t)progress * PACED / ALL) / ALL;
    return limit < UINT32_MAX ? (uint32_t)limit : UINT32_MAX;
}

uint64_t flush_capacity_entries(uint32_t limit, uint32_t fill, uint64_t applied, uint64_t accepted)
{
    if (fill == 0 || applied == 0)
        return UINT64_MAX;
    uint64_t expected = accepted * fill / applied;
    return expected < limit ? (limit - expected) * applied / fill : 0;
}
