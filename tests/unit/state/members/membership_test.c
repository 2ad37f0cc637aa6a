#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "state/members/membership.h"
#include "storage/snapshot/format.h"
#include "storage/store/write.h"

static struct membership parsed(const char *text, const char *token)
{
    struct membership m;
    membership_init(&m);
    struct error error;
    cr_assert_eq(membership_parse_initial(&m, text, token, &error), MEMBERSHIP_OK, "%s",
                 error.message);
    return m;
}

Test(membership, parses_the_initial_cluster)
{
    struct membership m =
        parsed("n2=http://b:2380, n1=http://a:2381 ,n1=http://a:2380,,n3=http://[::1]:9", "t");
    cr_assert_eq(m.member_count, 3);
    const struct membership_member *n1 = membership_by_name(&m, "n1");
    cr_assert_eq(n1->peer.count, 2);
    cr_assert_str_eq(n1->peer.urls[0], "http://a:2380", "sorted");
    cr_assert_str_eq(n1->peer.urls[1], "http://a:2381");
    cr_assert_eq(n1->roles, RAFT_VOTER);
    cr_assert_not(n1->has_incarnation);
    cr_assert_eq(membership_by_id(&m, n1->id), n1);
    cr_assert_null(membership_by_name(&m, "n4"));
    cr_assert_null(membership_by_id(&m, 1));
    cr_assert_lt(m.members[0].id, m.members[1].id);
    cr_assert_lt(m.members[1].id, m.members[2].id);
    membership_done(&m);
}

Test(membership, a_blank_disk_takes_no_id_under_which_etcd_may_have_voted)
{
    struct membership m =
        parsed("a=http://a:1,b=http://b:1,c=http://c:1,d=http://d:1,e=http://e:1", "t");
    struct membership_member *member = &m.members[0];
    cr_assert_not(membership_awaits_conversion(&m, member->id));
    member->is_from_etcd = true;
    member->name = "";
    cr_assert(membership_awaits_conversion(&m, member->id), "a quorum can do without a voter");
    m.members[4].roles = RAFT_LEARNER;
    cr_assert_not(membership_awaits_conversion(&m, member->id));
    m.witness = (struct raft_member){ 1, RAFT_VOTER };
    cr_assert(membership_awaits_conversion(&m, member->id), "as it can with a witness");
    m.witness = (struct raft_member){ 0 };
    member->name = "started";
    cr_assert(membership_awaits_conversion(&m, member->id));
    member->has_incarnation = true;
    cr_assert_not(membership_awaits_conversion(&m, member->id));
    m.members[4].is_from_etcd = true;
    cr_assert_not(membership_awaits_conversion(&m, m.members[4].id), "a learner");
    membership_done(&m);
}

static const struct {
    const char *text;
    enum membership_err err;
    const char *why; /* prefix of the error message */
} bad_texts[] = {
    { "", MEMBERSHIP_E_TEXT, "initial cluster unset" },
    { " , ,", MEMBERSHIP_E_TEXT, "initial cluster unset" },
    { "n1", MEMBERSHIP_E_TEXT, "empty URL given for \"n1\"" },
    { "n1=", MEMBERSHIP_E_TEXT, "empty URL given for \"n1\"" },
    { "n1=http://a:1,n2= ", MEMBERSHIP_E_TEXT, "empty URL given for \"n2\"" },
    { "=http://a:1", MEMBERSHIP_E_TEXT, "empty member name" },
    { "n1=ftp://a:1", MEMBERSHIP_E_TEXT, "invalid URL ftp://a:1: " },
    { "n1=http://a", MEMBERSHIP_E_TEXT, "invalid URL http://a: " },
    { "n1=http://a:1,n2=http://a:1", MEMBERSHIP_E_TEXT,
      "initial cluster n1=http://a:1,n2=http://a:1 has duplicate url" },
    { "n1=http://a:1,n1=http://a:1", MEMBERSHIP_E_TEXT, "initial cluster n1=http://a:1," },
};

