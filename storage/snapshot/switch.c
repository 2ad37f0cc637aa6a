#include "storage/snapshot/switch.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/shortage.h"
#include "storage/store/meta.h"
#include "storage/store/peek.h"

static enum store_err err_of_errno(int code)
{
    return code == ENOSPC || code == EDQUOT ? STORE_E_NOSPACE
           : code == ENOMEM                 ? STORE_E_NOMEM
                                            : STORE_E_IO;
}

static bool path_put(char *to, const char *data_dir, const char *name)
{
    int size = snprintf(to, STORE_PATH_BYTES_MAX, "%s/%s", data_dir, name);
    return size >= 0 && size < STORE_PATH_BYTES_MAX;
}

static bool dir_exists(const char *data_dir, const char *name)
{
    char path[STORE_PATH_BYTES_MAX];
    return path_put(path, data_dir, name) && access(path, F_OK) == 0;
}

static enum store_err dir_sync(const char *data_dir)
{
    int fd = shortage_open(AT_FDCWD, data_dir, O_RDONLY | O_DIRECTORY, 0);
    if (fd < 0)
        return err_of_errno(-fd);
    int code = fsync(fd) == 0 ? 0 : errno;
    IGNORE(close(fd) != 0, "it was opened read-only");
    return code == 0 ? STORE_OK : err_of_errno(code);
}

/* Removes the files in an environment's directory, which has no subdirectories. The data file goes
 * first, because without it the rest no longer counts as a store (quarantine_find). */
static int files_remove(const char *path)
{
    struct shortage shortage = { 0 };
    DIR *dir = opendir(path);
    while (dir == NULL && shortage_wait(&shortage, errno))
        dir = opendir(path);
    if (dir == NULL)
        return errno;
    int code = unlinkat(dirfd(dir), LAYOUT_STORE_FILE, 0) == 0 || errno == ENOENT ? 0 : errno;
    if (code == 0 && fsync(dirfd(dir)) != 0)
        code = errno;
    struct dirent *entry;
    while (code == 0 && (entry = readdir(dir)) != NULL) {
        bool is_dots = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
        if (!is_dots && unlinkat(dirfd(dir), entry->d_name, 0) != 0 && errno != ENOENT)
            code = errno;
    }
    closedir(dir);
    return code;
}

enum store_err store_dir_remove(const char *data_dir, const char *name)
{
    char path[STORE_PATH_BYTES_MAX];
    if (!path_put(path, data_dir, name))
        return STORE_E_IO;
    int code = files_remove(path);
    if (code == ENOENT)
        return STORE_OK;
    if (code == 0 && rmdir(path) != 0)
        code = errno;
    return code == 0 ? dir_sync(data_dir) : err_of_errno(code);
}

enum store_err store_dir_rename(const char *data_dir, const char *from, const char *to)
{
    char from_path[STORE_PATH_BYTES_MAX];
    char to_path[STORE_PATH_BYTES_MAX];
    if (!path_put(from_path, data_dir, from) || !path_put(to_path, data_dir, to))
        return STORE_E_IO;
    return rename(from_path, to_path) == 0 ? dir_sync(data_dir) : err_of_errno(errno);
}

/* ---- the switch ---- */

enum store_err store_switch_keep_old(const char *data_dir)
{
    enum store_err err = STORE_OK;
    if (dir_exists(data_dir, STORE_DIR_NEW)) {
        err = store_dir_remove(data_dir, STORE_DIR_OLD);
        if (err == STORE_OK && dir_exists(data_dir, STORE_DIR))
            err = store_dir_rename(data_dir, STORE_DIR, STORE_DIR_OLD);
        if (err == STORE_OK)
            err = store_dir_rename(data_dir, STORE_DIR_NEW, STORE_DIR);
    }
    return err;
}

enum store_err store_switch(const char *data_dir)
{
    enum store_err err = store_switch_keep_old(data_dir);
    return err == STORE_OK ? store_dir_remove(data_dir, STORE_DIR_OLD) : err;
}

/* The previous version may have received it. It is converted once it has become the store. */
static enum store_err unconverted_inspect(const char *data_dir, struct raft_pos *ret_pos)
{
    char path[STORE_PATH_BYTES_MAX];
    struct store_peek peek = {};
    struct arena arena;
    if (!path_put(path, data_dir, STORE_DIR_NEW "/" LAYOUT_STORE_FILE))
        return STORE_E_IO;
    arena_init(&arena, 4 * STORE_META_BYTES_MAX);
    enum store_err err = store_peek(path, &arena, &peek);
    arena_done(&arena);
    *ret_pos = peek.state.applied;
    return err;
}

/* Checks whether store.new has published anything, and at which position. A store that cannot be
 * opened is incomplete. */
