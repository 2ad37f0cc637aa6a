/* Locks and elections, by etcd's protocol (etcd: client/v3/concurrency). Each contender puts
 * NAME/LEASE, and waits until no older key is left under NAME/. Unlike a call of the Lock service,
 * this keeps its place in the line when a member fails.
 *
 * Each acquisition has a lease of its own. With a shared one, a put that was in doubt could arrive
 * after the release, and would hold the lock for as long as that lease is renewed. */
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "client/library/internal.h"

enum { TTL_S = 10, RETRY_MS = 100 };

struct lock {
    struct holdfast_lock held; /* must be the first member */
    struct holdfast *h;
    struct buffer key;
    struct holdfast_range line; /* a prefix of the key */
    int64_t revision;           /* at which the line was last read */
    int stop_fd;
};

/* Creates the lease and the key, or whichever of them an earlier attempt has not. */
static enum holdfast_status enqueue(struct lock *l, const struct holdfast_lock_options *o)
{
    enum holdfast_status status = HOLDFAST_OK;
    if (!l->held.lease)
        status = holdfast_lease_grant(l->h, o->ttl_s != 0 ? o->ttl_s : TTL_S, &l->held.lease);
    if (status != HOLDFAST_OK)
        return status;
    int64_t lease = holdfast_lease_id(l->held.lease);
    buffer_truncate(&l->key, 0);
    if (!buffer_add_format(&l->key, "%s/%" PRIx64, o->name, lease))
        return fail_no_memory(l->h);
    const struct holdfast_range own = holdfast_key((const char *)l->key.data);
    const struct holdfast_op ops[] = { { HOLDFAST_PUT, own, o->value, lease },
                                       { .type = HOLDFAST_GET, .range = own } };
    struct builder b = builder_of(l->h);
    Etcdserverpb__TxnRequest request;
    build_txn(&b, &(struct holdfast_transaction){ .then_ops = ops, .then_count = 2 }, &request);
    b.writes = false; /* repeatable, since a second put keeps the create revision */
    struct holdfast_result *r;
    status = kv_send(&b, &client_kv_txn, &request.base, &r);
    if (status != HOLDFAST_OK)
        return status;
    if (r->succeeded && r->ops[1].kv_count == 1)
        l->held.token = r->ops[1].kvs[0].create_revision;
    holdfast_result_free(r);
    l->held.fence = (struct holdfast_compare){ .key = own.key,
                                               .field = HOLDFAST_CREATE_REVISION,
                                               .number = l->held.token };
    l->line = (struct holdfast_range){ .key = { own.key.data, strlen(o->name) + 1 },
                                       .is_prefix = true,
                                       .limit = 1 };
    return l->held.token > 1
               ? HOLDFAST_OK
               : fail(l->h, HOLDFAST_FAILED, "the server did not create the lock's key");
}

/* Reads the key before ours in the line, provided that ours still exists. */
static enum holdfast_status predecessor_read(struct lock *l, struct holdfast_result **ret_result)
{
    const struct holdfast_op get = { .type = HOLDFAST_GET, .range = l->line };
    const struct holdfast_transaction txn = {
        .compares = &l->held.fence, .compare_count = 1, .then_ops = &get, .then_count = 1
    };
    struct builder b = builder_of(l->h);
    Etcdserverpb__TxnRequest request;
    build_txn(&b, &txn, &request);
    if (b.status == HOLDFAST_OK) {
        Etcdserverpb__RangeRequest *range = request.success[0]->request_range;
        range->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
        range->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
        range->max_create_revision = l->held.token - 1;
    }
    return kv_send(&b, &client_kv_txn, &request.base, ret_result);
}

/* Returns HOLDFAST_TIMEOUT whenever the line should be read again. */
static enum holdfast_status predecessor_wait(struct lock *l, const struct holdfast_result *found,
                                             uint64_t deadline_ms)
{
    const struct holdfast_range range = { .key = found->kvs[0].key,
                                          .revision = found->revision + 1 };
    struct holdfast_watch *watch = NULL;
    enum holdfast_status status = HOLDFAST_TIMEOUT;
    if (clock_now_ms() < deadline_ms)
        status = holdfast_watch_open(l->h, range, &watch);
    if (status == HOLDFAST_OK)
        status =
            watch_wait(watch, deadline_ms, l->stop_fd >= 0 ? l->stop_fd : lease_fd(l->held.lease));
    holdfast_watch_close(watch);
    if (status == HOLDFAST_OK || status == HOLDFAST_COMPACTED || status == HOLDFAST_TIMEOUT)
        return fail(l->h, HOLDFAST_TIMEOUT, "another client holds the lock");
    return status;
}

