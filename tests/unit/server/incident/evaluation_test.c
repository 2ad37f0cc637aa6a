/* Stages disasters and harmless changes on a real state machine in virtual time, amid other writes.
 * The table in docs/incidents.md is the output of slow_measure, which prints it if a number
 * differs. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "proto/pb_value.h"
#include "server/incident/detector.h"
#include "tests/support/command_maker.h"
#include "tests/support/machine_rig.h"

enum { SEEDS = 20, OTHER_KEYS = 100, TRAFFIC_MS = 100, DEADLINE_MS = 30000, LEASE = 7 };

enum value { GONE, JSON, PROSE, RANDOM, BASE64, TOKEN, NUMBER, EMPTY, GARBAGE };

struct trial {
    const char *name;
    void (*run)(const struct trial *t);
    const char *prefix; /* of its keys, and of the incident */
    uint32_t keys, percent, pace_ms;
    enum value from, to;
    uint32_t reported, exact;       /* of SEEDS */
    const char *const *directories; /* three, between the prefix and the key; NULL: none */
};

static struct machine_rig rig;
static struct detector *detector;
static struct prng rng;
static struct {
    uint64_t step_ms, traffic_ms;
    uint32_t traffic;
    int64_t first_revision, last_revision; /* of the staged changes */
    int64_t lease;
} world;

static uint32_t below(uint32_t bound)
{
    return (uint32_t)prng_below(&rng, bound);
}

static const struct incidents *list(void)
{
    return machine_incidents(rig.machine);
}

static void apply(const Holdfastpb__Command *command)
{
    cr_assert_eq(machine_rig_apply(&rig, command, NULL), MACHINE_OK);
    arena_reset(&rig.arena);
}

static void change_apply(Holdfastpb__IncidentChange change)
{
    change.base =
        (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&holdfastpb__incident_change__descriptor);
    change.wall_ms = rig.wall_ms;
    Holdfastpb__Command command = PB_COMMAND(INCIDENT, incident, &change);
    apply(&command);
}

static struct slice value_make(enum value kind)
{
    static const char *const words[] = {
        "the", "cluster", "Backup", "works",   "quickly", "and",
        "my",  "leader",  "of",     "journal", "why?",    "fixed."
    };
    static const char base64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    static char text[512];
    int size = 0;
    if (kind == JSON)
        size = snprintf(text, 64, "{\"id\": %u, \"text\": \"", below(100000));
    for (uint32_t n = kind == JSON || kind == PROSE ? 4 + below(20) : 0; n > 0; n--)
        size += snprintf(text + size, 16, "%s ", words[below(12)]);
    if (kind == JSON || kind == GARBAGE)
        size += snprintf(text + size, 16, "%s", kind == JSON ? "\"}" : "undefined");
    if (kind == NUMBER)
        size = snprintf(text, 16, "%u", below(100000));
    if (kind == RANDOM || kind == BASE64 || kind == TOKEN)
        for (uint32_t n = kind == TOKEN ? 24 : 64 + below(100); n > 0; n--)
            text[size++] = (char)(kind == RANDOM ? (int)below(256) : base64[below(64)]);
    return slice_of(text, (size_t)size);
}

static void key_write(const char *directory, uint32_t number, enum value kind, int64_t lease)
{
    char key[128];
    snprintf(key, sizeof key, "%s%05u", directory, number);
    Holdfastpb__Command *c =
        kind == GONE ? delete_of(&rig.arena, key, NULL) : put_of(&rig.arena, key, lease);
    if (kind != GONE)
        c->put->value = pb_of_slice(value_make(kind));
    apply(c);
}

/* A counter, a queue, and now and then a post, an edit or a deletion on another board. */
static void traffic_write(void)
{
    const char *user = rig.user;
    uint32_t n = world.traffic++;
    rig.user = NULL;
    key_write("counters/", n % 3, NUMBER, 0);
    key_write("mail/", n + 2, JSON, 0);
    key_write("mail/", n, GONE, 0);
    if (below(5) == 0)
        key_write("forum/in/other/posts/", below(OTHER_KEYS), below(8) == 0 ? GONE : JSON, 0);
    if (below(40) == 0)
        key_write("forum/in/other/posts/", OTHER_KEYS + n, JSON, 0);
    rig.user = user;
}

