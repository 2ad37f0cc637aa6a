/* pace.h: throttles flushes.
 *
 * An unthrottled flush saturates a core and the disk for a tenth of a second, and is then idle for
 * half a second. Nothing waits for a flush as long as it finishes before memory fills up again, but
 * clients do wait for the loop's core and the journal's disk, so a slow flush improves their
 * latency. The job therefore pauses every few rows while its progress is ahead of memory usage,
 * which the loop reports. A throttled flush takes a few seconds.
 *
 * To keep a steady pace, the flush must know how much work is left. It counts work in units of
 * about a quarter microsecond of CPU time. The number of disk writes is not known in advance,
 * and is assumed to be the same as in the previous flush. That guess can be far off, so the
 * progress that is reported to the loop counts only the rows. Their writes follow closely, because
 * transactions are small.
 *
 * Thread: the loop sets `pressure` and reads `done` and `activity`; the job calls all functions. */
#ifndef STORAGE_STORE_PACE_H
#define STORAGE_STORE_PACE_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/io.h"

enum {
    STORE_PACE_URGENT = 1000,
    /* Costs in work units, measured for 256-byte puts in random order over a million keys. */
    STORE_PACE_KEY = 3,
    STORE_PACE_REV = 2,
    STORE_PACE_COUNT = 2,
    STORE_PACE_WRITE = 800,
};

struct store_pace {
    _Atomic uint32_t pressure; /* permille; no pauses from STORE_PACE_URGENT up */
    _Atomic uint32_t done;     /* permille; 0 before the flush starts */
    _Atomic uint32_t activity; /* changes with each disk write */
    uint64_t row_total;        /* work other than disk writes */
    uint64_t work;             /* done so far */
    uint64_t total;            /* expected total work; 0: never pause */
    uint64_t pause_at;         /* pause when `work` reaches this */
    uint64_t writes;           /* disk writes so far */
    uint64_t prev_writes;      /* the same for the previous flush */
    uint64_t paused_us;        /* total for all flushes */
};

/* row_work is all work except disk writes. If it is 0, the flush never pauses. */
void store_pace_begin(struct store_pace *p, uint64_t row_work);
void store_pace_end(struct store_pace *p);

/* Call after each row with the work that it took. */
void store_pace_work(struct store_pace *p, struct io *io, uint32_t work);

/* Call after each disk write. */
void store_pace_write(struct store_pace *p, struct io *io);

#endif
