#include "tests/sim/drill.h"

#include <stdio.h>

#include "tests/sim/fake_repository.h"

enum {
    NODES = 3,
    STEP_MS = 20,
    TIMEOUT_MS = 180000,
    FREE_BYTES = 100 << 20, /* just enough to avoid an alarm */
    FAULT_MS = 10000,
    PUTS_MAX = 30,     /* upload attempts allowed in that time */
    BASE_MS = 3600000, /* --backup-base-interval */
    JUMP_MS = 600000,
    PAUSE_MS = 4000,
    SEGMENTS = 8,       /* enough for a segment bundle */
    HEAD_BYTES = 100,   /* a manifest has no content, so only its header is read */
    IN_TAR_BYTES = 600, /* within the first segment: a flip in the padding is harmless */
};

/* The part of the archive that the fault affects. */
enum stage {
    FIRST, /* the first base backup */
    BASE,  /* the second base backup, or what follows it */
    LOG,
};

/* The expected result of a restore after damage. */
enum end {
    RESTORE_FULL,    /* full restore; the file is not needed */
    RESTORE_WARNS,   /* full restore, with a warning that names the file */
    RESTORE_EARLIER, /* stops earlier; nothing in the repository shows that there was more */
    RESTORE_PARTIAL, /* names the file, and a revision that can be restored */
    RESTORE_NONE,    /* names the file, and reports that nothing can be restored */
};

struct context;

struct drill {
    const char *name;
    void (*run)(struct context *t);
    const char *part; /* substring of the object's name */
    enum stage stage;
    enum fake_repository_fault fault;
    size_t skipped; /* number of newer matching objects to skip */
    enum end end;
};

struct context {
    const struct drill *drill;
    struct scenario_run *scenario_run;
    struct fake_repository *fake_repository;
    int64_t revision;       /* newest acknowledged revision */
    size_t bases;           /* base backups that the archive is expected to hold */
    int64_t true_offset_ms; /* the offset of a clock that is right */
};

/* ---- steps ---- */

static bool wait_until(struct context *t, bool (*condition)(const struct context *t),
                       const char *what)
{
    for (uint32_t ms = 0; !scenario_has_failed(t->scenario_run) && !condition(t); ms += STEP_MS) {
        scenario_expect(t->scenario_run, ms < TIMEOUT_MS, "%s", what);
        scenario_advance(t->scenario_run, STEP_MS);
    }
    return !scenario_has_failed(t->scenario_run);
}

static bool is_archived(const struct context *t)
{
    return fake_repository_is_caught_up(t->scenario_run->sim) &&
           fake_repository_bases(t->fake_repository) >= t->bases;
}

static bool is_trapped(const struct context *t)
{
    return fake_repository_trapped(t->fake_repository) > 0;
}

static bool has_raced(const struct context *t)
{
    return fake_repository_races(t->fake_repository) > 0;
}

static void write_one(struct context *t)
{
    char key[32];
    snprintf(key, sizeof key, "key%lld", (long long)t->revision);
    t->revision = scenario_put(t->scenario_run, scenario_leader(t->scenario_run), key, "value");
}

static bool segment_add(struct context *t)
{
    write_one(t);
    return wait_until(t, is_archived, "the archive did not catch up");
}

static void begin(struct context *t)
{
    scenario_start(t->scenario_run);
    wait_until(t, is_archived, "archiving did not start");
    segment_add(t);
}

static void clocks_shift(struct context *t, int64_t ms)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(t->scenario_run, i)->clock_offset_ms += ms;
}

static void base_make_due(struct context *t)
{
    t->bases++;
    clocks_shift(t, BASE_MS);
}

/* Restores as if all members had just been lost. If revision is 0, the archive may be empty. */
static void expect_restore(struct context *t, int64_t revision)
{
    if (scenario_has_failed(t->scenario_run))
        return;
    struct fake_repository_restored r = fake_repository_restore(t->scenario_run->sim);
    scenario_expect(t->scenario_run,
                    r.is_ok ? r.revision >= revision && r.messages[0] == '\0' : revision == 0,
                    "restored revision %lld of %lld: %s", (long long)r.revision,
                    (long long)revision, r.messages);
}

/* Clears the fault, and checks that the archive catches up. */
static void recover(struct context *t)
{
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    scenario_heal(t->scenario_run);
    scenario_reconnect(t->scenario_run);
    segment_add(t);
    expect_restore(t, t->revision);
}

