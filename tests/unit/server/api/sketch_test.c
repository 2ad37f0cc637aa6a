/* Tests the sketch together with its summaries (server/health/flows.h). */
#include "server/api/sketch.h"

#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "proto/pb_value.h"

static struct sketch *sketch;
static struct arena arena;

static void setup(void)
{
    sketch = sketch_new();
    arena_init(&arena, 1 << 20);
}

static void done(void)
{
    free(sketch);
    arena_done(&arena);
}

TestSuite(sketch, .init = setup, .fini = done);

static void request(uint64_t now_ms, const char *user, const char *key, double written, double sent)
{
    const double counts[FLOW_COUNTS] = { 1, written, sent };
    struct sketch_event *e =
        sketch_offer(sketch, now_ms, written > 0 ? SKETCH_WRITES : SKETCH_READS, flow_load(counts));
    if (!e)
        return;
    memcpy(e->counts, counts, sizeof counts);
    e->host.source = (struct addr_source){ { AF_INET, 10, 0, 0, 7 } };
    e->has_key = true;
    e->user_bytes = (uint8_t)strlen(user);
    e->key_bytes = (uint8_t)strlen(key);
    memcpy(e->user, user, e->user_bytes);
    memcpy(e->key, key, e->key_bytes);
}

static const Holdfastpb__Flow *prefix_find(const Holdfastpb__Traffic *t, const char *prefix)
{
    for (size_t i = 0; i < t->n_prefixes; i++)
        if (slice_is_text(slice_of_pb(t->prefixes[i]->prefix), prefix))
            return t->prefixes[i];
    cr_assert_fail("%s is not listed", prefix);
    return nullptr;
}

static void expect_about(uint64_t estimate, double truth, double percent)
{
    cr_assert_leq(fabs((double)estimate - truth), truth * percent / 100, "%.0f instead of %.0f",
                  (double)estimate, truth);
}

Test(sketch, light_traffic_is_exact_and_expires)
{
    for (int i = 0; i < 100; i++)
        request(1000, "alice", i % 2 ? "a/1" : "a/10", 10, 3);
    request(20'000, "bob", "b/1", 0, 500);
    const Holdfastpb__Traffic *t = sketch_summarize(sketch, 59'999, &arena);
    cr_assert_eq(t->n_clients, 2);
    cr_assert(slice_is_text(slice_of_pb(t->clients[0]->user), "alice"));
    cr_assert_str_eq(t->clients[0]->address, "10.0.0.7");
    cr_assert_eq(t->clients[0]->requests, 100);
    cr_assert_eq(t->clients[0]->written_bytes, 1000);
    cr_assert_eq(prefix_find(t, "a/1")->sent_bytes, 150);
    cr_assert_eq(sketch_summarize(sketch, 60'000, &arena)->n_clients, 1);
    request(61'000, "alice", "a/1", 10, 3); /* reuses the first window */
    cr_assert_eq(prefix_find(sketch_summarize(sketch, 61'000, &arena), "a/1")->requests, 1);
    cr_assert_eq(sketch_summarize(sketch, 120'000, &arena)->n_clients, 0);
}

Test(sketch, finds_heavy_prefixes_at_any_depth_among_many_names)
{
    constexpr uint64_t rounds = 60'000;
    struct prng rng = prng_seeded(2);
    char key[64], user[16];
    for (uint64_t ms = 0; ms < rounds; ms++) {
        unsigned n = (unsigned)prng_below(&rng, 1'000'000);
        snprintf(key, sizeof key, "/r/pods/ns%u/p", n);
        request(ms, "api", key, 2000, 0);
        snprintf(user, sizeof user, "u%u", n);
        request(ms, user, "/r/config/hot", 0, 1'000'000);
        if (ms % 4 == 0)
            request(ms, "api", "/r/leases/one", 2000, 0);
    }
    const Holdfastpb__Traffic *t = sketch_summarize(sketch, rounds - 1, &arena);
    cr_assert_eq(t->n_prefixes, 3);
    expect_about(prefix_find(t, "/r/pods/")->written_bytes, 2000 * rounds, 15);
    expect_about(prefix_find(t, "/r/leases/one")->requests, rounds / 4.0, 30);
    expect_about(prefix_find(t, "/r/config/hot")->requests, rounds, 15);
    cr_assert_eq(t->n_clients, 2);
    cr_assert_str_eq(t->clients[0]->address, "", "the readers are too small to be listed");
    expect_about(t->clients[1]->written_bytes, 2500 * rounds, 15);
}

Test(sketch, summaries_are_bounded_and_lose_nothing)
{
    static struct flow by_client[1000], by_prefix[1000];
    static char keys[1000][8];
    struct prng rng = prng_seeded(3);
    for (int round = 0; round < 200; round++) {
        size_t count = prng_below(&rng, round % 2 ? 1000 : 40);
        double totals[FLOW_COUNTS] = {};
        for (size_t i = 0; i < count; i++) {
            struct slice key = slice_of(keys[i], prng_below(&rng, sizeof keys[i]));
            enum flow_count of = (enum flow_count)prng_below(&rng, FLOW_COUNTS);
            for (size_t k = 0; k < key.size; k++)
                keys[i][k] = "ab/:"[prng_below(&rng, 4)];
            by_client[i] = (struct flow){ .address = key, .prefix = key };
            by_client[i].counts[FLOW_REQUESTS] = 1;
            by_client[i].counts[of] += (double)prng_below(&rng, 100);
            for (size_t k = 0; k < FLOW_COUNTS; k++)
                totals[k] += by_client[i].counts[k];
            by_prefix[i] = by_client[i];
        }
        size_t clients = flows_by_client(by_client, count);
        size_t prefixes = flows_by_prefix(by_prefix, count);
        cr_assert(clients <= FLOWS_MAX && prefixes <= FLOWS_MAX);
        for (enum flow_count of = 0; of < FLOW_COUNTS; of++) {
            cr_assert_eq(flows_total(by_client, clients, of, slice_of("", 0)), totals[of]);
            cr_assert_eq(flows_total(by_prefix, prefixes, of, slice_of("", 0)), totals[of]);
        }
    }
}