Test(membership, bad_initial_clusters_are_refused)
{
    for (size_t i = 0; i < sizeof bad_texts / sizeof bad_texts[0]; i++) {
        struct membership m;
        membership_init(&m);
        struct error error;
        cr_assert_eq(membership_parse_initial(&m, bad_texts[i].text, "t", &error), bad_texts[i].err,
                     "%s", bad_texts[i].text);
        cr_assert_eq(strncmp(error.message, bad_texts[i].why, strlen(bad_texts[i].why)), 0, "%s",
                     error.message);
        cr_assert_eq(m.member_count, 0);
        membership_done(&m);
    }
}

/* Parses `count` members ("n0=http://h0:1,..."), or one member with `count` URLs. */
static enum membership_err parse_many(uint32_t count, bool one_name, struct error *error)
{
    char text[4096] = "";
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "n%u=http://h%u:1,",
                                 one_name ? 0 : i, i);
    struct membership m;
    membership_init(&m);
    enum membership_err err = membership_parse_initial(&m, text, "t", error);
    membership_done(&m);
    return err;
}

Test(membership, enforces_limits_on_members_urls_and_names)
{
    struct error error;
    cr_assert_eq(parse_many(RAFT_MEMBERS_MAX, false, &error), MEMBERSHIP_OK);
    cr_assert_eq(parse_many(RAFT_MEMBERS_MAX + 1, false, &error), MEMBERSHIP_E_BOUNDS);
    cr_assert_str_eq(error.message, "more than 16 members in the initial cluster");
    cr_assert_eq(parse_many(MEMBERSHIP_URLS_MAX, true, &error), MEMBERSHIP_OK);
    cr_assert_eq(parse_many(MEMBERSHIP_URLS_MAX + 1, true, &error), MEMBERSHIP_E_BOUNDS);
    cr_assert_str_eq(error.message, "more than 16 URLs for one member");
    char name[MEMBERSHIP_NAME_BYTES_MAX + 2 + 16];
    memset(name, 'n', MEMBERSHIP_NAME_BYTES_MAX + 1);
    memcpy(name + MEMBERSHIP_NAME_BYTES_MAX + 1, "=http://a:1", 12);
    struct membership m;
    membership_init(&m);
    cr_assert_eq(membership_parse_initial(&m, name, "t", &error), MEMBERSHIP_E_BOUNDS);
    membership_done(&m);
}

Test(membership, ids_depend_only_on_urls_and_token)
{
    struct membership m = parsed("n1=http://a:1,n1=http://b:1,n2=http://c:1", "t");
    struct membership same = parsed("x=http://c:1,y=http://b:1,y=http://a:1", "t");
    struct membership other_token = parsed("n1=http://a:1,n1=http://b:1,n2=http://c:1", "u");
    struct membership other_url = parsed("n1=http://a:1,n1=http://b:1,n2=http://d:1", "t");
    cr_assert_eq(membership_by_name(&m, "n1")->id, membership_by_name(&same, "y")->id);
    cr_assert_eq(membership_cluster_id(&m), membership_cluster_id(&same));
    cr_assert_neq(membership_by_name(&m, "n1")->id, membership_by_name(&other_token, "n1")->id);
    cr_assert_neq(membership_cluster_id(&m), membership_cluster_id(&other_token));
    cr_assert_eq(membership_by_name(&m, "n1")->id, membership_by_name(&other_url, "n1")->id);
    cr_assert_neq(membership_cluster_id(&m), membership_cluster_id(&other_url));
    uint8_t hash[MEMBERSHIP_HASH_BYTES], hash_same[MEMBERSHIP_HASH_BYTES];
    membership_initial_hash(&m, hash);
    membership_initial_hash(&same, hash_same);
    cr_assert_arr_eq(hash, hash_same, sizeof hash, "the hash does not cover names");
    membership_initial_hash(&other_url, hash_same);
    cr_assert_arr_neq(hash, hash_same, sizeof hash, "the hash covers URLs");
    membership_done(&m);
    membership_done(&same);
    membership_done(&other_token);
    membership_done(&other_url);
}

