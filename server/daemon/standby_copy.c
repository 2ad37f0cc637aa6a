#include "server/daemon/standby_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/thread.h"
#include "server/backup/format/timeline_set.h"
#include "server/backup/restore/directory.h"
#include "server/backup/restore/initial_copy.h"
#include "server/daemon/backup_keys.h"
#include "server/daemon/old_data.h"
#include "server/daemon/standby_data.h"
#include "server/node/auth_state.h"
#include "server/node/min_point.h"
#include "storage/disk/identity.h"

enum { BACKOFF_MS_MIN = 1000, BACKOFF_MS_MAX = 60000, SUFFIX_BYTES_MAX = 64 };

#define REPLACES_ARCHIVED_FILE "replaces-archived"

struct paths {
    char data[PATH_MAX - SUFFIX_BYTES_MAX]; /* without a trailing slash */
    char copy[PATH_MAX];
    char unfinished[PATH_MAX]; /* directory.h */
    char replacement[PATH_MAX];
};

static bool paths_make(struct paths *p, const char *member_dir, struct error *error)
{
    size_t size = strlen(member_dir);
    while (size > 1 && member_dir[size - 1] == '/')
        size--;
    if (size >= sizeof p->data)
        return error_set(error, "the path of --data-dir is too long");
    memcpy(p->data, member_dir, size);
    p->data[size] = '\0';
    snprintf(p->copy, PATH_MAX, "%s.holdfast-copy", p->data);
    snprintf(p->unfinished, PATH_MAX, "%s.holdfast-copy.restoring", p->data);
    snprintf(p->replacement, PATH_MAX, "%s.holdfast-replacement", p->data);
    return true;
}

/* ---- building ---- */

void standby_copy_discard(const char *member_dir)
{
    struct paths p;
    struct error ignored;
    if (!paths_make(&p, member_dir, &ignored))
        return;
    directory_remove(p.copy);
    directory_remove(p.unfinished);
}

bool standby_copy_find_origin(struct io *io, const struct options *flags, uint64_t *ret_cluster_id,
                              struct lineage_pos *ret_own, struct error *error)
{
    static struct identity identity; /* 64 KiB */
    int fd = io->ops->dir_open(io, AT_FDCWD, flags->member_dir, 0);
    bool is_known = fd >= 0 && identity_load(io, fd, &identity) == IDENTITY_OK;
    bool has_point = fd >= 0 && min_point_load(io, fd, ret_own);
    if (fd >= 0)
        io->ops->file_close(io, fd);
    if (!has_point)
        return error_set(error, "the file \"" MIN_POINT_FILE
                                "\" of this standby is also damaged; move the data directory aside "
                                "to create a new copy");
    ret_own->pos = (struct raft_pos){ 0 };
    *ret_cluster_id = is_known ? identity.cluster_id : strtoull(flags->archive_cluster, NULL, 16);
    return *ret_cluster_id != 0 ||
           error_set(error, "the identity file of this standby is damaged; specify its cluster "
                            "with --archive-cluster to create a new copy");
}

bool standby_copy_build(const struct options *flags, uint64_t cluster_id,
                        const struct lineage_pos *own, struct lineage_pos *ret_pos,
                        struct error *error)
{
    struct paths p;
    struct backup_keys keys = { 0 };
    char cluster[17];
    bool can_retry;
    bool has_keys = flags->backup_keys[0] != '\0';
    if (!paths_make(&p, flags->member_dir, error))
        return false;
    snprintf(cluster, sizeof cluster, "%016" PRIx64, cluster_id);
    directory_remove(p.copy);
    const struct initial_copy_options bootstrap = { .url = flags->standby_of,
                                                    .keys = has_keys ? &keys : NULL,
                                                    .cluster = cluster,
                                                    .member_dir = p.copy,
                                                    .encryption_key = flags->encryption_key,
                                                    .replaces = *own };
    bool ok = backup_keys_load(&keys, flags, error) &&
              initial_copy_standby(&bootstrap, ret_pos, &can_retry, error) &&
              standby_data_attach(p.copy, has_keys, error);
    OPENSSL_cleanse(&keys, sizeof keys);
    return ok;
}

static bool old_data_is_archived(const struct standby_copy *c)
{
    struct backup_keys keys = { 0 };
    struct repository *r = NULL;
    struct timeline_set set = { .count = 0 };
    struct error ignored;
    bool is = backup_keys_load(&keys, c->flags, &ignored) &&
              repository_open(&r, c->flags->standby_of, &ignored) == REPOSITORY_OK;
    if (is && c->flags->backup_keys[0] != '\0')
        repository_keys_set(r, &keys);
    is = is && timeline_set_read(&set, r, c->cluster_id, &ignored) &&
         timeline_set_holds(&set, r, c->own.id.history, c->last);
    timeline_set_done(&set);
    repository_close(r);
    OPENSSL_cleanse(&keys, sizeof keys);
    return is;
}

static void *build_run(void *owner)
{
    struct standby_copy *c = owner;
    c->is_ready = standby_copy_build(c->flags, c->cluster_id, &c->own, &c->copy_pos, &c->error);
    c->is_archived = c->is_ready && old_data_is_archived(c);
    c->is_building = false;
    return NULL;
}

