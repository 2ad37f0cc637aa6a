/* disk_space.h: how full the disk is, and what a member does about it.
 *
 * Deletes and lease expiries are never refused, but take space until a compaction. So the space
 * that they and the next flushes may need (node_flush_owed_bytes) does not count as free.
 *
 * A member whose disk runs low reports this through the log (MACHINE_ALARM_DISK). When a majority
 * has reported it, the leader raises NOSPACE (alarms.h), before a write can fail. A single full
 * disk takes out only its own member. A reserve (storage/disk/reserve.h) is released when hardly
 * any other space is left.
 *
 * While the disk is low, no client may keep space from being reused (api_jobs_abort_views).
 *
 * Owner:    the daemon, in place.
 * Lifetime: from disk_space_open until its component is closed.
 * Thread:   the loop's; it measures in jobs. */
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
    int64_t (*measure)(const char *path); /* free bytes; below 0: unknown. NULL: not measured */
    struct timer timer;
    struct io_job job;
    bool is_measuring;
    int64_t room_bytes;                            /* the job writes it */
    int64_t free_bytes;                            /* as of the last measurement, for the loop */
    uint64_t (*measure_old)(const char *data_dir); /* see old_data.h; NULL: not measured */
    uint64_t old_bytes_found;
    uint64_t old_bytes;     /* as of the last measurement, for the loop */
    uint64_t claimed_bytes; /* used or owed, when the last measurement began */
    int64_t spare_bytes;    /* free and not owed, as of the last measurement */
    bool is_low;
    bool has_ended_views; /* since the disk became low */
    uint64_t flushes;     /* the node's count at that time */
    struct alarm_request alarm;
};

/* Blocking; call before the node opens. On a full disk, the member starts with the space of the
 * reserve. */
void disk_space_prepare(struct io *io, const char *data_dir, int64_t (*measure)(const char *path));

void disk_space_open(struct disk_space *r, struct services *services, const char *data_dir,
                     int64_t (*measure)(const char *path),
                     uint64_t (*measure_old)(const char *data_dir));
extern const struct component_ops disk_space_component;

#endif
