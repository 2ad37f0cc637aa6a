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
#ifndef TOOLS_CTL_BACKUP_REVERT_H
#define TOOLS_CTL_BACKUP_REVERT_H

#include "tools/ctl/cli/run.h"

enum {
    REVERT_BATCH_KEYS = 100, /* a server accepts 128 operations per transaction */
    REVERT_BATCH_BYTES = 512 << 10,
};

struct revert_item {
    struct slice key;
    struct slice value;
    int64_t lease; /* to put it with; 0: none */
    int64_t live_lease;
    int64_t live_revision; /* of the key in the cluster; 0: it does not exist */
    bool is_same;          /* the cluster has this value */
    bool is_wanted;        /* set by the caller of revert_write */
    bool has_expired;      /* its lease ended during revert_write, so it is no longer wanted */
    int64_t put_revision;  /* 0: not written */
};

struct revert_writer {
    struct client *client;
    /* Its writes cannot be marked as repairs (state/machine/repair.h), because the cluster's
     * feature level is too low, or the user is not root. Set by the first write that finds out. */
    bool is_unmarked;
};

/* Sends a transaction as a repair, or else as it is. Returns NULL on failure. */
Etcdserverpb__TxnResponse *revert_send(struct revert_writer *w,
                                       const Etcdserverpb__TxnRequest *request, struct arena *arena,
                                       struct client_error *ret_why) MUST_USE;

/* Sets is_unmarked without writing anything. */
bool revert_writer_probe(struct revert_writer *w, struct ctl_error *ret_error) MUST_USE;

/* Whether a transaction was rejected because one of its leases has ended. */
bool revert_lacks_lease(const struct client_error *why);

bool revert_lease_read(struct client *client, int64_t lease, bool *ret_has_ended,
                       struct ctl_error *ret_error) MUST_USE;

struct revert_cluster {
    uint64_t id;
    int64_t revision;
};

/* Linearizable, and needs no permission on any key. */
bool revert_cluster_read(struct client *client, struct revert_cluster *ret_cluster,
                         struct ctl_error *ret_error) MUST_USE;

/* Sets live_revision, live_lease and is_same. */
bool revert_read(struct client *client, struct revert_item *items, size_t count,
                 struct ctl_error *ret_error) MUST_USE;

/* Writes each wanted item whose key is still at its live_revision. */
bool revert_write(struct revert_writer *w, struct revert_item *items, size_t count,
                  struct ctl_error *ret_error) MUST_USE;

/* Writes the wanted items of one batch, all or none. The key of `guard`, which may be NULL, must be
 * at its live_revision too. If a lease has ended, nothing is put. */
bool revert_write_together(struct revert_writer *w, struct revert_item *items, size_t count,
                           const struct revert_item *guard, bool *ret_is_put,
                           struct ctl_error *ret_error) MUST_USE;

#endif