/* The IDs of etcd without flags, and of the cluster in its Procfile. */
Test(membership, initial_ids_are_those_of_etcd)
{
    struct membership one = parsed("default=HTTP://localhost:2380", "etcd-cluster");
    struct membership three = parsed("infra1=http://127.0.0.1:12380,infra2=http://127.0.0.1:22380,"
                                     "infra3=http://127.0.0.1:32380",
                                     "etcd-cluster-1");
    cr_assert_eq(one.members[0].id, 0x8e9e05c52164694du);
    cr_assert_eq(membership_cluster_id(&one), 0xcdf818194e3a8c32u);
    cr_assert_eq(membership_by_name(&three, "infra1")->id, 0x8211f1d0f64f3269u);
    cr_assert_eq(membership_cluster_id(&three), 0xef37ad9dc622a7c4u);
    membership_done(&one);
    membership_done(&three);
}

/* IDs are stored on disk, so the same flags must always produce the same IDs. */
Test(membership, golden_native_ids)
{
    struct membership listed =
        parsed("n1=http://127.0.0.1:2380,n2=http://127.0.0.1:2382", "holdfast");
    struct membership m;
    membership_init(&m);
    cr_assert_eq(membership_copy_native(&m, &listed, "holdfast"), MEMBERSHIP_OK);
    membership_done(&listed);
    cr_assert_eq(membership_by_name(&m, "n1")->id, 0x369e32e06aa282f3u, "%#lx",
                 membership_by_name(&m, "n1")->id);
    cr_assert_eq(membership_by_name(&m, "n2")->id, 0x6bac223d66dfffe1u, "%#lx",
                 membership_by_name(&m, "n2")->id);
    membership_done(&m);
    struct membership_urls none = { 0 };
    cr_assert_neq(membership_member_id(&none, "t", 1), membership_member_id(&none, "t", 2));
}

static const struct {
    const char *name, *advertised;
    enum membership_err err;
    const char *why;
} own_rows[] = {
    { "n1", "http://127.0.0.1:1,http://127.0.0.1:2", MEMBERSHIP_OK, "" },
    { "n1", "http://127.0.0.1:2, http://127.0.0.1:1", MEMBERSHIP_OK, "" },
    { "n1", "http://localhost:2,http://127.0.0.1:1", MEMBERSHIP_OK, "" },
    { "n9", "http://127.0.0.1:1", MEMBERSHIP_E_MISMATCH,
      "couldn't find local name \"n9\" in the initial cluster configuration" },
    { "n1", "http://127.0.0.1:1", MEMBERSHIP_E_MISMATCH,
      "--initial-cluster has n1=http://127.0.0.1:2 but missing from "
      "--initial-advertise-peer-urls=http://127.0.0.1:1" },
    { "n2", "http://127.0.0.1:3,http://127.0.0.1:4", MEMBERSHIP_E_MISMATCH,
      "--initial-advertise-peer-urls has http://127.0.0.1:4 but missing from "
      "--initial-cluster=n2=http://127.0.0.1:3" },
    { "n2", "http://127.0.0.1:3,", MEMBERSHIP_OK, "" },
    { "n2", "nonsense", MEMBERSHIP_E_TEXT, "invalid URL nonsense: " },
    { "n2", "https://127.0.0.1:3", MEMBERSHIP_E_MISMATCH, "--initial-cluster has n2=" },
};

Test(membership, our_own_urls_are_compared_as_etcd_does)
{
    struct membership m =
        parsed("n1=http://127.0.0.1:1,n1=http://127.0.0.1:2,n2=http://127.0.0.1:3", "t");
    for (size_t i = 0; i < sizeof own_rows / sizeof own_rows[0]; i++) {
        struct error error;
        cr_assert_eq(membership_check_own(&m, own_rows[i].name, own_rows[i].advertised, &error),
                     own_rows[i].err, "row %zu: %s", i, error.message);
        cr_assert_eq(strncmp(error.message, own_rows[i].why, strlen(own_rows[i].why)), 0, "%s",
                     error.message);
    }
    membership_done(&m);
}

