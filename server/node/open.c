/* Starts a node, in this order: lock, identity, state (recover.c), peers. Everything here
 * blocks. */
#include "server/node/open.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/log.h"
#include "server/members/bootstrap.h"
#include "server/members/initial_members.h"
#include "server/node/auth_state.h"
#include "server/node/min_point.h"
#include "server/node/peers.h"
#include "server/node/recover.h"
#include "server/node/replica/apply.h"
#include "server/node/replica/commit_notice.h"
#include "server/node/replica/config.h"
#include "server/node/replica/core.h"
#include "server/node/replica/fetch.h"
#include "server/node/replica/module.h"
#include "server/node/replica/persist.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/snapshot_send.h"
#include "server/node/replica/state.h"
#include "storage/disk/keyring.h"
#include "storage/snapshot/switch.h"

static const struct core_effects effects = {
    .persist = node_persist_add,
    .on_config = node_config_refresh,
    .send = node_commit_notice_send,
    .apply = node_apply_add,
    .on_repair_caught_up = node_repair_on_caught_up,
    .fetch = node_fetch_begin,
    .send_snapshot = node_snapshot_send,
    .ask_witness = node_witness_ask,
    .on_status = node_modules_on_status,
};

/* ---- data directory and identity ---- */

static enum exit_code open_directory(struct node *node, struct error *error)
{
    const char *path = node->options.data_dir;
    node->dir_fd = identity_dir_open(node->io, path);
    if (node->dir_fd < 0)
        return node_error_set(error, node->dir_fd == -ENOSPC ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                              "cannot create or open the data directory", path,
                              strerror(-node->dir_fd));
    enum identity_err err = identity_lock(node->io, node->dir_fd, &node->lock_fd);
    if (err == IDENTITY_E_LOCKED)
        return node_error_set(
            error, EXIT_CODE_LOCKED_DATA, "cannot use the data directory", path,
            "it is in use by another process; stop that process, or choose another --data-dir");
    return err == IDENTITY_OK
               ? EXIT_CODE_OK
               : node_error_set(error, EXIT_CODE_IO, "cannot lock the data directory", path,
                                identity_strerror(err));
}

static const char *keyring_error_text(enum keyring_err err, bool is_wanted)
{
    if (err == KEYRING_E_WRONG_KEY && !is_wanted)
        return "it is encrypted; start with --encryption-key";
    if (err == KEYRING_E_ABSENT)
        return "it is not encrypted; start without --encryption-key. To encrypt this member, "
               "replace it with `holdfastctl member replace`";
    return keyring_strerror(err);
}

/* A blank directory gets its keys before its identity, so a directory with an identity is either
 * entirely encrypted or not at all. */
static enum exit_code open_keys(struct node *node, bool is_blank, struct error *error)
{
    static const struct operator_keys no_keys;
    const struct operator_keys *owner = node->options.encryption;
    bool is_outdated = false;
    enum keyring_err err =
        keyring_load(node->io, node->dir_fd, owner ? owner : &no_keys, &node->keys, &is_outdated);
    if (!is_blank)
        err = keyring_check(err, &node->keys, node->identity.keys_id);
    if (err == KEYRING_E_ABSENT && !owner)
        return EXIT_CODE_OK;
    if (err == KEYRING_E_ABSENT && is_blank)
        err = keyring_create(node->io, node->dir_fd, owner, &node->keys);
    else if (err == KEYRING_OK && is_outdated)
        err = keyring_rotate(node->io, node->dir_fd, owner, &node->keys);
    if (err == KEYRING_OK)
        return EXIT_CODE_OK;
    enum exit_code code = err == KEYRING_E_NOSPACE   ? EXIT_CODE_NO_SPACE
                          : err == KEYRING_E_IO      ? EXIT_CODE_IO
                          : err == KEYRING_E_CORRUPT ? EXIT_CODE_CORRUPT
                          : err == KEYRING_E_FOREIGN ? EXIT_CODE_FOREIGN_DATA
                          : err == KEYRING_E_VERSION ? EXIT_CODE_VERSION
                                                     : EXIT_CODE_USAGE;
    return node_error_set(error, code, "cannot use the data directory", node->options.data_dir,
                          keyring_error_text(err, owner != NULL));
}

static enum exit_code save_identity(struct node *node, struct error *error)
{
    enum identity_err err = identity_save(node->io, node->dir_fd, &node->identity);
    if (err == IDENTITY_OK)
        return EXIT_CODE_OK;
    return node_error_set(error, err == IDENTITY_E_NOSPACE ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                          "cannot write to the data directory", node->options.data_dir,
                          identity_strerror(err));
}

static enum exit_code file_error(const struct node *node, int err, struct error *error)
{
    return node_error_set(error, err == -ENOSPC ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                          "cannot use the data directory", node->options.data_dir, strerror(-err));
}

static enum exit_code initial_save(struct node *node, struct error *error)
{
    int err = initial_members_save(node->io, node->dir_fd, node->options.initial);
    return err == 0 ? EXIT_CODE_OK : file_error(node, err, error);
}

