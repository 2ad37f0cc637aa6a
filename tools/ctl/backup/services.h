/* services.h: commands that back up and restore other services, so that all of them come back as of
 * one moment.
 *
 * A file names them, one a line, and which of them have to be done before:
 *     # comment
 *     NAME: COMMAND
 *     NAME after NAME,NAME: COMMAND
 * The shell runs each command with two more words: "mark" or "restore", and the name of the mark.
 *
 * Owner:    the caller, in place.
 * Bounds:   SERVICES_MAX, SERVICES_BYTES_MAX for the file.
 * Errors:   struct ctl_error. */
#ifndef TOOLS_CTL_BACKUP_SERVICES_H
#define TOOLS_CTL_BACKUP_SERVICES_H

#include "base/assert.h"
#include "tools/ctl/cli/run.h"

extern const struct flag backup_services_flag;

enum { SERVICES_MAX = 64, SERVICES_BYTES_MAX = 64 << 10 };

struct service {
    char *name;
    char *after; /* "": nothing has to be done before */
    char *command;
    bool is_done;
};

struct services {
    char text[SERVICES_BYTES_MAX];
    struct service items[SERVICES_MAX]; /* in the order in which they are run */
    size_t count;
};

/* path "": there are none. */
bool services_read(struct services *services, const char *path, struct ctl_error *ret_error)
    MUST_USE;

/* Runs one after the other, and stops at the first that fails. Prints what it does. */
bool services_run(const struct services *services, FILE *out, const char *verb,
                  const char *restore_point, struct ctl_error *ret_error) MUST_USE;

#endif