/* ---- changes ---- */

static struct membership_member member_sample(uint64_t id, const char *name)
{
    return (struct membership_member){ .id = id,
                                       .name = name,
                                       .peer = { 2, { "http://a:1", "http://b:1" } },
                                       .client = { 1, { "http://a:2" } },
                                       .has_incarnation = true,
                                       .incarnation = { 1, 2, 3 },
                                       .roles = RAFT_VOTER };
}

Test(membership, put_adds_replaces_and_keeps_the_order)
{
    struct membership m;
    membership_init(&m);
    static const uint64_t ids[] = { 5, 1, 9, 3 };
    for (size_t i = 0; i < 4; i++) {
        struct membership_member member = member_sample(ids[i], "n");
        cr_assert_eq(membership_put(&m, &member), MEMBERSHIP_OK);
    }
    cr_assert_eq(m.members[0].id, 1);
    cr_assert_eq(m.members[1].id, 3);
    cr_assert_eq(m.members[3].id, 9);
    struct membership_member own = *membership_by_id(&m, 3);
    own.name = "renamed";
    own.roles = RAFT_LEARNER;
    cr_assert_eq(membership_put(&m, &own), MEMBERSHIP_OK, "the new URLs may point into m");
    cr_assert_eq(m.member_count, 4);
    cr_assert_str_eq(membership_by_id(&m, 3)->name, "renamed");
    cr_assert_str_eq(membership_by_id(&m, 3)->peer.urls[1], "http://b:1");
    struct raft_config config = membership_to_raft_config(&m);
    cr_assert_eq(config.member_count, 4);
    cr_assert_eq(config.members[1].id, 3);
    cr_assert_eq(config.members[1].roles, RAFT_LEARNER);
    cr_assert(membership_remove(&m, 5));
    cr_assert_not(membership_remove(&m, 5));
    cr_assert_eq(m.members[2].id, 9);
    membership_done(&m);
}

Test(membership, a_rejected_put_changes_nothing)
{
    struct membership m;
    membership_init(&m);
    for (uint64_t id = 1; id <= RAFT_MEMBERS_MAX; id++) {
        struct membership_member member = member_sample(id, "n");
        cr_assert_eq(membership_put(&m, &member), MEMBERSHIP_OK);
    }
    struct membership_member extra = member_sample(99, "n");
    cr_assert_eq(membership_put(&m, &extra), MEMBERSHIP_E_BOUNDS);
    char url[MEMBERSHIP_URL_BYTES_MAX + 2];
    memset(url, 'u', sizeof url - 1);
    url[sizeof url - 1] = '\0';
    struct membership_member longer = member_sample(1, "n");
    longer.client.urls[0] = url;
    cr_assert_eq(membership_put(&m, &longer), MEMBERSHIP_E_BOUNDS);
    cr_assert_eq(m.member_count, RAFT_MEMBERS_MAX);
    cr_assert_str_eq(m.members[0].client.urls[0], "http://a:2");
    membership_done(&m);
}

/* ---- encoding ---- */

static void member_equal(const struct membership_member *a, const struct membership_member *b)
{
    cr_assert_eq(a->id, b->id);
    cr_assert_str_eq(a->name, b->name);
    cr_assert_eq(a->roles, b->roles);
    cr_assert_eq(a->has_incarnation, b->has_incarnation);
    cr_assert_arr_eq(a->incarnation, b->incarnation, MEMBERSHIP_INCARNATION_BYTES);
    cr_assert_eq(a->peer.count, b->peer.count);
    cr_assert_eq(a->client.count, b->client.count);
    for (uint32_t i = 0; i < a->peer.count; i++)
        cr_assert_str_eq(a->peer.urls[i], b->peer.urls[i]);
    for (uint32_t i = 0; i < a->client.count; i++)
        cr_assert_str_eq(a->client.urls[i], b->client.urls[i]);
}