/* ---- upload faults ---- */

static void test_trap(struct context *t)
{
    const struct drill *d = t->drill;
    struct scenario_run *s = t->scenario_run;
    if (d->stage != FIRST)
        begin(t);
    int64_t archived = t->revision;
    fake_repository_trap(t->fake_repository, d->fault, d->part);
    for (uint32_t i = 0; i < NODES && d->stage == FIRST; i++)
        scenario_start_node(s, i);
    if (d->stage == BASE)
        base_make_due(t);
    if (d->stage == LOG)
        write_one(t);
    wait_until(t, is_trapped, "the fault was not triggered");
    expect_restore(t, archived);
    scenario_advance(s, STEP_MS);
    write_one(t); /* clients do not wait for the archive */
    if (d->fault == FAKE_REPOSITORY_KILL_BEFORE || d->fault == FAKE_REPOSITORY_KILL_AFTER) {
        uint32_t up = 0;
        for (uint32_t i = 0; i < NODES; i++)
            up += sim_host_is_up(scenario_host(s, i));
        scenario_expect(s, up == NODES - 1, "the uploader was not killed");
    } else {
        scenario_advance(s, FAULT_MS);
        scenario_expect(s, !is_archived(t), "the fault did not stall the archive");
        scenario_expect(s, fake_repository_trapped(t->fake_repository) <= PUTS_MAX,
                        "uploads were retried without backoff");
    }
    if (d->fault == FAKE_REPOSITORY_SLOW)
        wait_until(t, is_archived, "a slow repository never caught up");
    recover(t);
}

/* The members discard the unarchived log, and a base backup closes the gap. */
static void test_small_disks(struct context *t)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(t->scenario_run, i)->disk_space_bytes = FREE_BYTES;
    begin(t);
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_DOWN, ".seg");
    write_one(t);
    wait_until(t, is_trapped, "the fault was not triggered");
    uint64_t archived = fake_repository_index(t->scenario_run->sim);
    for (int i = 0; i < 2; i++) /* the limit is rounded up to whole flushes */
        scenario_write_bulk(t->scenario_run, scenario_leader(t->scenario_run));
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(t->scenario_run); i++) {
        const struct sim_host *h = scenario_host(t->scenario_run, i);
        scenario_expect(t->scenario_run,
                        store_published(sim_host_inspect(h)->store)->log_start.index > archived,
                        "%s retains more log than its disk has space for", h->name);
    }
    t->bases++;
    recover(t);
}

static void test_rolled_back(struct context *t)
{
    enum stage stage = t->drill->stage;
    begin(t);
    uint64_t puts = stage == FIRST ? 0 : fake_repository_puts(t->fake_repository);
    int64_t kept = stage == FIRST ? 0 : t->revision;
    if (stage == BASE)
        base_make_due(t);
    segment_add(t);
    segment_add(t);
    uint64_t end = fake_repository_end(t->scenario_run->sim);
    fake_repository_lose(t->fake_repository, puts);
    scenario_expect(t->scenario_run, fake_repository_end(t->scenario_run->sim) < end,
                    "nothing was lost");
    expect_restore(t, kept);
    recover(t);
}

/* Checks that both leaders upload a segment of the same name, yet the timeline does not fork. */
static void race_end(struct context *t)
{
    wait_until(t, has_raced, "the leaders did not upload the same segment");
    recover(t);
    scenario_expect(t->scenario_run, fake_repository_timelines(t->fake_repository) == 1,
                    "a second timeline was started");
}

/* The old leader's segment is stored, but the repository has not responded yet. */
static void test_old_leader_first(struct context *t)
{
    begin(t);
    uint32_t old = scenario_leader(t->scenario_run);
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_SLOW, ".seg");
    write_one(t);
    wait_until(t, is_trapped, "the fault was not triggered");
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    scenario_isolate(t->scenario_run, old);
    scenario_leader_except(t->scenario_run, old);
    write_one(t);
    race_end(t);
}

static bool is_about_to_put(const struct sim_proc *p)
{
    for (size_t i = 0; i < PROC_JOBS; i++)
        if (p->jobs[i].job && p->jobs[i].job->pool == IO_POOL_REMOTE && !p->jobs[i].has_run)
            return true;
    return false;
}

