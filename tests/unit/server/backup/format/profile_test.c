#include "server/backup/format/profile.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/prng.h"

/* How a cluster's keys change over one day. */
enum day { QUIET, BUSY, PREFIX_DELETED, ALL_DELETED, ENCRYPTED, ENCRYPTED_AS_TEXT, SOME_ENCRYPTED };

static void add(struct profile *profile, const char *key, struct slice value, bool is_deletion)
{
    const struct profile_change change = { slice_of_text(key), value, is_deletion, false };
    profile_add(profile, &change);
}

static void put_text(struct profile *profile, const char *key, int number)
{
    char value[256];
    int size =
        snprintf(value, sizeof value,
                 "{\"name\":\"%s\",\"phase\":\"Running\",\"generation\":%d,\"message\":\"the "
                 "container has started and answers its probes\",\"node\":\"worker-%d\"}",
                 key, number, number % 7);
    add(profile, key, slice_of(value, (size_t)size), false);
}

static void put_noise(struct profile *profile, const char *key, struct prng *prng, bool as_text)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    uint8_t value[240];
    for (size_t i = 0; i < sizeof value; i++)
        value[i] = as_text ? (uint8_t)letters[prng_next(prng) % 64] : (uint8_t)prng_next(prng);
    add(profile, key, slice_of(value, sizeof value), false);
}

/* Builds a profile with long-lived keys under two prefixes, and high-churn keys under a third. */
static void fill(struct profile *profile, int keys, enum day day)
{
    struct prng prng = prng_seeded(7);
    profile_init(profile);
    for (int i = 0; i < keys; i++) {
        char key[64];
        bool is_pod = i % 4 == 0;
        snprintf(key, sizeof key, is_pod ? "/registry/pods/%d" : "/registry/config/%d", i);
        put_text(profile, key, i);
        if (day == BUSY)
            put_text(profile, key, i + 1);
        if (day == ALL_DELETED || (day == PREFIX_DELETED && is_pod))
            add(profile, key, slice_of_text(""), true);
        if (day == ENCRYPTED || day == ENCRYPTED_AS_TEXT || (day == SOME_ENCRYPTED && i % 3 == 0))
            put_noise(profile, key, &prng, day == ENCRYPTED_AS_TEXT);
        snprintf(key, sizeof key, "/registry/events/%d.%d", day, i);
        if (i % 5 == 0 && day != ALL_DELETED)
            put_text(profile, key, i);
    }
    profile_end(profile);
}

static const struct {
    enum day day;
    enum profile_verdict verdict;
    const char *prefix;
} rows[] = {
    { QUIET, PROFILE_NORMAL, "" },
    { BUSY, PROFILE_NORMAL, "" },
    { PREFIX_DELETED, PROFILE_DELETED, "/registry/pods/" },
    { ALL_DELETED, PROFILE_DELETED, "" },
    { ENCRYPTED, PROFILE_ENCRYPTED, "" },
    { ENCRYPTED_AS_TEXT, PROFILE_ENCRYPTED, "" },
    { SOME_ENCRYPTED, PROFILE_NORMAL, "" },
};

Test(profile, slow_distinguishes_a_disaster_from_a_busy_day)
{
    static const int sizes[] = { 60, 3000, 100000 };
    struct profile *before = malloc(sizeof *before), *after = malloc(sizeof *after);
    for (size_t size = 0; size < sizeof sizes / sizeof sizes[0]; size++) {
        fill(before, sizes[size], QUIET);
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            fill(after, sizes[size], rows[i].day);
            struct profile_finding finding = profile_compare(before, after);
            cr_assert_eq(finding.verdict, rows[i].verdict, "%d keys, day %d: verdict %d for \"%s\"",
                         sizes[size], rows[i].day, finding.verdict, finding.prefix);
            if (rows[i].prefix[0] != '\0')
                cr_assert_str_eq(finding.prefix, rows[i].prefix);
        }
    }
    free(before);
    free(after);
}

