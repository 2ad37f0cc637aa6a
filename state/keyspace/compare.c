#include "state/keyspace/compare.h"

#include "base/number.h"
#include "state/keyspace/key_range.h"

static bool compare_result_holds(Etcdserverpb__Compare__CompareResult result, int order)
{
    switch (result) {
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL:
        return order == 0;
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER:
        return order > 0;
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS:
        return order < 0;
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL:
        return order != 0;
    case _ETCDSERVERPB__COMPARE__COMPARE_RESULT_IS_INT_SIZE:
        break;
    }
    return true; /* etcd treats an unknown comparison as true */
}

/* Returns the operand if it matches the compare's target, and otherwise 0, as etcd's getters do. */
static int64_t compare_operand(const Etcdserverpb__Compare *c)
{
    switch (c->target_union_case) {
    case ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION:
        return c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION ? c->version : 0;
    case ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION:
        return c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE ? c->create_revision : 0;
    case ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION:
        return c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD ? c->mod_revision : 0;
    case ETCDSERVERPB__COMPARE__TARGET_UNION_LEASE:
        return c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE ? c->lease : 0;
    case ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE:
    case ETCDSERVERPB__COMPARE__TARGET_UNION__NOT_SET:
    case _ETCDSERVERPB__COMPARE__TARGET_UNION__CASE_IS_INT_SIZE:
        break;
    }
    return 0;
}

static int compare_record(const Etcdserverpb__Compare *c, const struct kv_record *record)
{
    struct slice value = { 0 };
    switch (c->target) {
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION:
        return NUMBER_ORDER(record->version, compare_operand(c));
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE:
        return NUMBER_ORDER(record->create_revision, compare_operand(c));
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD:
        return NUMBER_ORDER(record->mod.main, compare_operand(c));
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE:
        return NUMBER_ORDER(record->lease, compare_operand(c));
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE:
        if (c->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE)
            value = slice_of_pb(c->value);
        return slice_compare(record->value, value);
    case _ETCDSERVERPB__COMPARE__COMPARE_TARGET_IS_INT_SIZE:
        break;
    }
    return 0;
}

bool compare_is_on_value(const Etcdserverpb__Compare *c)
{
    return c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
}

bool compare_holds(const Etcdserverpb__Compare *c, const struct kv_record *record)
{
    return compare_result_holds(c->result, compare_record(c, record));
}

bool compare_absent(const Etcdserverpb__Compare *c)
{
    struct kv_record absent = { 0 };
    return !compare_is_on_value(c) && compare_holds(c, &absent);
}
