#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/support/machine_rig.h"

static struct machine_rig rig;

static void setup(void)
{
    machine_rig_init(&rig);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(keyspace_kv, .init = setup, .fini = done);

static int64_t revision(void)
{
    return machine_state(rig.machine)->revision;
}

static uint64_t hash_of(const struct machine_rig *r)
{
    return machine_state_hash(machine_state(r->machine));
}

static enum etcd_error put(const char *key, const char *value)
{
    return machine_rig_put(&rig, make_put(&rig.arena, key, value));
}

static int64_t del(const char *key, const char *end)
{
    int64_t deleted = -1;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, key, end), &deleted), ETCD_OK);
    return deleted;
}

static const char *numbered_key(struct machine_rig *r, int i)
{
    char *key = arena_alloc(&r->arena, 32);
    snprintf(key, 32, "k%05d", i);
    return key;
}

static void fill(struct machine_rig *r, int count)
{
    for (int i = 0; i < count; i++)
        cr_assert_eq(machine_rig_put(r, make_put(&r->arena, numbered_key(r, i), "v")), ETCD_OK);
}

/* ---- puts ---- */

static struct kv_record record_of(const char *key)
{
    struct kv_view *view;
    struct kv_record record;
    bool found;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(
        kv_view_get(view, slice_of_text(key), revision(), false, &rig.arena, &record, &found),
        KV_OK);
    kv_view_close(view);
    cr_assert(found);
    return record;
}

Test(keyspace_kv, puts_increment_the_version_and_keep_the_create_revision)
{
    cr_assert_eq(put("a", "1"), ETCD_OK);
    cr_assert_eq(put("b", "1"), ETCD_OK);
    cr_assert_eq(put("a", "2"), ETCD_OK);
    struct kv_record a = record_of("a");
    cr_assert_eq(a.create_revision, 2);
    cr_assert_eq(a.mod.main, 4);
    cr_assert_eq(a.version, 2);
    cr_assert_eq(del("a", NULL), 1);
    cr_assert_eq(put("a", "3"), ETCD_OK);
    a = record_of("a");
    cr_assert_eq(a.create_revision, 6, "a deleted key is created afresh");
    cr_assert_eq(a.version, 1);
}

Test(keyspace_kv, a_put_may_keep_the_value)
{
    Etcdserverpb__PutRequest *r = make_put(&rig.arena, "a", NULL);
    r->ignore_value = true;
    cr_assert_eq(machine_rig_put(&rig, r), ETCD_E_KEY_NOT_FOUND);
    cr_assert_eq(revision(), 1);
    cr_assert_eq(put("a", "kept"), ETCD_OK);
    machine_rig_flush(&rig);
    cr_assert_eq(machine_rig_put(&rig, r), ETCD_OK);
    cr_assert_str_eq(machine_rig_value(&rig, "a"), "kept");
    cr_assert_eq(record_of("a").version, 2);
    r = make_put(&rig.arena, "a", "new");
    r->ignore_lease = true;
    cr_assert_eq(machine_rig_put(&rig, r), ETCD_OK);
    cr_assert_str_eq(machine_rig_value(&rig, "a"), "new");
}

Test(keyspace_kv, a_put_with_an_unknown_lease_is_rejected)
{
    Etcdserverpb__PutRequest *r = make_put(&rig.arena, "a", "v");
    r->lease = 7;
    uint64_t before = hash_of(&rig);
    cr_assert_eq(machine_rig_put(&rig, r), ETCD_E_LEASE_NOT_FOUND);
    cr_assert_eq(revision(), 1);
    cr_assert_eq(hash_of(&rig), before, "a rejected put does not change the hash");
}

/* ---- deletes ---- */

Test(keyspace_kv, an_empty_delete_creates_no_revision)
{
    cr_assert_eq(del("a", NULL), 0);
    cr_assert_eq(del("a", "z"), 0);
    cr_assert_eq(del("z", "a"), 0);
    cr_assert_eq(revision(), 1);
    put("a", "v");
    cr_assert_eq(del("a", NULL), 1);
    cr_assert_eq(del("a", NULL), 0);
    cr_assert_eq(revision(), 3);
}

/* ---- compaction ---- */

Test(keyspace_kv, compaction_is_monotonic_and_rejects_future_revisions)
{
    fill(&rig, 5); /* revision 6 */
    cr_assert_eq(machine_rig_compact(&rig, 7), ETCD_E_FUTURE_REVISION);
    cr_assert_eq(machine_rig_compact(&rig, 0), ETCD_OK,
                 "as in etcd, the first compaction at 0 succeeds");
    cr_assert_eq(machine_rig_compact(&rig, 0), ETCD_E_COMPACTED);
    machine_rig_restart(&rig);
    cr_assert_eq(machine_rig_compact(&rig, 0), ETCD_E_COMPACTED);
    cr_assert_eq(machine_rig_compact(&rig, -3), ETCD_E_COMPACTED);
    cr_assert_eq(machine_rig_compact(&rig, 4), ETCD_OK);
    cr_assert_eq(machine_rig_compact(&rig, 4), ETCD_E_COMPACTED);
    cr_assert_eq(machine_rig_compact(&rig, 3), ETCD_E_COMPACTED);
    cr_assert_eq(machine_rig_compact(&rig, 6), ETCD_OK);
    cr_assert_eq(machine_state(rig.machine)->compact_revision, 6);
    cr_assert_eq(revision(), 6);
}

Test(keyspace_kv, prefetch_tolerates_any_payload)
{
    static const char *const payloads[] = {
        "",
        "\x0a",
        "\x0a\x05",
        "\x0a\x05\x0a\x03"
        "abc",
        "\x0a\x05\x0a\x04"
        "abc",
        "\x0a\x7f\x0a\x01"
        "a",
        "\x12\x03\x0a\x01"
        "a",
        "\x0a\x03\x12\x01"
        "a",
        "\x0a\xff\xff\xff\xff",
    };
    struct slice slices[KV_PREFETCH_MAX];
    size_t count = sizeof payloads / sizeof payloads[0];
    for (size_t i = 0; i < count; i++)
        slices[i] = slice_of_text(payloads[i]);
    keyspace_prefetch(rig.keyspace, slices, count);
    keyspace_prefetch(rig.keyspace, slices, 0);
}
