/* disk_space.h: monitors free disk space and reacts when it runs low.
 *
 * Deletes and lease expiries are never refused, but consume space until a compaction. The space
 * that they and the next flushes may need (node_reserved_bytes) therefore does not count as free.
 *
 * A member whose disk runs low reports this through the log (MACHINE_ALARM_DISK). Once a majority
 * has done so, the leader raises NOSPACE (alarms.h), before a write can fail. A single full disk
 * takes down only its own member. A reserve file (storage/disk/reserve.h) is released when almost
 * no other space is left.
 *
 * While space is low, no client may pin pages that could be reused (api_jobs_abort_views).
 *
 * Owner:    embedded in the daemon.
 * Lifetime: from disk_space_open until its component is closed.
 * Thread:   the event loop; measurements run in jobs. */
#ifndef SERVER_DAEMON_DISK_SPACE_H
#define SERVER_DAEMON_DISK_SPACE_H

#include "base/component.h"
#include "server/daemon/alarms.h"

struct services;

struct disk_space {
    struct io *io;
    struct node *node; /* NULL: stopped */
    struct services *services;
    const char *data_dir;
    int64_t (*measure)(const char *path); /* free bytes; negative: unknown. May be NULL */
    struct timer timer;
    struct io_job job;
    bool is_measuring;
    int64_t measured_bytes;                        /* written by the job */
    int64_t free_bytes;                            /* last measurement, for the loop; -1: unknown */
    uint64_t (*measure_old)(const char *data_dir); /* see old_data.h; NULL: not measured */
    uint64_t old_bytes_found;
    uint64_t old_bytes;      /* last measurement, for the event loop */
    uint64_t allotted_bytes; /* used or reserved when the last measurement started */
    int64_t usable_bytes;    /* free and not reserved, as of the last measurement */
    bool is_low;
    bool has_aborted_views; /* since the disk became low */
    uint64_t flushes;       /* the node's flush count when views were last aborted */
    struct alarm_request alarm;
};

/* Blocks; call it before the node opens. If the disk is full, releases the reserve so that the
 * member can start. */
void disk_space_prepare(struct io *io, const char *data_dir, int64_t (*measure)(const char *path));

void disk_space_open(struct disk_space *r, struct services *services, const char *data_dir,
                     int64_t (*measure)(const char *path),
                     uint64_t (*measure_old)(const char *data_dir));
extern const struct component_ops disk_space_component;

#endif
