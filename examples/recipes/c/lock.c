/* A lock with fencing: takes app/lock N times, and increments app/counter under it.
 *
 *   cc -o lock lock.c $(pkg-config --cflags --libs holdfast) */
#include <holdfast.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static void check(struct holdfast *h, enum holdfast_status status)
{
    if (status != HOLDFAST_OK) {
        fprintf(stderr, "lock: %s\n", holdfast_error(h));
        exit(1);
    }
}

static void increment(struct holdfast *h, const struct holdfast_lock *lock)
{
    const struct holdfast_range counter = holdfast_key("app/counter");
    struct holdfast_result *r;
    enum holdfast_status status;
    do {
        status = holdfast_get(h, counter, &r);
    } while (status == HOLDFAST_UNAVAILABLE);
    check(h, status);
    char value[32];
    snprintf(value, sizeof value, "%lld",
             r->kv_count > 0 ? strtoll(r->kvs[0].value.data, NULL, 10) + 1 : 1);
    holdfast_result_free(r);

    /* The fence rejects the write once the lock is gone. It also makes a retry safe: a duplicate
     * either writes the same value under the same lock, or is rejected. */
    const struct holdfast_op put = { .type = HOLDFAST_PUT,
                                     .range = counter,
                                     .value = holdfast_text(value) };
    const struct holdfast_transaction txn = {
        .compares = &lock->fence, .compare_count = 1, .then_ops = &put, .then_count = 1
    };
    do {
        status = holdfast_txn(h, &txn, &r);
    } while (status == HOLDFAST_UNAVAILABLE || status == HOLDFAST_IN_DOUBT);
    check(h, status);
    if (!r->succeeded) {
        fputs("lock: the lock was lost\n", stderr);
        exit(1);
    }
    holdfast_result_free(r);
    printf("%" PRId64 " %s\n", lock->token, value);
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fputs("usage: lock N\n", stderr);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    struct holdfast *h;
    enum holdfast_status status = holdfast_open(NULL, &h); /* reads ETCDCTL_ENDPOINTS and so on */
    check(h, status);
    const struct holdfast_lock_options options = { .name = "app/lock" };
    for (long left = strtol(argv[1], NULL, 10); left > 0; left--) {
        struct holdfast_lock *lock;
        check(h, holdfast_lock_acquire(h, &options, HOLDFAST_FOREVER, &lock));
        increment(h, lock);
        holdfast_lock_release(lock);
    }
    holdfast_close(h);
    return 0;
}
