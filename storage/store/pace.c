#include "storage/store/pace.h"

enum {
    PAUSE_WORK = 200, /* work between pauses: tens of microseconds */
    PAUSE_US = 1000,
    PERMILLE = 1000,
    FILL_TARGET = 800, /* permille of memory that may fill during a flush; the rest is headroom */
};

void store_pace_begin(struct store_pace *p, uint64_t row_work)
{
    p->work = 0;
    p->pause_at = PAUSE_WORK;
    p->writes = 0;
    p->row_total = row_work;
    p->total = row_work == 0 ? 0 : row_work + p->prev_writes * STORE_PACE_WRITE;
    if (row_work == 0)
        atomic_store_explicit(&p->done, PERMILLE, memory_order_relaxed);
}

void store_pace_end(struct store_pace *p)
{
    if (p->total > 0)
        p->prev_writes = p->writes;
    p->total = 0;
}

/* Returns the work done, capped at the total, which unexpected writes can exceed. The cap keeps an
 * urgent flush from pausing. */
static uint64_t work_done(const struct store_pace *p)
{
    return p->work < p->total ? p->work : p->total;
}

static uint64_t progress(const struct store_pace *p)
{
    uint64_t row_work = p->work - p->writes * STORE_PACE_WRITE;
    return row_work < p->row_total ? row_work * PERMILLE / p->row_total : PERMILLE;
}

void store_pace_work(struct store_pace *p, struct io *io, uint32_t work)
{
    if (p->total == 0)
        return;
    p->work += work;
    if (p->work < p->pause_at)
        return;
    p->pause_at = p->work + PAUSE_WORK;
    uint64_t done = work_done(p);
    atomic_store_explicit(&p->done, (uint32_t)progress(p), memory_order_relaxed);
    uint32_t pressure = atomic_load_explicit(&p->pressure, memory_order_relaxed);
    if (done * FILL_TARGET <= p->total * pressure)
        return;
    uint64_t start_us = io->ops->now_us(io);
    io->ops->pause(io, PAUSE_US);
    p->paused_us += io->ops->now_us(io) - start_us;
}

void store_pace_write(struct store_pace *p, struct io *io)
{
    p->writes++;
    atomic_fetch_add_explicit(&p->activity, 1, memory_order_relaxed);
    store_pace_work(p, io, STORE_PACE_WRITE);
}
