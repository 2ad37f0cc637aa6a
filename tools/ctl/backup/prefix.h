/* prefix.h: restores the keys under one prefix into a running cluster.
 *
 * Each missing key is put in a transaction that checks that it is still missing, so concurrent
 * client writes are never lost. Keys whose value has changed are left alone unless --overwrite is
 * given, in which case they are replaced if they have not been modified since the comparison. Keys
 * created after the recovery target are always kept.
 *
 * A key returns with its lease. If that has ended, the key is skipped, unless --detach-leases is
 * given. Locks are never restored (tools/ctl/backup/lock_key.h). No revision of the cluster is
 * read, so compactions do not matter. */
#ifndef TOOLS_CTL_BACKUP_PREFIX_H
#define TOOLS_CTL_BACKUP_PREFIX_H

#include "tools/ctl/backup/revert.h"
#include "tools/ctl/backup/source.h"

extern const struct flag restore_prefix_flag, restore_into_flag, restore_dry_run_flag,
    restore_overwrite_flag, restore_detach_leases_flag;

/* Turns --into into --endpoints, before a context is chosen. */
bool prefix_into_apply(struct ctl_args *args, struct ctl_error *ret_error) MUST_USE;

/* Waits until the archive has this revision, and opens the catalog again. */
bool prefix_await_revision(struct source *s, int64_t revision, struct ctl_error *ret_error)
    MUST_USE;

/* Waits until the archive has everything that the cluster has now, and opens the
 * catalog again. Does nothing for another cluster's archive, or with --timeline. */
bool prefix_await_archive(struct source *s, struct ctl_error *ret_error) MUST_USE;

/* Fails if no key has the prefix at the recovery target. */
bool prefix_restore(struct source *s, const struct plan *plan, struct ctl_error *ret_error)
    MUST_USE;

/* ---- shared with the Kubernetes undelete ---- */

/* Opens a client for that cluster, which the caller closes. */
bool prefix_connect(struct ctl *ctl, struct client **ret_client, struct ctl_error *ret_error)
    MUST_USE;

/* Like source_replay, but also checks whether the cluster was fenced at the recovery target. */
bool prefix_replay(struct source *s, const struct plan *plan, struct replay **ret_replay,
                   struct ctl_error *ret_error) MUST_USE;

#endif
