/* Whole runs: determinism, independence of faults, and every profile. */
#include <criterion/criterion.h>
#include <criterion/redirect.h>
#include <string.h>
#include <unistd.h>

#include "rpc/loop/loop.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/run.h"

static struct run_options options_of(uint64_t seed, const char *profile)
{
    return (struct run_options){ .seed = seed,
                                 .node_count = 3,
                                 .seconds = 10,
                                 .client_count = 4,
                                 .think_ms = 100,
                                 .fault_percent = 100,
                                 .profile = sim_profile_find(profile) };
}

Test(run, slow_same_seed_gives_the_same_run)
{
    struct run_options options = options_of(7, "default");
    struct run_result first = run(&options);
    struct run_result second = run(&options);
    cr_assert(first.is_good && second.is_good);
    cr_assert_eq(first.hash, second.hash);
    cr_assert_eq(first.event_count, second.event_count);
    cr_assert_gt(first.op_count, 100);
    cr_assert_gt(first.watch_event_count, 100);
    options.seed = 8;
    cr_assert_neq(run(&options).hash, first.hash);
}

/* Combines what a restore could learn from its event loop. */
static uint64_t restore_inputs(uint64_t seed)
{
    run_scratch_enter();
    struct sim *sim =
        sim_new(&(struct sim_options){ .seed = seed, .node_count = 1, .scratch = "." });
    struct loop *loop = fake_repository_loop_open();
    struct io *io = loop_io(loop);
    uint64_t inputs = io->ops->random(io) ^ io->ops->now_us(io);
    loop_close(loop);
    sim_free(sim);
    run_scratch_remove(getpid());
    return inputs;
}

Test(run, restores_depend_only_on_the_seed)
{
    uint64_t first = restore_inputs(7);
    cr_assert_eq(restore_inputs(7), first);
    cr_assert_neq(restore_inputs(8), first);
}

Test(run, slow_standbys_are_deterministic, .init = cr_redirect_stderr)
{
    struct run_options options = options_of(1001304, "default");
    struct run_result first = run(&options);
    cr_assert(first.is_good);
    options.is_logged = true;
    cr_assert_eq(run(&options).hash, first.hash);
}

/* This seed logs a slow request while the journal is being written. */
Test(run, slow_logging_does_not_change_the_run, .init = cr_redirect_stderr)
{
    struct run_options options = options_of(2001897, "members");
    options.seconds = 2;
    options.client_count = 8;
    options.node_count = 5;
    uint64_t hash = run(&options).hash;
    options.is_logged = true;
    cr_assert_eq(run(&options).hash, hash);
}

Test(run, slow_tracing_does_not_change_the_run)
{
    struct run_options options = options_of(7, "crash");
    uint64_t hash = run(&options).hash;
    options.is_traced = true;
    options.prints_plan = true;
    cr_assert_eq(run(&options).hash, hash);
}

Test(run, omitting_a_fault_keeps_the_others)
{
    struct run_options options = options_of(3, "default");
    static struct sim_plan whole, less;
    options.seconds = 60;
    run_plan(&options, &whole);
    options.left_out[options.left_out_count++] = 2;
    run_plan(&options, &less);
    cr_assert_gt(whole.count, 5);
    cr_assert(less.faults[2].is_left_out);
    less.faults[2].is_left_out = false;
    cr_assert_eq(memcmp(&whole, &less, sizeof whole), 0);
    struct sim_plan shorter;
    options.left_out_count = 0;
    options.seconds = 30;
    run_plan(&options, &shorter);
    for (uint32_t i = 0; i < shorter.count; i++)
        cr_assert_eq(shorter.faults[i].at_us, whole.faults[i].at_us);
}

Test(run, slow_every_profile_runs)
{
    static const char *const names[] = {
        "none", "default", "crash",  "net",      "disk",  "damage",
        "wan",  "members", "repair", "snapshot", "zones", "leader"
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct run_options options = options_of(100 + i, names[i]);
        cr_assert(run(&options).is_good, "%s", names[i]);
    }
}

Test(run, slow_membership_changes_are_deterministic)
{
    struct run_options options = options_of(3, "members");
    options.seconds = 30;
    struct run_result first = run(&options);
    cr_assert(first.is_good);
    cr_assert_eq(run(&options).hash, first.hash);
}
