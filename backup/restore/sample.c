#include "backup/restore/sample.h"

#define DAY_MS ((uint64_t)24 * 60 * 60 * 1000)

bool sample_has_base(const struct sample *sample, const struct catalog *c, const struct base *base)
{
    if (sample->days == 0)
        return false;
    if (base == &c->bases[c->base_count - 1])
        return true;
    /* Avoids a negative difference if the base backup's clock was ahead. */
    uint64_t today = sample->wall_ms / DAY_MS % sample->days;
    uint64_t made = base->wall_ms / DAY_MS % sample->days;
    return (today + sample->days - made) % sample->days == 1 % sample->days;
}

const struct base *sample_base_of(const struct catalog *c, size_t number)
{
    size_t i = c->base_count - 1;
    while (i > 0 && c->bases[i].pos.index >= c->segments[number].file.first_index)
        i--;
    return &c->bases[i];
}

enum sample_depth sample_of_log(const struct sample *sample, const struct catalog *c, size_t number)
{
    if (sample_has_base(sample, c, sample_base_of(c, number)))
        return SAMPLE_WHOLE;
    return c->segments[number].file.last_index == 0 ? SAMPLE_HEADER : SAMPLE_NAME;
}
