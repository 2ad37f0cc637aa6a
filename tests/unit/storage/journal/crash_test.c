#include <criterion/criterion.h>

#include "tests/support/journal_rig.h"

/* Runs random operations and crashes anywhere (between steps, inside blocking calls, during
 * recovery), losing any subset of the unsynced sectors. After each crash, journal_rig_open checks
 * that the journal holds every completed write, and that an incomplete one is applied either fully
 * or not at all. Each seed is one run. */

enum { RUNS = 400, CRASHES = 6, STEPS = 60 };

/* Returns a reset for a snapshot at either an existing entry or a position that replaces the
 * log. */
static struct journal_rig_batch reset_random(struct journal_rig *rig)
{
    struct prng *prng = &rig->chance;
    struct journal_rig_batch b = { .hard = rig->durable.hard, .prev_index = rig->durable.last };
    uint64_t span = rig->durable.last - rig->flushed.index;
    if (span > 0 && prng_below(prng, 2) == 0) {
        uint64_t index = rig->flushed.index + 1 + prng_below(prng, span);
        b.reset = JOURNAL_RESET_KEEP;
        b.reset_pos = (struct raft_pos){ .term = rig->durable.terms[index], .index = index };
        return b;
    }
    b.hard.term++;
    b.hard.vote = 0;
    b.term = b.hard.term;
    b.reset = JOURNAL_RESET_DROP;
    b.prev_index = rig->flushed.index + 1 + prng_below(prng, span + 10);
    b.reset_pos = (struct raft_pos){ .term = b.term, .index = b.prev_index };
    b.count = (uint32_t)prng_below(prng, 3);
    b.payload_bytes = 200;
    return b;
}

static struct journal_rig_batch batch_random(struct journal_rig *rig)
{
    struct prng *prng = &rig->chance;
    struct journal_rig_batch b = { .hard = rig->durable.hard, .prev_index = rig->durable.last };
    uint64_t kind = prng_below(prng, 8);
    if (rig->snapshot.index == 0 && prng_below(prng, 12) == 0 &&
        rig->durable.last + 20 < JOURNAL_RIG_INDEX_MAX)
        return reset_random(rig);
    if (kind == 0) { /* a new term, perhaps with a vote */
        b.hard.term++;
        b.hard.vote = prng_below(prng, 4);
        return b;
    }
    if (kind == 1) { /* a vote in this term, or no change */
        if (b.hard.vote == 0 && b.hard.term > 0)
            b.hard.vote = 1 + prng_below(prng, 3);
        return b;
    }
    uint64_t fixed =
        rig->snapshot.index > rig->flushed.index ? rig->snapshot.index : rig->flushed.index;
    bool rewrites = kind == 2 && rig->durable.last > fixed;
    if (rewrites) { /* a new leader overwrites our entries */
        uint64_t span = rig->durable.last - fixed;
        b.prev_index = fixed + prng_below(prng, span + 1);
        b.hard.term++;
        b.hard.vote = 0;
    }
    if (b.hard.term == 0)
        b.hard.term = 1;
    b.term = b.hard.term;
    b.count = 1 + (uint32_t)prng_below(prng, JOURNAL_RIG_BATCH_MAX);
    if (b.prev_index + b.count > JOURNAL_RIG_INDEX_MAX)
        b.count = (uint32_t)(JOURNAL_RIG_INDEX_MAX - b.prev_index);
    uint64_t bytes_max = prng_below(prng, 6) == 0 ? 7000 : 600;
    b.payload_bytes = (uint32_t)prng_below(prng, bytes_max);
    if (rig->durable.last > b.hard.commit && b.prev_index >= rig->durable.hard.commit)
        b.hard.commit = b.prev_index;
    return b;
}

/* Returns the highest index that may be flushed. Flushed entries are committed, so the write in
 * flight must not truncate them. */
