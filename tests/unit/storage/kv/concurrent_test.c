/* A job reads through a view while the loop inserts, freezes and flushes. */
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/bytes.h"
#include "tests/support/kv_rig.h"

enum { JOB_KEYS = 500, JOB_ROUNDS = 60 };

struct job {
    struct kv_view *view;
    int64_t revision; /* the last complete round when the view was opened */
    atomic_bool stop;
    atomic_int failures;
    atomic_int walks;
};

static int walk_once(struct job *job, struct arena *arena)
{
    struct kv_range range = { .end_is_open = true, .revision = job->revision };
    struct kv_cursor *c;
    struct kv_record got;
    bool found = true;
    if (kv_cursor_open(job->view, &range, arena, &c) != KV_OK)
        return 1;
    int bad = 0;
    uint32_t count = 0;
    while (kv_cursor_next(c, &got, &found) == KV_OK && found) {
        bad += get_be32(got.key.data) != count++ || got.mod.main > job->revision ||
               got.mod.main <= job->revision - JOB_KEYS;
        bad += kv_cursor_value(c, arena, &got) != KV_OK ||
               get_be64(got.value.data) != (uint64_t)got.mod.main;
    }
    kv_cursor_close(c);
    return bad + (count != JOB_KEYS);
}

static void *job_run(void *arg)
{
    struct job *job = arg;
    struct arena arena;
    arena_init(&arena, KV_RIG_ARENA_BYTES);
    do {
        arena_reset(&arena);
        atomic_fetch_add(&job->failures, walk_once(job, &arena));
        atomic_fetch_add(&job->walks, 1);
    } while (!atomic_load(&job->stop));
    arena_done(&arena);
    return NULL;
}

/* Writes every key once, in a different order in each round. */
static int64_t insert_round(struct kv_rig *r, int64_t main, uint32_t round)
{
    for (uint32_t i = 0; i < JOB_KEYS; i++) {
        uint8_t key[4];
        uint8_t value[8];
        put_be32(key, (i * 7 + round) % JOB_KEYS);
        put_be64(value, (uint64_t)++main);
        struct kv_record record = { .key = slice_of(key, sizeof key),
                                    .value = slice_of(value, sizeof value),
                                    .mod = { .main = main } };
        kv_rig_insert(r, &record);
    }
    return main;
}

Test(kv_concurrent, slow_job_reads_a_stable_revision_while_the_loop_writes)
{
    struct kv_rig r;
    kv_rig_init(&r);
    int64_t main = insert_round(&r, 1, 0);
    for (uint32_t round = 1; round < JOB_ROUNDS; round++) {
        struct job job = { .revision = main };
        cr_assert_eq(kv_view_open(r.kv, &job.view), KV_OK);
        pthread_t thread;
        cr_assert_eq(pthread_create(&thread, NULL, job_run, &job), 0);
        main = insert_round(&r, main, round);
        if (round % 3 == 0 && kv_frozen(r.kv)) {
            kv_rig_publish(&r, r.frozen_to[0], 0);
            kv_rig_drop_flushed(&r);
        } else if (round % 3 == 1) {
            cr_assert(kv_rig_freeze(&r, main));
        }
        main = insert_round(&r, main, round);
        atomic_store(&job.stop, true);
        cr_assert_eq(pthread_join(thread, NULL), 0);
        cr_assert_eq(atomic_load(&job.failures), 0);
        cr_assert_gt(atomic_load(&job.walks), 0);
        kv_view_close(job.view);
    }
    kv_rig_done(&r);
}
