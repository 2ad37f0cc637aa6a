#include "tests/sim/lockers.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "lock.pb-c.h"
#include "state/keyspace/key_range.h"
#include "tests/sim/check.h"
#include "tests/sim/client_pool.h"

enum {
    REQUEST_BYTES = 256,
    KEY_BYTES_MAX = 64,
    WAIT_MS_MIN = 100, /* until the client gives up */
    WAIT_MS_MAX = 20000,
    HOLD_MS_MAX = 100,
};

static char name[] = "lock";

struct locker {
    struct pool_client base;
    uint8_t request[REQUEST_BYTES];
    uint8_t key[KEY_BYTES_MAX]; /* the key that holds the lock */
    size_t key_bytes;           /* 0: the client does not hold the lock */
    uint64_t taken;
};

struct lockers {
    struct client_pool pool;
    uint32_t count;
    struct locker list[];
};

/* ---- checks ---- */

static bool is_in_queue(struct slice key)
{
    return key.size > sizeof name && memcmp(key.data, name, sizeof name - 1) == 0 &&
           key.data[sizeof name - 1] == '/';
}

/* Returns true if the key that this change created still exists at `revision`. */
static bool is_live(const struct sim_changes *changes, size_t made, int64_t revision)
{
    for (size_t i = made + 1; i < changes->count && changes->all[i].mod.main <= revision; i++) {
        if (changes->all[i].is_delete && slice_equal(changes->all[i].key, changes->all[made].key))
            return false;
    }
    return true;
}

/* Returns the oldest live key in the queue. Each key is put only once, when it joins the queue. */
static struct slice oldest_at(const struct sim_changes *changes, int64_t revision)
{
    for (size_t i = 0; i < changes->count && changes->all[i].mod.main <= revision; i++) {
        if (!changes->all[i].is_delete && is_in_queue(changes->all[i].key) &&
            is_live(changes, i, revision))
            return changes->all[i].key;
    }
    return slice_of(NULL, 0);
}

static void check_owner(struct locker *l, const V3lockpb__LockResponse *r)
{
    struct slice key = slice_of_pb(r->key);
    struct slice oldest = oldest_at(sim_check_changes(l->base.pool->sim), r->header->revision);
    if (!slice_equal(key, oldest))
        sim_fail(l->base.pool->sim,
                 "lock: granted to %.*s at revision %" PRId64 ", but the oldest key is %.*s",
                 (int)key.size, (const char *)key.data, r->header->revision, (int)oldest.size,
                 (const char *)oldest.data);
}

/* ---- locking and unlocking ---- */

static void on_unlocked(void *owner, struct sim_call *call)
{
    struct locker *l = owner;
    if (call->outcome == SIM_RESPONDED && call->status == GRPC_OK)
        l->key_bytes = 0;
    pool_client_pause(&l->base, HOLD_MS_MAX);
}

static void on_locked(void *owner, struct sim_call *call)
{
    struct locker *l = owner;
    if (call->outcome != SIM_RESPONDED || call->status != GRPC_OK) {
        pool_client_pause(&l->base, HOLD_MS_MAX); /* its key is removed with its lease */
        return;
    }
    V3lockpb__LockResponse *r =
        v3lockpb__lock_response__unpack(NULL, call->response.size, call->response.data);
    ASSERT(r && r->header && r->key.len <= KEY_BYTES_MAX);
    check_owner(l, r);
    memcpy(l->key, r->key.data, r->key.len);
    l->key_bytes = r->key.len;
    l->taken++;
    v3lockpb__lock_response__free_unpacked(r, NULL);
    pool_client_pause(&l->base, HOLD_MS_MAX);
}

static void begin(void *owner)
{
    struct locker *l = owner;
    size_t size;
    if (l->key_bytes > 0) {
        V3lockpb__UnlockRequest request = V3LOCKPB__UNLOCK_REQUEST__INIT;
        request.key = (ProtobufCBinaryData){ l->key_bytes, l->key };
        size = protobuf_c_message_pack(&request.base, l->request);
        l->base.call.path = "/v3lockpb.Lock/Unlock";
        l->base.call.done = on_unlocked;
    } else {
        V3lockpb__LockRequest request = V3LOCKPB__LOCK_REQUEST__INIT;
        request.name = (ProtobufCBinaryData){ sizeof name - 1, (uint8_t *)name };
        size = protobuf_c_message_pack(&request.base, l->request);
        l->base.call.path = "/v3lockpb.Lock/Lock";
        l->base.call.done = on_locked;
    }
    l->base.call.request = slice_of(l->request, size);
    l->base.call.timeout_ms = WAIT_MS_MIN + (uint32_t)prng_below(&l->base.rng, WAIT_MS_MAX);
    l->base.call.owner = l;
    if (!sim_client_call(l->base.client, &l->base.call))
        pool_client_pause(&l->base, HOLD_MS_MAX);
}

/* ---- lifecycle ---- */

struct lockers *lockers_open(struct sim *sim, uint32_t count)
{
    struct lockers *all = client_pool_open(sim, sizeof *all + count * sizeof all->list[0]);
    for (; all->count < count; all->count++) {
        struct locker *l = &all->list[all->count];
        client_pool_add(&all->pool, &l->base,
                        &(struct pool_client_options){ .kind = 3,
                                                       .node_count = sim->options.node_count,
                                                       .response_bytes_max = 1 << 16,
                                                       .begin = begin });
        pool_client_pause(&l->base, HOLD_MS_MAX);
    }
    return all;
}

uint64_t lockers_min_acquisitions(const struct lockers *all)
{
    uint64_t min = UINT64_MAX;
    for (uint32_t i = 0; i < all->count; i++)
        min = all->list[i].taken < min ? all->list[i].taken : min;
    return min;
}

void lockers_close(struct lockers *all, void (*fn)(void *owner), void *owner)
{
    client_pool_close(&all->pool, fn, owner);
}
