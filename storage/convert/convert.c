#include "storage/convert/convert.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_system.h"
#include "storage/convert/old_rev.h"
#include "storage/convert/transfer.h"
#include "storage/disk/cipher.h"
#include "storage/store/address_space.h"
#include "storage/store/fault_handler.h"

struct paths {
    char old[PATH_MAX];
    char next[PATH_MAX];
    char next_lock[PATH_MAX];
};

static bool paths_make(struct paths *paths, const char *dir)
{
    return snprintf(paths->old, PATH_MAX, "%s/" LAYOUT_STORE_FILE, dir) < PATH_MAX &&
           snprintf(paths->next, PATH_MAX, "%s/" STORE_CONVERT_FILE, dir) < PATH_MAX &&
           snprintf(paths->next_lock, PATH_MAX, "%s/" STORE_CONVERT_FILE "-lock", dir) < PATH_MAX;
}

static enum store_err file_remove(const char *path)
{
    return unlink(path) == 0 || errno == ENOENT ? STORE_OK : store_err_of_mdb(errno);
}

static enum store_err next_remove(const struct paths *paths)
{
    enum store_err err = file_remove(paths->next_lock);
    return err == STORE_OK ? file_remove(paths->next) : err;
}

uint32_t store_format(void)
{
    return STORE_FORMAT;
}

/* ---- step 1 ---- */

/* The margin is for the last blocks, the pages that each commit replaces, and the first flush. */
uint64_t store_convert_bytes_needed(uint64_t in_use_bytes)
{
    return in_use_bytes + in_use_bytes / 32 + (8 << 20);
}

/* What an interrupted conversion has written is either reused or deleted. */
static enum store_err space_check(const struct store_convert_options *options,
                                  const struct paths *paths, const struct old_store *old,
                                  struct error *error)
{
    struct stat next;
    int64_t free_bytes = (options->free_bytes ?: file_system_free_bytes)(options->store.path);
    if (free_bytes < 0)
        return STORE_OK;
    uint64_t available = (uint64_t)free_bytes;
    if (stat(paths->next, &next) == 0)
        available += (uint64_t)next.st_blocks * 512;
    uint64_t needed = store_convert_bytes_needed(old->in_use_bytes);
    if (available >= needed)
        return STORE_OK;
    return FAIL(error, STORE_E_NOSPACE,
                "a second copy needs %" PRIu64 " MiB, but only %" PRIu64 " MiB are free",
                (needed >> 20) + 1, available >> 20);
}

/* ---- step 2 ---- */

static enum store_err next_fill(const struct store_convert_options *options,
                                const struct old_store *old, enum transfer_mode mode)
{
    struct store *store = nullptr;
    struct store_state state;
    struct error ignored;
    enum store_err err =
        store_open_file(&store, &options->store, STORE_CONVERT_FILE, &state, &ignored);
    if (err == STORE_E_CORRUPT || err == STORE_E_FOREIGN || err == STORE_E_VERSION)
        err = STORE_E_GONE;
    store_fault_handler_enter();
    if (err == STORE_OK)
        err = transfer_run(old, store, mode, options);
    store_fault_handler_leave();
    store_close(store);
    return err;
}

/* Starts over if there is no file of an earlier attempt, or it is of no use. */
static enum store_err next_write(const struct store_convert_options *options,
                                 const struct paths *paths, const struct old_store *old)
{
    enum store_err err =
        access(paths->next, F_OK) == 0 ? next_fill(options, old, TRANSFER_RESUME) : STORE_E_GONE;
    if (err != STORE_E_GONE)
        return err;
    err = next_remove(paths);
    if (err == STORE_OK)
        err = next_fill(options, old, TRANSFER_BEGIN);
    return err == STORE_E_GONE ? STORE_E_IO : err;
}

static enum store_err old_copy(const struct store_convert_options *options,
                               const struct paths *paths, struct cipher *cipher,
                               struct error *error)
{
    struct old_store old;
    enum store_err err = old_store_open(&old, paths->old, cipher, options->cache_bytes);
    if (err == STORE_OK && old.meta.cluster_id != options->store.cluster_id)
        err = FAIL(error, STORE_E_FOREIGN,
                   "created for cluster %" PRIx64 ", but this node belongs to cluster %" PRIx64,
                   old.meta.cluster_id, options->store.cluster_id);
    if (err == STORE_OK)
        err = space_check(options, paths, &old, error);
    if (err == STORE_OK)
        err = next_write(options, paths, &old);
    old_store_close(&old);
    return err;
}

