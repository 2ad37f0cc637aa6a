/* Stages bulk changes on a real state machine in virtual time, amid other writes. */
#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>

#include "proto/pb_value.h"
#include "server/incident/detector.h"
#include "server/incident/similarity.h"
#include "tests/support/command_maker.h"
#include "tests/support/machine_rig.h"

enum { LEASE = 7, SETTLE_MS = 20000, MINUTE_MS = 60000 };

enum value { GONE, JSON, ZEROED, RANDOM, BASE64, HEX, EMPTY };

static struct machine_rig rig;
static struct detector *detector;
static struct prng rng;
static struct {
    void (*traffic)(void);
    uint32_t traffic_gap_ms, traffic_count, proposals;
    uint64_t step_ms, traffic_ms;
    int64_t first, last; /* revisions of the staged changes */
} world;

static uint32_t below(uint32_t bound)
{
    return (uint32_t)prng_below(&rng, bound);
}

static const struct incidents *list(void)
{
    return machine_incidents(rig.machine);
}

static uint64_t alerts(void)
{
    return incidents_open(list(), rig.wall_ms, INCIDENT_WARNING_MS).count;
}

static void apply(const Holdfastpb__Command *command)
{
    cr_assert_eq(machine_rig_apply(&rig, command, NULL), MACHINE_OK);
    arena_reset(&rig.arena);
}

static void change_apply(struct slice row, uint64_t resolves)
{
    Holdfastpb__IncidentChange change = HOLDFASTPB__INCIDENT_CHANGE__INIT;
    change.list = pb_of_slice(row);
    change.resolves = resolves;
    Holdfastpb__Command command = PB_COMMAND(INCIDENT, incident, &change);
    apply(&command);
}

