/* Crash-image tests: build the disk states that a power cut could leave of the real store, journal
 * and identity, and run recovery on each. See disk.h for the disk model, record.h for how writes
 * are recorded, and explore.h for which states are built.
 *
 * Not covered: the loop's io_uring (the journal writes through file_io.h, one call at a time), and
 * a flush that overlaps a journal write (they share no file, so a crash between two steps of one is
 * a crash while the other is waiting).
 *
 * usage: crash_images [SEEDS [CUTS [SCENARIO]]]
 * Runs every scenario, or only the named one, SEEDS times, with CUTS power cuts of each kind at
 * each crash point.
 *
 * Each scenario runs in its own process, so an abort counts as one failure. The FAULT scenarios
 * drop syncs on purpose and must detect the resulting loss, which proves that the checks can
 * fail. */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "tests/crash/reach.h"
#include "tests/crash/subjects.h"

struct scenario {
    const char *name;
    struct store_script_options script;
    bool with_journal;
    bool is_snapshot;
    uint32_t nest_one_in;
    struct subject_faults faults;
    bool expects_violation; /* the injected fault must be detected */
    enum reach must_reach;  /* with at least one seed */
};

enum { SMALL = 64 << 10, LARGE = 64 << 20 };

/* flush_count, changes_max, value_bytes_max, dirty_bytes_max, and any other options */
#define SCRIPT(flushes, changes, value_bytes, dirty_bytes, ...) \
    .script = { .flush_count = (flushes),                       \
                .changes_max = (changes),                       \
                .value_bytes_max = (value_bytes),               \
                .dirty_bytes_max = (dirty_bytes),               \
                __VA_ARGS__ }

static const struct scenario scenarios[] = {
    { .name = "one transaction per flush", SCRIPT(6, 40, 6000, LARGE) },
    { .name = "many transactions per flush", SCRIPT(4, 60, 6000, SMALL) },
    { .name = "long values", SCRIPT(3, 12, 60000, SMALL), .must_reach = REACH_SPAN },
    { .name = "compressed values",
      SCRIPT(3, 12, 60000, SMALL, .is_compressible = true),
      .must_reach = REACH_COMPRESSED_SPAN },
    { .name = "compressed values without encryption",
      SCRIPT(3, 12, 60000, SMALL, .is_compressible = true, .is_plain = true),
      .must_reach = REACH_COMPRESSED_SPAN },
    { .name = "rewriting and collecting blocks",
      SCRIPT(4, 12, 300, SMALL,
             .kinds = { STORE_STEP_RANDOM, STORE_STEP_CHURN, STORE_STEP_COMPACT }),
      .must_reach =
          REACH_KEY_REWRITE | REACH_KEY_SPLIT | REACH_KEY_COLLECTION | REACH_RECORD_COLLECTION },
    { .name = "repacking and reclaiming",
      SCRIPT(4, 6, 3000, SMALL, .is_compressible = true,
             .kinds = { STORE_STEP_THIN, STORE_STEP_COMPACT, STORE_STEP_RECLAIM }),
      .must_reach = REACH_REPACK | REACH_HOLE },
    { .name = "a revocation that spills",
      SCRIPT(3, 6, 300, LARGE, .kinds = { STORE_STEP_CHURN, STORE_STEP_REVOKE }),
      .nest_one_in = 10,
      .must_reach = REACH_SPILL },
    { .name = "repeated crashes", SCRIPT(5, 12, 600, LARGE), .nest_one_in = 3 },
    { .name = "receiving a snapshot", SCRIPT(2, 24, 6000, SMALL), .is_snapshot = true },
    { .name = "store and journal",
      SCRIPT(5, 8, 600, LARGE),
      .with_journal = true,
      .nest_one_in = 30 },
    { .name = "journal segment reuse", SCRIPT(14, 2, 600, LARGE), .with_journal = true },
    { .name = "a file system that ignores O_DSYNC",
      SCRIPT(3, 12, 600, LARGE),
      .faults = { .in_open = RECORD_DROP_AS_FUSE, .in_flush = RECORD_DROP_AS_FUSE } },
    { .name = "FAULT: commits are not synced",
      SCRIPT(4, 12, 600, LARGE),
      .faults.in_flush = RECORD_DROP_SYNC,
      .expects_violation = true },
    { .name = "FAULT: meta pages are not durable",
      SCRIPT(4, 12, 600, LARGE),
      .faults.in_flush = RECORD_DROP_DURABLE,
      .expects_violation = true },
    { .name = "FAULT: a new file is not synced",
      SCRIPT(1, 12, 600, LARGE),
      .faults.in_open = RECORD_DROP_SYNC,
      .expects_violation = true },
    { .name = "FAULT: a new file's directory is not synced",
      SCRIPT(2, 12, 600, LARGE),
      .faults.in_open = RECORD_DROP_NAMES,
      .expects_violation = true },
    { .name = "FAULT: the recovered store is not synced",
      SCRIPT(4, 12, 600, LARGE),
      .nest_one_in = 1,
      .faults.in_store_reopen = RECORD_DROP_SYNC,
      .expects_violation = true },
    { .name = "FAULT: journal writes are not durable",
      SCRIPT(4, 4, 600, LARGE),
      .with_journal = true,
      .faults.in_journal = RECORD_DROP_DURABLE,
      .expects_violation = true },
    { .name = "FAULT: a flush does not wait for the journal",
      SCRIPT(4, 12, 600, LARGE),
      .with_journal = true,
      .faults.flushes_early = true,
      .expects_violation = true },
    { .name = "FAULT: the data directory's name is not synced",
      SCRIPT(2, 4, 600, LARGE),
      .with_journal = true,
      .faults.in_open = RECORD_DROP_NAMES,
      .expects_violation = true },
    { .name = "FAULT: the recovered journal is not synced",
      SCRIPT(4, 4, 600, LARGE),
      .with_journal = true,
      .nest_one_in = 2,
      .faults.in_journal_reopen = RECORD_DROP_SYNC,
      .expects_violation = true },
};

