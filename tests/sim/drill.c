#include "tests/sim/drill.h"

#include <stdio.h>

#include "tests/sim/fake_repository.h"

enum {
    NODES = 3,
    STEP_MS = 20,
    PATIENCE_MS = 180000,
    ROOM_BYTES = 100 << 20, /* just too much for an alarm */
    HARM_MS = 10000,
    PUTS_MAX = 30,      /* tries in that time */
    BASE_MS = 3600000,  /* --backup-base-interval */
    SEGMENTS = 8,       /* enough for a file of many */
    HEAD_BYTES = 100,   /* a manifest has no content, so only its header is read */
    IN_TAR_BYTES = 600, /* in its first segment: a bit of the padding would do no harm */
};

/* What the fault strikes. */
enum stage {
    FIRST, /* an archive with its first complete state */
    BASE,  /* the second complete state, or what follows it */
    LOG,
};

/* What a restore gives after damage. */
enum end {
    WHOLE,   /* everything: it does not need the file */
    WARNED,  /* everything, and it names the file */
    EARLIER, /* an earlier moment: nothing in the repository tells that there was more */
    PART,    /* it names the file, and a revision that can be restored */
    NOTHING, /* it names the file, and says that nothing can be restored */
};

struct story;

struct drill {
    const char *name;
    void (*play)(struct story *t);
    const char *part; /* of the object's name */
    enum stage stage;
    enum fake_repository_harm harm;
    size_t skipped; /* so many newer objects of this kind are spared */
    enum end end;
};

struct story {
    const struct drill *drill;
    struct scenario_run *scenario_run;
    struct fake_repository *fake_repository;
    int64_t revision; /* the newest that was acknowledged */
    size_t states;    /* complete ones that the archive is to get */
};

/* ---- steps ---- */

static bool wait_until(struct story *t, bool (*is_so)(const struct story *t), const char *what)
{
    for (uint32_t ms = 0; !scenario_run_has_failed(t->scenario_run) && !is_so(t); ms += STEP_MS) {
        scenario_run_expect(t->scenario_run, ms < PATIENCE_MS, "%s", what);
        scenario_run_run(t->scenario_run, STEP_MS);
    }
    return !scenario_run_has_failed(t->scenario_run);
}

static bool is_archived(const struct story *t)
{
    return fake_repository_is_level(t->scenario_run->sim) &&
           fake_repository_states(t->fake_repository) >= t->states;
}

static bool is_trapped(const struct story *t)
{
    return fake_repository_trapped(t->fake_repository) > 0;
}

static bool has_raced(const struct story *t)
{
    return fake_repository_races(t->fake_repository) > 0;
}

static void write_one(struct story *t)
{
    char key[32];
    snprintf(key, sizeof key, "key%lld", (long long)t->revision);
    t->revision =
        scenario_run_put(t->scenario_run, scenario_run_leader(t->scenario_run), key, "value");
}

static bool segment_add(struct story *t)
{
    write_one(t);
    return wait_until(t, is_archived, "the archive stays behind");
}

static void begin(struct story *t)
{
    scenario_run_start(t->scenario_run);
    wait_until(t, is_archived, "the archive does not begin");
    segment_add(t);
}

static void base_make_due(struct story *t)
{
    t->states++;
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(t->scenario_run, i)->clock_offset_ms += BASE_MS;
}

/* As if all members were lost now. revision 0: the archive need not have anything yet. */
static void expect_restore(struct story *t, int64_t revision)
{
    if (scenario_run_has_failed(t->scenario_run))
        return;
    struct fake_repository_restored r = fake_repository_restore(t->scenario_run->sim);
    scenario_run_expect(t->scenario_run,
                        r.is_ok ? r.revision >= revision && r.said[0] == '\0' : revision == 0,
                        "revision %lld of %lld is restored: %s", (long long)r.revision,
                        (long long)revision, r.said);
}