static void advance(uint64_t ms)
{
    for (uint64_t end_ms = rig.wall_ms + ms; rig.wall_ms < end_ms; rig.wall_ms++) {
        if (rig.wall_ms >= world.traffic_ms) {
            world.traffic_ms = rig.wall_ms + below(2 * TRAFFIC_MS);
            traffic_write();
        }
        if (rig.wall_ms < world.step_ms)
            continue;
        world.step_ms = rig.wall_ms + DETECTOR_INTERVAL_MS;
        if (!detector_begin(detector, rig.machine,
                            (struct detector_time){ rig.wall_ms, rig.wall_ms }))
            continue;
        detector_run(detector);
        struct detector_result result = detector_end(detector);
        cr_assert_eq(result.skipped_revisions, 0);
        if (result.has_more)
            world.step_ms = rig.wall_ms + 10;
        if (result.list.size > 0)
            change_apply((Holdfastpb__IncidentChange){ .list = pb_of_slice(result.list) });
    }
}

static void trial_write(const struct trial *t, uint32_t number, enum value kind)
{
    char directory[64];
    snprintf(directory, sizeof directory, "%s%s", t->prefix,
             t->directories ? t->directories[number * 3 / t->keys % 3] : "");
    key_write(directory, number, kind, world.lease);
}

static void staged(const struct trial *t)
{
    world.last_revision = machine_state(rig.machine)->revision;
    if (world.first_revision == 0)
        world.first_revision = world.last_revision;
    advance(t->pace_ms / 2 + below(t->pace_ms + 1));
}

static void fill(const struct trial *t)
{
    for (uint32_t i = 0; i < t->keys; i++)
        trial_write(t, i, t->from);
}

static void detector_replace(void)
{
    detector_free(detector);
    detector = detector_new("unused/,scratch/");
}

static void world_open(const struct trial *t, uint64_t seed)
{
    machine_rig_init(&rig);
    rng = prng_seeded(seed);
    memset(&world, 0, sizeof world);
    rig.wall_ms = UINT64_C(1800000000000);
    detector_replace();
    for (uint32_t i = 0; i < OTHER_KEYS; i++)
        key_write("forum/in/other/posts/", i, JSON, 0);
    fill(t);
    if (seed % 4 == 0)
        machine_rig_flush(&rig);
    advance(below(seed % 2 ? 1000 : 10000));
}

static void world_close(void)
{
    detector_free(detector);
    detector = NULL;
    machine_rig_done(&rig);
}

/* ---- the changes ---- */

static void sweep(const struct trial *t, uint32_t begin, uint32_t end)
{
    for (uint32_t i = begin; i < end; i++) {
        if (i * t->percent % 100 >= t->percent)
            continue;
        trial_write(t, i, t->to);
        staged(t);
    }
}

static void singly(const struct trial *t)
{
    sweep(t, 0, t->keys);
}

static void at_once(const struct trial *t)
{
    char end[64];
    snprintf(end, sizeof end, "%s~", t->prefix);
    apply(delete_of(&rig.arena, t->prefix, end));
    staged(t);
}

static void in_batches(const struct trial *t)
{
    for (uint32_t i = 0; i < t->keys; i += 10) {
        advance(5000 + below(10000));
        sweep(t, i, i + 10);
    }
}

static void with_failover(const struct trial *t)
{
    uint32_t middle = below(t->keys);
    sweep(t, 0, middle);
    detector_replace();
    advance(1500);
    sweep(t, middle, t->keys);
}

static void thrice(const struct trial *t)
{
    for (int round = 0; round < 3; round++) {
        singly(t);
        advance(5000);
    }
}

static void leased(const struct trial *t)
{
    apply(grant_of(&rig.arena, LEASE));
    world.lease = LEASE;
    fill(t);
    sweep(t, 0, t->keys / 2);
    apply(revoke_of(&rig.arena, LEASE));
}

/* Replaces `percent` of the keys at a time by new ones, deleting first. */
static void rollout(const struct trial *t)
{
    uint32_t batch = t->keys * t->percent / 100;
    for (uint32_t first = 0; first < t->keys; first += batch) {
        for (uint32_t i = 0; i < 2 * batch; i++) {
            trial_write(t, first + i % batch + (i < batch ? 0 : t->keys), i < batch ? GONE : JSON);
            staged(t);
        }
        advance(below(3000));
    }
}

/* Runs steadily, builds up a backlog of 100, and drains. */
static void queue(const struct trial *t)
{
    for (uint32_t step = 0, head = 0, tail = t->keys; head < tail; step++) {
        if (step < 200)
            trial_write(t, tail++, JSON);
        if (step < 100 || step >= 200)
            trial_write(t, head++, GONE);
        staged(t);
    }
}

static const char *const BOARD[] = { "posts/7/", "recent/", "topics/" };
static const char *const APPS[] = { "app/", "billing/eu/", "users/" };

