#include "server/node/flow/retention.h"

#include <string.h>

#include "base/assert.h"

void retention_init(struct retention *r, uint64_t entries_max, uint64_t bytes_max)
{
    ASSERT(entries_max > 0);
    ASSERT(bytes_max > 0);
    *r = (struct retention){ .entries_max = entries_max, .bytes_max = bytes_max };
}

/* Keeps the oldest mark until the next one is also past the limit; otherwise many small flushes
 * would never add up to it. Until then, merges the two adjacent flushes with the smallest total
 * size. */
static uint32_t mark_to_drop(const struct retention *r)
{
    uint32_t best = 0;
    uint64_t best_bytes = UINT64_MAX;
    if (r->bytes - r->marks[1].bytes_before > r->bytes_max)
        return 0;
    for (uint32_t i = 1; i + 1 < r->mark_count; i++) {
        uint64_t bytes = r->marks[i + 1].bytes_before - r->marks[i - 1].bytes_before;
        if (bytes < best_bytes) {
            best = i;
            best_bytes = bytes;
        }
    }
    return best;
}

void retention_on_flush(struct retention *r, uint64_t index, uint64_t bytes)
{
    if (r->mark_count == RETENTION_MARKS_MAX) {
        uint32_t i = mark_to_drop(r);
        r->mark_count--;
        memmove(&r->marks[i], &r->marks[i + 1], (r->mark_count - i) * sizeof r->marks[0]);
    }
    r->bytes += bytes;
    r->marks[r->mark_count].index = index;
    r->marks[r->mark_count].bytes_before = r->bytes;
    r->mark_count++;
}

void retention_reset(struct retention *r)
{
    r->mark_count = 0;
}

uint64_t retention_floor(const struct retention *r, uint64_t applied)
{
    uint64_t floor = applied > r->entries_max ? applied - r->entries_max + 1 : 1;
    /* Find the newest mark that has too many bytes after it. */
    for (uint32_t i = r->mark_count; i-- > 0;) {
        if (r->bytes - r->marks[i].bytes_before <= r->bytes_max)
            continue;
        uint64_t after = r->marks[i].index + 1;
        return after > floor ? after : floor;
    }
    return floor;
}
