#include "server/daemon/staged_restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/repository/patience.h"
#include "base/log.h"
#include "rpc/loop/loop.h"

bool staged_restore_check(const char *member_dir, struct error *error)
{
    char parent[PATH_MAX + sizeof "/.."];
    struct stat st;
    snprintf(parent, sizeof parent, "%s/..", member_dir);
    if (lstat(member_dir, &st) != 0)
        return true; /* the node creates it, or reports why it cannot */
    if (layout_is_link_or_mount(member_dir))
        return error_set(error,
                         "--if-empty=restore cannot replace %.300s, which is a mount point or a "
                         "symbolic link; mount or link its parent instead",
                         member_dir);
    return access(parent, W_OK) == 0 || (errno != EACCES && errno != EPERM) ||
           error_set(error, "--if-empty=restore needs write access to the parent of %.300s",
                     member_dir);
}

static void on_warning(void *owner, const char *text)
{
    (void)owner;
    LOG_WARNF("the archive is incomplete for this restore", log_text("what", text));
}

bool staged_restore_build(const struct options *flags,
                          struct repository *const handles[WORKER_POOL_HANDLES_MAX],
                          uint64_t cluster_id, const struct membership_urls *own_peer,
                          struct membership *ret_archived, struct recovery_result *ret_result,
                          struct error *error)
{
    const struct loop_options loop_options = loop_options_offline(WORKER_POOL_HANDLES_MAX);
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct catalog catalog = { 0 };
    struct plan plan;
    char cluster[17];
    struct recovery_options options = {
        .directory = { .member_dir = flags->member_dir,
                       .is_staged = true,
                       .encryption_key = flags->encryption_key },
        .catalog = &catalog,
        .handles = handles,
        .handle_count = WORKER_POOL_HANDLES_MAX,
        .plan = &plan,
        .is_bump_from_base = true,
        .own_peer = own_peer,
        .ret_archived = ret_archived,
    };
    if (loop_open(&options.directory.loop, &loop_options, error) != LOOP_OK)
        return error_wrap(error, "cannot create an event loop");
    snprintf(cluster, sizeof cluster, "%016" PRIx64, cluster_id);
    bool ok =
        catalog_open(&catalog, handles[0], cluster, "", error) &&
        plan_make(&catalog, &latest, &plan, error) &&
        plan_check_repeatable(&catalog, &plan, error) &&
        catalog_bump_find(&catalog, plan.base, SUCCESSION_REVISION_BUMP, &options.bump_revisions);
    struct patience patience = patience_logged();
    patience_set(handles, WORKER_POOL_HANDLES_MAX, &patience);
    ok = ok && recovery_run(&options, ret_result, error);
    patience_set(handles, WORKER_POOL_HANDLES_MAX, nullptr); /* they also watch for signs of life */
    if (ok)
        plan_warn(&catalog, &plan, on_warning, NULL);
    if (ok && error_is_set(&catalog.fallback))
        on_warning(NULL, catalog.fallback.message);
    catalog_done(&catalog);
    loop_close(options.directory.loop);
    return ok;
}
