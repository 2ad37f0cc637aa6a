#include "server/daemon/startup.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "backup/restore/directory.h"
#include "backup/restore/initial_copy.h"
#include "backup/restore/unfinished.h"
#include "base/log.h"
#include "server/daemon/backup_keys.h"
#include "server/daemon/discovery_service.h"
#include "server/daemon/initial_cluster.h"
#include "server/daemon/listeners.h"
#include "server/daemon/old_data.h"
#include "server/daemon/signal_exit.h"
#include "server/daemon/staged_restore.h"
#include "server/daemon/swap.h"
#include "server/node/replica/transition.h"
#include "state/lifecycle/run.h"
#include "storage/disk/layout.h"

enum { RETRY_MS = 1000, ATTEMPTS_PER_WARNING = 60 };

void startup_signals_allow(bool is_allowed)
{
    static const int numbers[] = { SIGTERM, SIGINT };
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        sigaddset(&set, numbers[i]);
        IGNORE(signal(numbers[i], signal_exit_now) == SIG_ERR, "the number is valid");
    }
    IGNORE(sigprocmask(is_allowed ? SIG_UNBLOCK : SIG_BLOCK, &set, NULL) != 0, "the set is valid");
}

void startup_backoff(uint32_t ms)
{
    startup_signals_allow(true);
    IGNORE(poll(NULL, 0, (int)ms) < 0, "an interrupted sleep is only shorter");
    startup_signals_allow(false);
}

/* A step of the start that depends on another service. */
struct start_step {
    bool (*run)(struct startup *s, const void *argument, bool *ret_can_retry, struct error *error);
    const void *argument;
    const char *waiting; /* the log message */
};

/* Repeats the step while its failure may pass, and logs each new reason. */
static bool step_retry(struct startup *s, const struct start_step *step, struct error *error)
{
    struct error logged = { 0 };
    for (uint32_t attempt = 0;; attempt++) {
        bool can_retry = false;
        startup_signals_allow(true);
        bool ok = step->run(s, step->argument, &can_retry, error);
        startup_signals_allow(false);
        if (ok || !can_retry)
            return ok;
        if (strcmp(error->message, logged.message) != 0 || attempt % ATTEMPTS_PER_WARNING == 0)
            LOG_WARNF(step->waiting, log_text("why", error->message));
        logged = *error;
        startup_backoff(RETRY_MS);
    }
}

static bool key_step(struct startup *s, const void *source, bool *ret_can_retry,
                     struct error *error)
{
    *ret_can_retry = operator_keys_can_retry(source);
    return operator_keys_read(source, s->encryption, error);
}

/* Only waits for DNS. The daemon resolves the names again, and reports any other problem. */
static bool dns_step(struct startup *s, const void *unused, bool *ret_can_retry,
                     struct error *error)
{
    const struct options *flags = s->flags;
    struct listeners listeners;
    char found[DISCOVERY_TEXT_BYTES_MAX];
    (void)unused;
    *ret_can_retry = true;
    if (listeners_resolve(&listeners, flags, error) == EXIT_CODE_ADDRESS)
        return false;
    return flags->discovery_srv[0] == '\0' || s->record->state != STATE_EMPTY ||
           layout_has_etcd_data(flags->member_dir) ||
           discovery_initial_cluster(flags, found, error);
}

static bool discovery_step(struct startup *s, const void *unused, bool *ret_can_retry,
                           struct error *error)
{
    (void)unused;
    return s->flags->discovery.endpoints.count == 0 || s->record->state != STATE_EMPTY ||
           discovery_service_register(s->flags, ret_can_retry, error);
}

/* Returns false for a failure that retrying cannot fix. */
static bool dependencies_wait(struct startup *s, struct error *error)
{
    const char *key = s->flags->encryption_key;
    const struct start_step dns = { dns_step, NULL, "waiting for DNS" };
    const struct start_step keys = { key_step, key, "waiting for the encryption key" };
    const struct start_step discovery = { discovery_step, NULL,
                                          "waiting for the discovery service" };
    return step_retry(s, &dns, error) && (key[0] == '\0' || step_retry(s, &keys, error)) &&
           step_retry(s, &discovery, error);
}

struct fork_request {
    const struct initial_copy_options *copy;
    uint64_t now_ms; /* a relative recovery target must not move while the start waits */
};

static bool fork_step(struct startup *s, const void *argument, bool *ret_can_retry,
                      struct error *error)
{
    const struct fork_request *request = argument;
    return initial_copy_fork(request->copy, s->flags->stop_at, request->now_ms, ret_can_retry,
                             error);
}

static bool fork_prepare(struct startup *s, const struct initial_copy_options *bootstrap,
                         struct error *error)
{
    const struct fork_request request = { bootstrap, s->io->ops->wall_ms(s->io) };
    const struct start_step step = { fork_step, &request, "waiting for the backup repository" };
    if (s->record->state != STATE_EMPTY)
        return layout_unusable(bootstrap->member_dir, ENOTEMPTY, error);
    return step_retry(s, &step, error);
}