/* The fault ends, and the archive gets everything. */
static void recover(struct story *t)
{
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_WELL, "");
    scenario_run_heal(t->scenario_run);
    scenario_run_reconnect(t->scenario_run);
    segment_add(t);
    expect_restore(t, t->revision);
}

/* ---- faults of the upload ---- */

static void play_trap(struct story *t)
{
    const struct drill *d = t->drill;
    struct scenario_run *s = t->scenario_run;
    if (d->stage != FIRST)
        begin(t);
    int64_t archived = t->revision;
    fake_repository_trap(t->fake_repository, d->harm, d->part);
    for (uint32_t i = 0; i < NODES && d->stage == FIRST; i++)
        scenario_run_start_node(s, i);
    if (d->stage == BASE)
        base_make_due(t);
    if (d->stage == LOG)
        write_one(t);
    wait_until(t, is_trapped, "the fault is not met");
    expect_restore(t, archived);
    scenario_run_run(s, STEP_MS);
    write_one(t); /* clients do not wait for the archive */
    if (d->harm == FAKE_REPOSITORY_KILL_BEFORE || d->harm == FAKE_REPOSITORY_KILL_AFTER) {
        uint32_t up = 0;
        for (uint32_t i = 0; i < NODES; i++)
            up += sim_host_is_up(scenario_run_host(s, i));
        scenario_run_expect(s, up == NODES - 1, "the uploader is not killed");
    } else {
        scenario_run_run(s, HARM_MS);
        scenario_run_expect(s, !is_archived(t), "the fault does not hold up the archive");
        scenario_run_expect(s, fake_repository_trapped(t->fake_repository) <= PUTS_MAX,
                            "puts are tried without a pause");
    }
    if (d->harm == FAKE_REPOSITORY_SLOW)
        wait_until(t, is_archived, "a slow repository never gets everything");
    recover(t);
}

/* The members let go of the log, and a complete state closes the gap. */
static void play_small_disks(struct story *t)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(t->scenario_run, i)->disk_space_bytes = ROOM_BYTES;
    begin(t);
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_AWAY, ".seg");
    write_one(t);
    wait_until(t, is_trapped, "the fault is not met");
    uint64_t archived = fake_repository_index(t->scenario_run->sim);
    scenario_run_write_much(t->scenario_run, scenario_run_leader(t->scenario_run));
    for (uint32_t i = 0; i < NODES && !scenario_run_has_failed(t->scenario_run); i++) {
        const struct sim_host *h = scenario_run_host(t->scenario_run, i);
        scenario_run_expect(t->scenario_run,
                            store_published(sim_host_window(h)->store)->log_start.index > archived,
                            "%s keeps more log than its disk has room for", h->name);
    }
    t->states++;
    recover(t);
}

static void play_rolled_back(struct story *t)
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
    scenario_run_expect(t->scenario_run, fake_repository_end(t->scenario_run->sim) < end,
                        "nothing is lost");
    expect_restore(t, kept);
    recover(t);
}

/* Both leaders put a segment of the same name, and the history stays one. */
static void race_end(struct story *t)
{
    wait_until(t, has_raced, "the leaders do not put the same segment");
    recover(t);
    scenario_run_expect(t->scenario_run, fake_repository_timelines(t->fake_repository) == 1,
                        "another line begins");
}

/* The old leader's segment is stored, and it still waits for the answer. */
static void play_old_leader_first(struct story *t)
{
    begin(t);
    uint32_t old = scenario_run_leader(t->scenario_run);
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_SLOW, ".seg");
    write_one(t);
    wait_until(t, is_trapped, "the fault is not met");
    fake_repository_trap(t->fake_repository, FAKE_REPOSITORY_WELL, "");
    scenario_run_isolate(t->scenario_run, old);
    scenario_run_leader_but(t->scenario_run, old);
    write_one(t);
    race_end(t);
}

static bool is_about_to_put(const struct sim_proc *p)
{
    for (size_t i = 0; i < PROC_JOBS; i++)
        if (p->jobs[i].job && p->jobs[i].job->lane == IO_LANE_REMOTE && !p->jobs[i].has_run)
            return true;
    return false;
}

