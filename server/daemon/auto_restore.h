/* auto_restore.h: --if-empty=restore, which restores a cluster that has lost all of its disks.
 *
 * Each node that is empty, and whose first repository has the cluster's history, works on its own,
 * even if it has been told to join or has begun to:
 *   1. It asks the nodes that it knows of, and none may report data. A member that has dialled it
 *      must respond. Unless most are blank, it also waits until the timeline is no longer live.
 *   2. It notes the heartbeat and the end of the archive, in the repository where that is furthest,
 *      and restores the latest state into the staging directory (staged_restore.h). That includes
 *      the membership, so the flags need not be up to date. A node that is no voter stops here.
 *   3. It waits until, in a single round, step 1 still holds and every archived member responds
 *      that it has no data and was not removed, and the archive has not changed for the heartbeat
 *      timeout.
 *   4. It restarts with the staging directory (EVENT_RESTORED).
 * If the archive changes, the staging directory is discarded, and the next one is only built once
 * the timeline is no longer live. Since no voter is left to extend the archive, all members restore
 * the same point. They then form a cluster like any restored one, though a majority is enough. It
 * has to append its timeline record before it serves (server/archiver/chain_rule.h), but need not
 * wait for the heartbeat timeout again (server/archiver/silence_note.h).
 *
 * Owner:    the daemon, which registers it as a component. The options are copied, and what they
 *           point to is borrowed.
 * Thread:   the event loop; requests and the restore run in one job at a time.
 * Bounds:   those of recovery.h while it restores.
 * Errors:   everything is retried, and reported through node_blank_on_restore_status. */
#ifndef SERVER_DAEMON_AUTO_RESTORE_H
#define SERVER_DAEMON_AUTO_RESTORE_H

#include "base/component.h"
#include "server/daemon/daemon.h"
#include "server/daemon/initial_cluster.h"

struct auto_restore_options {
    const struct daemon_options *daemon;
    struct node *node;
    const struct initial_cluster *cluster;
    const uint64_t *cluster_id;     /* of the archive; constant once node_blank_may_restore */
    const struct error *doubt;      /* likewise; if set, why that may be another cluster's */
    const struct backup_keys *keys; /* NULL: none */
    struct wire_filter *filter;     /* for https peer URLs; may be NULL */
};

struct auto_restore;

/* Returns NULL if out of memory. */
struct auto_restore *auto_restore_open(const struct auto_restore_options *options);

extern const struct component_ops auto_restore_component;

#endif
