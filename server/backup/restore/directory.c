#include "server/backup/restore/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "rpc/loop/loop.h"
#include "server/backup/restore/wait.h"
#include "server/cluster/move.h"
#include "server/members/bootstrap.h"
#include "server/members/epoch.h"
#include "server/members/initial_members.h"
#include "storage/disk/identity.h"
#include "storage/disk/layout.h"
#include "storage/disk/operator_keys.h"
#include "storage/disk/role.h"
#include "storage/disk/whole_file.h"
#include "storage/journal/journal.h"

enum {
    DIRECTORIES_OPEN = 8,
    SEGMENT_BYTES = 16 << 20, /* the journal keeps this size, which fits the largest requests */
    SEGMENTS_MAX = 4,
    SEGMENTS_CREATED = 2, /* by a new journal */
};

#define UNFINISHED    ".restoring"
#define RESTORED_FILE "restored"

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
    *d = (struct directory){
        .options = options, .error = error, .io = loop_io(options->loop), .dir_fd = -1
    };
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
    d->member_id = identity_replica_id(d->incarnation);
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

static int entry_remove(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st, (void)kind, (void)where;
    return remove(path);
}

/* statx reports mount points only since Linux 5.8, and a bind mount may have its parent's st_dev.
 * Renaming "." always fails, but with EXDEV only if the target is on another mount. */
bool directory_is_link_or_mount(const char *path)
{
    struct stat st;
    if (lstat(path, &st) == 0 && S_ISLNK(st.st_mode))
        return true;
    int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_mount = renameat(fd, ".", fd, "../.") != 0 && errno == EXDEV;
    close(fd);
    return is_mount;
}

void directory_remove(const char *path)
{
    IGNORE(nftw(path, entry_remove, DIRECTORIES_OPEN, FTW_DEPTH | FTW_PHYS) != 0,
           "either it does not exist, or creating it again reports the error");
}

/* Returns the descriptor of the directory's lock if its identity satisfies `holds`, or else -1. */
static int lock_if(struct io *io, const char *member_dir, bool (*holds)(const struct identity *))
{
    struct identity *identity = malloc(sizeof *identity);
    int dir_fd = io->ops->dir_open(io, AT_FDCWD, member_dir, 0);
    int lock_fd = -1;
    /* The first load keeps the lock file out of other directories; the second is the valid one. */
    bool ok = identity && dir_fd >= 0 && identity_load(io, dir_fd, identity) == IDENTITY_OK &&
              identity_lock(io, dir_fd, &lock_fd) == IDENTITY_OK &&
              identity_load(io, dir_fd, identity) == IDENTITY_OK && holds(identity);
    if (!ok && lock_fd >= 0)
        io->ops->file_close(io, lock_fd);
    if (dir_fd >= 0)
        io->ops->file_close(io, dir_fd);
    free(identity);
    return ok ? lock_fd : -1;
}

/* Anything but these files is not ours to delete. The identity goes last, so that this can be
 * repeated. */
static void clear_if(struct io *io, const char *member_dir, bool (*holds)(const struct identity *))
{
    static const char *const names[] = {
        "journal",          "store",        LAYOUT_STORE_DIR, LAYOUT_WAL_DIR, INITIAL_MEMBERS_FILE,
        MOVE_LOCATION_FILE, "keys",         "reserve",        "control.sock", "forced",
        "forced.new",       "identity.new", "identity",       "lock"
    };
    char path[DIRECTORY_PATH_BYTES_MAX];
    int lock_fd = lock_if(io, member_dir, holds);
    if (lock_fd < 0)
        return;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if ((size_t)snprintf(path, sizeof path, "%s/%s", member_dir, names[i]) < sizeof path)
            directory_remove(path);
    }
    io->ops->file_close(io, lock_fd);
}

void directory_clear_if_unused(struct io *io, const char *member_dir)
{
    clear_if(io, member_dir, identity_is_unused);
}

static bool has_never_formed(const struct identity *identity)
{
    return identity->was_created_empty && !identity->formed;
}

bool directory_has_never_formed(struct io *io, const char *member_dir)
{
    int lock_fd = lock_if(io, member_dir, has_never_formed);
    if (lock_fd >= 0)
        io->ops->file_close(io, lock_fd);
    return lock_fd >= 0;
}

void directory_clear_if_blank(struct io *io, const char *member_dir)
{
    clear_if(io, member_dir, has_never_formed);
}

static bool is_unused_restore(const struct identity *identity)
{
    return !identity->was_created_empty && !identity->formed;
}

static bool is_leftover(const char *name)
{
    char *end;
    return strtoul(name, &end, 10) > SEGMENTS_CREATED && strcmp(end, ".seg") == 0;
}