/* An attempt may download a whole base backup, so retries back off exponentially. */
static void build_fail(struct standby_copy *c, const char *why, uint64_t now_ms)
{
    c->backoff_ms = c->backoff_ms == 0 ? BACKOFF_MS_MIN : 2 * c->backoff_ms;
    if (c->backoff_ms > BACKOFF_MS_MAX)
        c->backoff_ms = BACKOFF_MS_MAX;
    c->retry_ms = now_ms + c->backoff_ms;
    LOG_WARNF("cannot create a new copy; this standby keeps its data and will retry",
              log_text("why", why));
}

bool standby_copy_poll(struct standby_copy *c, uint64_t cluster_id, const struct lineage_pos *own,
                       struct raft_pos last, uint64_t now_ms)
{
    if (c->is_building)
        return false;
    if (c->has_thread) {
        pthread_join(c->thread, NULL);
        c->has_thread = false;
        if (!c->is_ready)
            build_fail(c, c->error.message, now_ms);
    }
    c->is_archived &= !position_is_newer(last, c->last);
    if (c->is_ready && lineage_pos_is_later(&c->copy_pos, own)) /* `own` may have advanced */
        return true;
    if (now_ms < c->retry_ms)
        return false;
    LOG_INFOF("creating a new copy of the standby's data");
    c->cluster_id = cluster_id;
    c->own = *own;
    c->last = last;
    c->is_ready = false;
    c->is_building = true;
    int err = thread_start(&c->thread, THREAD_STACK_BYTES, build_run, c);
    c->has_thread = err == 0;
    if (err != 0) {
        c->is_building = false;
        build_fail(c, strerror(err), now_ms);
    }
    return false;
}

/* ---- swapping ---- */

static bool rename_durably(const char *from, const char *to, struct error *error)
{
    char parent[PATH_MAX + sizeof "/.."];
    snprintf(parent, sizeof parent, "%s/..", to);
    int fd = rename(from, to) == 0 ? open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    bool ok = (fd >= 0 && fsync(fd) == 0) ||
              error_set(error, "cannot rename %.300s to %.300s: %s", from, to, strerror(errno));
    if (fd >= 0)
        close(fd);
    return ok;
}

/* After a failure, the copy waits for a member, like an initial copy. */
static void caught_up_pass_on(struct io *io, const struct paths *p)
{
    int from = io->ops->dir_open(io, AT_FDCWD, p->data, 0);
    bool is_inheritable = from >= 0 && auth_state_is_inheritable(io, from);
    if (from >= 0)
        io->ops->file_close(io, from);
    if (!is_inheritable)
        return;
    int to = io->ops->dir_open(io, AT_FDCWD, p->copy, 0);
    int err = to < 0 ? to : auth_state_inherit(io, to);
    if (to >= 0)
        io->ops->file_close(io, to);
    if (err != 0)
        LOG_WARNF("cannot record in the new copy that this standby had caught up",
                  log_text("why", strerror(-err)));
}

/* The marker travels with the copy, so that it never describes data that is still in use. */
bool standby_copy_commit(const struct standby_copy *c, struct io *io, struct error *error)
{
    struct paths p;
    char marker[PATH_MAX + SUFFIX_BYTES_MAX];
    if (!paths_make(&p, c->flags->member_dir, error))
        return false;
    snprintf(marker, sizeof marker, "%s/" REPLACES_ARCHIVED_FILE, p.copy);
    int fd = c->is_archived ? open(marker, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (fd >= 0) /* without it, the old data is merely kept */
        close(fd);
    caught_up_pass_on(io, &p);
    return rename_durably(p.copy, p.replacement, error);
}

/* Returns whether the old data is marked as archived. */
static bool marker_move(const struct paths *p, const char *aside)
{
    char from[PATH_MAX + SUFFIX_BYTES_MAX], to[PATH_MAX + SUFFIX_BYTES_MAX];
    snprintf(from, sizeof from, "%s/" REPLACES_ARCHIVED_FILE, p->replacement);
    snprintf(to, sizeof to, "%s/" OLD_DATA_ARCHIVED_FILE, aside);
    unlink(to); /* the directory may have been set aside before, and used again since */
    return rename(from, to) == 0;
}

static bool old_data_set_aside(const struct paths *p, struct error *error)
{
    char aside[PATH_MAX];
    struct timespec now = { 0 };
    clock_gettime(CLOCK_REALTIME, &now);
    long long stamp = now.tv_sec;
    do
        snprintf(aside, sizeof aside, "%s.diverged-%lld", p->data, stamp++);
    while (access(aside, F_OK) == 0);
    if (!standby_data_detach(p->data, error) || !rename_durably(p->data, aside, error))
        return false;
    if (marker_move(p, aside))
        LOG_WARNF("the old data can be deleted once this standby has caught up, since the archive "
                  "has all of its writes",
                  log_text("old-data", aside));
    else
        LOG_WARNF("keep the old data: it may have the only copy of writes that were acknowledged",
                  log_text("old-data", aside));
    return true;
}

bool standby_copy_swap(const char *member_dir, struct error *error)
{
    struct paths p;
    if (!paths_make(&p, member_dir, error))
        return false;
    if (access(p.replacement, F_OK) != 0)
        return true;
    if (access(p.data, F_OK) == 0 && !old_data_set_aside(&p, error))
        return false;
    if (!rename_durably(p.replacement, p.data, error))
        return false;
    old_data_prune(p.data);
    return true;
}
