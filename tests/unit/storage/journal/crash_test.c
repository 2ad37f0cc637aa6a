#include <criterion/criterion.h>

#include "tests/support/journal_lab.h"

/* Runs random operations and crashes anywhere (between steps, inside blocking calls, during
 * recovery), losing any subset of the unsynced sectors. After each crash, lab_open checks that the
 * journal holds every completed write, and that an incomplete one is applied either fully or not at
 * all. Each seed is one run. */

enum { RUNS = 400, CRASHES = 6, STEPS = 60 };

/* Returns a reset for a snapshot at either an existing entry or a position that replaces the
 * log. */
static struct lab_batch reset_random(struct lab *lab)
{
    struct prng *prng = &lab->chance;
    struct lab_batch b = { .hard = lab->durable.hard, .prev_index = lab->durable.last };
    uint64_t span = lab->durable.last - lab->flushed.index;
    if (span > 0 && prng_below(prng, 2) == 0) {
        uint64_t index = lab->flushed.index + 1 + prng_below(prng, span);
        b.reset = JOURNAL_RESET_KEEP;
        b.reset_pos = (struct raft_pos){ .term = lab->durable.terms[index], .index = index };
        return b;
    }
    b.hard.term++;
    b.hard.vote = 0;
    b.term = b.hard.term;
    b.reset = JOURNAL_RESET_DROP;
    b.prev_index = lab->flushed.index + 1 + prng_below(prng, span + 10);
    b.reset_pos = (struct raft_pos){ .term = b.term, .index = b.prev_index };
    b.count = (uint32_t)prng_below(prng, 3);
    b.payload_bytes = 200;
    return b;
}

static struct lab_batch batch_random(struct lab *lab)
{
    struct prng *prng = &lab->chance;
    struct lab_batch b = { .hard = lab->durable.hard, .prev_index = lab->durable.last };
    uint64_t kind = prng_below(prng, 8);
    if (lab->snapshot.index == 0 && prng_below(prng, 12) == 0 &&
        lab->durable.last + 20 < LAB_INDEX_MAX)
        return reset_random(lab);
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
        lab->snapshot.index > lab->flushed.index ? lab->snapshot.index : lab->flushed.index;
    bool rewrites = kind == 2 && lab->durable.last > fixed;
    if (rewrites) { /* a new leader overwrites our entries */
        uint64_t span = lab->durable.last - fixed;
        b.prev_index = fixed + prng_below(prng, span + 1);
        b.hard.term++;
        b.hard.vote = 0;
    }
    if (b.hard.term == 0)
        b.hard.term = 1;
    b.term = b.hard.term;
    b.count = 1 + (uint32_t)prng_below(prng, LAB_BATCH_MAX);
    if (b.prev_index + b.count > LAB_INDEX_MAX)
        b.count = (uint32_t)(LAB_INDEX_MAX - b.prev_index);
    uint64_t bytes_max = prng_below(prng, 6) == 0 ? 7000 : 600;
    b.payload_bytes = (uint32_t)prng_below(prng, bytes_max);
    if (lab->durable.last > b.hard.commit && b.prev_index >= lab->durable.hard.commit)
        b.hard.commit = b.prev_index;
    return b;
}

/* Returns the highest index that may be flushed. Flushed entries are committed, so the write in
 * flight must not truncate them. */
static uint64_t flush_limit(const struct lab *lab)
{
    uint64_t limit = lab->durable.last;
    if (!lab->in_flight)
        return limit;
    for (uint64_t i = lab->flushed.index + 1; i <= limit; i++)
        if (i > lab->pending.last || lab->pending.terms[i] != lab->durable.terms[i])
            return i - 1;
    return limit;
}

static void work_random(struct lab *lab)
{
    struct prng *prng = &lab->chance;
    switch (prng_below(prng, 8)) {
    case 0:
    case 1:
    case 2:
        if (!journal_is_writing(lab->j) && !fake_io_is_dead(lab->fake)) {
            struct lab_batch b = batch_random(lab);
            enum journal_err err = lab_write(lab, &b);
            cr_assert(err == JOURNAL_OK || err == JOURNAL_E_FULL || fake_io_is_dead(lab->fake),
                      "%s", journal_strerror(err));
        }
        return;
    case 3:
        fake_io_advance(lab->fake, prng_below(prng, 60));
        return;
    case 4:
        if (lab->snapshot.index > 0) {
            if (!lab->in_flight)
                lab_switch(lab);
            return;
        }
        if (prng_below(prng, 3) == 0 && flush_limit(lab) > lab->flushed.index) {
            uint64_t span = flush_limit(lab) - lab->flushed.index;
            lab_flush(lab, lab->flushed.index + 1 + prng_below(prng, span));
        }
        return;
    default:
        fake_io_step(lab->fake);
        return;
    }
}

static enum fake_crash crash_random(struct lab *lab)
{
    return prng_below(&lab->chance, 3) == 0 ? FAKE_CRASH_PROCESS : FAKE_CRASH_POWER;
}

/* Opens the journal, retrying after crashes injected into recovery. */
static void open_through_crashes(struct lab *lab)
{
    struct prng *prng = &lab->chance;
    for (int tries = 0;; tries++) {
        if (prng_below(prng, 3) == 0 && tries < 4)
            fake_io_crash_at(lab->fake, 1 + prng_below(prng, 30), crash_random(lab));
        enum journal_err err = lab_open(lab);
        if (err == JOURNAL_OK)
            return;
        cr_assert(fake_io_is_dead(lab->fake), "%s: %s", journal_strerror(err),
                  lab->recovery.error.message);
        lab_reboot(lab);
    }
}

static void run_until_crash(struct lab *lab)
{
    open_through_crashes(lab);
    uint64_t steps = prng_below(&lab->chance, STEPS);
    for (uint64_t i = 0; i < steps && !fake_io_is_dead(lab->fake); i++)
        work_random(lab);
    /* Sometimes crash during a step or inside a job. */
    if (prng_below(&lab->chance, 2) == 0) {
        fake_io_crash_at(lab->fake, 1 + prng_below(&lab->chance, 12), crash_random(lab));
        for (uint64_t i = 0; i < STEPS && !fake_io_is_dead(lab->fake); i++)
            work_random(lab);
    }
    if (!fake_io_is_dead(lab->fake))
        fake_io_crash(lab->fake, crash_random(lab));
    lab_reboot(lab);
}

static void runs(uint64_t first_seed)
{
    for (uint64_t seed = first_seed; seed < first_seed + RUNS; seed++) {
        struct lab *lab = lab_new(seed);
        lab->options.segment_count_max = 3 + (uint32_t)(seed % 3);
        for (int i = 0; i < CRASHES; i++)
            run_until_crash(lab);
        enum journal_err err = lab_open(lab);
        cr_assert_eq(err, JOURNAL_OK, "seed %lu: %s: %s", seed, journal_strerror(err),
                     lab->recovery.error.message);
        lab_free(lab);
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
