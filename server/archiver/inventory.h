/* inventory.h: a summary of a timeline's base backups and restore points, for the console.
 *
 * The archiver tracks only the newest base backup, and `backup mark` and `backup prune` change the
 * repository without telling the cluster, so the repository has to be listed. That happens only on
 * request, with a separate handle and thread. It writes nothing, and cannot delay archiving.
 *
 * Owner:    the caller (embedded).
 * Lifetime: inventory_init; inventory_stop; inventory_done once job.is_running is false.
 * Thread:   the loop's. The repository is read in a job.
 * Bounds:   one listing at a time, and INVENTORY_PAUSE_MS between two. Each keeps the newest
 *           INVENTORY_ITEMS_MAX of either kind, and needs up to 16 MiB while it runs.
 * Errors:   in the listing, which then has whatever was read before the error. */
#ifndef SERVER_ARCHIVER_INVENTORY_H
#define SERVER_ARCHIVER_INVENTORY_H

#include "backup/format/restore_point.h"
#include "server/archiver/repository_job.h"

enum {
    INVENTORY_ITEMS_MAX = 256,
    INVENTORY_BASES_MAX = 64, /* the default retention policy keeps about 60 base backups */
    INVENTORY_PAUSE_MS = 30000,
};

struct inventory_listing {
    struct timeline_id timeline;
    uint64_t wall_ms;                       /* when it began */
    uint64_t since_ms;                      /* the start of the recovery window; 0: unknown */
    struct base bases[INVENTORY_BASES_MAX]; /* newest first */
    size_t base_count;
    size_t bases_omitted;
    struct restore_point restore_points[INVENTORY_ITEMS_MAX]; /* newest first */
    size_t restore_point_count;
    size_t restore_points_omitted;
    struct error error;
};

struct inventory {
    struct repository_job job;
    struct inventory_listing *latest; /* NULL: none yet */
    struct inventory_listing *next;   /* owned by the job while it runs */
};

void inventory_init(struct inventory *inventory, const struct repository_job_options *options);

/* Starts a listing of the slot's timeline, unless one is running or has ended recently. Does
 * nothing if `slot` is NULL, or if out of memory. */
void inventory_refresh(struct inventory *inventory, const struct replication_slot *slot);

void inventory_stop(struct inventory *inventory); /* may be repeated */
void inventory_done(struct inventory *inventory);

#endif