static uint64_t count_violations(const struct scenario *scenario, uint64_t seed, uint32_t cuts)
{
    struct explorer *x = calloc(1, sizeof *x);
    ASSERT(x != NULL);
    struct store_script_options options = scenario->script;
    options.seed = seed;
    struct subject subject = { .script = store_script_new(&options),
                               .faults = scenario->faults,
                               .seed = seed };
    x->seed = seed;
    x->cuts_per_point = cuts;
    x->nest_one_in = scenario->nest_one_in;
    x->expects_violation = scenario->expects_violation;
    if (scenario->with_journal)
        subject_node(x, &subject);
    else if (scenario->is_snapshot)
        subject_snapshot(x, &subject);
    else
        subject_store(x, &subject);
    explore_run(x);
    uint64_t violations = x->violations;
    printf("%s, seed %lu: %lu points, %lu images, %lu violations%s%s\n", scenario->name, seed,
           x->points, x->images, violations, violations > 0 ? ", last: " : "", x->why.message);
    store_script_free(subject.script);
    free(x);
    return violations;
}

/* Returns 0 if the outcome is the expected one. */
static int scenario_run(const struct scenario *scenario, uint64_t seeds, uint32_t cuts)
{
    uint64_t violations = 0;
    for (uint64_t seed = 1; seed <= seeds; seed++)
        violations += count_violations(scenario, seed, cuts);
    enum reach missed = scenario->must_reach & ~reach_noted();
    if (missed != 0)
        printf("%s: did not reach %#x (tests/crash/reach.h)\n", scenario->name, missed);
    return missed != 0 || (violations > 0) != scenario->expects_violation;
}

static bool scenario_passes(const struct scenario *scenario, uint64_t seeds, uint32_t cuts)
{
    int status;
    fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        int code = scenario_run(scenario, seeds, cuts);
        fflush(stdout);
        _exit(code);
    }
    ASSERT(child > 0 && waitpid(child, &status, 0) == child);
    bool died = !WIFEXITED(status);
    bool passes = died ? scenario->expects_violation : WEXITSTATUS(status) == 0;
    if (!passes)
        printf("FAIL %s%s\n", scenario->name,
               died                          ? ": terminated by a signal"
               : scenario->expects_violation ? ": the fault was not detected"
                                             : "");
    return passes;
}

int main(int argc, char **argv)
{
    uint64_t seeds = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    uint32_t cuts = argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : 1;
    const char *only = argc > 3 ? argv[3] : NULL;
    /* Keep freed memory in the process: buffers of hundreds of kilobytes are allocated and freed
     * thousands of times. */
    IGNORE(mallopt(M_MMAP_THRESHOLD, 64 << 20) + mallopt(M_TRIM_THRESHOLD, 256 << 20) != 2,
           "sanitizers use their own allocator");
    unsigned passed = 0;
    unsigned failed = 0;
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++) {
        if (!only || strcmp(only, scenarios[i].name) == 0)
            *(scenario_passes(&scenarios[i], seeds, cuts) ? &passed : &failed) += 1;
    }
    printf("%u passed, %u failed\n", passed, failed);
    return failed > 0 || passed == 0;
}
