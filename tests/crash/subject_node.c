#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/assert.h"
#include "state/lifecycle/record.h"
#include "storage/journal/journal.h"
#include "tests/crash/file_io.h"
#include "tests/crash/subjects.h"

enum { BATCH_MAX = 8, AHEAD_MAX = 6 };

/* One run of a node, from start to shutdown: its store, its journal and their directory. */
struct node_run {
    struct explorer *x;
    struct subject *subject;
    struct file_io io;
    char path[EXPLORE_PATH_BYTES + 8];
    int dir_fd;
    struct store *store;
    struct journal *journal;
    struct promise promise;
    uint32_t step;
    uint64_t last; /* last index in the journal or the store */
    struct raft_hard_state hard;
    struct prng prng;
    enum journal_err written;
    bool is_written;
    bool is_closed;
};

static bool run_fail(struct node_run *run, const char *what, const char *detail)
{
    return error_set(&run->x->why, "%.60s: %.160s", what, detail);
}

/* ---- opening ---- */

static const uint8_t node_incarnation[INCARNATION_BYTES] = { 7 };

/* As at node startup, treats a directory without an identity as blank and creates one. */
static bool identity_recovers(struct node_run *run)
{
    static struct node_record identity;
    int err = record_load(&run->io.io, run->dir_fd, &identity);
    if (err == -ENOENT && !run->promise.has_identity) {
        identity = (struct node_record){ .cluster_id = STORE_RIG_CLUSTER, .member_id = 1 };
        memcpy(identity.incarnation, node_incarnation, INCARNATION_BYTES);
        err = record_save(&run->io.io, run->dir_fd, &identity);
    }
    if (err != 0)
        return run_fail(run, "identity", record_strerror(err));
    if (memcmp(identity.incarnation, node_incarnation, INCARNATION_BYTES) != 0)
        return run_fail(run, "identity", "wrong incarnation");
    run->promise.has_identity = true;
    explore_promise(run->x, &run->promise);
    return true;
}

/* Creates and opens the directory `data` under `path`. */
static bool dir_recovers(struct node_run *run, const char *path)
{
    ASSERT(snprintf(run->path, sizeof run->path, "%s/data", path) < (int)sizeof run->path);
    run->dir_fd = layout_dir_create(&run->io.io, run->path);
    return run->dir_fd >= 0 || run_fail(run, "data directory", strerror(-run->dir_fd));
}

static bool recovery_matches(struct node_run *run, const struct journal_recovery *r)
{
    const struct promise *p = &run->promise;
    const struct store_script *script = run->subject->script;
    uint64_t index = run->last;
    for (size_t i = 0; i < r->entry_count; i++) {
        index++;
        if (index > script->entry_count || r->entries[i].pos.index != index ||
            r->entries[i].pos.term != script->entries[index - 1].pos.term ||
            !slice_equal(r->entries[i].bytes, script->entries[index - 1].bytes))
            return run_fail(run, "journal", "an entry differs from the script");
    }
    run->last = index;
    run->hard = r->hard;
    if (index < p->durable_index)
        return run_fail(run, "journal", "durable entries were lost");
    bool is_low = r->hard.term == p->hard_low.term && r->hard.vote == p->hard_low.vote;
    bool is_high = r->hard.term == p->hard_high.term && r->hard.vote == p->hard_high.vote;
    return is_low || is_high || run_fail(run, "journal", "wrong term or vote");
}

static bool journal_recovers(struct node_run *run)
{
    struct journal_options options = {
        .io = &run->io.io,
        .dir_fd = run->dir_fd,
        .segment_bytes = 64 << 10,
        .segment_count_max = 6,
        .cluster_id = STORE_RIG_CLUSTER,
        .incarnation = slice_of(node_incarnation, sizeof node_incarnation),
        .keys = run->subject->script->options.keys,
    };
    struct journal_recovery recovery = { 0 };
    enum journal_err err =
        journal_open(&run->journal, &options, store_published(run->store)->applied, &recovery);
    if (err != JOURNAL_OK) {
        run->journal = NULL;
        return run_fail(run, journal_strerror(err), recovery.error.message);
    }
    bool ok = recovery_matches(run, &recovery);
    journal_recovery_done(&recovery);
    return ok;
}

/* Applies only the faults that concern opening: in_open to the directory and the store, and
 * in_journal_reopen to the journal. */