/* The old leader pauses just before its upload, and resumes when the new leader is ahead. */
static void test_new_leader_first(struct context *t)
{
    struct scenario_run *s = t->scenario_run;
    begin(t);
    uint32_t old = scenario_leader(s);
    write_one(t);
    for (uint32_t us = 0; !scenario_has_failed(s) && !is_about_to_put(scenario_host(s, old)->proc);
         us += 10) {
        scenario_expect(s, us < FAULT_MS * 1000, "the leader uploaded nothing");
        scenario_advance_us(s, 10);
    }
    sim_host_pause(scenario_host(s, old));
    scenario_isolate(s, old);
    scenario_leader_except(s, old);
    segment_add(t);
    sim_host_resume(scenario_host(s, old));
    race_end(t);
}

/* ---- damage to stored objects ---- */

/* Builds an archive with every kind of object, and chooses the one to damage. */
static bool archive_fill(struct context *t, struct object_path *ret_name)
{
    const struct drill *d = t->drill;
    begin(t);
    for (uint32_t i = 0; i < SEGMENTS; i++)
        segment_add(t);
    fake_repository_merge(t->fake_repository);
    if (d->stage == BASE)
        base_make_due(t);
    for (uint32_t i = 0; i < 3; i++)
        segment_add(t);
    *ret_name = fake_repository_name(t->fake_repository, d->part, d->skipped);
    scenario_expect(t->scenario_run, ret_name->text[0] != '\0', "the archive has no %s", d->part);
    return !scenario_has_failed(t->scenario_run);
}

static void expect_end(struct context *t, const char *name)
{
    struct fake_repository_restored r = fake_repository_restore(t->scenario_run->sim);
    enum end end = r.has_hint ? RESTORE_PARTIAL : RESTORE_NONE;
    if (r.is_ok)
        end = r.revision < t->revision ? RESTORE_EARLIER
              : r.messages[0] != '\0'  ? RESTORE_WARNS
                                       : RESTORE_FULL;
    scenario_expect(t->scenario_run, end == t->drill->end,
                    "the restore had outcome %d, expected %d: %s", (int)end, (int)t->drill->end,
                    r.messages);
    scenario_expect(t->scenario_run,
                    end == RESTORE_FULL || end == RESTORE_EARLIER || strstr(r.messages, name),
                    "the message does not name %s: %s", name, r.messages);
}

static void test_missing(struct context *t)
{
    struct object_path name;
    struct timeline_id timeline;
    struct path_log bundle;
    uint64_t base_index;
    if (!archive_fill(t, &name))
        return;
    fake_repository_remove(t->fake_repository, name.text);
    /* No file lists bundles or manifests, so the message names the first segment after the base
     * backup, or the directory, instead. */
    if (path_parse_bundle(name.text, &bundle) && path_parse_timeline(name.text, &timeline) &&
        path_parse_base(fake_repository_name(t->fake_repository, "/manifest", 0).text, &base_index))
        name = path_segment(&timeline, base_index + 1);
    expect_end(t, strstr(name.text, "/manifest") ? "/base/ has no manifest" : name.text);
}

static void test_flipped(struct context *t)
{
    struct object_path name;
    if (!archive_fill(t, &name))
        return;
    uint64_t offset = prng_next(&t->scenario_run->rng);
    if (strstr(name.text, ".tar"))
        offset = IN_TAR_BYTES;
    if (strstr(name.text, "/manifest"))
        offset %= HEAD_BYTES;
    fake_repository_flip(t->fake_repository, name.text, offset);
    expect_end(t, name.text);
}

/* The log between the two base backups is also missing, as it would be after pruning. */
static void test_rows_and_log(struct context *t)
{
    struct object_path name;
    if (!archive_fill(t, &name))
        return;
    fake_repository_remove(t->fake_repository, name.text);
    fake_repository_remove(t->fake_repository,
                           fake_repository_name(t->fake_repository, ".tar", 0).text);
    expect_end(t, name.text);
}

/* ---- wrong clocks ---- */

/* Returns the true time in the middle of a pause between writes. */
static uint64_t pause_ms(struct context *t)
{
    struct sim_host *host = scenario_host(t->scenario_run, 0);
    struct io *io = &host->proc->io;
    scenario_advance(t->scenario_run, PAUSE_MS / 2);
    uint64_t wall_ms =
        (uint64_t)((int64_t)io->ops->wall_ms(io) - host->clock_offset_ms + t->true_offset_ms);
    scenario_advance(t->scenario_run, PAUSE_MS / 2);
    return wall_ms;
}

