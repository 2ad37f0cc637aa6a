#include "server/daemon/machine_limits.h"

#include <criterion/criterion.h>

#include "base/number.h"
#include "server/watch/internal.h"

static struct daemon_sizes sizes_for(uint64_t gib, struct options flags)
{
    struct daemon_sizes sizes = daemon_sizes_default();
    machine_limits_fit_memory(&sizes, &flags, gib << 30);
    return sizes;
}

Test(machine_limits, defaults_follow_the_memory)
{
    static const struct {
        uint64_t gib;
        uint32_t calls;
        uint32_t connections;
        uint64_t response_mib;
    } rows[] = {
        { 2, 47104, 16384, 128 },    { 8, 50000, 16384, 512 },       { 12, 75000, 16384, 768 },
        { 64, 400000, 32768, 4096 }, { 4096, 400000, 131072, 4096 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct daemon_sizes sizes = sizes_for(rows[i].gib, (struct options){ 0 });
        cr_assert_eq(sizes.calls_max, rows[i].calls, "row %zu", i);
        cr_assert_eq(sizes.connections_max, rows[i].connections, "row %zu", i);
        cr_assert_eq(sizes.responses_bytes_max, rows[i].response_mib << 20, "row %zu", i);
    }
}

Test(machine_limits, a_small_machine_admits_fewer_calls_and_watches)
{
    static const struct {
        uint64_t mib;
        uint32_t calls;
        uint64_t headers_mib;
        uint32_t watches;
        uint64_t watch_keys_mib;
    } rows[] = {
        { 1, 4096, 2, 32768, 8 },
        { 256, 4096, 4, 65536, 16 },
        { 1024, 19541, 16, 262144, 64 },
        { 2048, 47104, 32, 524288, 128 },
        { 16384, 100000, 64, 4 << 20, 1024 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct daemon_sizes sizes = daemon_sizes_default();
        machine_limits_fit_memory(&sizes, &(struct options){ 0 }, rows[i].mib << 20);
        cr_assert_eq(sizes.calls_max, rows[i].calls, "row %zu", i);
        cr_assert_eq(sizes.headers_bytes_max, rows[i].headers_mib << 20, "row %zu", i);
        cr_assert_eq(sizes.watches_max, rows[i].watches, "row %zu", i);
        cr_assert_eq(sizes.watch_keys_bytes_max, rows[i].watch_keys_mib << 20, "row %zu", i);
    }
}

/* The rows of docs/internals/limits.md#worst-case-memory. */
static uint64_t worst_case_bytes(const struct daemon_sizes *s)
{
    uint64_t response = s->responses_bytes_max;
    uint64_t queued = response;
    uint64_t built = response + (s->read_jobs_max - 3) * (response / 8);
    uint64_t packed = response;
    uint64_t events = (1 + HUB_PASSES_MAX) * (response / HUB_ALLOWANCE_PARTS);
    uint64_t requests = max_u64(s->requests_bytes_max, 12 * (1536 << 10));
    uint64_t calls = (uint64_t)s->calls_max * (12 << 10) + s->headers_bytes_max;
    uint64_t watches = (uint64_t)s->watches_max * 500 + s->watch_keys_bytes_max;
    uint64_t memtables =
        3 * (s->memtable_bytes_max + s->memtable_growth_bytes) + s->sweep_bytes_max;
    uint64_t window = 3 * s->unflushed_bytes_max + (30 << 20);
    return queued + built + packed + events + requests + calls + watches + memtables + window;
}

Test(machine_limits, the_limits_together_fit_the_memory)
{
    for (uint64_t bytes = 512 << 20; bytes <= (uint64_t)256 << 30; bytes += bytes / 16) {
        struct daemon_sizes sizes = daemon_sizes_default();
        machine_limits_fit_memory(&sizes, &(struct options){ 0 }, bytes);
        cr_expect_leq(worst_case_bytes(&sizes), bytes, "%d MiB of limits in %d MiB",
                      (int)(worst_case_bytes(&sizes) >> 20), (int)(bytes >> 20));
    }
}

Test(machine_limits, the_sizing_memory_cannot_exceed_the_real_one)
{
    struct options flags = { .sizing_memory_bytes = (uint64_t)16 << 30 };
    cr_assert_eq(sizes_for(64, flags).calls_max, 100000);
    cr_assert_eq(sizes_for(8, flags).calls_max, 50000);
}

Test(machine_limits, flags_override_the_defaults_on_any_machine)
{
    struct options flags = { .max_open_calls = 200000, .max_response_memory_bytes = 1 << 30 };
    for (uint64_t gib = 4; gib <= 64; gib *= 16) {
        struct daemon_sizes sizes = sizes_for(gib, flags);
        cr_assert_eq(sizes.calls_max, 200000);
        cr_assert_eq(sizes.headers_bytes_max, 128 << 20);
        cr_assert_eq(sizes.responses_bytes_max, 1 << 30);
    }
}