static bool run_open(struct node_run *run, struct explorer *x, const char *path,
                     const struct promise *promise, struct subject_faults faults)
{
    *run = (struct node_run){ .x = x, .subject = x->subject, .promise = *promise };
    struct store_script *script = run->subject->script;
    run->prng = prng_seeded(run->subject->seed);
    file_io_init(&run->io);
    run->dir_fd = -1;
    record_drop(faults.in_open);
    bool ok = dir_recovers(run, path) && identity_recovers(run) &&
              store_script_open(script, run->path, &run->store, &x->why) &&
              store_script_find(script, run->store, promise->step_low, promise->step_high,
                                &run->step, &x->why);
    record_drop(faults.in_journal_reopen);
    if (ok) {
        run->last = store_published(run->store)->applied.index;
        ok = journal_recovers(run);
    }
    record_drop(0);
    return ok;
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

static void run_close(struct node_run *run)
{
    file_io_run(&run->io);
    if (run->journal != NULL) {
        journal_close(run->journal, on_closed, &run->is_closed);
        file_io_run(&run->io);
        ASSERT(run->is_closed);
    }
    store_close(run->store);
    file_io_done(&run->io);
    if (run->dir_fd >= 0)
        close(run->dir_fd);
}

/* ---- writing ---- */

static void promise_current_state(struct node_run *run)
{
    run->promise.step_low = run->promise.step_high = run->step;
    run->promise.durable_index = run->last;
    run->promise.hard_low = run->promise.hard_high = run->hard;
    explore_promise(run->x, &run->promise);
}

static void on_written(void *owner, enum journal_err err)
{
    struct node_run *run = owner;
    run->written = err;
    run->is_written = true;
}

/* Writes entries (last, last + count] with their term, and sometimes a vote. */
static bool batch_write(struct node_run *run, uint64_t count)
{
    const struct store_script *script = run->subject->script;
    struct slice entries[BATCH_MAX];
    struct raft_pos positions[BATCH_MAX];
    struct raft_hard_state hard = run->hard;
    for (uint64_t i = 0; i < count; i++) {
        entries[i] = script->entries[run->last + i].bytes;
        positions[i] = script->entries[run->last + i].pos;
        if (positions[i].term > hard.term)
            hard = (struct raft_hard_state){ .term = positions[i].term };
    }
    if (hard.vote == 0 && prng_below(&run->prng, 3) == 0)
        hard.vote = 1 + prng_below(&run->prng, 3);
    uint64_t prev_term = run->last > 0 ? script->entries[run->last - 1].pos.term : 0;
    struct journal_batch batch = {
        .hard = hard,
        .prev = { .term = prev_term, .index = run->last },
        .entries = entries,
        .positions = positions,
        .entry_count = (uint32_t)count,
    };
    run->promise.hard_high = hard;
    explore_promise(run->x, &run->promise);
    run->is_written = false;
    record_drop(run->subject->faults.in_journal);
    enum journal_err err = journal_write(run->journal, &batch, on_written, run);
    file_io_run(&run->io);
    file_io_advance(&run->io, prng_below(&run->prng, 200));
    file_io_run(&run->io);
    record_drop(0);
    if (err != JOURNAL_OK || !run->is_written || run->written != JOURNAL_OK)
        return run_fail(run, "journal write", journal_strerror(err));
    run->last += count;
    run->hard = hard;
    promise_current_state(run);
    return true;
}

/* Writes all entries that the next flush needs, and a few more. */
static bool entries_write(struct node_run *run, uint64_t until)
{
    const struct store_script *script = run->subject->script;
    until += prng_below(&run->prng, AHEAD_MAX + 1);
    if (until > script->entry_count)
        until = script->entry_count;
    bool ok = true;
    while (run->last < until && ok) {
        uint64_t left = until - run->last;
        uint64_t count = prng_below(&run->prng, BATCH_MAX + 1);
        ok = batch_write(run, count < left ? count : left);
    }
    return ok;
}

static bool step_work(struct node_run *run)
{
    const struct store_script *script = run->subject->script;
    uint32_t written_step = run->step + (run->subject->faults.flushes_early ? 0 : 1);
    if (!entries_write(run, script->steps[written_step].state.applied.index))
        return false;
    run->promise.step_high = run->step + 1;
    explore_promise(run->x, &run->promise);
    record_drop(run->subject->faults.in_flush);
    bool ok = store_script_flush(run->subject->script, run->store, run->step + 1, &run->x->why);
    record_drop(0);
    run->step++;
    promise_current_state(run);
    journal_release(run->journal, store_published(run->store)->applied.index);
    file_io_run(&run->io);
    return ok;
}

static bool node_work(struct explorer *x, const char *path, const struct promise *before,
                      bool whole)
{
    struct node_run run;
    struct subject_faults faults = ((struct subject *)x->subject)->faults;
    if (whole)
        faults.in_journal_reopen = 0;
    else
        faults.in_open = faults.in_store_reopen;
    bool ok = run_open(&run, x, path, before, faults);
    if (ok)
        promise_current_state(&run);
    uint32_t last = run.subject->script->flush_count;
    if (!whole && run.step + 1 < last)
        last = run.step + 1;
    while (ok && run.step < last)
        ok = step_work(&run);
    run_close(&run);
    return ok;
}

/* Checks that the crash image is consistent and that a node can continue from it. */
static bool node_check(struct explorer *x, const char *path, const struct promise *promise)
{
    struct node_run run;
    struct store_script *script = ((struct subject *)x->subject)->script;
    size_t promise_count = x->promise_count;
    bool ok = run_open(&run, x, path, promise, (struct subject_faults){ 0 }) &&
              store_script_holds(script, run.store, run.step, &x->why);
    if (ok && run.step < script->flush_count)
        ok = step_work(&run) && store_script_holds(script, run.store, run.step, &x->why);
    x->promise_count = promise_count; /* discard the promises made during this check */
    run_close(&run);
    return ok;
}

void subject_node(struct explorer *x, struct subject *subject)
{
    x->subject = subject;
    x->work = node_work;
    x->check = node_check;
}
