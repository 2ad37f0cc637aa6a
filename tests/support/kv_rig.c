#include "tests/support/kv_rig.h"

#include <criterion/criterion.h>

void kv_rig_init(struct kv_rig *r)
{
    *r = (struct kv_rig){ .kv = NULL };
    store_rig_init(&r->store);
    cr_assert_eq(store_rig_open(&r->store), STORE_OK);
    cr_assert_eq(kv_open(&r->kv, r->store.store, KV_RIG_VIEWS), KV_OK);
    arena_init(&r->arena, KV_RIG_ARENA_BYTES);
}

void kv_rig_done(struct kv_rig *r)
{
    kv_close(r->kv);
    store_rig_done(&r->store);
    arena_done(&r->arena);
}

void kv_rig_insert(struct kv_rig *r, struct kv_record *record)
{
    cr_assert_eq(kv_insert(r->kv, record), KV_OK);
}

bool kv_rig_freeze(struct kv_rig *r, int64_t revision)
{
    size_t slot = r->kv->frozen_count;
    if (!kv_freeze(r->kv))
        return false;
    r->frozen_to[slot] = revision;
    return true;
}

void kv_rig_publish(struct kv_rig *r, int64_t revision, int64_t compact_revision)
{
    struct store_flush flush = store_rig_flush_of(&r->store, kv_frozen(r->kv), NULL, 0);
    flush.state.revision = revision;
    if (compact_revision > flush.state.compact_revision)
        flush.state.compact_revision = compact_revision;
    cr_assert_eq(store_rig_flush(&r->store, &flush), STORE_OK);
}

void kv_rig_drop_flushed(struct kv_rig *r)
{
    kv_flushed(r->kv);
    for (size_t i = 0; i + 1 < KV_FROZEN_MAX; i++)
        r->frozen_to[i] = r->frozen_to[i + 1];
}
