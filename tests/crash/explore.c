#include "tests/crash/explore.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/prng.h"

void explore_promise(struct explorer *x, const struct promise *promise)
{
    ASSERT(x->promise_count < EXPLORE_PROMISES_MAX);
    x->promises[x->promise_count] = *promise;
    record_mark(x->promise_count++);
}

static void violation_report(struct explorer *x, const char *where, size_t point,
                             const struct disk_cut *cut)
{
    x->violations++;
    if (!x->expects_violation)
        printf("seed %lu%s, %s operation %zu, loss %d, salt %lu: %s\n", x->seed,
               x->is_nested ? ", after a recovery" : "", where, point, cut ? (int)cut->loss : -1,
               cut ? cut->salt : 0, x->why.message);
}

static bool should_stop(const struct explorer *x)
{
    return x->expects_violation && x->violations > 0;
}

static void cut_check(struct explorer *x, struct disk *disk, size_t point,
                      const struct disk_cut *cut, const struct promise *promise)
{
    disk_dir_clear(x->image);
    /* Use a copy, because DISK_LOSS_NONE would rebind the disk to the image's files. */
    struct disk *copy = cut->loss == DISK_LOSS_NONE ? disk_copy(disk) : NULL;
    disk_write_out(copy ? copy : disk, cut, x->image);
    disk_free(copy);
    x->images++;
    if (!x->check(x, x->image, promise))
        violation_report(x, "before", point, cut);
}

static void trace_explore(struct explorer *x, struct disk *disk, const struct record_trace *trace,
                          struct promise promise);

/* Simulates a power cut or a process crash at this point, restarts the subject, and explores power
 * cuts during that second run. */
static void nested_explore(struct explorer *x, const struct disk *disk, size_t point,
                           const struct promise *promise)
{
    struct prng prng = prng_seeded(x->seed * 1000003 + point);
    struct disk_cut cut = { .loss = DISK_LOSS_NONE, .salt = prng_next(&prng) };
    bool is_power_cut = prng_below(&prng, 2) == 0;
    if (is_power_cut)
        cut.loss = (enum disk_loss)prng_below(&prng, DISK_LOSS_KINDS);
    struct disk *copy = disk_copy(disk);
    struct record_trace trace = { 0 };
    size_t promise_count = x->promise_count;
    disk_dir_clear(x->nested);
    disk_write_out(copy, &cut, x->nested);
    if (is_power_cut) {
        disk_free(copy);
        copy = disk_load(x->nested);
    }
    struct disk *before = disk_copy(copy);
    x->is_nested = true;
    record_begin(copy, &trace);
    if (!x->work(x, x->nested, promise, false))
        violation_report(x, "restarting from", point, &cut);
    record_end();
    trace_explore(x, before, &trace, *promise);
    x->is_nested = false;
    x->promise_count = promise_count;
    record_trace_done(&trace);
    disk_free(before);
    disk_free(copy);
}

static void trace_explore(struct explorer *x, struct disk *disk, const struct record_trace *trace,
                          struct promise promise)
{
    struct prng prng = prng_seeded(x->seed ^ trace->count);
    for (size_t point = 0; point <= trace->count && !should_stop(x); point++) {
        x->points++;
        bool is_clean = disk_is_clean(disk);
        for (uint32_t i = 0; i < x->cuts_per_point * DISK_LOSS_KINDS && !should_stop(x); i++) {
            struct disk_cut cut = { .loss = (enum disk_loss)(i % DISK_LOSS_KINDS),
                                    .salt = prng_next(&prng) };
            if (i == 0 || !is_clean)
                cut_check(x, disk, point, &cut, &promise);
        }
        if (x->nest_one_in > 0 && !x->is_nested && prng_below(&prng, x->nest_one_in) == 0)
            nested_explore(x, disk, point, &promise);
        if (point == trace->count)
            break;
        disk_apply(disk, &trace->ops[point]);
        if (trace->ops[point].type == DISK_OP_MARK)
            promise = x->promises[trace->ops[point].mark];
    }
}

static void path_make(char *path, const char *base, const char *name)
{
    ASSERT(snprintf(path, EXPLORE_PATH_BYTES, "%s/%s", base, name) < EXPLORE_PATH_BYTES);
    ASSERT(mkdir(path, 0700) == 0);
}

void explore_run(struct explorer *x)
{
    /* Prefer an in-memory filesystem, since nothing here needs a real sync. */
    char base[EXPLORE_PATH_BYTES];
    ASSERT(snprintf(base, sizeof base, "%s/holdfast-crash-XXXXXX",
                    access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp") < (int)sizeof base);
    ASSERT(mkdtemp(base) != NULL);
    path_make(x->live, base, "live");
    path_make(x->nested, base, "nested");
    path_make(x->image, base, "image");
    struct disk *disk = disk_load(x->live);
    struct disk *before = disk_copy(disk);
    struct record_trace trace = { 0 };
    const struct promise nothing = { 0 };
    record_begin(disk, &trace);
    if (!x->work(x, x->live, &nothing, true))
        violation_report(x, "recording", 0, NULL);
    record_end();
    trace_explore(x, before, &trace, nothing);
    record_trace_done(&trace);
    disk_free(before);
    disk_free(disk);
    disk_dir_clear(base);
    IGNORE(rmdir(base) != 0, "a leftover empty directory is harmless");
}
