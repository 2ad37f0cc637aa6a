#include "state/keyspace/quota.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "state/keyspace/compressed.h"
#include "tests/support/command_maker.h"
#include "tests/support/machine_rig.h"

static struct machine_rig rig;
static struct arena *const a = &rig.arena;
static struct command_reply reply;

static void setup(void)
{
    machine_rig_init(&rig);
    rig.wall_ms = 1'800'000'000'000;
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(quota, .init = setup, .fini = done);

static enum etcd_error apply(const Holdfastpb__Command *command)
{
    reply = (struct command_reply){ .arena = a };
    cr_assert_eq(machine_rig_apply(&rig, command, &reply), MACHINE_OK);
    return reply.error;
}

static const char *filler(size_t bytes)
{
    return memset(arena_zalloc(a, bytes + 1), 'v', bytes);
}

static enum etcd_error put(const char *key, size_t bytes)
{
    return apply(&PB_COMMAND(PUT, put, make_put(a, key, filler(bytes))));
}

static enum etcd_error limit(const char *prefix, uint64_t bytes_max)
{
    Holdfastpb__QuotaSetRequest r = HOLDFASTPB__QUOTA_SET_REQUEST__INIT;
    r.prefix = make_bytes(prefix);
    r.bytes_max = bytes_max;
    return apply(&PB_COMMAND(QUOTA_SET, quota_set, &r));
}

static enum etcd_error declare_full(const char *prefix, enum quota_kind kind, uint32_t rate)
{
    Holdfastpb__QuotaVerdict v = HOLDFASTPB__QUOTA_VERDICT__INIT;
    Holdfastpb__QuotaVerdicts all = HOLDFASTPB__QUOTA_VERDICTS__INIT;
    v.prefix = make_bytes(prefix);
    v.is_nospace = kind == QUOTA_SCOPE;
    v.refuses_keys = true;
    v.cleanup_bytes_per_s = rate;
    all.verdicts = (Holdfastpb__QuotaVerdict *[]){ &v };
    all.n_verdicts = 1;
    return apply(&PB_COMMAND(QUOTA_VERDICTS, quota_verdicts, &all));
}

static void alarm_set(uint64_t member, enum machine_alarm_type type, bool is_on)
{
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.member_id = member;
    change.type = type;
    change.is_on = is_on;
    cr_assert_eq(apply(&PB_COMMAND(ALARM, alarm, &change)), ETCD_OK);
}

static struct quotas *quotas(void)
{
    return keyspace_quotas(machine_keyspace(rig.machine));
}

Test(quota, only_a_verdict_refuses_a_write)
{
    cr_assert_eq(limit("t/", 1), ETCD_OK);
    quotas()->items[0].meter = (struct quota_meter){ .state = QUOTA_MEASURED };
    cr_assert_eq(put("t/1", 100), ETCD_OK);
    cr_assert_eq(put("t/2", 100), ETCD_OK);
    cr_assert_eq(declare_full("t/", QUOTA_LIMIT, 1000), ETCD_OK);
    machine_rig_restart(&rig);
    cr_assert_eq(put("t/3", 0), ETCD_E_QUOTA);
    cr_assert(slice_is_text(reply.full_prefix, "t/"));
    cr_assert_eq(put("t", 0), ETCD_OK);
    cr_assert_eq(put("t0", 0), ETCD_OK);
    cr_assert_eq(limit("t/", 1), ETCD_OK);
    cr_assert_eq(put("t/3", 0), ETCD_E_QUOTA, "the same limit changes nothing");
    cr_assert_eq(limit("t/", 2), ETCD_OK);
    cr_assert_eq(put("t/3", 0), ETCD_OK, "a raised one takes effect at once");
}

Test(quota, growth_is_limited_per_write_and_per_second)
{
    put("t/k", 0);
    limit("t/", 1);
    declare_full("t/", QUOTA_LIMIT, 100);
    cr_assert_eq(put("t/k", 1025), ETCD_E_QUOTA);
    cr_assert_eq(put("t/k", 900), ETCD_OK);
    cr_assert_eq(put("t/k", 1924), ETCD_OK, "one write may overdraw the 1000 bytes");
    machine_rig_restart(&rig);
    cr_assert_eq(put("t/k", 1925), ETCD_E_QUOTA);
    cr_assert_eq(put("t/k", 1924), ETCD_OK, "without growth, there is no limit");
    rig.wall_ms += 9240;
    cr_assert_eq(put("t/k", 1925), ETCD_E_QUOTA);
    rig.wall_ms += 1;
    cr_assert_eq(put("t/k", 2900), ETCD_OK);
    cr_assert_eq(put("t/k", 2901), ETCD_E_QUOTA);
    rig.wall_ms -= 3'600'000;
    cr_assert_eq(put("t/k", 2901), ETCD_OK, "a clock that was ahead leaves no debt");
}

Test(quota, a_compressed_value_counts_with_its_plain_size)
{
    struct slice plain, packed;
    put("t/k", 0);
    limit("t/", 1);
    declare_full("t/", QUOTA_LIMIT, 100);
    cr_assert(
        pb_arena_pack(a, &PB_COMMAND(PUT, put, make_put(a, "t/k", filler(50000))).base, &plain));
    cr_assert(compressed_encode(plain, a, &packed) && packed.size < 1000);
    cr_assert_eq(apply((void *)pb_arena_unpack(a, &holdfastpb__command__descriptor, packed)),
                 ETCD_E_QUOTA);
}

Test(quota, a_transaction_is_refused_as_a_whole_by_the_branch_that_it_takes)
{
    put("kept", 1);
    limit("t/", 1);
    declare_full("t/", QUOTA_LIMIT, 100);
    make_txn *txn = make_txn_empty(a);
    make_then(a, txn, make_op_delete(a, "kept", nullptr));
    make_then(a, txn, make_op_put(a, "t/new", ""));
    cr_assert_eq(apply(&PB_COMMAND(TXN, txn, txn)), ETCD_E_QUOTA);
    cr_assert(slice_is_text(reply.full_prefix, "t/"));
    cr_assert_not_null(machine_rig_value(&rig, "kept"));
    cr_assert_eq(apply(txn_of(a, make_op_put(a, "free", ""), make_op_put(a, "t/new", ""))),
                 ETCD_OK);
}

Test(quota, every_kind_of_change_is_metered)
{
    limit("t/", 1 << 20);
    limit("t/in/", 1 << 20);
    for (size_t i = 0; i < 2; i++)
        quotas()->items[i].meter.state = QUOTA_MEASURED;
    const struct quota_usage *outer = &quotas()->items[0].meter.usage;
    const struct quota_usage *inner = &quotas()->items[1].meter.usage;
    put("t/a", 10);
    put("t/in/a", 100);
    put("t/in/a", 50);
    put("t/z", 7);
    cr_assert(outer->keys == 3 && outer->bytes == 13 + 56 + 10);
    cr_assert(inner->keys == 1 && inner->bytes == 56);
    apply(grant_of(a, 7));
    apply(put_of(a, "t/in/leased", 7));
    cr_assert_eq(inner->keys, 2);
    machine_rig_flush(&rig);
    apply(revoke_of(a, 7));
    apply(delete_of(a, "t/a", nullptr));
    cr_assert(outer->keys == 2 && outer->bytes == 56 + 10);
    apply(delete_of(a, "t/", "t0"));
    cr_assert(outer->keys == 0 && outer->bytes == 0 && inner->keys == 0 && inner->bytes == 0);
}

Test(quota, the_table_is_bounded_and_keeps_space_for_scopes)
{
    char prefix[16];
    cr_assert_eq(limit("", 1), ETCD_E_QUOTA_PREFIX);
    cr_assert_eq(limit(filler(QUOTA_PREFIX_BYTES_MAX + 1), 1), ETCD_E_QUOTA_PREFIX);
    cr_assert_eq(limit(filler(QUOTA_PREFIX_BYTES_MAX), 1), ETCD_OK);
    alarm_set(1, MACHINE_ALARM_FULL, true);
    for (size_t i = 1; i <= QUOTAS_MAX; i++) {
        snprintf(prefix, sizeof prefix, "%zu", i);
        cr_assert_eq(limit(prefix, 1), i < QUOTAS_MAX ? ETCD_OK : ETCD_E_TOO_MANY_QUOTAS);
        declare_full(prefix, QUOTA_SCOPE, 1);
    }
    machine_rig_restart(&rig);
    cr_assert(quotas()->scope_count == QUOTA_SCOPES_MAX &&
              quotas()->count == QUOTAS_MAX + QUOTA_SCOPES_MAX);
    size_t depth = 0;
    for (const struct quota *q = quota_covering(quotas(), slice_of_text("1234")); q; q = q->parent)
        depth++;
    cr_assert_eq(depth, 4, "123, 12, and the quota and the scope of 1");
    cr_assert_eq(limit("12", 0), ETCD_OK);
    cr_assert(reply.quota_existed);
    cr_assert(slice_is_text(quota_prefix(quota_covering(quotas(), slice_of_text("12x"))), "1"));
}

/* ---- NOSPACE ---- */

Test(quota, a_scope_charges_whole_writes_and_ends_with_the_last_alarm)
{
    put("bad/k", 5000);
    declare_full("bad/", QUOTA_SCOPE, 1000);
    cr_assert_eq(quotas()->count, 0, "there is no alarm");
    alarm_set(1, MACHINE_ALARM_FULL, true);
    alarm_set(1, MACHINE_ALARM_MARGIN, true);
    alarm_set(2, MACHINE_ALARM_FULL, true);
    declare_full("bad/", QUOTA_SCOPE, 1000);
    cr_assert_eq(put("good/k", 5000), ETCD_OK);
    cr_assert_eq(apply(grant_of(a, 7)), ETCD_OK);
    cr_assert_eq(put("bad/new", 0), ETCD_E_NO_SPACE);
    cr_assert(quota_scope_refuses(rig.keyspace, &make_put(a, "bad/new", "")->base, rig.wall_ms));
    cr_assert_not(quota_scope_refuses(rig.keyspace, &make_put(a, "bad/k", "")->base, rig.wall_ms));
    for (int i = 0; i < 3; i++)
        cr_assert_eq(put("bad/k", 5000), i < 2 ? ETCD_OK : ETCD_E_NO_SPACE);
    alarm_set(1, MACHINE_ALARM_NOSPACE, false);
    cr_assert_eq(reply.alarm.type, MACHINE_ALARM_NOSPACE);
    cr_assert_eq(put("bad/new", 0), ETCD_E_NO_SPACE);
    alarm_set(2, MACHINE_ALARM_NOSPACE, false);
    machine_rig_restart(&rig);
    cr_assert(machine_alarms(rig.machine)->count == 0 && quotas()->count == 0);
    cr_assert_eq(put("bad/new", 0), ETCD_OK);
}

Test(quota, clients_see_one_nospace_alarm_per_member)
{
    alarm_set(1, MACHINE_ALARM_FULL, true);
    alarm_set(1, MACHINE_ALARM_MARGIN, true);
    alarm_set(2, MACHINE_ALARM_FULL, true);
    alarm_set(2, MACHINE_ALARM_NOSPACE, true);
    struct machine_alarms shown = machine_alarms_shown(machine_alarms(rig.machine));
    cr_assert_eq(shown.count, 2);
    for (uint64_t member = 1; member <= 2; member++)
        cr_assert(machine_alarm_is_on(&shown, member, MACHINE_ALARM_NOSPACE));
}

Test(quota, a_restore_keeps_quotas_and_drops_scopes)
{
    limit("t/", 5);
    alarm_set(1, MACHINE_ALARM_FULL, true);
    declare_full("t/", QUOTA_SCOPE, 1000);
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    cr_assert_eq(machine_reset(rig.machine, 1000), MACHINE_OK);
    machine_batch_end(rig.machine);
    machine_rig_restart(&rig);
    cr_assert(quotas()->count == 1 && quotas()->items[0].bytes_max == 5);
}

Test(quota, only_a_small_write_of_compact_rev_key_alone_passes_nospace)
{
    make_op *compactor = make_op_put(a, "compact_rev_key", "12345");
    alarm_set(1, MACHINE_ALARM_NOSPACE, true);
    cr_assert_eq(put("compact_rev_key", 65), ETCD_E_NO_SPACE);
    cr_assert_eq(put("compact_rev_key2", 1), ETCD_E_NO_SPACE);
    cr_assert_eq(apply(txn_of(a, compactor, make_op_put(a, "other", ""))), ETCD_E_NO_SPACE);
    for (int i = 0; i < 10; i++)
        cr_assert_eq(apply(txn_of(a, compactor, make_op_range(a, "compact_rev_key", nullptr))),
                     ETCD_OK);
    machine_rig_restart(&rig);
    cr_assert_eq(put("compact_rev_key", 1), ETCD_E_NO_SPACE);
    rig.wall_ms += 1000;
    cr_assert_eq(put("compact_rev_key", 1), ETCD_OK);
}

Test(quota, nothing_changes_below_the_feature_level)
{
    rig.machine->state.feature_level = MACHINE_LEVEL_FIRST;
    struct machine_state before = *machine_state(rig.machine);
    cr_assert_eq(limit("t/", 1), ETCD_E_NOT_CAPABLE);
    cr_assert_eq(declare_full("t/", QUOTA_SCOPE, 1), ETCD_E_NOT_CAPABLE);
    alarm_set(1, MACHINE_ALARM_FULL, true);
    alarm_set(1, MACHINE_ALARM_MARGIN, true);
    cr_assert_eq(machine_state_hash(machine_state(rig.machine)), machine_state_hash(&before));
    alarm_set(1, MACHINE_ALARM_NOSPACE, true);
    cr_assert_eq(put("compact_rev_key", 1), ETCD_E_NO_SPACE);
    cr_assert_eq(machine_state(rig.machine)->state_hash, before.state_hash);
}

Test(quota, rows_have_their_golden_bytes)
{
    static const uint8_t golden[] = { [23] = 5, [39] = 1, [42] = 3, [43] = 0xe8, [44] = 1 };
    struct keyspace_read read;
    struct slice row;
    bool found;
    limit("t/", 5);
    declare_full("t/", QUOTA_LIMIT, 1000);
    cr_assert_eq(keyspace_read_begin(rig.keyspace, nullptr, &read), KEYSPACE_READ_OK);
    cr_assert_eq(keyspace_row_get(read.view, 16, slice_of("\0t/", 3), &row, &found), KEYSPACE_OK);
    cr_assert(found && slice_equal(row, slice_of(golden, sizeof golden)));
    kv_view_close(read.view);
}
