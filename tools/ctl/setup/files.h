/* files.h: the small files in a directory and its subdirectories. Changes stay in memory until they
 * are committed, so that a plan that is refused or declined changes nothing.
 *
 * Owner:    the caller (embedded); zero it, and set `dir`. Contents last as in str.h.
 * Thread:   main; blocking.
 * Bounds:   FILES_BYTES_MAX per file.
 * Errors:   a file that cannot be read counts as absent, but is named in `problem`, and nothing can
 *           be committed afterwards. */
#ifndef TOOLS_CTL_SETUP_FILES_H
#define TOOLS_CTL_SETUP_FILES_H

#include <sys/types.h>

#include "base/error.h"
#include "tools/ctl/setup/str.h"

enum { FILES_BYTES_MAX = 4 << 20 }; /* a ledger grows by about 100 bytes per event */

struct file {
    const char *name;
    struct slice contents; /* followed by a NUL; `data` is NULL: absent */
    mode_t mode;
    bool is_changed;
    struct file *next;
};

struct files {
    const char *dir;
    struct file *first; /* in order of their last change */
    struct error problem;
};

const char *files_path(const struct files *f, const char *name);

struct slice files_get(struct files *f, const char *name);

static inline const char *files_text(struct files *f, const char *name) /* NULL: absent */
{
    return (const char *)files_get(f, name).data;
}

/* Returns the comma-separated names in a subdirectory in order, except for hidden ones. */
const char *files_list(struct files *f, const char *dir);

/* Copies the contents, or removes the file if their `data` is NULL. */
void files_put(struct files *f, const char *name, struct slice contents, mode_t mode);

/* Returns a descriptor of a private file that exists only in memory, and its path for this process,
 * or -1. For code that takes only paths. */
int files_in_memory(struct slice contents, const char **ret_path, struct error *error) MUST_USE;

bool files_are_changed(const struct files *f);

/* Replaces each file atomically and durably, in the order of the changes. Modes ignore the umask,
 * because they are meant for another machine; the top directory is private. */
bool files_commit(struct files *f, struct error *error) MUST_USE;

#endif