static bool lacks_directory(struct node *node, const char *name)
{
    int fd = node->io->ops->dir_open(node->io, node->dir_fd, name, 0);
    if (fd >= 0)
        node->io->ops->file_close(node->io, fd);
    return fd == -ENOENT;
}

static enum exit_code create_identity(struct node *node, struct error *error)
{
    enum exit_code code = open_keys(node, true, error);
    if (code == EXIT_CODE_OK && node->options.start.kind != START_JOIN)
        code = initial_save(node, error);
    if (code != EXIT_CODE_OK)
        return code;
    node->identity.cluster_id = node->options.initial_cluster_id;
    node->identity.member_id = node->options.initial_member_id;
    node->identity.joined = node->options.start.kind == START_JOIN;
    node->identity.was_created_empty =
        lacks_directory(node, "journal") && lacks_directory(node, STORE_DIR);
    node->identity.keys_id = keyring_id(&node->keys);
    node_random_fill(node->io, node->identity.incarnation, INCARNATION_BYTES);
    return save_identity(node, error);
}

/* Returns the member ID that a role change assigns, or 0 to keep the current one. A standby's ID is
 * one that no member can have. */
static uint64_t wanted_id(const struct node *node)
{
    switch (node->options.start.kind) {
    case START_STANDBY:
        return identity_replica_id(node->identity.incarnation);
    case START_PROMOTED:
        return node->options.initial_member_id;
    case START_LATE_JOIN:
        return node->options.start.late_join.member_id;
    case START_MEMBER:
    case START_JOIN:
    case START_FORK:
        break;
    }
    return 0;
}

/* Sibling promotions share terms and member IDs, so a joining standby's data, and any earlier
 * catch-up under this ID, may belong to a different cluster from the one that it is entering. Both
 * are durably invalidated before the identity changes; a crash in between repeats this step.
 * Recovery then acts on the repair marker. */
static enum exit_code invalidate_standby(struct node *node, struct error *error)
{
    const struct repair_marker marker = { .state = REPAIR_QUARANTINE,
                                          .cause = REPAIR_CAUSE_UNVERIFIED };
    int err = node_auth_state_reset(node);
    enum repair_marker_err marked = REPAIR_MARKER_OK;
    if (err == 0 && node->options.start.kind == START_LATE_JOIN)
        marked = repair_marker_save(node->io, node->dir_fd, &marker);
    if (err == 0 && marked == REPAIR_MARKER_OK)
        return EXIT_CODE_OK;
    bool is_full = marked == REPAIR_MARKER_E_NOSPACE || err == -ENOSPC;
    return node_error_set(error, is_full ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                          "cannot write to the data directory", node->options.data_dir,
                          err != 0 ? strerror(-err) : repair_marker_strerror(marked));
}

/* A node that changes between member and standby takes a new ID, and is not bound by the votes that
 * it cast under the old one. */
static enum exit_code adopt_id(struct node *node, struct error *error)
{
    struct identity *is = &node->identity;
    uint64_t id = wanted_id(node);
    if (id == 0 || id == is->member_id)
        return EXIT_CODE_OK;
    enum exit_code code = node_is_read_only(node) ? EXIT_CODE_OK : invalidate_standby(node, error);
    if (code != EXIT_CODE_OK)
        return code;
    is->member_id = id;
    is->joined = true;
    is->formed = node->options.start.kind != START_LATE_JOIN;
    is->bootstrap_bytes =
        is->formed ? bootstrap_single(id, is->incarnation, is->bootstrap).size : 0;
    return save_identity(node, error);
}

/* Replaces the members in the flags with those that the directory was created with. One from an
 * earlier version has no record of them, so the flags are recorded if they fit its identity. */
static enum exit_code initial_restore(struct node *node, struct error *error)
{
    const struct identity *is = &node->identity;
    const struct node_options *o = &node->options;
    int err = initial_members_load(node->io, node->dir_fd, &node->initial);
    if (err != 0 && err != -ENOENT)
        return file_error(node, err, error);
    /* A restore from the archive keeps the cluster ID. */
    bool fits = membership_by_id(o->initial, is->member_id) &&
                (!is->was_created_empty || is->cluster_id == o->initial_cluster_id);
    if (err == -ENOENT && fits)
        return initial_save(node, error);
    /* Each of the listed members would otherwise become a cluster of its own. */
    if (o->is_new_cluster && !is->was_created_empty && !is->was_restored_automatically &&
        !is->formed && node->initial.member_count < o->initial->member_count)
        return node_error_set(error, EXIT_CODE_FOREIGN_DATA, "cannot use the data directory",
                              o->data_dir,
                              "it was restored with fewer members than --initial-cluster lists; "
                              "pass the same --initial-cluster to the restore and to the member");
    if (!fits && o->is_new_cluster)
        LOG_INFOF("ignoring the bootstrap flags, because the data directory has been initialised",
                  log_id("cluster", is->cluster_id), log_id("member", is->member_id));
    node->options.initial = &node->initial;
    return EXIT_CODE_OK;
}