static uint64_t flush_limit(const struct journal_rig *rig)
{
    uint64_t limit = rig->durable.last;
    if (!rig->in_flight)
        return limit;
    for (uint64_t i = rig->flushed.index + 1; i <= limit; i++)
        if (i > rig->pending.last || rig->pending.terms[i] != rig->durable.terms[i])
            return i - 1;
    return limit;
}

static void work_random(struct journal_rig *rig)
{
    struct prng *prng = &rig->chance;
    switch (prng_below(prng, 8)) {
    case 0:
    case 1:
    case 2:
        if (!journal_is_writing(rig->j) && !fake_io_is_dead(rig->fake)) {
            struct journal_rig_batch b = batch_random(rig);
            enum journal_err err = journal_rig_write(rig, &b);
            cr_assert(err == JOURNAL_OK || err == JOURNAL_E_FULL || fake_io_is_dead(rig->fake),
                      "%s", journal_strerror(err));
        }
        return;
    case 3:
        fake_io_advance(rig->fake, prng_below(prng, 60));
        return;
    case 4:
        if (rig->snapshot.index > 0) {
            if (!rig->in_flight)
                journal_rig_switch(rig);
            return;
        }
        if (prng_below(prng, 3) == 0 && flush_limit(rig) > rig->flushed.index) {
            uint64_t span = flush_limit(rig) - rig->flushed.index;
            journal_rig_flush(rig, rig->flushed.index + 1 + prng_below(prng, span));
        }
        return;
    default:
        fake_io_step(rig->fake);
        return;
    }
}

static enum fake_crash crash_random(struct journal_rig *rig)
{
    return prng_below(&rig->chance, 3) == 0 ? FAKE_CRASH_PROCESS : FAKE_CRASH_POWER;
}

/* Opens the journal, retrying after crashes injected into recovery. */
static void open_through_crashes(struct journal_rig *rig)
{
    struct prng *prng = &rig->chance;
    for (int tries = 0;; tries++) {
        if (prng_below(prng, 3) == 0 && tries < 4)
            fake_io_crash_at(rig->fake, 1 + prng_below(prng, 30), crash_random(rig));
        enum journal_err err = journal_rig_open(rig);
        if (err == JOURNAL_OK)
            return;
        cr_assert(fake_io_is_dead(rig->fake), "%s: %s", journal_strerror(err),
                  rig->recovery.error.message);
        journal_rig_reboot(rig);
    }
}

static void run_until_crash(struct journal_rig *rig)
{
    open_through_crashes(rig);
    uint64_t steps = prng_below(&rig->chance, STEPS);
    for (uint64_t i = 0; i < steps && !fake_io_is_dead(rig->fake); i++)
        work_random(rig);
    /* Sometimes crash during a step or inside a job. */
    if (prng_below(&rig->chance, 2) == 0) {
        fake_io_crash_at(rig->fake, 1 + prng_below(&rig->chance, 12), crash_random(rig));
        for (uint64_t i = 0; i < STEPS && !fake_io_is_dead(rig->fake); i++)
            work_random(rig);
    }
    if (!fake_io_is_dead(rig->fake))
        fake_io_crash(rig->fake, crash_random(rig));
    journal_rig_reboot(rig);
}

static void runs(uint64_t first_seed)
{
    for (uint64_t seed = first_seed; seed < first_seed + RUNS; seed++) {
        struct journal_rig *rig = journal_rig_new(seed);
        rig->options.segment_count_max = 3 + (uint32_t)(seed % 3);
        for (int i = 0; i < CRASHES; i++)
            run_until_crash(rig);
        enum journal_err err = journal_rig_open(rig);
        cr_assert_eq(err, JOURNAL_OK, "seed %lu: %s: %s", seed, journal_strerror(err),
                     rig->recovery.error.message);
        journal_rig_free(rig);
    }
}

Test(journal_crash, slow_completed_writes_survive_1)
{
    runs(1);
}

Test(journal_crash, slow_completed_writes_survive_2)
{
    runs(100001);
}

Test(journal_crash, slow_completed_writes_survive_3)
{
    runs(200001);
}

Test(journal_crash, slow_completed_writes_survive_4)
{
    runs(300001);
}
