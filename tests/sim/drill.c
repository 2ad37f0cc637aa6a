#include "tests/sim/drill.h"

#include <stdio.h>

#include "tests/sim/vault.h"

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
    enum vault_harm harm;
    size_t skipped; /* so many newer objects of this kind are spared */
    enum end end;
};

struct story {
    const struct drill *drill;
    struct scene *scene;
    struct vault *vault;
    int64_t revision; /* the newest that was acknowledged */
    size_t states;    /* complete ones that the archive is to get */
};

/* ---- steps ---- */

static bool wait_until(struct story *t, bool (*is_so)(const struct story *t), const char *what)
{
    for (uint32_t ms = 0; !scene_has_failed(t->scene) && !is_so(t); ms += STEP_MS) {
        scene_expect(t->scene, ms < PATIENCE_MS, "%s", what);
        scene_run(t->scene, STEP_MS);
    }
    return !scene_has_failed(t->scene);
}

static bool is_archived(const struct story *t)
{
    return vault_is_level(t->scene->sim) && vault_states(t->vault) >= t->states;
}

static bool is_trapped(const struct story *t)
{
    return vault_trapped(t->vault) > 0;
}

static bool has_raced(const struct story *t)
{
    return vault_races(t->vault) > 0;
}

static void write_one(struct story *t)
{
    char key[32];
    snprintf(key, sizeof key, "key%lld", (long long)t->revision);
    t->revision = scene_put(t->scene, scene_leader(t->scene), key, "value");
}

static bool segment_add(struct story *t)
{
    write_one(t);
    return wait_until(t, is_archived, "the archive stays behind");
}

static void begin(struct story *t)
{
    scene_start(t->scene);
    wait_until(t, is_archived, "the archive does not begin");
    segment_add(t);
}

static void base_make_due(struct story *t)
{
    t->states++;
    for (uint32_t i = 0; i < NODES; i++)
        scene_host(t->scene, i)->clock_offset_ms += BASE_MS;
}

/* As if all members were lost now. revision 0: the archive need not have anything yet. */
static void expect_restore(struct story *t, int64_t revision)
{
    if (scene_has_failed(t->scene))
        return;
    struct vault_restored r = vault_restore(t->scene->sim);
    scene_expect(t->scene, r.is_ok ? r.revision >= revision && r.said[0] == '\0' : revision == 0,
                 "revision %lld of %lld is restored: %s", (long long)r.revision,
                 (long long)revision, r.said);
}

/* The fault ends, and the archive gets everything. */
static void recover(struct story *t)
{
    vault_trap(t->vault, VAULT_WELL, "");
    scene_heal(t->scene);
    scene_reconnect(t->scene);
    segment_add(t);
    expect_restore(t, t->revision);
}

/* ---- faults of the upload ---- */

static void play_trap(struct story *t)
{
    const struct drill *d = t->drill;
    struct scene *s = t->scene;
    if (d->stage != FIRST)
        begin(t);
    int64_t archived = t->revision;
    vault_trap(t->vault, d->harm, d->part);
    for (uint32_t i = 0; i < NODES && d->stage == FIRST; i++)
        scene_start_node(s, i);
    if (d->stage == BASE)
        base_make_due(t);
    if (d->stage == LOG)
        write_one(t);
    wait_until(t, is_trapped, "the fault is not met");
    expect_restore(t, archived);
    scene_run(s, STEP_MS);
    write_one(t); /* clients do not wait for the archive */
    if (d->harm == VAULT_KILL_BEFORE || d->harm == VAULT_KILL_AFTER) {
        uint32_t up = 0;
        for (uint32_t i = 0; i < NODES; i++)
            up += sim_host_is_up(scene_host(s, i));
        scene_expect(s, up == NODES - 1, "the uploader is not killed");
    } else {
        scene_run(s, HARM_MS);
        scene_expect(s, !is_archived(t), "the fault does not hold up the archive");
        scene_expect(s, vault_trapped(t->vault) <= PUTS_MAX, "puts are tried without a pause");
    }
    if (d->harm == VAULT_SLOW)
        wait_until(t, is_archived, "a slow repository never gets everything");
    recover(t);
}

