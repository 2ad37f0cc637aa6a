#include "tests/sim/mix.h"

#include "base/checksum.h"

enum { MAJORITY_ONE_IN = 8 };

/* The profiles and cluster sizes for --mix. */
static const struct {
    const char *profile;
    uint32_t node_count;
} clusters[] = {
    { "default", 3 }, { "crash", 3 },    { "members", 3 }, { "net", 3 },      { "disk", 3 },
    { "repair", 3 },  { "snapshot", 3 }, { "default", 5 }, { "crash", 5 },    { "members", 5 },
    { "wan", 3 },     { "damage", 3 },   { "zones", 5 },   { "snapshot", 5 }, { "members", 3 },
    { "net", 5 },     { "repair", 5 },   { "disk", 5 },    { "default", 7 },  { "damage", 5 },
    { "zones", 7 },   { "leader", 3 },   { "sites", 2 },   { "sites", 4 },    { "default", 1 },
    { "crash", 1 },   { "disk", 1 },
};

struct pace {
    uint32_t seconds;
    uint32_t fault_percent;
    uint32_t think_ms;
};

/* Clients use most of the CPU time, so quiet ones buy more faults. But races between requests need
 * busy clients, and snapshots, compactions and bundles need time. Each row is equally likely. */
static const struct pace paces[] = {
    { 30, 100, 100 }, /* long; the random operator always uses this one */
    { 20, 200, 300 }, /* long and quiet */
    { 10, 300, 300 }, /* quiet */
    { 8, 500, 300 },  /* quiet, with hardly a moment between faults */
    { 10, 200, 100 }, /* short */
    { 8, 300, 100 },  /* shorter */
    { 6, 500, 100 },  /* shortest */
    { 6, 300, 50 },   /* busy */
    { 5, 300, 20 },   /* busier */
    { 4, 500, 20 },   /* busier, with hardly a moment between faults */
};

void mix_draw(struct run_options *o, bool is_mixed)
{
    struct prng rng = prng_seeded(checksum_u64(o->seed, SIM_RNG_MIX));
    struct pace pace = paces[prng_below(&rng, sizeof paces / sizeof *paces)];
    if (is_mixed) {
        uint64_t i = prng_below(&rng, sizeof clusters / sizeof *clusters);
        o->profile = sim_profile_find(clusters[i].profile);
        o->node_count = clusters[i].node_count;
        o->checks_majority |= o->node_count > 1 && prng_below(&rng, MAJORITY_ONE_IN) == 0;
    }
    if (o->profile->has_operator)
        pace = paces[0];
    if (o->seconds == MIX_DRAWN)
        o->seconds = pace.seconds;
    if (o->fault_percent == MIX_DRAWN)
        o->fault_percent = pace.fault_percent;
    if (o->think_ms == MIX_DRAWN)
        o->think_ms = pace.think_ms;
}
