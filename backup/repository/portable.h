/* portable.h: makes a repository's URL independent of the shell in which it was given.
 *
 * A bucket's URL may leave options to the environment, to files in the home directory, and to the
 * server. A service on another machine has neither of the first two, so it needs them in the URL.
 *
 * Thread:   any, provided that the environment is not modified; blocking.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_REPOSITORY_PORTABLE_H
#define BACKUP_REPOSITORY_PORTABLE_H

#include "backup/repository/token.h"
#include "base/slice.h"

/* The options whose values are paths. */
enum portable_file { PORTABLE_CREDENTIALS, PORTABLE_CA, PORTABLE_FILE_COUNT };
extern const char *const portable_file_options[PORTABLE_FILE_COUNT];

/* Whether the URL is that of a bucket. No other kind has options. */
bool portable_is_bucket(const char *url);

/* Returns the part of any URL that names the file; `data` is NULL: none. */
struct slice portable_path(const char *url, enum portable_file file);

struct portable {
    char url[1024];           /* the given one, with the options that were used. Paths are local */
    struct token credentials; /* if the URL names a file: as much of it as was used. Secret */
    char source[256];         /* what else the credentials came from; "": nothing, or the machine */
    struct error warning; /* what other machines need besides the URL and its files; may be "" */
};

/* Sends one listing request to a bucket, to learn the options. */
bool portable_make(struct portable *ret_portable, const char *url, struct error *error) MUST_USE;

#endif
