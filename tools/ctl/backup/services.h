/* services.h: hooks that back up and restore other services, so that all of them can be recovered
 * to the same restore point.
 *
 * A file lists the services and their dependencies, one per line:
 *     # comment
 *     NAME: COMMAND
 *     NAME after NAME,NAME: COMMAND
 * The shell runs each command with two extra arguments: "mark" or "restore", and the name of the
 * restore point.
 *
 * Owner:    the caller (embedded).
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
    char *after; /* its dependencies; "": none */
    char *command;
    bool is_done;
};

struct services {
    char text[SERVICES_BYTES_MAX];
    struct service items[SERVICES_MAX]; /* in execution order */
    size_t count;
};

/* Parses the file. An empty path yields no services. */
bool services_read(struct services *services, const char *path, struct ctl_error *ret_error)
    MUST_USE;

/* Runs the commands in order, printing each step, and stops at the first failure. */
bool services_run(const struct services *services, FILE *out, const char *action,
                  const char *restore_point, struct ctl_error *ret_error) MUST_USE;

#endif
