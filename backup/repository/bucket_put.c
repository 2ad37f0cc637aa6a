/* Uploads an object to a bucket.
 *
 * The request carries the condition that only one of several writers can meet. Each put stores a
 * random ID with the object: if a response is lost and the retry finds that the object exists, the
 * ID shows whether it is ours. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "backup/repository/bucket.h"
#include "base/clock.h"
#include "base/list.h"
#include "base/thread.h"

enum {
    /* For an overlapping put. The first is given time to reach the code that evaluates its
     * condition, and the second to obtain credentials and connect. A store that locks the name then
     * makes the second wait for the first. Together, these stay below the limit for a stall. */
    HEAD_START_MS = 200,
    SEND_MS_MAX = 10000,
    HOLD_MS_MAX = 2000,
    POLL_MS = 10,
    /* For puts that are released together: time for the server to wait for both last bytes. A sleep
     * may end late, so both threads spin for the end of it. */
    RELEASE_NS = 10000000,
    SPIN_NS = 2000000,
};

enum repository_err bucket_put_begin(struct repository *repository, const char *name,
                                     enum repository_mode mode, struct repository_put **ret_put)
{
    (void)mode;
    uint64_t random[2];
    struct bucket_put *put = calloc(1, sizeof *put);
    if (put == NULL || getrandom(random, sizeof random, 0) != sizeof random) {
        free(put);
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for %s", name);
    }
    put->bucket = (struct bucket *)repository;
    put->key = bucket_key_of(put->bucket, name);
    snprintf(put->id, sizeof put->id, "%016" PRIx64 "%016" PRIx64, random[0], random[1]);
    *ret_put = &put->base;
    return REPOSITORY_OK;
}

/* Whether the object was created by this put, in an attempt whose response was lost. */
static bool is_ours(const struct bucket_put *put)
{
    struct bucket_stat stat;
    return put->bucket->service->stat(put->bucket, put->key.text, &stat) == REPOSITORY_OK &&
           strcmp(stat.put_id, put->id) == 0;
}

enum repository_err bucket_put_create(struct bucket_put *put, struct bucket_call call)
{
    struct bucket *b = put->bucket;
    struct bucket_response response;
    call.key = put->key.text;
    call.put_id = put->id;
    call.if_absent = put->base.mode == REPOSITORY_IF_ABSENT;
    call.may_retry = b->base.may_send;
    call.hold = put->hold;
    enum repository_err err = bucket_call(b, &call, &response);
    if (err == REPOSITORY_E_LOCKED && call.if_absent)
        err = REPOSITORY_E_EXISTS;
    if (!response.is_uncertain)
        return err;
    const struct error why = b->why;
    if (err == REPOSITORY_E_EXISTS && is_ours(put))
        return REPOSITORY_OK;
    b->why = why;
    /* A refusal says nothing about an earlier attempt whose response was lost. */
    return err == REPOSITORY_E_DENIED || err == REPOSITORY_E_FULL ? REPOSITORY_E_UNAVAILABLE : err;
}

enum repository_err bucket_put_write(struct repository_put *base, struct slice bytes)
{
    ((struct bucket_put *)base)->body = bytes;
    return REPOSITORY_OK;
}

enum repository_err bucket_put_commit(struct repository_put *base)
{
    struct bucket_put *put = (struct bucket_put *)base;
    return bucket_fail(put->bucket, put->bucket->service->put(put), "put", base->name);
}

void bucket_put_free(struct repository_put *base)
{
    free(base);
}

/* ---- overlapping puts ---- */

struct overlap {
    struct repository *first;
    struct repository *second; /* used by `thread` */
    const char *name;
    bool is_together;
    _Atomic uint64_t release_ns; /* when both send their last byte; 0: not set yet */
    struct exchange_hold first_hold, second_hold;
    pthread_t thread;
    bool has_thread;
    atomic_bool is_sent; /* the second put */
    atomic_bool is_done; /* likewise */
    bool has_overlapped;
    enum repository_err second_err;
};

