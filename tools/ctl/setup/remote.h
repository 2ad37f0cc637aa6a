/* remote.h: a root shell on a machine, through the operator's own ssh and sudo.
 *
 * The shell reads a whole script before it runs any of it, and finishes it even if the connection
 * is lost. Files travel on its standard input, so no secret appears in a process list. The machine
 * is locked for as long as the shell lives, which needs no cleanup after an interruption.
 *
 * Owner:    the caller (embedded); zero it. Strings last as in str.h.
 * Thread:   main; blocking.
 * Bounds:   a script may print REMOTE_OUTPUT_BYTES_MAX, and take REMOTE_TIMEOUT_MS.
 * Errors:   false or NULL, with a message that names the host. ssh prints its own errors. */
#ifndef TOOLS_CTL_SETUP_REMOTE_H
#define TOOLS_CTL_SETUP_REMOTE_H

#include "tools/ctl/setup/files.h"
#include "tools/ctl/setup/plan.h"

enum {
    REMOTE_OUTPUT_BYTES_MAX = 8 * FILES_BYTES_MAX,
    REMOTE_TIMEOUT_MS = 180000, /* systemd gives a service 90 s to stop */
};

struct remote {
    const char *host;
    int pid; /* 0: closed */
    int fd;
    struct file *files; /* in /etc/holdfast, as of remote_fetch */
};

/* Returns false if ssh or sudo fails. */
bool remote_open(struct remote *r, const char *host) MUST_USE;
void remote_close(struct remote *r); /* accepts a closed one */

/* Returns the output, without surrounding white space. The first command that fails ends it. */
const char *remote_run(struct remote *r, const char *script, struct error *error);

/* Fails if another shell has the lock. */
bool remote_lock(struct remote *r, struct error *error) MUST_USE;

bool remote_fetch(struct remote *r, struct error *error) MUST_USE;
struct slice remote_file(const struct remote *r, const char *name); /* as files_get */

/* These act as the service's user, but outside its sandbox. The file to write need not exist. */
bool remote_read(struct remote *r, const char *path, struct slice *ret_contents,
                 struct error *error) MUST_USE;
bool remote_check_writable(struct remote *r, const char *path, struct error *error) MUST_USE;

/* Finds how long ago any of these files, separated by spaces, last changed. The resolution is one
 * second. Missing files are ignored. */
bool remote_files_age(struct remote *r, const char *names, uint64_t *ret_age_ms,
                      struct error *error) MUST_USE;

struct remote_data {
    bool exists; /* the node is more than blank */
    bool is_encrypted;
};
bool remote_data_read(struct remote *r, const char *dir, struct remote_data *ret_data,
                      struct error *error) MUST_USE;

/* Returns a text that changes as long as the node is converting its store, and is otherwise empty.
 */
const char *remote_conversion_read(struct remote *r, const char *dir, struct error *error);

/* *ret_has_failed, which may be NULL, says whether the last attempt to run has failed. */
bool remote_service_read(struct remote *r, enum plan_service *ret_service, bool *ret_has_failed,
                         struct error *error) MUST_USE;

/* Replaces the files in the list. With `restarts`, stops the service first and starts it
 * afterwards, without waiting for it, so that it never keeps running with outdated settings. */
bool remote_install(struct remote *r, const struct file *files, bool restarts, struct error *error)
    MUST_USE;

#endif