/* clang-format off */
static const struct trial trials[] = {
    { "one board, one request", at_once, "forum/in/news/", 60, 100, 0, JSON, GONE, 20, 20, BOARD },
    { "one board, key by key", singly, "forum/in/news/", 300, 100, 100, JSON, GONE, 20, 20, BOARD },
    { "100 keys in a second", singly, "a/b/c/d/e/", 100, 100, 10, JSON, GONE, 20, 20, NULL },
    { "a key every 3 s", singly, "app/", 40, 100, 3000, JSON, GONE, 20, 19, NULL },
    { "batches with pauses", in_batches, "app/", 100, 100, 10, JSON, GONE, 20, 20, NULL },
    { "change of leader", with_failover, "app/", 100, 100, 200, JSON, GONE, 20, 20, NULL },
    { "75% of all keys", singly, "", 1000, 83, 2, JSON, GONE, 20, 15, APPS },
    { "keys without slashes", singly, "user", 100, 75, 10, JSON, GONE, 20, 20, NULL },
    { "60% random bytes", singly, "app/", 100, 60, 10, JSON, RANDOM, 20, 20, NULL },
    { "base64 ciphertext", singly, "app/", 100, 100, 10, JSON, BASE64, 20, 20, NULL },
    { "emptied", with_failover, "app/", 100, 100, 200, PROSE, EMPTY, 20, 20, NULL },
    { "constant garbage", singly, "app/", 100, 100, 10, JSON, GARBAGE, 20, 20, NULL },
    { "10% of a prefix", singly, "app/", 500, 10, 10, JSON, GONE, 0, 0, NULL },
    { "ciphertext over ciphertext", singly, "app/", 100, 100, 10, RANDOM, RANDOM, 0, 0, NULL },
    /* Harmless changes. */
    { "ten keys deleted", at_once, "app/", 10, 100, 0, JSON, GONE, 0, 0, NULL },
    { "ten keys replaced", singly, "app/", 10, 100, 10, JSON, RANDOM, 0, 0, NULL },
    { "documents rewritten", thrice, "app/", 100, 100, 10, JSON, JSON, 0, 0, NULL },
    { "counters", thrice, "app/", 100, 100, 10, NUMBER, NUMBER, 0, 0, NULL },
    { "token rotation", thrice, "app/", 100, 100, 10, TOKEN, TOKEN, 0, 0, NULL },
    { "rolling update", rollout, "/registry/pods/web/", 100, 25, 50, JSON, GONE, 0, 0, NULL },
    { "queue with a backlog", queue, "jobs/", 5, 100, 50, JSON, GONE, 0, 0, NULL },
    { "leased keys", leased, "app/", 100, 100, 10, JSON, GONE, 0, 0, NULL },
    { "excluded prefix", at_once, "scratch/", 100, 100, 0, JSON, GONE, 0, 0, NULL },
    { "all replaced after a delay", rollout, "/registry/pods/web/", 100, 100, 100, JSON, GONE, 20, 0, NULL },
    { "queue filled, then drained", singly, "jobs/", 100, 100, 50, JSON, GONE, 20, 20, NULL },
};
/* clang-format on */

enum { TRIALS = sizeof trials / sizeof trials[0] };

static bool is_exact(const struct trial *t)
{
    const struct extent *e = &list()->items[0].extent;
    return list()->count == 1 && slice_is_text(extent_prefix(e), t->prefix) &&
           e->first_revision == world.first_revision && e->last_revision == world.last_revision;
}

/* An incident may be wider than the staged changes, but must never lack any of them. */
static void measure(uint32_t seeds)
{
    for (const struct trial *t = trials; t < trials + TRIALS; t++) {
        uint32_t reported = 0, exact = 0;
        for (uint64_t seed = 1; seed <= seeds; seed++) {
            world_open(t, seed);
            t->run(t);
            advance(t->reported > 0 ? DEADLINE_MS / 3 : DEADLINE_MS);
            const struct incident *i = list()->items;
            reported += list()->count > 0;
            exact += is_exact(t);
            cr_expect(t->exact == 0 ||
                          (list()->count == 1 && !(i->flags & INCIDENT_ONGOING) &&
                           slice_has_prefix(slice_of_text(t->prefix), extent_prefix(&i->extent)) &&
                           i->extent.first_revision <= world.first_revision &&
                           i->extent.last_revision >= world.last_revision),
                      "%s, seed %d: %u incidents, the first with \"%.*s\" %d-%d and flags %u; "
                      "staged %d-%d",
                      t->name, (int)seed, list()->count, i->extent.prefix_bytes, i->extent.prefix,
                      (int)i->extent.first_revision, (int)i->extent.last_revision, i->flags,
                      (int)world.first_revision, (int)world.last_revision);
            world_close();
        }
        cr_expect(seeds == SEEDS ? reported == t->reported && exact == t->exact
                                 : reported <= t->reported,
                  "%s: %u reported, %u exact", t->name, reported, exact);
    }
}

