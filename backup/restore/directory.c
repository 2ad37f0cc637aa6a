#include "backup/restore/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/restore/wait.h"
#include "base/assert.h"
#include "rpc/loop/loop.h"
#include "rpc/loop/plain_files.h"
#include "state/lifecycle/switch.h"
#include "state/members/bootstrap.h"
#include "state/members/epoch.h"
#include "storage/disk/layout.h"
#include "storage/disk/operator_keys.h"
#include "storage/journal/journal.h"

enum {
    SEGMENT_BYTES = 16 << 20, /* the journal keeps this size, which fits the largest requests */
    SEGMENTS_MAX = 4,
    SEGMENTS_CREATED = 2, /* by a new journal */
};

/* ---- the flags ---- */

static bool members_read(struct directory *d)
{
    const struct directory_options *o = d->options;
    struct error error = { 0 };
    enum membership_err err =
        membership_parse_initial(&d->members, o->initial_cluster, o->initial_cluster_token, &error);
    if (err == MEMBERSHIP_OK)
        err = membership_check_own(&d->members, o->name, o->initial_advertise_peer_urls, &error);
    if (err != MEMBERSHIP_OK)
        return error_set(d->error, "--initial-cluster: %s",
                         error_is_set(&error) ? error.message : membership_strerror(err));
    if (d->cluster_id == 0)
        d->cluster_id = membership_cluster_id(&d->members);
    d->member_id = membership_by_name(&d->members, o->name)->id;
    return true;
}

static void directory_init(struct directory *d, const struct directory_options *options,
                           struct error *error)
{
    *d = (struct directory){ .options = options,
                             .error = error,
                             .io = loop_io(options->loop),
                             .dir_fd = -1,
                             .lock_fd = -1 };
    membership_init(&d->members);
    for (size_t i = 0; i < sizeof d->incarnation; i += sizeof(uint64_t)) {
        uint64_t random = d->io->ops->random(d->io);
        memcpy(d->incarnation + i, &random, sizeof random);
    }
}

bool directory_open(struct directory *d, const struct directory_options *options,
                    uint64_t cluster_id, struct error *error)
{
    directory_init(d, options, error);
    d->cluster_id = cluster_id;
    return members_read(d);
}

void directory_open_copy(struct directory *d, const struct directory_options *options,
                         uint64_t cluster_id, struct error *error)
{
    directory_init(d, options, error);
    d->cluster_id = cluster_id;
    d->is_replica = true;
}

/* Only the voters form the cluster, because a majority that includes learners might be unable to
 * elect a leader. The learners then join it like added members. */
bool directory_set_members(struct directory *d, const struct membership *members,
                           uint64_t member_id)
{
    d->member_id = member_id;
    for (uint32_t i = 0; i < members->member_count; i++) {
        const struct membership_member *member = &members->members[i];
        if (member->roles == RAFT_VOTER && membership_put(&d->members, member) != MEMBERSHIP_OK)
            return error_set(d->error, "out of memory");
    }
    return true;
}

void directory_open_automatic(struct directory *d, const struct directory_options *options,
                              uint64_t cluster_id, struct error *error)
{
    directory_init(d, options, error);
    d->cluster_id = cluster_id;
    d->is_automatic = true;
}

void directory_open_converted(struct directory *d, const struct directory_options *options,
                              const struct directory_origin *origin, struct error *error)
{
    directory_init(d, options, error);
    d->cluster_id = origin->cluster_id;
    d->member_id = origin->member_id;
    d->etcd_log = origin->log;
}

/* ---- the directory ---- */

void directory_remove(const char *path)
{
    struct io *io = plain_files_io();
    IGNORE(io->ops->tree_remove(io, AT_FDCWD, path), "creating it again reports the error");
}

/* Locks the directory if its record satisfies `holds`. */
static bool lock_if(struct io *io, const char *member_dir,
                    bool (*holds)(const struct node_record *), struct layout_lock *ret_lock)
{
    struct node_record *r = malloc(sizeof *r);
    *ret_lock = (struct layout_lock){ -1, -1 };
    /* The first load keeps the lock file out of other directories; the second is the valid one. */
    bool ok = r && record_load_in(io, AT_FDCWD, member_dir, r) == 0 && holds(r) &&
              layout_lock(io, member_dir, ret_lock) == 0 &&
              record_load(io, ret_lock->dir_fd, r) == 0 && holds(r);
    if (!ok)
        layout_unlock(io, ret_lock);
    free(r);
    return ok;
}

