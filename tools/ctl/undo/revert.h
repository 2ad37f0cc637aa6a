/* revert.h: puts old values back into a running cluster, key by key, for `restore --prefix` and the
 * Kubernetes undelete.
 *
 * Every put is conditional on the revision at which its key was last read, so it never replaces a
 * client's write, and an interrupted run can be repeated.
 *
 * Owner:    the caller; keys and values are borrowed.
 * Thread:   the client's; blocking.
 * Bounds:   a transaction has REVERT_BATCH_KEYS keys and REVERT_BATCH_BYTES, or a single key.
 * Errors:   false; earlier transactions stay in effect, and the last one may have. */
#ifndef TOOLS_CTL_UNDO_REVERT_H
#define TOOLS_CTL_UNDO_REVERT_H

#include "tools/ctl/cli/run.h"

enum {
    REVERT_BATCH_KEYS = 100, /* a server accepts 128 operations per transaction */
    REVERT_BATCH_BYTES = 512 << 10,
};

struct revert_item {
    struct slice key;
    struct slice value;
    int64_t live_revision; /* of the key in the cluster; 0: it does not exist */
    bool is_same;          /* the cluster has this value */
    bool is_wanted;        /* set by the caller of revert_write */
    int64_t put_revision;  /* 0: not written */
};

struct revert_cluster {
    uint64_t id;
    int64_t revision;
};

/* Linearizable, and needs no permission on any key. */
bool revert_cluster_read(struct client *client, struct revert_cluster *ret_cluster,
                         struct ctl_error *ret_error) MUST_USE;

/* Sets live_revision and is_same as of a revision, or for 0 the current one. */
bool revert_read(struct client *client, int64_t revision, struct revert_item *items, size_t count,
                 struct ctl_error *ret_error) MUST_USE;

/* Writes each wanted item whose key is still at its live_revision. */
bool revert_write(struct client *client, struct revert_item *items, size_t count,
                  struct ctl_error *ret_error) MUST_USE;

/* Writes the wanted items of one batch, all or none. The key of `guard`, which may be NULL, must be
 * at its live_revision too. */
bool revert_write_together(struct client *client, struct revert_item *items, size_t count,
                           const struct revert_item *guard, bool *ret_is_put,
                           struct ctl_error *ret_error) MUST_USE;

#endif