Test(incident, every_trial_once)
{
    measure(1);
}

Test(incident, slow_measure)
{
    measure(SEEDS);
}

Test(incident, slow_bursts_larger_than_the_window_and_a_step, .fini = world_close)
{
    const struct trial t = { .prefix = "big/", .keys = 250000, .percent = 100, .from = NUMBER };
    world_open(&t, 1);
    machine_rig_flush(&rig);
    at_once(&t);
    machine_rig_flush(&rig);
    advance(5000);
    cr_assert(is_exact(&t));
    cr_assert_eq(list()->items[0].keys, t.keys);
    for (uint32_t i = 0; i < 20000; i++) { /* each key in a directory of its own */
        char directory[32];
        snprintf(directory, sizeof directory, "users/%u/", i % 10000);
        key_write(directory, 0, i < 10000 ? NUMBER : GONE, 0);
        advance(i % 2);
    }
    advance(5000);
    cr_assert_eq(list()->count, 2);
    cr_assert(slice_is_text(extent_prefix(&list()->items[1].extent), "users/"));
    cr_assert_eq(list()->items[1].keys, 10000);
}

Test(incident, continues_after_a_restart, .fini = world_close)
{
    const struct trial t = { .prefix = "app/", .keys = 100, .percent = 100, .from = JSON };
    world_open(&t, 1);
    rig.user = "job";
    sweep(&t, 0, 60);
    advance(5000);
    cr_assert_eq(list()->items[0].jaccard_permille, 400);
    machine_rig_restart(&rig);
    detector_replace();
    sweep(&t, 60, 100);
    advance(5000);
    cr_assert(is_exact(&t));
    cr_assert_eq(list()->items[0].keys, 100);
    cr_assert_str_eq(list()->items[0].extent.user, "job");
}

Test(incident, a_revert_is_neither_an_incident_nor_churn, .fini = world_close)
{
    const struct trial t = {
        .prefix = "app/", .keys = 50, .percent = 100, .from = JSON, .to = RANDOM
    };
    world_open(&t, 1);
    for (uint64_t id = 1; id <= 5; id++) {
        singly(&t);
        advance(5000);
        cr_assert_eq(incidents_open(list(), rig.wall_ms, INCIDENT_WARNING_MS).newest_id, id);
        change_apply((Holdfastpb__IncidentChange){
            .announces_revert = true, .revert_prefix = pb_of_text("app/"), .revert_ms = 9000 });
        fill(&t);
        change_apply((Holdfastpb__IncidentChange){ .resolves = id, .announces_revert = true });
        if (id % 2 == 0)
            detector_replace();
        advance(5000);
        cr_assert_eq(list()->last_id, id);
    }
}

Test(incident, a_stale_or_malformed_list_has_no_effect, .fini = world_close)
{
    static uint8_t row[INCIDENTS_ROW_BYTES_MAX];
    world_open(trials, 1);
    at_once(trials);
    advance(5000);
    struct slice stale = incidents_encode(list(), row);
    uint64_t version = list()->version;
    for (size_t size = 1; size < stale.size; size++)
        change_apply((Holdfastpb__IncidentChange){ .list = { size, row } });
    cr_assert_eq(list()->version, version);
    change_apply((Holdfastpb__IncidentChange){ .resolves = 1 });
    change_apply((Holdfastpb__IncidentChange){ .list = pb_of_slice(stale) });
    advance(5000);
    cr_assert_eq(incidents_open(list(), rig.wall_ms, INCIDENT_WARNING_MS).count, 0);
}

Test(incident, the_row_has_a_fixed_layout)
{
    static const struct incidents one = {
        1, 2, 3, .count = 1, .items = { { 4, { 5, 6, 7, 8, 1, "p", "u" }, 9, 10, 11, 12 } }
    };
    static const uint8_t golden[130] = {
        1,          [8] = 2,  [16] = 3,   [24] = 1,   [40] = 4,   [48] = 5,
        [56] = 6,   [64] = 7, [72] = 8,   [80] = 1,   [88] = 'p', 1,
        [97] = 'u', 9,        [106] = 10, [114] = 11, [122] = 12
    };
    static uint8_t row[INCIDENTS_ROW_BYTES_MAX];
    cr_assert(slice_equal(incidents_encode(&one, row), slice_of(golden, sizeof golden)));
}
