#include "server/node/replica/prewarm.h"

#include <string.h>

#include "base/log.h"
#include "server/node/replica/state.h"
#include "storage/store/prewarm.h"

enum { STORE_BYTES_MIN = 1 << 20 }; /* a smaller store, such as a new one, has little to gain */

struct node_prewarm {
    struct node *node;
    struct timer timer; /* defers the first step until the start has succeeded */
    uint64_t began_ms;
    /* Owned by the job while it runs. */
    struct io_job job;
    struct kv *kv; /* retained during the first job, which reads `store` */
    struct store *store;
    struct store_prewarm pass;
    int code;
};

static void step_run(struct io_job *job)
{
    struct node_prewarm *p = LIST_ENTRY(job, struct node_prewarm, job);
    p->code = store_prewarm_step(&p->pass, p->node->options.store_path);
}

/* A snapshot replaces the file with one that has just been written. */
static bool is_unwanted(const struct node *node)
{
    return node->is_draining || node->has_failed || work_is_active(&node->work, WORK_INSTALL);
}

static void step_done(struct io_job *job)
{
    struct node_prewarm *p = LIST_ENTRY(job, struct node_prewarm, job);
    struct node *node = p->node;
    work_end(&node->work, WORK_JOB);
    node->counters.prewarm_bytes = p->pass.bytes;
    if (!is_unwanted(node) && p->code == 0 && !p->pass.is_complete) {
        node_job_begin(node, &p->job, step_run, step_done);
        return;
    }
    store_prewarm_done(&p->pass);
    if (p->code != 0)
        LOG_WARNF("cannot prewarm the store; its pages will be read on demand",
                  log_text("error", strerror(-p->code)));
    else if (p->pass.is_complete)
        LOG_INFOF("prewarmed the store", log_number("bytes", p->pass.bytes),
                  log_number("took_ms", io_now_ms(node->io) - p->began_ms));
}

static void begin_run(struct io_job *job)
{
    struct node_prewarm *p = LIST_ENTRY(job, struct node_prewarm, job);
    store_prewarm_begin(&p->pass, p->store);
}

static void begin_done(struct io_job *job)
{
    kv_release(LIST_ENTRY(job, struct node_prewarm, job)->kv);
    step_done(job);
}

static void on_timer(void *owner)
{
    struct node_prewarm *p = owner;
    struct node *node = p->node;
    if (is_unwanted(node))
        return;
    struct store_usage usage = store_usage(node->store);
    uint64_t bytes = usage.file_bytes + usage.log_bytes;
    if (bytes > node->options.prewarm_bytes_max) {
        node->counters.prewarm_skipped = 1;
        LOG_INFOF("the store is too large to prewarm; its pages will be read on demand",
                  log_number("bytes", bytes), log_number("limit", node->options.prewarm_bytes_max));
    } else if (bytes >= STORE_BYTES_MIN) {
        p->began_ms = io_now_ms(node->io);
        p->kv = node->kv;
        p->store = node->store;
        kv_retain(p->kv);
        node_job_begin(node, &p->job, begin_run, begin_done);
    }
}

/* ---- module hooks ---- */

static void prewarm_open(struct node *node)
{
    struct node_prewarm *p = node->prewarm;
    p->node = node;
    timer_init(&p->timer, on_timer, p);
    if (node->options.prewarm_bytes_max > 0)
        io_timer_set(node->io, &p->timer, io_now_ms(node->io));
}

static void prewarm_done(struct node *node)
{
    io_timer_cancel(node->io, &node->prewarm->timer);
}

const struct node_module node_prewarm_module = {
    .state = NODE_STATE(prewarm),
    .open = prewarm_open,
    .done = prewarm_done,
};