/* Expects revision `low` if it equals `high`, and otherwise a refusal that offers both. */
static void expect_time(struct context *t, uint64_t wall_ms, int64_t low, int64_t high)
{
    char choices[160];
    if (scenario_has_failed(t->scenario_run))
        return;
    struct fake_repository_restored r =
        fake_repository_restore_time(t->scenario_run->sim, wall_ms, pause_ms(t));
    const char *offered = strstr(r.messages, "--revision");
    snprintf(choices, sizeof choices,
             "--revision %lld to exclude every change that may be later, or --revision %lld to",
             (long long)low, (long long)high);
    scenario_expect(t->scenario_run,
                    low == high ? r.is_ok && r.revision == low
                                : !r.is_ok && strstr(r.messages, choices),
                    "expected revisions %lld to %lld, but restored %lld: %s", (long long)low,
                    (long long)high, (long long)r.revision, offered ? offered : r.messages);
}

static void test_clock_ahead(struct context *t)
{
    begin(t);
    int64_t revision = t->revision;
    uint64_t before_ms = pause_ms(t);
    segment_add(t);
    expect_time(t, before_ms, revision, revision);
    clocks_shift(t, BASE_MS / 2);
    segment_add(t);
    uint64_t during_ms = pause_ms(t);
    expect_time(t, during_ms, revision + 1, revision + 2); /* the last write is in the future */
    clocks_shift(t, -BASE_MS / 2);
    segment_add(t);
    uint64_t after_ms = pause_ms(t);
    segment_add(t);
    expect_time(t, before_ms, revision, revision);
    expect_time(t, during_ms, revision + 1, revision + 2);
    expect_time(t, after_ms, revision + 1, revision + 3);
}

static void test_clock_behind(struct context *t)
{
    begin(t);
    int64_t revision = t->revision;
    t->true_offset_ms = 2 * JUMP_MS; /* so that the slow clock stays after the base backup */
    clocks_shift(t, t->true_offset_ms);
    uint64_t before_ms = pause_ms(t);
    segment_add(t);
    uint64_t during_ms = pause_ms(t);
    clocks_shift(t, -JUMP_MS);
    segment_add(t);
    expect_time(t, before_ms, revision, revision + 2);
    expect_time(t, during_ms, revision + 1, revision + 2);
    clocks_shift(t, JUMP_MS);
    segment_add(t);
    uint64_t after_ms = pause_ms(t);
    segment_add(t);
    expect_time(t, during_ms, revision + 1, revision + 2);
    expect_time(t, after_ms, revision + 3, revision + 3);
}

/* The second base backup is stamped earlier than a write that it contains. */
static void test_backdated_base(struct context *t)
{
    begin(t);
    int64_t revision = t->revision;
    uint64_t wall_ms = pause_ms(t) + BASE_MS + JUMP_MS;
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_DOWN, ".seg");
    write_one(t);
    wait_until(t, is_trapped, "the fault was not triggered"); /* which defers the base backup */
    scenario_advance(t->scenario_run, PAUSE_MS);
    t->true_offset_ms = BASE_MS + 2 * JUMP_MS;
    clocks_shift(t, t->true_offset_ms);
    write_one(t);
    clocks_shift(t, -2 * JUMP_MS);
    t->bases++;
    recover(t);
    expect_time(t, wall_ms, revision, revision + 3); /* the first two writes share a segment */
}

static void test_postdated_base(struct context *t)
{
    begin(t);
    t->bases++;
    clocks_shift(t, 100 * BASE_MS);
    segment_add(t);
    clocks_shift(t, -99 * BASE_MS);
    t->bases++;
    segment_add(t);
}

/* ---- table of drills ---- */