/* The old leader sleeps just before its put, and wakes when the new one is ahead. */
static void play_new_leader_first(struct story *t)
{
    struct scenario_run *s = t->scenario_run;
    begin(t);
    uint32_t old = scenario_run_leader(s);
    write_one(t);
    for (uint32_t us = 0;
         !scenario_run_has_failed(s) && !is_about_to_put(scenario_run_host(s, old)->proc);
         us += 10) {
        scenario_run_expect(s, us < HARM_MS * 1000, "the leader puts nothing");
        scenario_run_run_us(s, 10);
    }
    sim_host_pause(scenario_run_host(s, old));
    scenario_run_isolate(s, old);
    scenario_run_leader_but(s, old);
    segment_add(t);
    sim_host_resume(scenario_run_host(s, old));
    race_end(t);
}

/* ---- damage to what is stored ---- */

/* Makes an archive with every kind of object, and chooses the one to damage. */
static bool archive_fill(struct story *t, struct object_path *ret_name)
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
    scenario_run_expect(t->scenario_run, ret_name->text[0] != '\0', "the archive has no %s",
                        d->part);
    return !scenario_run_has_failed(t->scenario_run);
}

static void expect_end(struct story *t, const char *name)
{
    struct fake_repository_restored r = fake_repository_restore(t->scenario_run->sim);
    enum end end = r.has_promise ? PART : NOTHING;
    if (r.is_ok)
        end = r.revision < t->revision ? EARLIER : r.said[0] != '\0' ? WARNED : WHOLE;
    scenario_run_expect(t->scenario_run, end == t->drill->end, "the restore has end %d, not %d: %s",
                        (int)end, (int)t->drill->end, r.said);
    scenario_run_expect(t->scenario_run, end == WHOLE || end == EARLIER || strstr(r.said, name),
                        "%s is not named: %s", name, r.said);
}

static void play_missing(struct story *t)
{
    struct object_path name;
    struct timeline_id timeline;
    struct path_log hour;
    if (!archive_fill(t, &name))
        return;
    fake_repository_remove(t->fake_repository, name.text);
    /* Nothing lists these two, so the message names the first missing segment, or the folder. */
    if (path_parse_bundle(name.text, &hour) && path_parse_timeline(name.text, &timeline))
        name = path_segment(&timeline, hour.first_index);
    expect_end(t, strstr(name.text, "/manifest") ? "/base/ has no manifest" : name.text);
}

static void play_flipped(struct story *t)
{
    struct object_path name;
    if (!archive_fill(t, &name))
        return;
    uint64_t offset = prng_next(&t->scenario_run->chance);
    if (strstr(name.text, ".tar"))
        offset = IN_TAR_BYTES;
    if (strstr(name.text, "/manifest"))
        offset %= HEAD_BYTES;
    fake_repository_flip(t->fake_repository, name.text, offset);
    expect_end(t, name.text);
}

/* The log between the two complete states is gone, too, as after pruning. */
static void play_rows_and_log(struct story *t)
{
    struct object_path name;
    if (!archive_fill(t, &name))
        return;
    fake_repository_remove(t->fake_repository, name.text);
    fake_repository_remove(t->fake_repository,
                           fake_repository_name(t->fake_repository, ".tar", 0).text);
    expect_end(t, name.text);
}

/* ---- the list ---- */