/* ---- step 3 ---- */

static enum store_err next_install(const struct paths *paths)
{
    enum store_err err = file_remove(paths->next_lock);
    if (err != STORE_OK)
        return err;
    bool ok = rename(paths->next, paths->old) == 0 && file_system_sync_parent(paths->old);
    return ok ? STORE_OK : store_err_of_mdb(errno);
}

enum store_err store_convert(const struct store_convert_options *options, struct error *error)
{
    struct paths paths;
    struct cipher *cipher = nullptr;
    error_clear(error);
    if (!paths_make(&paths, options->store.path))
        return FAIL(error, STORE_E_IO, "%s", strerror(ENAMETOOLONG));
    if (options->store.keys)
        cipher = cipher_new(options->store.io, options->store.keys);
    enum store_err err =
        options->store.keys && !cipher ? STORE_E_NOMEM : old_copy(options, &paths, cipher, error);
    cipher_free(cipher);
    if (err == STORE_OK)
        err = next_install(&paths);
    if (err == STORE_OK)
        return STORE_OK;
    IGNORE(next_remove(&paths), "the next attempt verifies or replaces it");
    return error_is_set(error) ? err : FAIL(error, err, "%s", store_strerror(err));
}

/* ---- a copy of the file ---- */

/* A store does not record that it is encrypted, but its first record then looks damaged. */
static bool is_encrypted(const struct old_store *old)
{
    struct old_scan scan;
    struct kv_record record;
    struct buffer joined = buffer_growable(BUFFER_UNCAPPED); /* one record */
    struct arena arena;
    arena_init(&arena, BUFFER_UNCAPPED);
    bool is_unreadable =
        old_scan_begin(&scan, old, OLD_TREE_REV, (struct slice){}, 0) == STORE_OK && scan.has_row &&
        old_rev_read(&scan, &joined, &arena, &record) == STORE_E_CORRUPT;
    old_scan_end(&scan);
    arena_done(&arena);
    buffer_done(&joined);
    return is_unreadable;
}

/* The files lose their names before they get any data, so that an interruption leaves none. */
static enum store_err unnamed_create(struct store_options options, const char *temporary,
                                     struct store **ret_store, int *ret_fd)
{
    char dir[PATH_MAX];
    struct paths paths;
    struct store_state state;
    struct error ignored;
    if (snprintf(dir, sizeof dir, "%s/holdfast-XXXXXX", temporary) >= PATH_MAX || !mkdtemp(dir))
        return STORE_E_IO;
    options.path = dir;
    enum store_err err = STORE_E_IO;
    if (paths_make(&paths, dir)) {
        err = store_open_file(ret_store, &options, STORE_CONVERT_FILE, &state, &ignored);
        *ret_fd = open(paths.next, O_RDONLY | O_CLOEXEC);
        IGNORE(next_remove(&paths), "it is empty");
    }
    IGNORE(rmdir(dir) != 0, "it is empty");
    return err == STORE_OK && *ret_fd < 0 ? STORE_E_IO : err;
}

enum store_err store_convert_copy(struct io *io, const char *file, const char *temporary,
                                  int *ret_fd, bool *ret_is_encrypted)
{
    struct old_store old;
    struct store *store = nullptr;
    int fd = -1;
    enum store_err err = old_store_open(&old, file, nullptr, UINT64_MAX);
    *ret_is_encrypted = err == STORE_OK && is_encrypted(&old);
    if (*ret_is_encrypted)
        err = STORE_E_CORRUPT;
    const struct store_convert_options options = {
        .store = { .io = io,
                   .map_bytes = store_map_bytes_max(),
                   .dirty_bytes_max = 32 << 20,
                   .readers_max = 1,
                   .cluster_id = old.meta.cluster_id },
    };
    if (err == STORE_OK)
        err = unnamed_create(options.store, temporary, &store, &fd);
    if (err == STORE_OK)
        err = transfer_run(&old, store, TRANSFER_FOR_EXPORT, &options);
    store_close(store);
    old_store_close(&old);
    if (err == STORE_OK)
        *ret_fd = fd;
    else if (fd >= 0)
        close(fd);
    return err;
}