static struct slice value_make(enum value kind)
{
    static const char base64[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/";
    static char text[128];
    int size = 0;
    if (kind == JSON || kind == ZEROED)
        size = snprintf(text, sizeof text, "{\"name\": \"customer %u\", \"balance\": %u}",
                        below(1000), kind == JSON ? below(100000) : 0);
    if (kind == RANDOM || kind == BASE64 || kind == HEX)
        for (uint32_t n = 32 + below(90); n > 0; n--)
            text[size++] =
                (char)(kind == RANDOM ? (int)below(256) : base64[below(kind == HEX ? 16 : 64)]);
    return slice_of(text, (size_t)size);
}

/* Each '#' in the pattern stands for the key's number, and each '%' for that modulo 200. */
static void key_write(const char *pattern, uint32_t number, enum value kind, int64_t lease)
{
    char key[128];
    size_t size = 0;
    for (const char *c = pattern; *c != '\0'; c++)
        size += (size_t)(*c == '#' || *c == '%'
                             ? snprintf(key + size, 16, "%06u", *c == '#' ? number : number % 200)
                             : snprintf(key + size, 2, "%c", *c));
    Holdfastpb__Command *c =
        kind == GONE ? delete_of(&rig.arena, key, NULL) : put_of(&rig.arena, key, lease);
    if (kind != GONE)
        c->put->value = pb_of_slice(value_make(kind));
    apply(c);
}

static void step(void)
{
    world.step_ms = rig.wall_ms + DETECTOR_INTERVAL_MS;
    if (!detector_begin(detector, rig.machine, rig.wall_ms))
        return;
    detector_run(detector);
    struct detector_result result = detector_end(detector);
    cr_assert_eq(result.skipped_revisions, 0);
    if (result.has_more)
        world.step_ms = rig.wall_ms + 100;
    world.proposals += result.list.size > 0;
    if (result.list.size > 0)
        change_apply(result.list, 0);
}

static void advance(uint64_t ms)
{
    for (uint64_t end_ms = rig.wall_ms + ms; rig.wall_ms < end_ms; rig.wall_ms++) {
        if (world.traffic && rig.wall_ms >= world.traffic_ms) {
            const char *user = rig.user;
            rig.user = NULL;
            world.traffic_ms =
                rig.wall_ms + (uint64_t)(-log((1 + below(1000)) / 1000.0) * world.traffic_gap_ms);
            world.traffic();
            world.traffic_count++;
            rig.user = user;
        }
        if (rig.wall_ms >= world.step_ms)
            step();
    }
}

static void traffic_start(void (*traffic)(void), uint32_t gap_ms)
{
    world.traffic = traffic;
    world.traffic_gap_ms = gap_ms;
    advance(MINUTE_MS);
}

/* Counters, a queue with a backlog of 10, and leased sessions. */
static void churn(void)
{
    uint32_t n = world.traffic_count;
    key_write("app/counters/#", n % 3, JSON, 0);
    key_write("app/queue/#", n + 10, JSON, 0);
    key_write("app/queue/#", n, GONE, 0);
    key_write("app/sessions/#", below(2000), below(4) == 0 ? GONE : BASE64, LEASE);
}

static void edits(void)
{
    key_write("app/rows/#", below(1000), JSON, 0);
}

static void node_leases(void)
{
    key_write("/registry/leases/kube-node-lease/node-#", world.traffic_count % 50, JSON, 0);
}

static void fill(const char *pattern, uint32_t keys)
{
    for (uint32_t i = 0; i < keys; i++)
        key_write(pattern, i, JSON, 0);
}

static void staged(void)
{
    world.last = machine_state(rig.machine)->revision;
    world.first = world.first != 0 ? world.first : world.last;
}

static void sweep(const char *pattern, uint32_t begin, uint32_t end, enum value kind,
                  uint32_t gap_ms)
{
    for (uint32_t i = begin; i < end; i++) {
        key_write(pattern, i, kind, 0);
        staged();
        advance(gap_ms / 2 + below(gap_ms + 1));
    }
}

static void range_delete(const char *from, const char *to)
{
    apply(delete_of(&rig.arena, from, to));
    staged();
}

static void leader_change(void)
{
    detector_free(detector);
    detector = detector_new("unused/,marked/");
    world.step_ms = rig.wall_ms + 2000;
}

static void world_open(void)
{
    static uint64_t seed;
    machine_rig_init(&rig);
    rng = prng_seeded(++seed);
    memset(&world, 0, sizeof world);
    rig.wall_ms = UINT64_C(1800000000000);
    leader_change();
    apply(grant_of(&rig.arena, LEASE));
    fill("app/rows/#", 1000);
}

static void world_close(void)
{
    detector_free(detector);
    detector = NULL;
    machine_rig_done(&rig);
}

/* Expects an incident that has ended, with all staged changes and at most `slack` other keys. */
static const struct incident *expect_listed(const char *prefix, uint64_t keys, uint64_t slack)
{
    advance(SETTLE_MS);
    for (const struct incident *i = list()->items; i < list()->items + list()->count; i++)
        if (slice_is_text(extent_prefix(&i->extent), prefix) && !(i->flags & INCIDENT_ONGOING) &&
            i->extent.first_revision <= world.first && i->extent.last_revision >= world.last &&
            i->counts[INCIDENT_KEYS] + slack >= keys && i->counts[INCIDENT_KEYS] <= keys + slack) {
            world.first = 0;
            return i;
        }
    for (const struct incident *i = list()->items; i < list()->items + list()->count; i++)
        cr_log_error("\"%.*s\", %d to %d: %d keys, flags %u", i->extent.prefix_bytes,
                     i->extent.prefix, (int)i->extent.first_revision, (int)i->extent.last_revision,
                     (int)i->counts[INCIDENT_KEYS], i->flags);
    cr_assert_fail("not listed: \"%s\", %d to %d", prefix, (int)world.first, (int)world.last);
    return NULL;
}

TestSuite(incident, .init = world_open, .fini = world_close);

/* ---- the list ---- */

Test(incident, bursts_of_any_kind_and_pace_are_listed_without_an_alert)
{
    static const uint32_t gaps_ms[] = { 0, 10, 300, 5000 };
    traffic_start(churn, 200);
    for (uint32_t n = 0; n < 8; n++) {
        sweep("app/rows/#", 20 * n, 20 * n + 20, n % 2 ? GONE : ZEROED, gaps_ms[n / 2]);
        const struct incident *i = expect_listed("app/rows/", 20, 0);
        cr_assert_eq(i->jaccard_permille < 1000, n % 2);
    }
    cr_assert_eq(alerts(), 0);
}

Test(incident, a_slow_start_belongs_to_the_job_but_an_earlier_write_does_not)
{
    for (uint32_t n = 0; n < 3; n++) {
        sweep("app/rows/#", 100 * n, 100 * n + n + 1, GONE, 500);
        sweep("app/rows/#", 100 * n + n + 1, 100 * n + 100, GONE, 1);
        expect_listed("app/rows/", 100, 0);
        advance(MINUTE_MS);
    }
    key_write("app/rows/#", 999, GONE, 0);
    advance(5000);
    sweep("app/rows/#", 300, 400, GONE, 1);
    expect_listed("app/rows/", 100, 0);
}

Test(incident, the_finished_jobs_of_a_queue_do_not_begin_a_later_incident)
{
    for (uint32_t n = 2000; n < 2060; n++) {
        key_write("app/rows/#", n, JSON, 0);
        key_write("app/rows/#", n, GONE, 0);
        advance(20);
    }
    advance(45000);
    sweep("app/rows/#", 0, 100, GONE, 1);
    int64_t first = world.first;
    cr_assert_eq(expect_listed("app/rows/", 100, 0)->extent.first_revision, first);
}

Test(incident, it_spans_the_few_deletions_among_its_overwrites)
{
    for (uint32_t n = 0; n <= 100; n++)
        sweep("app/rows/#", n, n + 1, n % 10 == 0 ? GONE : ZEROED, 1);
    expect_listed("app/rows/", 90, 0);
}

Test(incident, it_spans_a_few_deletions_just_before_or_after_its_overwrites)
{
    sweep("app/rows/#", 0, 5, GONE, 1);
    sweep("app/rows/#", 5, 100, ZEROED, 1);
    expect_listed("app/rows/", 95, 0);
    advance(2 * MINUTE_MS);
    sweep("app/rows/#", 100, 285, ZEROED, 1);
    sweep("app/rows/#", 285, 300, GONE, 1);
    expect_listed("app/rows/", 185, 0);
}

Test(incident, it_spans_the_leased_keys_that_a_job_reaches_first_or_last)
{
    for (uint32_t n = 0; n < 300; n++)
        if (n < 10 || n >= 110)
            key_write("app/rows/#", n, JSON, LEASE);
    advance(2 * MINUTE_MS);
    sweep("app/rows/#", 0, 299, GONE, 1);
    int64_t last = world.last;
    advance(1000);
    key_write("app/rows/#", 299, GONE, 0);
    /* The count is an estimate: a sample stands for the next 30 keys. */
    cr_assert_eq(expect_listed("app/rows/", 100, 30)->extent.last_revision, last);
}

Test(incident, a_job_in_batches_or_in_many_directories_is_one_incident)
{
    fill("users/#/profile", 300);
    fill("shop/%/#", 6000);
    fill("tenant-#", 50);
    for (uint32_t i = 0; i < 100; i += 10) {
        sweep("app/rows/#", i, i + 10, GONE, 5);
        advance(5000 + below(3000));
    }
    expect_listed("app/rows/", 100, 0);
    sweep("users/#/profile", 0, 300, ZEROED, 20);
    expect_listed("users/", 300, 0);
    sweep("shop/%/#", 0, 6000, ZEROED, 1);
    expect_listed("shop/", 6000, 0);
    sweep("tenant-#", 0, 50, GONE, 20);
    expect_listed("tenant-", 50, 0);
    cr_assert_eq(list()->count, 4);
}

Test(incident, one_request_is_never_split)
{
    fill("billing/#", 100);
    fill("cart/#", 100);
    range_delete("b", "d");
    expect_listed("", 200, 0);
    cr_assert_eq(list()->count, 1);
}

Test(incident, edits_of_the_same_keys_do_not_swallow_an_accident)
{
    traffic_start(edits, 500);
    rig.user = "job";
    sweep("app/rows/#", 0, 30, ZEROED, 500);
    cr_assert_str_eq(expect_listed("app/rows/", 30, 0)->extent.user, "job");
    rig.user = NULL;
    sweep("app/rows/#", 100, 300, ZEROED, 5);
    expect_listed("app/rows/", 200, 10);
}

Test(incident, another_user_is_listed_even_if_the_keys_change_all_the_time)
{
    traffic_start(node_leases, 20);
    rig.user = "job";
    sweep("/registry/leases/kube-node-lease/node-#", 0, 30, ZEROED, 500);
    cr_assert_str_eq(expect_listed("/registry/leases/kube-node-lease/", 30, 2)->extent.user, "job");
}

Test(incident, steady_traffic_costs_few_entries_and_proposals)
{
    fill("/registry/secrets/default/#", 40);
    traffic_start(node_leases, 200);
    advance(60 * MINUTE_MS);
    cr_assert_leq(list()->last_id, 2);
    cr_assert_leq(world.proposals, 25);
    sweep("/registry/secrets/default/#", 0, 40, ZEROED, 200);
    expect_listed("/registry/secrets/default/", 40, 0);
}

Test(incident, churn_is_not_listed)
{
    traffic_start(churn, 100);
    advance(5 * MINUTE_MS);
    leader_change();
    advance(MINUTE_MS);
    cr_assert_eq(world.proposals, 0);
}

Test(incident, a_frequent_job_displaces_neither_an_alert_nor_an_accident)
{
    fill("cache/#", 20);
    fill("config/#", 20);
    range_delete("app/rows/", "app/rows/000500");
    advance(SETTLE_MS);
    sweep("config/#", 0, 20, ZEROED, 0);
    for (uint32_t run = 0; run < 3 * INCIDENTS_MAX; run++) {
        advance(SETTLE_MS);
        fill("cache/#", 20);
    }
    cr_assert_eq(list()->count, INCIDENTS_MAX);
    cr_assert(list()->items[0].id == 1 && alerts() == 1);
    cr_assert_eq(list()->items[1].id, 2);
}

Test(incident, a_burst_continues_across_an_election_and_a_restart)
{
    rig.user = "job";
    sweep("app/rows/#", 0, 10, GONE, 200);
    leader_change();
    sweep("app/rows/#", 10, 100, GONE, 200);
    leader_change();
    advance(4000);
    machine_rig_restart(&rig);
    leader_change();
    sweep("app/rows/#", 100, 150, GONE, 200);
    advance(MINUTE_MS);
    /* The restart has lost the trail, so the changes since the last refresh are not counted. */
    cr_assert_str_eq(expect_listed("app/rows/", 150, 50)->extent.user, "job");
    cr_assert_eq(list()->count, 1);
}

/* ---- alerts ---- */

Test(incident, losing_30_percent_alerts_at_any_pace_amid_churn_and_elections)
{
    static const struct {
        enum value kind;
        uint32_t gap_ms;
    } cases[] = { { GONE, 0 },      { GONE, 20 }, { GONE, 5000 }, { RANDOM, 5 },
                  { BASE64, 5000 }, { HEX, 100 }, { EMPTY, 100 } };
    for (size_t n = 0; n < sizeof cases / sizeof cases[0]; n++) {
        world_close();
        world_open();
        traffic_start(churn, cases[n].gap_ms > 100 ? 500 : 20);
        sweep("app/rows/#", 0, 200, cases[n].kind, cases[n].gap_ms);
        cr_assert_eq(alerts(), 0, "case %zu", n);
        leader_change();
        sweep("app/rows/#", 200, 300, cases[n].kind, cases[n].gap_ms);
        advance(3 * SETTLE_MS);
        cr_assert_eq(alerts(), 1, "case %zu", n);
    }
}

Test(incident, losing_30_percent_alerts_if_spread_over_many_prefixes)
{
    static const char *const patterns[] = { "%/#", "#/key", "#", "a/%/b/#" };
    for (size_t n = 0; n < sizeof patterns / sizeof patterns[0]; n++) {
        world_close();
        world_open();
        fill(patterns[n], 19000);
        traffic_start(churn, 200);
        sweep(patterns[n], 0, 6000, n % 2 ? RANDOM : GONE, 10);
        advance(SETTLE_MS);
        cr_assert_gt(alerts(), 0, "%s", patterns[n]);
    }
}

Test(incident, slow_losing_30_percent_of_a_large_store_in_one_request_alerts)
{
    fill("big/#", 499000);
    machine_rig_flush(&rig);
    range_delete("big/", "big/150000");
    machine_rig_flush(&rig);
    expect_listed("big/", 150000, 0);
    cr_assert_eq(alerts(), 1);
}

Test(incident, scrambling_at_the_pace_of_hours_of_edits_alerts)
{
    for (uint32_t n = 0; n < 3 * 3600; n++)
        sweep("app/rows/#", n % 1000, n % 1000 + 1, JSON, 1000);
    sweep("app/rows/#", 0, 300, RANDOM, 1000);
    advance(SETTLE_MS);
    cr_assert_eq(alerts(), 1);
}

Test(incident, a_marked_prefix_alerts_on_its_own)
{
    fill("marked/#", 60);
    fill("plain/#", 60);
    range_delete("plain/", "plain0");
    expect_listed("plain/", 60, 0);
    cr_assert_eq(alerts(), 0);
    sweep("marked/#", 0, 20, GONE, 10);
    cr_assert(expect_listed("marked/", 20, 0)->flags & INCIDENT_ALERT);
    cr_assert_eq(alerts(), 1);
}

Test(incident, rewrites_and_short_lived_keys_raise_no_alert)
{
    sweep("app/rows/#", 0, 1000, ZEROED, 1);
    expect_listed("app/rows/", 1000, 0);
    advance(MINUTE_MS);
    fill("batch/#", 2000);
    advance(5000);
    range_delete("batch/", "batch0");
    expect_listed("batch/", 2000, 0);
    cr_assert_eq(alerts(), 0);
}

Test(incident, an_undo_is_no_alert_but_the_next_accident_is)
{
    for (int round = 0; round < 3; round++) {
        sweep("app/rows/#", 0, 400, RANDOM, 1);
        uint64_t id = expect_listed("app/rows/", 400, 0)->id;
        cr_assert_eq(alerts(), 1);
        fill("app/rows/#", 400);
        change_apply(slice_of(NULL, 0), id);
        if (round == 1)
            leader_change();
        advance(SETTLE_MS);
        cr_assert_eq(alerts(), 0);
    }
}

Test(incident, only_more_noise_destroys_a_value)
{
    uint8_t token[128];
    for (int round = 0; round < 100; round++) {
        for (enum value kind = RANDOM; kind <= HEX; kind++) {
            struct slice json =
                slice_of_text("{\"name\": \"\xe9\x9f\xa9\xe6\xa2\x85\", \"id\": 7}");
            struct slice noise = value_make(kind);
            slice_copy(token, noise);
            noise = slice_of(token, noise.size);
            cr_assert(similarity_is_destroyed(json, noise));
            cr_assert(!similarity_is_destroyed(noise, json));
            cr_assert(kind == RANDOM || !similarity_is_destroyed(noise, value_make(kind)));
        }
    }
}

/* ---- the row ---- */

Test(incident, a_stale_or_malformed_list_has_no_effect)
{
    static uint8_t row[INCIDENTS_ROW_BYTES_MAX];
    range_delete("app/", "app0");
    advance(SETTLE_MS);
    struct slice stale = incidents_encode(list(), row);
    uint64_t version = list()->version;
    for (size_t size = 1; size < stale.size; size++)
        change_apply(slice_of(row, size), 0);
    cr_assert(list()->version == version && alerts() == 1);
    change_apply(slice_of(NULL, 0), 1);
    change_apply(stale, 0);
    advance(SETTLE_MS);
    cr_assert_eq(alerts(), 0);
}

Test(incident, the_row_has_a_fixed_layout)
{
    static const struct incidents one = {
        1, 2, 1, { { 4, { 5, 6, 7, 8, 1, "p", "u" }, { 9, [INCIDENT_COUNTS - 1] = 10 }, 11, 12 } }
    };
    static const uint8_t golden[202] = {
        1,        [8] = 2,    [16] = 1, [24] = 4,   [32] = 5, [40] = 6,   [48] = 7,   [56] = 8,
        [64] = 1, [72] = 'p', 1,        [81] = 'u', 9,        [178] = 10, [186] = 11, [194] = 12
    };
    static uint8_t row[INCIDENTS_ROW_BYTES_MAX];
    cr_assert(slice_equal(incidents_encode(&one, row), slice_of(golden, sizeof golden)));
}