static struct membership membership_sample(void)
{
    struct membership m;
    membership_init(&m);
    struct membership_member one = member_sample(3, "n1");
    struct membership_member two = { .id = 4, .name = "", .roles = RAFT_VOTER | RAFT_LEARNER };
    cr_assert_eq(membership_put(&m, &one), MEMBERSHIP_OK);
    cr_assert_eq(membership_put(&m, &two), MEMBERSHIP_OK);
    m.config_index = 77;
    return m;
}

Test(membership, encoding_round_trips)
{
    struct arena a;
    arena_init(&a, 1 << 20);
    struct membership m = membership_sample(), back, copy;
    membership_init(&back);
    membership_init(&copy);
    struct slice bytes;
    cr_assert(membership_encode(&m, &a, &bytes));
    cr_assert_eq(membership_decode(&back, bytes), MEMBERSHIP_OK);
    cr_assert_eq(membership_copy(&copy, &back), MEMBERSHIP_OK);
    membership_done(&back);
    cr_assert_eq(copy.config_index, 77);
    cr_assert_eq(copy.member_count, 2);
    member_equal(&m.members[0], &copy.members[0]);
    member_equal(&m.members[1], &copy.members[1]);
    membership_done(&copy);
    membership_done(&m);
    arena_done(&a);
}

Test(membership, golden_encoding)
{
    struct arena a;
    arena_init(&a, 1 << 20);
    struct membership m;
    membership_init(&m);
    struct membership_member one = { .id = 3,
                                     .name = "n1",
                                     .peer = { 1, { "u" } },
                                     .client = { 1, { "v" } },
                                     .has_incarnation = true,
                                     .incarnation = { 9 },
                                     .roles = RAFT_LEARNER };
    cr_assert_eq(membership_put(&m, &one), MEMBERSHIP_OK);
    m.config_index = 77;
    struct slice bytes;
    cr_assert(membership_encode(&m, &a, &bytes));
    static const uint8_t golden[] = { 0x08, 77,   0x12, 32,  0x08, 3,  0x12, 2, 'n', '1', 0x1a, 1,
                                      'u',  0x22, 1,    'v', 0x2a, 16, 9,    0, 0,   0,   0,    0,
                                      0,    0,    0,    0,   0,    0,  0,    0, 0,   0,   0x30, 4 };
    cr_assert_eq(bytes.size, sizeof golden, "%zu", bytes.size);
    cr_assert_arr_eq(bytes.data, golden, sizeof golden);
    membership_done(&m);
    arena_done(&a);
}

/* Single-byte corruptions of the golden encoding above, as offset and new value. */
static const struct {
    const char *rule;
    size_t at;
    uint8_t value;
} bad_bytes[] = {
    { "member id 0", 5, 0 },
    { "no role", 35, 0 },
    { "an unknown role", 35, 8 },
    { "an incarnation of 15 bytes", 17, 15 },
};

Test(membership, the_decoder_tolerates_corrupt_input)
{
    struct arena a;
    arena_init(&a, 1 << 20);
    struct membership m = membership_sample(), back;
    struct slice bytes;
    cr_assert(membership_encode(&m, &a, &bytes));
    membership_init(&back);
    for (size_t size = 0; size < bytes.size; size++) {
        uint8_t *copy = malloc(size + 1);
        memcpy(copy + 1, bytes.data, size);
        enum membership_err err = membership_decode(&back, slice_of(copy + 1, size));
        cr_assert(err == MEMBERSHIP_OK || err == MEMBERSHIP_E_MALFORMED);
        cr_assert(err == MEMBERSHIP_E_MALFORMED || back.member_count < 2, "%zu", size);
        free(copy);
    }
    struct prng prng = prng_seeded(5);
    for (int i = 0; i < 5000; i++) {
        uint8_t *copy = malloc(bytes.size);
        memcpy(copy, bytes.data, bytes.size);
        copy[prng_below(&prng, bytes.size)] = (uint8_t)prng_next(&prng);
        enum membership_err err = membership_decode(&back, slice_of(copy, bytes.size));
        cr_assert(err == MEMBERSHIP_OK || err == MEMBERSHIP_E_MALFORMED);
        free(copy);
    }
    membership_done(&back);
    membership_done(&m);
    arena_done(&a);
}

