/* Restores from the fake repository, and checks the resulting state or error message. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "backup/format/timelines.h"
#include "backup/restore/directory.h"
#include "backup/restore/fallback.h"
#include "base/assert.h"
#include "base/number.h"
#include "rpc/loop/loop.h"
#include "tests/sim/check_internal.h"
#include "tests/sim/exempt.h"
#include "tests/sim/fake_repository.h"

static uint64_t stopped_clock_us(struct io *io)
{
    (void)io;
    return SIM_START_US;
}

/* A flush limits its cleanup by the clock, so with a real one, the load of the machine would shape
 * the restored store. */
struct loop *fake_repository_loop_open(void)
{
    const struct loop_options options = loop_options_offline(1);
    struct loop *loop;
    struct error error;
    enum loop_err err = loop_open(&loop, &options, &error);
    ASSERT(err == LOOP_OK);
    static struct io_ops ops;
    if (!ops.now_us) {
        ops = *loop_io(loop)->ops;
        ops.now_us = stopped_clock_us;
    }
    loop_io(loop)->ops = &ops;
    return loop;
}

static void state_compare(struct sim *sim, const struct machine_state *state)
{
    struct check_timeline *timeline = check_timeline_of(sim->check, state->applied.term);
    uint64_t index = state->applied.index;
    /* Members of a superseded cluster upload entries that may or may not have been committed. */
    if (index > timeline->log_count &&
        exempt_if(timeline != check_timeline_newest(sim->check), EXEMPT_RESTORE_UNCOMPARED))
        return;
    if (index > timeline->log_count)
        sim_fail(sim, "archive: contains entry %llu, which no member has applied",
                 (unsigned long long)index);
    else if (!exempt_if(timeline->log[index - 1].hash == 0, EXEMPT_RESTORE_UNCOMPARED) &&
             timeline->log[index - 1].hash != machine_state_hash(state))
        sim_fail(sim, "archive: the restored state differs from the members' at entry %llu",
                 (unsigned long long)index);
}

static void message_add(void *owner, const char *text)
{
    struct fake_repository_restored *r = owner;
    size_t size = strlen(r->messages);
    snprintf(r->messages + size, sizeof r->messages - size, "%s%s", size > 0 ? " " : "", text);
}

static struct fake_repository_restored restore(struct sim *sim, const char *timeline,
                                               struct recovery_target recovery_target)
{
    struct fake_repository_restored r = { .is_ok = false };
    struct error error = { 0 };
    struct loop *loop = fake_repository_loop_open();
    struct repository *repository = fake_repository_reader_open(sim->fake_repository);
    struct catalog catalog;
    struct plan plan = { .base = NULL };
    struct replay *replay;
    struct redo_result result;
    if (recovery_target.kind == RECOVERY_TARGET_LATEST)
        fake_repository_meter(repository, "a restore");
    ASSERT(mkdir("restored", 0700) == 0);
    if (catalog_open(&catalog, repository, "", timeline, &error) &&
        recovery_target_load(&recovery_target, &catalog) &&
        plan_make(&catalog, &recovery_target, &plan, &error))
        plan_warn(&catalog, &plan, message_add, &r);
    const struct replay_options options = {
        .loop = loop, .repository = repository, .dir = "restored", .base = plan.base
    };
    const struct redo_options redo = { .catalog = &catalog,
                                       .loop = loop,
                                       .recovery_target = recovery_target };
    if (plan.base && fallback_open(&replay, &options, &redo, &error)) {
        message_add(&r, catalog.fallback.message);
        r.is_ok = redo_run(replay, &redo, &result, &error);
        if (r.is_ok)
            state_compare(sim, replay_state(replay));
        r.index = replay_state(replay)->applied.index;
        r.revision = replay_state(replay)->revision;
        replay_close(replay);
    }
    if (!r.is_ok)
        message_add(&r, error.message);
    catalog_done(&catalog);
    directory_remove("restored");
    loop_close(loop);
    repository_close(repository);
    return r;
}

struct fake_repository_restored fake_repository_restore(struct sim *sim)
{
    static const char hint[] = "can be restored: --revision ";
    static const char timeline_hint[] = "can be restored: --timeline ";
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct fake_repository_restored r = restore(sim, "", latest);
    const char *hinted = strstr(r.messages, hint);
    const char *timeline = strstr(r.messages, timeline_hint);
    r.has_hint = hinted || timeline;
    if (timeline) {
        struct fake_repository_restored all =
            restore(sim, timeline + sizeof timeline_hint - 1, latest);
        if (!all.is_ok || all.index < fake_repository_index(sim))
            sim_fail(sim, "archive: the suggested timeline does not restore everything: %s; %s",
                     r.messages, all.messages);
    } else if (hinted) {
        int64_t revision = strtoll(hinted + sizeof hint - 1, NULL, 10);
        struct fake_repository_restored rest = restore(
            sim, "",
            (struct recovery_target){ .kind = RECOVERY_TARGET_REVISION, .revision = revision });
        if (!rest.is_ok || rest.revision != revision)
            sim_fail(sim, "archive: the suggested revision cannot be restored: %s; but: %s",
                     r.messages, rest.messages);
    } else if (!r.is_ok && !strstr(r.messages, "nothing can be restored") &&
               !strstr(r.messages, "the repository contains no archive")) {
        sim_fail(sim, "archive: the error does not report what can be restored: %s", r.messages);
    }
    return r;
}