static enum holdfast_status attempt(struct lock *l, const struct holdfast_lock_options *options,
                                    uint64_t deadline_ms)
{
    struct holdfast_result *r = NULL;
    enum holdfast_status status = l->held.token == 0 ? enqueue(l, options) : HOLDFAST_OK;
    if (status == HOLDFAST_OK)
        status = predecessor_read(l, &r);
    if (r)
        l->revision = r->revision;
    if (r && !r->succeeded)
        status = fail(l->h, HOLDFAST_LOST, "the lock's key was deleted");
    else if (r && r->ops[0].kv_count > 0)
        status = predecessor_wait(l, &r->ops[0], deadline_ms);
    holdfast_result_free(r);
    if (l->held.lease && holdfast_lease_is_lost(l->held.lease, 0))
        return fail(l->h, HOLDFAST_LOST, "the lock's lease was lost");
    return status;
}

enum holdfast_status lock_acquire_with(struct holdfast *h,
                                       const struct holdfast_lock_options *options,
                                       struct lock_wait wait, struct holdfast_lock **ret_lock)
{
    struct lock *l = malloc(sizeof *l);
    if (!l) {
        holdfast_lease_revoke(wait.lease);
        return fail_no_memory(h);
    }
    *l = (struct lock){ .held.lease = wait.lease,
                        .h = h,
                        .key = buffer_growable(LIBRARY_ARENA_BYTES_MAX),
                        .stop_fd = wait.stop_fd };
    struct pollfd stop = { .fd = wait.stop_fd, .events = POLLIN };
    enum holdfast_status status = attempt(l, options, wait.deadline_ms);
    while ((status == HOLDFAST_TIMEOUT || status == HOLDFAST_UNAVAILABLE) &&
           clock_now_ms() < wait.deadline_ms && poll(&stop, 1, 0) <= 0) {
        if (status == HOLDFAST_UNAVAILABLE)
            clock_sleep_ms(RETRY_MS);
        status = attempt(l, options, wait.deadline_ms);
    }
    if (status == HOLDFAST_OK)
        status = lease_monitor_lock(&l->held);
    if (status == HOLDFAST_OK) {
        *ret_lock = &l->held;
        return status;
    }
    const struct client_error cause = h->error;
    holdfast_lock_release(&l->held);
    return fail(h, status, cause.message);
}

enum holdfast_status holdfast_lock_acquire(struct holdfast *h,
                                           const struct holdfast_lock_options *options, int wait_ms,
                                           struct holdfast_lock **ret_lock)
{
    if (ret_lock)
        *ret_lock = NULL;
    if (!is_open(h) || !options || !options->name || !ret_lock)
        return fail_null(h);
    const struct lock_wait wait = { .deadline_ms = deadline_after(wait_ms), .stop_fd = -1 };
    return lock_acquire_with(h, options, wait, ret_lock);
}

int64_t lock_revision(const struct holdfast_lock *lock)
{
    return ((const struct lock *)lock)->revision;
}

enum holdfast_status holdfast_lock_release(struct holdfast_lock *lock)
{
    struct lock *l = (struct lock *)lock;
    if (!l)
        return HOLDFAST_OK;
    enum holdfast_status status = holdfast_lease_revoke(lock->lease);
    buffer_done(&l->key);
    free(l);
    return status;
}

enum holdfast_status holdfast_leader(struct holdfast *h, const char *name,
                                     struct holdfast_result **ret_result)
{
    if (ret_result)
        *ret_result = NULL;
    if (!is_open(h) || !name)
        return fail_null(h);
    struct builder b = builder_of(h);
    struct buffer prefix = buffer_growable(LIBRARY_ARENA_BYTES_MAX);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    request.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    request.limit = 1;
    if (buffer_add_format(&prefix, "%s/", name))
        build_range(&b, holdfast_prefix((const char *)prefix.data), &request.key,
                    &request.range_end);
    else
        b.status = fail_no_memory(h);
    buffer_done(&prefix);
    return kv_send(&b, &client_kv_range, &request.base, ret_result);
}