Test(profile, does_not_depend_on_the_order_of_the_keys)
{
    struct profile *up = calloc(1, sizeof *up), *down = calloc(1, sizeof *down);
    profile_init(up);
    profile_init(down);
    for (int i = 0; i < 5000; i++) {
        char key[16];
        snprintf(key, sizeof key, "%d", i);
        add(up, key, slice_of_text("x"), i % 3 == 0);
        snprintf(key, sizeof key, "%d", 4999 - i);
        add(down, key, slice_of_text("x"), (4999 - i) % 3 == 0);
    }
    profile_end(up);
    profile_end(down);
    cr_assert_eq(up->count, down->count);
    cr_assert_eq(up->hash_end, down->hash_end);
    static uint8_t up_bytes[PROFILE_BYTES_MAX], down_bytes[PROFILE_BYTES_MAX];
    size_t size = profile_encode(up, up_bytes);
    cr_assert_eq(profile_encode(down, down_bytes), size);
    cr_assert_arr_eq(up_bytes, down_bytes, size);
    free(up);
    free(down);
}

Test(profile, slow_round_trips_through_its_encoding)
{
    static const uint8_t golden[] = {
        /* one sample; all keys covered */
        2, 0, 0, 0, 1, 0, 0, 0, 255, 255, 255, 255, 255, 255, 255, 255,
    };
    struct profile *made = malloc(sizeof *made), *read = malloc(sizeof *read);
    uint8_t *bytes = malloc(PROFILE_BYTES_MAX), *again = malloc(PROFILE_BYTES_MAX);
    fill(made, 3000, QUIET);
    size_t size = profile_encode(made, bytes);
    cr_assert(profile_decode(slice_of(bytes, size), read));
    cr_assert_eq(read->hash_end, made->hash_end);
    cr_assert_eq(profile_encode(read, again), size);
    cr_assert_arr_eq(again, bytes, size);
    for (size_t cut = 0; cut < size; cut += 7)
        cr_assert_not(profile_decode(slice_of(bytes, cut), read));
    for (bytes[0] = 1; bytes[0] <= 3; bytes[0] += 2)
        cr_assert_not(profile_decode(slice_of(bytes, size), read), "format %d", bytes[0]);
    profile_init(made);
    add(made, "a/b/c", slice_of_text("x"), false);
    cr_assert_eq(profile_encode(made, bytes), sizeof golden + 27 + 2 + 39 + 41 + 43);
    cr_assert_arr_eq(bytes, golden, sizeof golden);
    cr_assert_arr_eq(bytes + sizeof golden + 16, "\0\0\6\0\0\0\4a/b/\3\0", 13);
    cr_assert_arr_eq(bytes + sizeof golden + 68,
                     "\2a/\0\0\0\0\0\0\0\377\377\377\377\377\377\377\377\1", 19);
    free(again);
    free(bytes);
    free(read);
    free(made);
}

static struct profile days[3];

/* ---- three days in the life of one prefix in a large cluster ---- */

enum { NEW_KEYS = 1, NEW_VALUES = 2, LEASED = 4, LARGE = 8, OWN_PREFIX = 16, DAY_PREFIX = 32 };

static void keys_put(int day, const char *prefix, int count, int how)
{
    static char value[64 << 10];
    for (int i = 0; i < count; i++) {
        char key[64];
        snprintf(key, sizeof key, "%s%d%s%d%s", prefix, how & (NEW_KEYS | DAY_PREFIX) ? day : 0,
                 how & DAY_PREFIX ? "/" : ".", i, how & OWN_PREFIX ? "/x" : "");
        snprintf(value, sizeof value, "the value of day %d", how & NEW_VALUES ? day : 0);
        const struct profile_change change = { .key = slice_of_text(key),
                                               .value =
                                                   slice_of(value, how & LARGE ? sizeof value : 18),
                                               .is_leased = how & LEASED };
        profile_add(&days[day], &change);
    }
}