/* The members let go of the log, and a complete state closes the gap. */
static void play_small_disks(struct story *t)
{
    for (uint32_t i = 0; i < NODES; i++)
        scene_host(t->scene, i)->disk_room_bytes = ROOM_BYTES;
    begin(t);
    vault_trap(t->vault, VAULT_AWAY, ".seg");
    write_one(t);
    wait_until(t, is_trapped, "the fault is not met");
    uint64_t archived = vault_index(t->scene->sim);
    scene_write_much(t->scene, scene_leader(t->scene));
    for (uint32_t i = 0; i < NODES && !scene_has_failed(t->scene); i++) {
        const struct sim_host *h = scene_host(t->scene, i);
        scene_expect(t->scene,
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
    uint64_t puts = stage == FIRST ? 0 : vault_puts(t->vault);
    int64_t kept = stage == FIRST ? 0 : t->revision;
    if (stage == BASE)
        base_make_due(t);
    segment_add(t);
    segment_add(t);
    uint64_t end = vault_end(t->scene->sim);
    vault_lose(t->vault, puts);
    scene_expect(t->scene, vault_end(t->scene->sim) < end, "nothing is lost");
    expect_restore(t, kept);
    recover(t);
}

/* Both leaders put a segment of the same name, and the history stays one. */
static void race_end(struct story *t)
{
    wait_until(t, has_raced, "the leaders do not put the same segment");
    recover(t);
    scene_expect(t->scene, vault_lines(t->vault) == 1, "another line begins");
}

/* The old leader's segment is stored, and it still waits for the answer. */
static void play_old_leader_first(struct story *t)
{
    begin(t);
    uint32_t old = scene_leader(t->scene);
    vault_trap(t->vault, VAULT_SLOW, ".seg");
    write_one(t);
    wait_until(t, is_trapped, "the fault is not met");
    vault_trap(t->vault, VAULT_WELL, "");
    scene_isolate(t->scene, old);
    scene_leader_but(t->scene, old);
    write_one(t);
    race_end(t);
}

static bool is_about_to_put(const struct sim_proc *p)
{
    for (size_t i = 0; i < PROC_JOBS; i++)
        if (p->jobs[i].job && p->jobs[i].job->lane == IO_LANE_AWAY && !p->jobs[i].has_run)
            return true;
    return false;
}

/* The old leader sleeps just before its put, and wakes when the new one is ahead. */
static void play_new_leader_first(struct story *t)
{
    struct scene *s = t->scene;
    begin(t);
    uint32_t old = scene_leader(s);
    write_one(t);
    for (uint32_t us = 0; !scene_has_failed(s) && !is_about_to_put(scene_host(s, old)->proc);
         us += 10) {
        scene_expect(s, us < HARM_MS * 1000, "the leader puts nothing");
        scene_run_us(s, 10);
    }
    sim_host_pause(scene_host(s, old));
    scene_isolate(s, old);
    scene_leader_but(s, old);
    segment_add(t);
    sim_host_resume(scene_host(s, old));
    race_end(t);
}

/* ---- damage to what is stored ---- */

/* Makes an archive with every kind of object, and chooses the one to damage. */
static bool archive_fill(struct story *t, struct place_name *ret_name)
{
    const struct drill *d = t->drill;
    begin(t);
    for (uint32_t i = 0; i < SEGMENTS; i++)
        segment_add(t);
    vault_merge(t->vault);
    if (d->stage == BASE)
        base_make_due(t);
    for (uint32_t i = 0; i < 3; i++)
        segment_add(t);
    *ret_name = vault_name(t->vault, d->part, d->skipped);
    scene_expect(t->scene, ret_name->text[0] != '\0', "the archive has no %s", d->part);
    return !scene_has_failed(t->scene);
}

static void expect_end(struct story *t, const char *name)
{
    struct vault_restored r = vault_restore(t->scene->sim);
    enum end end = r.has_promise ? PART : NOTHING;
    if (r.is_ok)
        end = r.revision < t->revision ? EARLIER : r.said[0] != '\0' ? WARNED : WHOLE;
    scene_expect(t->scene, end == t->drill->end, "the restore has end %d, not %d: %s", (int)end,
                 (int)t->drill->end, r.said);
    scene_expect(t->scene, end == WHOLE || end == EARLIER || strstr(r.said, name),
                 "%s is not named: %s", name, r.said);
}

static void play_missing(struct story *t)
{
    struct place_name name;
    struct place_line line;
    struct place_log hour;
    if (!archive_fill(t, &name))
        return;
    vault_remove(t->vault, name.text);
    /* Nothing lists these two, so the message names the first missing segment, or the folder. */
    if (place_read_hour(name.text, &hour) && place_read_line(name.text, &line))
        name = place_segment(&line, hour.first_index);
    expect_end(t, strstr(name.text, "/manifest") ? "/base/ has no manifest" : name.text);
}

static void play_flipped(struct story *t)
{
    struct place_name name;
    if (!archive_fill(t, &name))
        return;
    uint64_t offset = prng_next(&t->scene->chance);
    if (strstr(name.text, ".tar"))
        offset = IN_TAR_BYTES;
    if (strstr(name.text, "/manifest"))
        offset %= HEAD_BYTES;
    vault_flip(t->vault, name.text, offset);
    expect_end(t, name.text);
}

/* The log between the two complete states is gone, too, as after pruning. */
static void play_rows_and_log(struct story *t)
{
    struct place_name name;
    if (!archive_fill(t, &name))
        return;
    vault_remove(t->vault, name.text);
    vault_remove(t->vault, vault_name(t->vault, ".tar", 0).text);
    expect_end(t, name.text);
}

/* ---- the list ---- */

static const struct drill drills[] = {
    { "killed-before-line", play_trap, "/line", FIRST, .harm = VAULT_KILL_BEFORE },
    { "killed-after-line", play_trap, "/line", FIRST, .harm = VAULT_KILL_AFTER },
    { "killed-before-first-rows", play_trap, "/rows-", FIRST, .harm = VAULT_KILL_BEFORE },
    { "killed-after-first-rows", play_trap, "/rows-", FIRST, .harm = VAULT_KILL_AFTER },
    { "killed-before-first-manifest", play_trap, "/manifest", FIRST, .harm = VAULT_KILL_BEFORE },
    { "killed-after-first-manifest", play_trap, "/manifest", FIRST, .harm = VAULT_KILL_AFTER },
    { "killed-before-rows", play_trap, "/rows-", BASE, .harm = VAULT_KILL_BEFORE },
    { "killed-after-rows", play_trap, "/rows-", BASE, .harm = VAULT_KILL_AFTER },
    { "killed-before-profile", play_trap, "/profile", BASE, .harm = VAULT_KILL_BEFORE },
    { "killed-after-profile", play_trap, "/profile", BASE, .harm = VAULT_KILL_AFTER },
    { "killed-before-manifest", play_trap, "/manifest", BASE, .harm = VAULT_KILL_BEFORE },
    { "killed-after-manifest", play_trap, "/manifest", BASE, .harm = VAULT_KILL_AFTER },
    { "killed-before-segment", play_trap, ".seg", LOG, .harm = VAULT_KILL_BEFORE },
    { "killed-after-segment", play_trap, ".seg", LOG, .harm = VAULT_KILL_AFTER },
    { "away-during-log", play_trap, ".seg", LOG, .harm = VAULT_AWAY },
    { "away-during-base", play_trap, "/rows-", BASE, .harm = VAULT_AWAY },
    { "away-with-small-disks", play_small_disks, .stage = LOG },
    { "slow-during-log", play_trap, ".seg", LOG, .harm = VAULT_SLOW },
    { "slow-during-base", play_trap, "/rows-", BASE, .harm = VAULT_SLOW },
    { "full-during-log", play_trap, ".seg", LOG, .harm = VAULT_FULL },
    { "full-during-base", play_trap, "/rows-", BASE, .harm = VAULT_FULL },
    { "missing-line", play_missing, "/line", BASE, .end = WHOLE },
    { "flipped-line", play_flipped, "/line", BASE, .end = WHOLE },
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

void drill_play(struct scene *s, const char *name)
{
    struct story t = { .drill = drills, .scene = s, .vault = s->sim->vault, .states = 1 };
    while (strcmp(t.drill->name, name) != 0)
        t.drill++;
    for (uint32_t i = 0; i < NODES; i++)
        scene_host(s, i)->flags.standby_of = ""; /* only the upload uses the vault */
    vault_heal(t.vault);
    t.drill->play(&t);
}
