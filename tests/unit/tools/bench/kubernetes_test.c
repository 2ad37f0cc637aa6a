#include "tools/bench/kubernetes.h"

#include <criterion/criterion.h>

enum { SLOTS = 223, KEYS = 10 * BENCH_RESOURCES };

static struct bench_options options = { .workload = BENCH_KUBERNETES, .keys = KEYS };
static struct bench_kubernetes k;
static uint64_t revisions[KEYS];
static size_t owners[KEYS]; /* the slot plus one */

static struct bench_operation next(size_t slot)
{
    struct bench_operation op = bench_kubernetes_next(&k, slot, revisions);
    if (op.verb == BENCH_COMPACT || op.verb == BENCH_LIST)
        return op;
    struct bench_operation resource = bench_kubernetes_list(&k, slot);
    cr_assert(op.key >= resource.key && op.key < resource.end_key);
    cr_assert(owners[op.key] == 0 || owners[op.key] == slot + 1);
    cr_assert(op.verb != BENCH_DELETE || revisions[op.key] > 0);
    owners[op.key] = slot + 1;
    if (op.verb != BENCH_READ)
        revisions[op.key] = op.verb == BENCH_WRITE ? ++k.revision : 0;
    return op;
}

static void create_all(void)
{
    cr_assert(bench_kubernetes_open(&k, &options, SLOTS));
    cr_assert_eq(k.create_count, KEYS);
    for (size_t i = 0; k.create_count > 0; i++)
        next(i % SLOTS);
}

static void finish(void)
{
    bench_kubernetes_close(&k);
}

TestSuite(bench_kubernetes, .init = create_all, .fini = finish);

Test(bench_kubernetes, every_object_is_created_and_then_the_mix_is_followed)
{
    double counts[BENCH_COMPACT + 1] = { 0 };
    for (size_t key = 0; key < KEYS; key++)
        cr_assert_gt(owners[key], 0);
    for (size_t i = 0; i < 100000; i++) {
        struct bench_operation op = next(i % SLOTS);
        counts[op.verb]++;
        cr_assert(op.verb != BENCH_WRITE || (op.value.size >= 700 && op.value.size <= 2500));
    }
    cr_assert_float_eq(counts[BENCH_WRITE] + counts[BENCH_DELETE], 82000, 500);
    cr_assert_float_eq(counts[BENCH_READ], 17000, 500);
    cr_assert_float_eq(counts[BENCH_LIST], 1000, 150);
    cr_assert_gt(counts[BENCH_DELETE], 0);
}

Test(bench_kubernetes, a_compaction_keeps_one_period_of_history)
{
    const uint64_t period_ns = 300 * UINT64_C(1000000000);
    uint64_t first = k.revision;
    options.compact_s = 300;
    bench_kubernetes_tick(&k, 1);
    k.revision += 10;
    bench_kubernetes_tick(&k, period_ns);
    cr_assert_neq(next(0).verb, BENCH_COMPACT);
    bench_kubernetes_tick(&k, period_ns + 1);
    struct bench_operation op = next(0);
    cr_assert(op.verb == BENCH_COMPACT && op.revision == first);
    cr_assert_neq(next(0).verb, BENCH_COMPACT);
}
