#include "server/node/flow/flush_capacity.h"

#include <stdbool.h>

uint32_t flush_capacity_most(uint32_t held, uint32_t progress)
{
    enum {
        FREE = 450,
        PACED = 400,
        ALL = 1000
    }; /* permille of what the flush does not hold; the
        * rest is spare */
    bool holds_most = held > FLUSH_CAPACITY_WHOLE - FLUSH_CAPACITY_LEAST;
    uint64_t left = holds_most ? FLUSH_CAPACITY_LEAST : FLUSH_CAPACITY_WHOLE - held;
    uint64_t most = left * (FREE + (uint64_t)progress * PACED / ALL) / ALL;
    return most < UINT32_MAX ? (uint32_t)most : UINT32_MAX;
}

uint64_t flush_capacity_entries(uint32_t most, uint32_t fill, uint64_t applied, uint64_t came)
{
    if (fill == 0 || applied == 0)
        return UINT64_MAX;
    uint64_t expected = came * fill / applied;
    return expected < most ? (most - expected) * applied / fill : 0;
}
