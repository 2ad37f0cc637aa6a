#include "server/daemon/standby_copy.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>

#include "backup/format/timeline_set.h"
#include "backup/restore/initial_copy.h"
#include "base/log.h"
#include "base/thread.h"
#include "server/daemon/backup_keys.h"

enum { BACKOFF_MS_MIN = 1000, BACKOFF_MS_MAX = 60000 };

bool standby_copy_build(const struct options *flags, uint64_t cluster_id,
                        const struct lineage_pos *own, struct lineage_pos *ret_pos,
                        struct error *error)
{
    struct backup_keys keys = { 0 };
    char cluster[17];
    bool can_retry;
    bool has_keys = flags->backup_keys[0] != '\0';
    snprintf(cluster, sizeof cluster, "%016" PRIx64, cluster_id);
    const struct initial_copy_options bootstrap = { .url = flags->standby_of,
                                                    .keys = has_keys ? &keys : NULL,
                                                    .cluster = cluster,
                                                    .member_dir = flags->member_dir,
                                                    .encryption_key = flags->encryption_key,
                                                    .replaces = *own };
    bool ok = backup_keys_load(&keys, flags, error) &&
              initial_copy_standby(&bootstrap, ret_pos, &can_retry, error);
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
    is = is && timeline_set_read_since(&set, r, c->cluster_id, c->own.id.timeline, &ignored) &&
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