static bool is_empty(const struct node_record *r)
{
    return r->state == STATE_EMPTY && !r->needs_rewrite;
}

static bool is_unopened(const struct node_record *r)
{
    return r->staging == STAGING_BUILT;
}

static bool is_leftover(const char *name)
{
    char *end;
    return strtoul(name, &end, 10) > SEGMENTS_CREATED && strcmp(end, ".seg") == 0;
}

static int leftovers_remove(int dir_fd)
{
    int journal_fd = openat(dir_fd, "journal", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *journal = journal_fd >= 0 ? fdopendir(journal_fd) : NULL;
    if (!journal)
        return -errno;
    int err = 0;
    for (const struct dirent *entry; err == 0 && (entry = readdir(journal));)
        if (is_leftover(entry->d_name) && unlinkat(journal_fd, entry->d_name, 0) != 0)
            err = -errno;
    if (err == 0 && fsync(journal_fd) != 0)
        err = -errno;
    closedir(journal);
    if (err == 0 && (unlinkat(dir_fd, "repair", 0) == 0 ? fsync(dir_fd) != 0 : errno != ENOENT))
        err = -errno;
    return err;
}

int directory_drop_leftovers(struct io *io, const char *member_dir)
{
    struct layout_lock lock;
    int err = lock_if(io, member_dir, is_unopened, &lock) ? leftovers_remove(lock.dir_fd) : 0;
    layout_unlock(io, &lock);
    return err;
}

static bool keys_make(struct directory *d)
{
    struct operator_keys owner;
    const char *source = d->options->encryption_key;
    if (!source || source[0] == '\0')
        return true;
    if (d->options->operator_keys)
        owner = *d->options->operator_keys;
    else if (!operator_keys_read(source, &owner, d->error))
        return false;
    d->keys = &d->made_keys;
    enum keyring_err err = keyring_create(d->io, d->dir_fd, &owner, &d->made_keys);
    return err == KEYRING_OK ||
           error_set(d->error, "cannot write %.200s: %s", d->path, keyring_strerror(err));
}

bool directory_vacate(struct io *io, const char *member_dir, struct error *error)
{
    struct layout_lock lock;
    bool is_unused = lock_if(io, member_dir, is_empty, &lock);
    layout_unlock(io, &lock);
    int err = is_unused ? switch_remove_blank(io, member_dir) : rmdir(member_dir) == 0 ? 0 : -errno;
    if (err == 0 || err == -ENOENT)
        err = switch_recover(io, member_dir);
    return err == 0 || layout_unusable(member_dir, -err, error);
}

bool directory_begin(struct directory *d)
{
    const char *member_dir = d->options->member_dir;
    if (!d->options->is_staged && !directory_vacate(d->io, member_dir, d->error))
        return false;
    int err = switch_next_path(member_dir, d->path);
    if (err == 0)
        err = switch_discard(d->io, member_dir);
    d->dir_fd = err < 0 ? err : layout_dir_create(d->io, d->path);
    d->lock_fd =
        d->dir_fd < 0 ? d->dir_fd : d->io->ops->file_lock(d->io, d->dir_fd, LAYOUT_LOCK_FILE);
    if (d->lock_fd < 0)
        return error_set(d->error, "cannot create %.200s: %s", d->path,
                         record_strerror(d->lock_fd));
    return keys_make(d);
}

void directory_done(struct directory *d)
{
    membership_done(&d->members);
    layout_unlock(d->io, &(struct layout_lock){ d->dir_fd, d->lock_fd });
    if (d->lock_fd >= 0 && !d->is_finished)
        IGNORE(switch_discard(d->io, d->options->member_dir), "the next start tries again");
}

/* ---- the journal ---- */

struct written {
    struct wait wait;
    enum journal_err err;
};

static void on_written(void *owner, enum journal_err err)
{
    struct written *written = owner;
    written->err = err;
    wait_end(&written->wait);
}

static enum journal_err log_write(const struct directory *d, struct journal *journal,
                                  struct raft_pos applied)
{
    struct journal_batch batch = {
        .reset = JOURNAL_RESET_DROP,
        .reset_pos = applied,
        /* The members of a restored cluster agree on its epoch when they form it (forming.c). */
        .hard = { .term = d->is_replica ? applied.term : epoch_after(applied.term, 0),
                  .commit = applied.index },
        .prev = applied,
    };
    if (d->etcd_log) {
        batch = *d->etcd_log;
        batch.reset = JOURNAL_RESET_DROP;
        batch.reset_pos = applied;
    }
    struct written written = { .wait = { .loop = d->options->loop } };
    enum journal_err err = journal_write(journal, &batch, on_written, &written);
    if (err != JOURNAL_OK)
        return err;
    return wait_for(&written.wait) ? written.err : JOURNAL_E_IO;
}

/* Creates a journal that records a reset to `applied`, as after a snapshot from the leader. */
static bool journal_make(const struct directory *d, struct raft_pos applied)
{
    const struct journal_options options = {
        .io = d->io,
        .dir_fd = d->dir_fd,
        .segment_bytes = SEGMENT_BYTES,
        .segment_count_max = SEGMENTS_MAX,
        .cluster_id = d->cluster_id,
        .incarnation = slice_of(d->incarnation, sizeof d->incarnation),
        .keys = d->keys,
        .direct = true,
    };
    struct journal *journal = NULL;
    struct journal_recovery recovery = { 0 };
    enum journal_err err = journal_open(&journal, &options, (struct raft_pos){ 0 }, &recovery);
    journal_recovery_done(&recovery);
    if (err == JOURNAL_OK) {
        err = log_write(d, journal, applied);
        struct wait wait = { .loop = d->options->loop };
        journal_close(journal, wait_end, &wait);
        if (!wait_for(&wait))
            err = JOURNAL_E_IO;
    }
    return err == JOURNAL_OK ||
           error_set(d->error, "cannot write %.200s: %s", d->path, journal_strerror(err));
}

/* ---- finishing ---- */

static int record_fill(const struct directory *d, struct node_record *r)
{
    r->staging = STAGING_BUILT;
    r->cluster_id = d->cluster_id;
    r->member_id = d->member_id;
    r->keys_id = keyring_id(&d->made_keys);
    memcpy(r->incarnation, d->incarnation, sizeof d->incarnation);
    if (d->is_replica || d->etcd_log) {
        r->state = d->is_replica ? STATE_STANDBY : STATE_MEMBER;
        r->origin = d->is_replica ? ORIGIN_STANDBY : ORIGIN_ETCD;
        record_form_alone(r, d->is_replica ? record_standby_id(r) : d->member_id);
        return 0;
    }
    r->state = STATE_RESTORED;
    r->origin = d->is_automatic ? ORIGIN_RESTORE_AUTOMATIC
                : d->is_latest  ? ORIGIN_RESTORE_LATEST
                                : ORIGIN_RESTORE;
    return record_set_initial_members(r, &d->members);
}

static bool record_make(const struct directory *d)
{
    struct node_record *r = calloc(1, sizeof *r);
    int err = r ? record_fill(d, r) : -ENOMEM;
    if (err == 0)
        err = record_save(d->io, d->dir_fd, r);
    if (err == 0)
        err = layout_mark_log(d->path);
    free(r);
    return err == 0 ||
           error_set(d->error, "cannot write %.200s: %s", d->path, record_strerror(err));
}

/* There is no directory to replace, so one rename does the whole switch. */
static bool name_assign(const struct directory *d)
{
    const char *member_dir = d->options->member_dir;
    int err = d->io->ops->file_rename(d->io, AT_FDCWD, d->path, member_dir);
    if (err == 0)
        err = layout_sync_parent(d->io, member_dir);
    return err == 0 || error_set(d->error, "cannot rename %.200s to %.200s: %s", d->path,
                                 member_dir, strerror(-err));
}

bool directory_finish(struct directory *d, struct raft_pos applied)
{
    d->is_finished =
        journal_make(d, applied) && record_make(d) && (d->options->is_staged || name_assign(d));
    return d->is_finished;
}
