/* files.h: the small text files that `init` writes. Each is replaced atomically and durably, and
 * only if its contents change.
 *
 * Owner:    the caller.
 * Thread:   main; blocking.
 * Bounds:   FILES_TEXT_BYTES per file. A path that is too long is reported when it is used.
 * Errors:   false, with a message that names the file. */
#ifndef TOOLS_CTL_SETUP_FILES_H
#define TOOLS_CTL_SETUP_FILES_H

#include <limits.h>
#include <sys/types.h>

#include "base/buffer.h"
#include "base/error.h"

enum { FILES_TEXT_BYTES = 64 << 10 };

struct path {
    char text[PATH_MAX + 1];
};

struct path path_join(const char *dir, const char *name);

struct files {
    struct path dir;
    mode_t secret_mode;
    bool has_changed;
    struct error *error;
};

/* Creates the directory unless it exists. The modes ignore the umask, because they are meant for
 * another machine. */
bool files_open(struct files *f, mode_t mode) MUST_USE;

bool files_has(const struct files *f, const char *name);
bool files_write(struct files *f, const char *name, const char *text, mode_t mode) MUST_USE;
bool files_copy(struct files *f, const char *name, const char *from, mode_t mode) MUST_USE;

/* A top-level key of a YAML file. */
struct setting {
    const char *key;
    const char *value;   /* "": remove the key */
    const char *comment; /* precedes a key that is added; may be NULL */
    bool is_initial;     /* only for a new file, so that the operator may change it */
};

/* Creates the file, or changes these keys and leaves its other lines alone. */
bool files_configure(struct files *f, const char *name, const struct setting *settings,
                     size_t count) MUST_USE;

#endif