static const struct {
    const char *prefix;
    int counts[3];
    int how, last_how;
    enum profile_verdict verdict;
} scenarios[] = {
    { "/registry/secrets/", { 12, 12, 0 }, 0, 0, PROFILE_DELETED },
    { "/registry/secrets/", { 0, 12, 0 }, 0, 0, PROFILE_DELETED },
    { "/registry/secrets/", { 12, 12, 6 }, 0, 0, PROFILE_NORMAL },
    { "/registry/secrets/", { 500, 500, 500 }, 0, NEW_VALUES, PROFILE_REWRITTEN },
    { "/registry/leases/", { 500, 500, 500 }, NEW_VALUES, 0, PROFILE_NORMAL },
    { "/registry/leases/", { 0, 500, 500 }, NEW_VALUES, 0, PROFILE_NORMAL },
    { "/registry/events/", { 0, 5000, 3 }, NEW_KEYS | LEASED, 0, PROFILE_NORMAL },
    { "/registry/events/", { 500, 500, 50000 }, NEW_KEYS | LEASED, 0, PROFILE_RUNAWAY },
    { "/registry/blobs/", { 0, 0, 2000 }, LARGE, 0, PROFILE_RUNAWAY },
    { "/registry/config/", { 0, 30000, 60000 }, 0, 0, PROFILE_NORMAL },
    { "/registry/config/", { 0, 0, 400000 }, 0, 0, PROFILE_RUNAWAY },
    { "queue/", { 50, 70, 0 }, NEW_KEYS, 0, PROFILE_NORMAL },
    { "jobs/", { 30000, 30000, 30000 }, DAY_PREFIX, 0, PROFILE_NORMAL },
    { "hosts/", { 900, 900, 0 }, OWN_PREFIX, 0, PROFILE_DELETED },
};

Test(profile, slow_compares_each_prefix_with_its_own_baseline)
{
    static uint8_t bytes[PROFILE_BYTES_MAX];
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++) {
        for (int day = 0; day < 3; day++) {
            profile_init(&days[day]);
            keys_put(day, "users/", 1000, OWN_PREFIX); /* overflows the prefix table */
            keys_put(day, "/registry/config/", 20000, 0);
            keys_put(day, scenarios[i].prefix, scenarios[i].counts[day],
                     scenarios[i].how | (day == 2 ? scenarios[i].last_how : 0));
            profile_end(&days[day]);
        }
        cr_expect_eq(profile_compare(&days[0], &days[1]).verdict, PROFILE_NORMAL, "%zu", i);
        profile_baseline_update(&days[0], &days[1]);
        cr_assert(profile_decode(slice_of(bytes, profile_encode(&days[1], bytes)), &days[0]));
        struct profile_finding finding = profile_compare(&days[0], &days[2]);
        cr_expect_eq(finding.verdict, scenarios[i].verdict, "%zu: %d", i, finding.verdict);
        if (finding.verdict != PROFILE_NORMAL)
            cr_expect_str_eq(finding.prefix, scenarios[i].prefix, "%zu: %s", i, finding.prefix);
    }
}

Test(profile, the_initial_load_of_a_cluster_is_not_runaway_growth)
{
    profile_init(&days[0]);
    profile_init(&days[1]);
    keys_put(1, "app/", 50000, 0);
    cr_assert_eq(profile_compare(&days[0], &days[1]).verdict, PROFILE_NORMAL);
}

Test(profile, a_larger_decoy_hides_no_finding)
{
    static struct profile_findings others;
    for (int day = 0; day < 2; day++) {
        profile_init(&days[day]);
        keys_put(day, "config/", 1000, 0);
        keys_put(day, "ann/", day == 0 ? 500 : 0, 0);
        keys_put(day, "secrets/", day == 0 ? 12 : 0, 0);
        keys_put(day, "blobs/", day == 0 ? 0 : 50000, 0);
        profile_end(&days[day]);
    }
    struct profile_finding worst = profile_compare_all(&days[0], &days[1], &others);
    cr_assert_str_eq(worst.prefix, "ann/");
    cr_assert_eq(worst.others, others.count);
    int seen = 0;
    for (size_t i = 0; i < others.count; i++) {
        const struct profile_finding *f = &others.items[i];
        seen += f->verdict == PROFILE_DELETED && strcmp(f->prefix, "secrets/") == 0;
        seen += f->verdict == PROFILE_RUNAWAY && strcmp(f->prefix, "blobs/") == 0;
    }
    cr_assert_eq(seen, 2);
}