static const struct drill drills[] = {
    { "killed-before-line", play_trap, "/timeline", FIRST, .harm = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-line", play_trap, "/timeline", FIRST, .harm = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-first-rows", play_trap, "/rows-", FIRST, .harm = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-first-rows", play_trap, "/rows-", FIRST, .harm = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-first-manifest", play_trap, "/manifest", FIRST,
      .harm = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-first-manifest", play_trap, "/manifest", FIRST,
      .harm = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-rows", play_trap, "/rows-", BASE, .harm = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-rows", play_trap, "/rows-", BASE, .harm = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-profile", play_trap, "/profile", BASE, .harm = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-profile", play_trap, "/profile", BASE, .harm = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-manifest", play_trap, "/manifest", BASE, .harm = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-manifest", play_trap, "/manifest", BASE, .harm = FAKE_REPOSITORY_KILL_AFTER },
    { "killed-before-segment", play_trap, ".seg", LOG, .harm = FAKE_REPOSITORY_KILL_BEFORE },
    { "killed-after-segment", play_trap, ".seg", LOG, .harm = FAKE_REPOSITORY_KILL_AFTER },
    { "away-during-log", play_trap, ".seg", LOG, .harm = FAKE_REPOSITORY_AWAY },
    { "away-during-base", play_trap, "/rows-", BASE, .harm = FAKE_REPOSITORY_AWAY },
    { "away-with-small-disks", play_small_disks, .stage = LOG },
    { "slow-during-log", play_trap, ".seg", LOG, .harm = FAKE_REPOSITORY_SLOW },
    { "slow-during-base", play_trap, "/rows-", BASE, .harm = FAKE_REPOSITORY_SLOW },
    { "full-during-log", play_trap, ".seg", LOG, .harm = FAKE_REPOSITORY_FULL },
    { "full-during-base", play_trap, "/rows-", BASE, .harm = FAKE_REPOSITORY_FULL },
    { "missing-line", play_missing, "/timeline", BASE, .end = WHOLE },
    { "flipped-line", play_flipped, "/timeline", BASE, .end = WHOLE },
    { "missing-rows", play_missing, "/rows-", BASE, .end = WARNED },
    { "flipped-rows", play_flipped, "/rows-", BASE, .end = WARNED },
    { "missing-profile", play_missing, "/profile", BASE, .end = WHOLE },
    { "flipped-profile", play_flipped, "/profile", BASE, .end = WHOLE },
    { "missing-manifest", play_missing, "/manifest", BASE, .end = WHOLE },
    { "flipped-manifest", play_flipped, "/manifest", BASE, .end = WARNED },
    { "missing-only-rows", play_missing, "/rows-", FIRST, .end = NOTHING },
    { "flipped-only-rows", play_flipped, "/rows-", FIRST, .end = NOTHING },
    { "missing-only-manifest", play_missing, "/manifest", FIRST, .end = NOTHING },
    { "flipped-only-manifest", play_flipped, "/manifest", FIRST, .end = NOTHING },
    { "missing-segment", play_missing, ".seg", BASE, .skipped = 1, .end = PART },
    { "flipped-segment", play_flipped, ".seg", BASE, .skipped = 1, .end = PART },
    { "missing-last-segment", play_missing, ".seg", BASE, .end = EARLIER },
    { "flipped-last-segment", play_flipped, ".seg", BASE, .end = PART },
    { "missing-hour", play_missing, ".tar", FIRST, .end = PART },
    { "flipped-hour", play_flipped, ".tar", FIRST, .end = PART },
    { "missing-rows-and-log", play_rows_and_log, "/rows-", BASE, .end = PART },
    { "rolled-back-log", play_rolled_back, .stage = LOG },
    { "rolled-back-base", play_rolled_back, .stage = BASE },
    { "rolled-back-to-nothing", play_rolled_back, .stage = FIRST },
    { "two-leaders-old-first", play_old_leader_first, .stage = LOG },
    { "two-leaders-new-first", play_new_leader_first, .stage = LOG },
};

const char *drill_name(size_t number)
{
    return number < sizeof drills / sizeof drills[0] ? drills[number].name : NULL;
}

void drill_play(struct scenario_run *s, const char *name)
{
    struct story t = {
        .drill = drills, .scenario_run = s, .fake_repository = s->sim->fake_repository, .states = 1
    };
    while (strcmp(t.drill->name, name) != 0)
        t.drill++;
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(s, i)->flags.standby_of = ""; /* only the upload uses the vault */
    fake_repository_heal(t.fake_repository);
    t.drill->play(&t);
}