static bool standby_step(struct startup *s, const void *bootstrap, bool *ret_can_retry,
                         struct error *error)
{
    struct lineage_pos copy_pos;
    s->is_first_region = strcmp(s->flags->initial_cluster_state, "primary") == 0 &&
                         initial_copy_has_no_source(bootstrap);
    return s->is_first_region || initial_copy_standby(bootstrap, &copy_pos, ret_can_retry, error);
}

static bool standby_prepare(struct startup *s, const struct initial_copy_options *bootstrap,
                            struct error *error)
{
    struct initial_copy_options copy = *bootstrap;
    const struct start_step step = { standby_step, &copy,
                                     "there is nothing to follow yet; waiting" };
    struct membership alone;
    membership_init(&alone);
    if (initial_cluster_read_alone(&alone, s->flags, error) == EXIT_CODE_OK) /* or it fails later */
        copy.own_peer = &alone.members[0].peer;
    bool ok = step_retry(s, &step, error);
    membership_done(&alone);
    return ok;
}

/* Creates the initial data of a standby (a copy of its source cluster) or of a fork (the state at
 * its recovery target). */
static enum exit_code bootstrap_copy(struct startup *s, struct error *error)
{
    const struct options *flags = s->flags;
    struct error cause = { 0 };
    struct backup_keys keys = { 0 };
    bool is_fork = flags->fork_of[0] != '\0';
    bool has_keys = flags->backup_keys[0] != '\0';
    if (!is_fork && (flags->standby_of[0] == '\0' || !lifecycle_lacks_copy(s->record)))
        return EXIT_CODE_OK;
    const struct initial_copy_options bootstrap = { .url = is_fork ? flags->fork_of
                                                                   : flags->standby_of,
                                                    .keys = has_keys ? &keys : NULL,
                                                    .cluster = flags->archive_cluster,
                                                    .member_dir = flags->member_dir,
                                                    .encryption_key = flags->encryption_key,
                                                    .operator_keys = s->encryption };
    if (!backup_keys_load(&keys, flags, &cause) ||
        !(is_fork ? fork_prepare : standby_prepare)(s, &bootstrap, &cause))
        return FAIL(error, EXIT_CODE_USAGE, "--standby-of: %.480s", cause.message);
    if (s->is_first_region)
        return EXIT_CODE_OK;
    int err = lifecycle_run(s->io, flags->member_dir,
                            &(struct lifecycle_event){ .kind = EVENT_COPIED }, s->record);
    return err == 0 ? EXIT_CODE_OK : node_directory_error(flags->member_dir, err, error);
}

/* etcd creates it too, and scripts rely on that. */
static void missing_parent_warn(const char *data_dir)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s", data_dir);
    const char *parent = dirname(path);
    if (access(parent, F_OK) != 0 && errno == ENOENT)
        LOG_WARNF("creating the parent of the data directory; if a volume should be mounted there, "
                  "stop this member",
                  log_text("path", parent));
}

static enum exit_code directory_prepare(struct startup *s, struct error *error)
{
    const char *member_dir = s->flags->member_dir;
    if (layout_has_etcd_data(member_dir) && layout_has_own_data(member_dir))
        return FAIL(error, EXIT_CODE_FOREIGN_DATA,
                    "%.200s has both etcd's and Holdfast's files, and either may be newer; move "
                    "away either wal and snap, or everything else",
                    member_dir);
    if (layout_has_only_store(member_dir))
        return FAIL(error, EXIT_CODE_FOREIGN_DATA,
                    "%.200s has snap/db, but no identity and no journal; move that file away, and "
                    "restore it with `holdfastctl snapshot restore --skip-hash-check`",
                    member_dir);
    bool has_source = s->flags->backup_repositories.count > 0 || s->flags->standby_of[0] != '\0' ||
                      s->flags->fork_of[0] != '\0';
    if (!unfinished_check(member_dir, has_source, error))
        return EXIT_CODE_FOREIGN_DATA;
    int err = directory_drop_leftovers(s->io, member_dir);
    if (err == 0)
        err = lifecycle_start(s->io, member_dir, s->record);
    if (err != 0)
        return node_directory_error(member_dir, err, error);
    old_data_prune(s->io, member_dir);
    return EXIT_CODE_OK;
}

enum exit_code startup_prepare(struct startup *s, struct error *error)
{
    missing_parent_warn(s->flags->data_dir);
    if (s->flags->if_empty == IF_EMPTY_RESTORE &&
        !staged_restore_check(s->flags->member_dir, error))
        return EXIT_CODE_USAGE;
    enum exit_code code = directory_prepare(s, error);
    if (code != EXIT_CODE_OK)
        return code;
    if (!dependencies_wait(s, error))
        return EXIT_CODE_USAGE;
    startup_signals_allow(true);
    code = swap_if_etcd(s, error);
    startup_signals_allow(false);
    return code == EXIT_CODE_OK ? bootstrap_copy(s, error) : code;
}