static enum exit_code check_identity(struct node *node, struct error *error)
{
    enum exit_code code = open_keys(node, false, error);
    if (code == EXIT_CODE_OK)
        code = adopt_id(node, error);
    return code != EXIT_CODE_OK || node->identity.joined ? code : initial_restore(node, error);
}

static enum exit_code open_identity(struct node *node, struct error *error)
{
    enum identity_err err = identity_load(node->io, node->dir_fd, &node->identity);
    switch (err) {
    case IDENTITY_OK:
        return check_identity(node, error);
    case IDENTITY_E_ABSENT:
        return create_identity(node, error);
    case IDENTITY_E_CORRUPT:
        return node_error_set(
            error, EXIT_CODE_CORRUPT, "cannot use the identity file in", node->options.data_dir,
            "it is damaged; remove this member and add it again with a blank data directory");
    case IDENTITY_E_VERSION:
        return node_error_set(error, EXIT_CODE_VERSION, "cannot use the data directory",
                              node->options.data_dir, identity_strerror(err));
    case IDENTITY_E_IO:
    case IDENTITY_E_NOSPACE:
    case IDENTITY_E_LOCKED:
        break;
    }
    return node_error_set(error, EXIT_CODE_IO, "cannot use the data directory",
                          node->options.data_dir, identity_strerror(err));
}

/* The store's directory has a fixed name within its parent (snapshot/switch.h). */
static enum exit_code set_store_parent(struct node *node, struct error *error)
{
    const char *path = node->options.store_path;
    const char *slash = strrchr(path, '/');
    size_t size = slash ? (size_t)(slash - path) : 0;
    if (!slash || strcmp(slash + 1, STORE_DIR) != 0 || size >= sizeof node->store_parent)
        return node_error_set(error, EXIT_CODE_USAGE, "invalid store path", path,
                              "the directory must be named \"" STORE_DIR "\"");
    memcpy(node->store_parent, path, size);
    node->store_parent[size] = '\0';
    return EXIT_CODE_OK;
}

/* ---- the node ---- */

/* Returns NULL if out of memory. */
static struct node *node_new(const struct node_options *options)
{
    struct node *node = calloc(1, sizeof *node);
    if (!node)
        return NULL;
    node->options = *options;
    node->io = options->io;
    node->dir_fd = -1;
    node->lock_fd = -1;
    node->effects = &effects;
    uint32_t timeout_ms = 5000 + 2 * options->election_timeout_ms; /* etcd: ReqTimeout */
    requests_init(&node->requests, node->io, options->requests_max, timeout_ms);
    /* Clients are limited by their budgets, and probes to one per connection. A shared cap would
     * let anonymous callers use up the slots that are reserved for root. */
    reads_init(&node->reads, node->io, SIZE_MAX, timeout_ms);
    membership_init(&node->initial);
    membership_init(&node->membership);
    if (node_modules_open(node))
        return node;
    node_free(node);
    return NULL;
}

static enum exit_code node_start(struct node *node, struct error *error)
{
    enum exit_code code = set_store_parent(node, error);
    if (code == EXIT_CODE_OK)
        code = open_directory(node, error);
    if (code == EXIT_CODE_OK)
        code = open_identity(node, error);
    if (code == EXIT_CODE_OK)
        code = node_modules_before_recovery(node, error);
    if (code == EXIT_CODE_OK)
        code = node_recover(node, error);
    if (code == EXIT_CODE_OK)
        code = node_modules_after_recovery(node, error);
    if (code == EXIT_CODE_OK)
        code = node_peers_begin(node, error);
    if (code == EXIT_CODE_OK)
        code = node_modules_check_start(node, error);
    return code;
}

enum exit_code node_open(struct node **ret_node, const struct node_options *options,
                         struct error *error)
{
    struct node *node = node_new(options);
    *ret_node = node;
    if (!node)
        return node_error_set(error, EXIT_CODE_FAILURE, "cannot start", "", "out of memory");
    enum exit_code code = node_start(node, error);
    if (code != EXIT_CODE_OK) {
        node_halt(node);
        return code;
    }
    node_min_point_begin(node);
    node_auth_state_begin(node);
    struct raft_event tick = { .type = RAFT_EV_TICK };
    node_step(node, &tick);
    return EXIT_CODE_OK;
}

void node_free(struct node *node)
{
    node_modules_done(node);
    machine_close(node->machine);
    kv_close(node->kv);
    store_close(node->store);
    membership_done(&node->initial);
    membership_done(&node->membership);
    requests_done(&node->requests);
    if (node->lock_fd >= 0)
        node->io->ops->file_close(node->io, node->lock_fd);
    if (node->dir_fd >= 0)
        node->io->ops->file_close(node->io, node->dir_fd);
    OPENSSL_cleanse(&node->keys, sizeof node->keys);
    free(node);
}