/* The marker goes last, so that this can be repeated, and before the journal can grow. */
static int leftovers_remove(int dir_fd)
{
    static const char *const names[] = { "forced", "repair", "role", "yielded", RESTORED_FILE };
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
    for (size_t i = 0; err == 0 && i < sizeof names / sizeof names[0]; i++)
        if (unlinkat(dir_fd, names[i], 0) == 0 ? fsync(dir_fd) != 0 : errno != ENOENT)
            err = -errno;
    return err;
}

int directory_drop_leftovers(struct io *io, const char *member_dir)
{
    int dir_fd = open(member_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return 0;
    bool is_marked = faccessat(dir_fd, RESTORED_FILE, F_OK, 0) == 0;
    int lock_fd = is_marked ? lock_if(io, member_dir, is_unused_restore) : -1;
    int err = lock_fd >= 0 ? leftovers_remove(dir_fd) : 0;
    if (lock_fd >= 0)
        io->ops->file_close(io, lock_fd);
    close(dir_fd);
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
    directory_clear_if_unused(io, member_dir);
    return rmdir(member_dir) == 0 || errno == ENOENT || layout_unusable(member_dir, errno, error);
}

bool directory_begin(struct directory *d)
{
    const char *member_dir = d->options->member_dir;
    if (!directory_vacate(d->io, member_dir, d->error))
        return false;
    size_t name_bytes = strlen(member_dir);
    while (name_bytes > 1 && member_dir[name_bytes - 1] == '/')
        name_bytes--; /* the temporary directory must be a sibling, not a child */
    int size = name_bytes < sizeof d->path ? snprintf(d->path, sizeof d->path, "%.*s" UNFINISHED,
                                                      (int)name_bytes, member_dir)
                                           : -1;
    if (size < 0 || (size_t)size >= sizeof d->path) {
        d->path[0] = '\0';
        return error_set(d->error, "the path of --data-dir is too long");
    }
    directory_remove(d->path); /* left by an interrupted restore */
    d->dir_fd = identity_dir_open(d->io, d->path);
    if (d->dir_fd < 0)
        return error_set(d->error, "cannot create %.200s: %s", d->path, strerror(-d->dir_fd));
    return keys_make(d);
}

void directory_done(struct directory *d)
{
    membership_done(&d->members);
    if (d->dir_fd >= 0)
        d->io->ops->file_close(d->io, d->dir_fd);
    if (d->path[0] != '\0')
        directory_remove(d->path);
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

static bool identity_make(const struct directory *d)
{
    struct identity *identity = calloc(1, sizeof *identity);
    if (identity == NULL)
        return error_set(d->error, "out of memory");
    identity->cluster_id = d->cluster_id;
    identity->member_id = d->member_id;
    identity->was_restored_to_latest = d->is_latest;
    identity->was_restored_automatically = d->is_automatic;
    identity->was_converted = d->etcd_log != NULL;
    identity->keys_id = keyring_id(&d->made_keys);
    memcpy(identity->incarnation, d->incarnation, sizeof d->incarnation);
    if (d->is_replica || d->etcd_log) {
        identity->formed = identity->joined = true;
        identity->bootstrap_bytes =
            bootstrap_single(d->member_id, d->incarnation, identity->bootstrap).size;
    }
    enum identity_err err = identity_save(d->io, d->dir_fd, identity);
    free(identity);
    return err == IDENTITY_OK ||
           error_set(d->error, "cannot write %.200s: %s", d->path, identity_strerror(err));
}

static bool files_make(const struct directory *d)
{
    const struct role role = { .kind = ROLE_STANDBY };
    int err = 0;
    if (d->is_replica)
        err = role_save_at(d->io, d->dir_fd, &role);
    else if (!d->etcd_log)
        err = initial_members_save(d->io, d->dir_fd, &d->members);
    if (err == 0 && !d->is_replica && !d->etcd_log)
        err = whole_file_replace(d->io, d->dir_fd, RESTORED_FILE, RESTORED_FILE ".new",
                                 slice_of_text(""));
    if (err == 0)
        err = layout_mark_log(d->path);
    return err == 0 || error_set(d->error, "cannot write %.200s: %s", d->path, strerror(-err));
}

/* Renames the directory to its final name, which marks it as complete. */
static bool name_assign(struct directory *d)
{
    const char *member_dir = d->options->member_dir;
    int err = d->io->ops->file_rename(d->io, AT_FDCWD, d->path, member_dir);
    if (err < 0)
        return error_set(d->error, "cannot rename %.200s to %.200s: %s", d->path, member_dir,
                         strerror(-err));
    d->path[0] = '\0';
    int fd = identity_dir_open(d->io, member_dir); /* syncs the directory entry */
    if (fd < 0)
        return error_set(d->error, "cannot sync %.200s: %s", member_dir, strerror(-fd));
    d->io->ops->file_close(d->io, fd);
    return true;
}

bool directory_finish(struct directory *d, struct raft_pos applied)
{
    return journal_make(d, applied) && identity_make(d) && files_make(d) && name_assign(d);
}