static const struct drill drills[] = {
    { "killed-before-timeline", test_trap, "/timeline", FIRST,
      .fault = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-timeline", test_trap, "/timeline", FIRST, .fault = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-first-rows", test_trap, "/rows-", FIRST,
      .fault = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-first-rows", test_trap, "/rows-", FIRST, .fault = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-first-manifest", test_trap, "/manifest", FIRST,
      .fault = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-first-manifest", test_trap, "/manifest", FIRST,
      .fault = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-rows", test_trap, "/rows-", BASE, .fault = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-rows", test_trap, "/rows-", BASE, .fault = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-manifest", test_trap, "/manifest", BASE,
      .fault = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-manifest", test_trap, "/manifest", BASE, .fault = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-segment", test_trap, ".seg", LOG, .fault = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-segment", test_trap, ".seg", LOG, .fault = FAKE_REPOSITORY_KILL_AFTER },
    { "down-during-log", test_trap, ".seg", LOG, .fault = FAKE_REPOSITORY_DOWN },
    { "down-during-base", test_trap, "/rows-", BASE, .fault = FAKE_REPOSITORY_DOWN },
    { "down-with-small-disks", test_small_disks, .stage = LOG },
    { "slow-during-log", test_trap, ".seg", LOG, .fault = FAKE_REPOSITORY_SLOW },
    { "slow-during-base", test_trap, "/rows-", BASE, .fault = FAKE_REPOSITORY_SLOW },
    { "full-during-log", test_trap, ".seg", LOG, .fault = FAKE_REPOSITORY_FULL },
    { "full-during-base", test_trap, "/rows-", BASE, .fault = FAKE_REPOSITORY_FULL },
    { "missing-timeline", test_missing, "/timeline", BASE, .end = RESTORE_FULL },
    { "flipped-timeline", test_flipped, "/timeline", BASE, .end = RESTORE_FULL },
    { "missing-rows", test_missing, "/rows-", BASE, .end = RESTORE_WARNS },
    { "flipped-rows", test_flipped, "/rows-", BASE, .end = RESTORE_WARNS },
    { "missing-manifest", test_missing, "/manifest", BASE, .end = RESTORE_FULL },
    { "flipped-manifest", test_flipped, "/manifest", BASE, .end = RESTORE_WARNS },
    { "missing-only-rows", test_missing, "/rows-", FIRST, .end = RESTORE_NONE },
    { "flipped-only-rows", test_flipped, "/rows-", FIRST, .end = RESTORE_NONE },
    { "missing-only-manifest", test_missing, "/manifest", FIRST, .end = RESTORE_NONE },
    { "flipped-only-manifest", test_flipped, "/manifest", FIRST, .end = RESTORE_NONE },
    { "missing-segment", test_missing, ".seg", BASE, .skipped = 1, .end = RESTORE_PARTIAL },
    { "flipped-segment", test_flipped, ".seg", BASE, .skipped = 1, .end = RESTORE_PARTIAL },
    { "missing-last-segment", test_missing, ".seg", BASE, .end = RESTORE_EARLIER },
    { "flipped-last-segment", test_flipped, ".seg", BASE, .end = RESTORE_PARTIAL },
    { "missing-bundle", test_missing, ".tar", FIRST, .end = RESTORE_PARTIAL },
    { "flipped-bundle", test_flipped, ".tar", FIRST, .end = RESTORE_PARTIAL },
    { "missing-rows-and-log", test_rows_and_log, "/rows-", BASE, .end = RESTORE_PARTIAL },
    { "rolled-back-log", test_rolled_back, .stage = LOG },
    { "rolled-back-base", test_rolled_back, .stage = BASE },
    { "rolled-back-to-nothing", test_rolled_back, .stage = FIRST },
    { "two-leaders-old-first", test_old_leader_first, .stage = LOG },
    { "two-leaders-new-first", test_new_leader_first, .stage = LOG },
    { "clock-ahead", test_clock_ahead, .stage = LOG },
    { "clock-behind", test_clock_behind, .stage = LOG },
    { "backdated-base", test_backdated_base, .stage = BASE },
    { "postdated-base", test_postdated_base, .stage = BASE },
};

const char *drill_name(size_t number)
{
    return number < sizeof drills / sizeof drills[0] ? drills[number].name : NULL;
}

void drill_run(struct scenario_run *s, const char *name)
{
    struct context t = {
        .drill = drills, .scenario_run = s, .fake_repository = s->sim->fake_repository, .bases = 1
    };
    while (strcmp(t.drill->name, name) != 0)
        t.drill++;
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->flags.standby_of = ""; /* only the archiver uses the repository */
    fake_repository_heal(t.fake_repository);
    t.drill->run(&t);
}