static enum store_err new_store_inspect(const char *data_dir, const struct store_options *options,
                                        bool *ret_complete, struct raft_pos *ret_pos)
{
    char path[STORE_PATH_BYTES_MAX];
    struct error error;
    *ret_complete = false;
    if (!path_put(path, data_dir, STORE_DIR_NEW))
        return STORE_E_IO;
    struct store_options inspected = *options;
    inspected.path = path;
    struct store *store = NULL;
    struct store_state state;
    enum store_err err = store_open(&store, &inspected, &state, &error);
    store_close(store);
    if (err == STORE_E_OLDER)
        err = unconverted_inspect(data_dir, &state.applied);
    if (err == STORE_E_CORRUPT || err == STORE_E_FOREIGN)
        return STORE_OK;
    *ret_complete = err == STORE_OK && state.applied.index > 0;
    *ret_pos = state.applied;
    return err;
}

static enum store_err new_store_resolve(const char *data_dir, const struct store_options *store,
                                        const struct journal_options *journal,
                                        enum store_switch_outcome *ret_outcome)
{
    bool is_reset;
    struct raft_pos reset = { 0 };
    enum journal_err journal_err = journal_find_reset(journal, &is_reset, &reset);
    if (journal_err == JOURNAL_E_VERSION || journal_err == JOURNAL_E_OLDER ||
        journal_err == JOURNAL_E_FOREIGN)
        return STORE_OK; /* opening the journal will report the error */
    if (journal_err != JOURNAL_OK && journal_err != JOURNAL_E_CORRUPT)
        return journal_err == JOURNAL_E_NOMEM ? STORE_E_NOMEM : STORE_E_IO;
    bool is_complete = false;
    struct raft_pos pos = { 0 };
    if (is_reset) {
        enum store_err err = new_store_inspect(data_dir, store, &is_complete, &pos);
        if (err != STORE_OK)
            return err;
    }
    if (is_complete && pos.index == reset.index && pos.term == reset.term) {
        *ret_outcome = STORE_SWITCH_FINISHED;
        return store_switch(data_dir);
    }
    *ret_outcome = STORE_SWITCH_DISCARDED;
    return store_dir_remove(data_dir, STORE_DIR_NEW);
}

/* Syncs the data directory first, because a crashed process's renames may be only in a cache
 * (I6). */
enum store_err store_switch_recover(const char *data_dir, const struct store_options *store,
                                    const struct journal_options *journal,
                                    enum store_switch_outcome *ret_outcome)
{
    *ret_outcome = STORE_SWITCH_NONE;
    enum store_err err = dir_sync(data_dir);
    if (err == STORE_OK && dir_exists(data_dir, STORE_DIR_NEW))
        err = new_store_resolve(data_dir, store, journal, ret_outcome);
    /* If there is no store, the previous one is better than none. */
    bool is_missing = !dir_exists(data_dir, STORE_DIR);
    if (err == STORE_OK && is_missing && dir_exists(data_dir, STORE_DIR_OLD))
        return store_dir_rename(data_dir, STORE_DIR_OLD, STORE_DIR);
    return err == STORE_OK ? store_dir_remove(data_dir, STORE_DIR_OLD) : err;
}

/* Keeps only the first store that is set aside, which had the complete data. A later one holds only
 * what a repair has received from other nodes. */
enum store_err store_quarantine(const char *data_dir)
{
    enum store_err err = store_dir_remove(data_dir, STORE_DIR_NEW);
    if (err == STORE_OK) /* first, or recovery could take it for the missing store */
        err = store_dir_remove(data_dir, STORE_DIR_OLD);
    if (err == STORE_OK && dir_exists(data_dir, STORE_DIR))
        err = dir_exists(data_dir, STORE_DIR_QUARANTINE)
                  ? store_dir_remove(data_dir, STORE_DIR)
                  : store_dir_rename(data_dir, STORE_DIR, STORE_DIR_QUARANTINE);
    return err;
}

enum store_err store_quarantine_remove(const char *data_dir)
{
    return store_dir_remove(data_dir, STORE_DIR_QUARANTINE);
}

static enum store_err quarantine_find(const char *data_dir, bool *ret_is_complete)
{
    char path[STORE_PATH_BYTES_MAX];
    if (!path_put(path, data_dir, STORE_DIR_QUARANTINE "/" LAYOUT_STORE_FILE))
        return STORE_E_IO;
    *ret_is_complete = access(path, F_OK) == 0;
    return *ret_is_complete || errno == ENOENT ? STORE_OK : err_of_errno(errno);
}

enum store_err store_quarantine_undo(const char *data_dir, bool *ret_restored)
{
    *ret_restored = false;
    enum store_err err = quarantine_find(data_dir, ret_restored);
    if (err != STORE_OK || !*ret_restored)
        return err == STORE_OK ? store_quarantine_remove(data_dir) : err;
    static const char *const replaced[] = { STORE_DIR_NEW, STORE_DIR_OLD, STORE_DIR };
    for (size_t i = 0; i < 3 && err == STORE_OK; i++)
        err = store_dir_remove(data_dir, replaced[i]);
    return err == STORE_OK ? store_dir_rename(data_dir, STORE_DIR_QUARANTINE, STORE_DIR) : err;
}
