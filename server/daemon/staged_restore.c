#include "server/daemon/staged_restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "rpc/loop/loop.h"
#include "server/daemon/old_data.h"
#include "storage/disk/identity.h"

enum { SUFFIX_BYTES_MAX = 64 };

struct paths {
    char data[PATH_MAX - SUFFIX_BYTES_MAX]; /* without a trailing slash */
    char parent[PATH_MAX];
    char staged[PATH_MAX];
    char unfinished[PATH_MAX]; /* directory.h */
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
    snprintf(p->parent, PATH_MAX, "%s/..", p->data);
    snprintf(p->staged, PATH_MAX, "%s.holdfast-restore", p->data);
    snprintf(p->unfinished, PATH_MAX, "%s.holdfast-restore.restoring", p->data);
    return true;
}

bool staged_restore_check(const char *member_dir, struct error *error)
{
    struct paths p;
    struct stat st;
    if (!paths_make(&p, member_dir, error))
        return false;
    if (lstat(p.data, &st) != 0)
        return true; /* the node creates it, or reports why it cannot */
    if (directory_is_link_or_mount(p.data))
        return error_set(error,
                         "--restore-if-empty cannot replace %.300s, which is a mount point or a "
                         "symbolic link; mount or link its parent instead",
                         p.data);
    return access(p.parent, W_OK) == 0 || (errno != EACCES && errno != EPERM) ||
           error_set(error, "--restore-if-empty needs write access to the parent of %.300s",
                     p.data);
}

static void on_warning(void *owner, const char *text)
{
    (void)owner;
    LOG_WARNF("the archive is incomplete for this restore", log_text("what", text));
}

static bool build(const struct options *flags,
                  struct repository *const handles[WORKER_POOL_HANDLES_MAX], uint64_t cluster_id,
                  const struct membership_urls *own_peer, struct membership *ret_archived,
                  struct recovery_result *ret_result, struct error *error)
{
    const struct loop_options loop_options = loop_options_offline(WORKER_POOL_HANDLES_MAX);
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct paths p;
    struct catalog catalog = { 0 };
    struct plan plan;
    char cluster[17];
    struct recovery_options options = {
        .directory = { .member_dir = p.staged, .encryption_key = flags->encryption_key },
        .catalog = &catalog,
        .handles = handles,
        .handle_count = WORKER_POOL_HANDLES_MAX,
        .plan = &plan,
        .own_peer = own_peer,
        .ret_archived = ret_archived,
    };
    if (!paths_make(&p, flags->member_dir, error))
        return false;
    if (loop_open(&options.directory.loop, &loop_options, error) != LOOP_OK)
        return error_wrap(error, "cannot create an event loop");
    snprintf(cluster, sizeof cluster, "%016" PRIx64, cluster_id);
    bool ok =
        catalog_open(&catalog, handles[0], cluster, "", error) &&
        plan_make(&catalog, &latest, &plan, error) &&
        plan_check_repeatable(&catalog, &plan, error) &&
        catalog_bump_find(&catalog, plan.base, SUCCESSION_REVISION_BUMP, &options.bump_revisions) &&
        recovery_run(&options, ret_result, error);
    if (ok)
        plan_warn(&catalog, &plan, on_warning, NULL);
    if (ok && error_is_set(&catalog.fallback))
        on_warning(NULL, catalog.fallback.message);
    catalog_done(&catalog);
    loop_close(options.directory.loop);
    return ok;
}

bool staged_restore_install(struct io *io, const char *member_dir, struct error *error)
{
    struct paths p;
    if (!paths_make(&p, member_dir, error))
        return false;
    int err = io->ops->file_rename(io, AT_FDCWD, p.staged, p.data);
    if ((err == -ENOTEMPTY || err == -EEXIST) && old_data_keep(p.data, "unused"))
        err = io->ops->file_rename(io, AT_FDCWD, p.staged, p.data);
    int fd = err < 0 ? err : identity_dir_open(io, p.data); /* syncs the directory entry */
    if (fd < 0)
        return error_set(error, "cannot rename the restored data %.300s to %.300s: %s", p.staged,
                         p.data, strerror(-fd));
    io->ops->file_close(io, fd);
    return true;
}

static void discard(const char *member_dir)
{
    struct paths p;
    struct error ignored;
    if (!paths_make(&p, member_dir, &ignored))
        return;
    directory_remove(p.staged);
    directory_remove(p.unfinished);
}

const struct staged_restore_ops staged_restore_on_disk = { .build = build, .discard = discard };