struct fake_repository_restored fake_repository_restore_time(struct sim *sim, uint64_t wall_ms,
                                                             uint64_t now_ms)
{
    return restore(sim, "",
                   (struct recovery_target){
                       .kind = RECOVERY_TARGET_TIME, .wall_ms = wall_ms, .now_ms = now_ms });
}

/* Returns true if the message identifies the file. Only row files are listed in a manifest; any
 * other missing file may show up as a gap in the log or as a timeline without a manifest. */
static bool names(const char *messages, const char *name, bool is_removed)
{
    if (!is_removed || strstr(name, "/rows-") || strstr(messages, name))
        return strstr(messages, name);
    return strstr(messages, ".seg: the file is missing") ||
           (strstr(name, "/manifest") && strstr(messages, "has no manifest"));
}

/* Damages or removes a random object. A restore must then succeed without it, or name it. */
static void damage_any(struct sim *sim)
{
    struct fake_repository *v = sim->fake_repository;
    struct prng rng = sim_rng(sim, SIM_RNG_FAKE_REPOSITORY, 1, 0);
    struct object_path name =
        fake_repository_name(v, "", (size_t)prng_below(&rng, fake_repository_objects(v)));
    bool is_removed = prng_below(&rng, 2) == 0;
    /* A search for an intact copy would find the old objects, which cannot be read. */
    fake_repository_traits_set(v, (struct fake_repository_traits){ .age_s = 0 });
    if (is_removed)
        fake_repository_remove(v, name.text);
    else
        fake_repository_flip(v, name.text, prng_next(&rng));
    struct fake_repository_restored r = fake_repository_restore(sim);
    if (!r.is_ok && !names(r.messages, name.text, is_removed))
        sim_fail(sim, "archive: the error does not name %s: %s", name.text, r.messages);
    else if (!r.is_ok && !r.has_hint && !strstr(name.text, "/base/"))
        sim_fail(sim, "archive: nothing can be restored without %s: %s", name.text, r.messages);
}

void fake_repository_check(struct sim *sim)
{
    if (!sim->fake_repository)
        return;
    struct fake_repository_restored r =
        restore(sim, "", (struct recovery_target){ .kind = RECOVERY_TARGET_LATEST });
    if (!r.is_ok || r.messages[0] != '\0')
        sim_fail(sim, "archive: restore failed: %s", r.messages);
    else if (r.index < fake_repository_index(sim))
        sim_fail(sim, "archive: ends at entry %llu, expected %llu", (unsigned long long)r.index,
                 (unsigned long long)fake_repository_index(sim));
    else
        damage_any(sim);
}

bool fake_repository_catalog_open(struct catalog *c, struct repository *repository,
                                  const char *timeline, struct error *error)
{
    if (catalog_open(c, repository, "", timeline, error))
        return true;
    const struct timeline_id id = c->timeline.id;
    if (id.name[0] == '\0' || c->base_count > 0)
        return false;
    catalog_done(c);
    return catalog_open_timeline(c, repository, &id, (struct catalog_window){ 0 }, error);
}

enum outlook {
    OUTLOOK_MORE, /* a segment or base backup takes the standby further */
    OUTLOOK_END,
    OUTLOOK_GAP,
    OUTLOOK_NO_RECORD,
};

static enum outlook timeline_outlook(struct repository *r, const struct timeline_id *id,
                                     uint64_t index)
{
    struct error error = { 0 };
    struct catalog c;
    struct path_log file;
    struct segment head;
    ASSERT(catalog_open_timeline(&c, r, id, (struct catalog_window){ 0 }, &error));
    enum outlook outlook = c.last.last.index > index ? OUTLOOK_GAP : OUTLOOK_END;
    if ((c.base_count > 0 && c.bases[c.base_count - 1].pos.index > index) ||
        (catalog_log_locate(&c, index + 1, &file, &head) == FETCH_OK && head.last.index > index))
        outlook = OUTLOOK_MORE;
    catalog_done(&c);
    return outlook;
}

/* Walks back from the current timeline to the one that holds the entry after `index`. Unlike a
 * restore, a standby also reads timelines that have no base backup. This does not use the standby's
 * cursor, whose mistakes must not become an excuse. */
static enum outlook archive_outlook(struct repository *r, uint64_t cluster_id, uint32_t known,
                                    uint64_t index)
{
    struct error error = { 0 };
    struct timeline_record timeline;
    if (!timelines_current(r, cluster_id, &timeline, &error))
        return OUTLOOK_NO_RECORD;
    bool is_stale = timeline.number < known;
    enum outlook outlook = timeline_outlook(r, &timeline.id, index);
    while (outlook != OUTLOOK_MORE && index < timeline.parent_index) {
        if (timelines_parent(r, &timeline, &error) != FETCH_OK)
            return OUTLOOK_NO_RECORD;
        outlook = timeline_outlook(r, &timeline.id, index);
    }
    return outlook == OUTLOOK_END && is_stale ? OUTLOOK_NO_RECORD : outlook;
}

bool fake_repository_blocks(struct fake_repository *v, uint64_t cluster_id, uint32_t known,
                            uint64_t index)
{
    struct repository *repository = fake_repository_reader_open(v);
    enum outlook outlook = archive_outlook(repository, cluster_id, known, index);
    repository_close(repository);
    /* Without a rollback, a missing record is a bug. */
    return outlook == OUTLOOK_GAP ||
           (outlook == OUTLOOK_NO_RECORD && fake_repository_has_lost_record(v));
}