static enum repository_err held_put(struct repository *repository, const char *name,
                                    const char *text, struct exchange_hold *hold)
{
    struct repository_put *put;
    enum repository_err err =
        repository_put_stage(repository, name, REPOSITORY_IF_ABSENT, slice_of_text(text), &put);
    if (err != REPOSITORY_OK)
        return err;
    ((struct bucket_put *)put)->hold = hold;
    return repository_put_commit(put);
}

static void release_wait(const struct overlap *o)
{
    for (uint64_t at_ns, now_ns; (at_ns = o->release_ns) == 0 || (now_ns = clock_now_ns()) < at_ns;)
        if (at_ns == 0 || at_ns - now_ns > SPIN_NS)
            clock_sleep_ms(1);
}

static void on_second_held(struct exchange_hold *hold)
{
    struct overlap *o = LIST_ENTRY(hold, struct overlap, second_hold);
    o->is_sent = true;
    if (o->is_together)
        release_wait(o);
}

static void *second_run(void *owner)
{
    struct overlap *o = owner;
    if (!o->is_together)
        clock_sleep_ms(HEAD_START_MS);
    o->second_err = held_put(o->second, o->name, "second", &o->second_hold);
    o->is_done = true;
    return NULL;
}

static void second_wait(const struct overlap *o, const atomic_bool *event, uint64_t until_ms)
{
    while (!*event && !o->is_done && !o->first->is_cancelled && clock_now_ms() < until_ms)
        clock_sleep_ms(POLL_MS);
}

static void on_first_held(struct exchange_hold *hold)
{
    struct overlap *o = LIST_ENTRY(hold, struct overlap, first_hold);
    o->has_thread = thread_start(&o->thread, THREAD_STACK_BYTES, second_run, o) == 0;
    if (!o->has_thread)
        return;
    second_wait(o, &o->is_sent, clock_now_ms() + SEND_MS_MAX);
    o->has_overlapped = o->is_sent || o->is_done;
    o->release_ns = clock_now_ns() + RELEASE_NS;
    if (o->is_together)
        release_wait(o);
    else
        second_wait(o, &o->is_done, clock_now_ms() + HOLD_MS_MAX);
}

static bool is_verdict(enum repository_err err)
{
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS;
}

static void overlap_run(struct repository *repository, const char *name, bool is_together,
                        enum repository_err ret_errs[2])
{
    struct overlap o = { .first = repository,
                         .name = name,
                         .is_together = is_together,
                         .first_hold.wait = on_first_held,
                         .second_hold.wait = on_second_held,
                         .second_err = REPOSITORY_E_EXISTS };
    ret_errs[0] = ret_errs[1] = repository->kind->open(
        &o.second, ((struct bucket *)repository)->location, &repository->error);
    if (ret_errs[0] != REPOSITORY_OK)
        return;
    o.second->kind = repository->kind;
    ret_errs[0] = held_put(repository, name, "first", &o.first_hold);
    if (o.has_thread) {
        second_wait(&o, &o.is_done, UINT64_MAX);
        repository_cancel(o.second);
        pthread_join(o.thread, NULL);
    }
    ret_errs[1] = o.second_err;
    if (is_verdict(ret_errs[0]) && !is_verdict(o.second_err))
        repository_fail(repository, o.second_err, "%s", repository_error(o.second));
    else if (is_verdict(ret_errs[0]) && o.second_err != REPOSITORY_OK && !o.has_overlapped)
        ret_errs[1] = repository_fail(repository, REPOSITORY_E_UNAVAILABLE,
                                      "cannot test %s: a second connection took too long", name);
    repository_close(o.second);
}

void bucket_put_overlapping(struct repository *repository, const char *name,
                            enum repository_err ret_errs[2])
{
    overlap_run(repository, name, false, ret_errs);
}

void bucket_put_together(struct repository *repository, const char *name,
                         enum repository_err ret_errs[2])
{
    overlap_run(repository, name, true, ret_errs);
}