Test(membership, contradictions_are_malformed)
{
    static const uint8_t golden[] = { 0x08, 77,   0x12, 32,  0x08, 3,  0x12, 2, 'n', '1', 0x1a, 1,
                                      'u',  0x22, 1,    'v', 0x2a, 16, 9,    0, 0,   0,   0,    0,
                                      0,    0,    0,    0,   0,    0,  0,    0, 0,   0,   0x30, 4 };
    struct membership m;
    membership_init(&m);
    cr_assert_eq(membership_decode(&m, slice_of(golden, sizeof golden)), MEMBERSHIP_OK);
    for (size_t i = 0; i < sizeof bad_bytes / sizeof bad_bytes[0]; i++) {
        uint8_t bytes[sizeof golden];
        memcpy(bytes, golden, sizeof golden);
        bytes[bad_bytes[i].at] = bad_bytes[i].value;
        cr_assert_eq(membership_decode(&m, slice_of(bytes, sizeof bytes)), MEMBERSHIP_E_MALFORMED,
                     "%s", bad_bytes[i].rule);
        cr_assert_eq(m.member_count, 1, "unchanged on error");
    }
    uint8_t twice[2 + 2 * 34];
    memcpy(twice, golden, 36);
    memcpy(twice + 36, golden + 2, 34);
    cr_assert_eq(membership_decode(&m, slice_of(twice, sizeof twice)), MEMBERSHIP_E_MALFORMED,
                 "IDs are not ascending");
    membership_done(&m);
}

Test(membership, removed_members_are_remembered)
{
    struct arena a;
    arena_init(&a, 1 << 20);
    struct membership m, back, copy;
    membership_init(&m);
    membership_init(&back);
    membership_init(&copy);
    for (uint64_t id = 1; id <= MEMBERSHIP_REMOVED_MAX + 2; id++) {
        struct membership_member member = member_sample(id, "n");
        cr_assert_eq(membership_put(&m, &member), MEMBERSHIP_OK);
        cr_assert(membership_remove(&m, id));
    }
    struct membership_member stays = member_sample(99, "n");
    cr_assert_eq(membership_put(&m, &stays), MEMBERSHIP_OK);
    cr_assert_not(membership_is_removed(&m, 2), "the oldest are forgotten");
    cr_assert(membership_is_removed(&m, 3));
    struct slice bytes;
    cr_assert(membership_encode(&m, &a, &bytes));
    cr_assert_eq(membership_decode(&back, bytes), MEMBERSHIP_OK);
    cr_assert_eq(membership_copy(&copy, &back), MEMBERSHIP_OK);
    cr_assert_eq(copy.removed_count, MEMBERSHIP_REMOVED_MAX);
    cr_assert_arr_eq(copy.removed_ids, m.removed_ids, sizeof m.removed_ids);
    copy.removed_ids[5] = 99;
    cr_assert(membership_encode(&copy, &a, &bytes));
    cr_assert_eq(membership_decode(&back, bytes), MEMBERSHIP_E_MALFORMED,
                 "a current member is listed as removed");
    membership_done(&copy);
    membership_done(&back);
    membership_done(&m);
    arena_done(&a);
}

Test(membership, the_largest_membership_fits_into_the_store_and_a_snapshot)
{
    /* One KiB per member covers its other fields and its share of the removed IDs. */
    size_t member_bytes = 2 * MEMBERSHIP_URLS_MAX * (MEMBERSHIP_URL_BYTES_MAX + 4) + 1024;
    cr_assert_leq(member_bytes * RAFT_MEMBERS_MAX, STORE_MEMBERSHIP_BYTES_MAX);
    cr_assert_leq((size_t)STORE_MEMBERSHIP_BYTES_MAX + 1024, SNAPSHOT_META_BYTES_MAX);
}
