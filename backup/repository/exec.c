/* exec:COMMAND: a repository that is accessed through an operator-supplied command. The shell runs:
 *
 *   COMMAND create NAME            stores standard input, unless the object exists
 *   COMMAND replace NAME           stores standard input unconditionally
 *   COMMAND get NAME OFFSET SIZE   prints the object's size, a newline, and the requested range
 *   COMMAND list PREFIX AFTER      prints "SIZE NAME" lines in byte order; it may print more
 *                                  than was requested
 *   COMMAND remove NAME            succeeds even if the object does not exist
 *
 * The exit status is the result (enum status). Except for a probe, standard input is a complete
 * file rather than a pipe, so a command can never mistake truncated input for the whole object. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/repository/command.h"
#include "backup/repository/kind.h"
#include "base/buffer.h"
#include "base/clock.h"

enum status {
    STATUS_DONE = 0,
    STATUS_ABSENT = 40,
    STATUS_EXISTS = 41,
    STATUS_DENIED = 42,
    STATUS_FULL = 43,
    STATUS_UNAVAILABLE = 44, /* may be retried */
};

struct exec_repository {
    struct repository base;
    char command[2048];
};

struct exec_put {
    struct repository_put base;
    int fd; /* an anonymous temporary file that buffers the object */
};

/* ---- open and close ---- */

static enum repository_err exec_open(struct repository **ret_repository, const char *command,
                                     struct error *error)
{
    struct exec_repository *r = calloc(1, sizeof *r);
    int size = r != NULL ? snprintf(r->command, sizeof r->command, "%s", command) : 0;
    if (size > 0 && size < (int)sizeof r->command) {
        *ret_repository = &r->base;
        return REPOSITORY_OK;
    }
    error_set(error, "%s",
              r == NULL   ? "out of memory"
              : size == 0 ? "exec: must be followed by a command"
                          : "the command after exec: is too long; move it to a script");
    free(r);
    return size == 0 && r == NULL ? REPOSITORY_E_NOMEM : REPOSITORY_E_URL;
}

static void exec_close(struct repository *repository)
{
    free(repository);
}

/* ---- running the command ---- */

static enum repository_err status_report(struct exec_repository *r, int status, const char *verb,
                                         const char *name, const char *stderr_line)
{
    static const struct {
        int status;
        enum repository_err err;
    } known[] = { { STATUS_ABSENT, REPOSITORY_E_ABSENT },
                  { STATUS_EXISTS, REPOSITORY_E_EXISTS },
                  { STATUS_DENIED, REPOSITORY_E_DENIED },
                  { STATUS_FULL, REPOSITORY_E_FULL },
                  { STATUS_UNAVAILABLE, REPOSITORY_E_UNAVAILABLE },
                  { COMMAND_TIMED_OUT, REPOSITORY_E_UNAVAILABLE } };
    enum repository_err err = REPOSITORY_E_IO;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (known[i].status == status)
            err = known[i].err;
    if (atomic_load(&r->base.is_cancelled))
        err = REPOSITORY_E_CANCELLED;
    if (status == COMMAND_TIMED_OUT)
        stderr_line = "the command produced no output for ten minutes";
    if (status == COMMAND_STOPPED)
        stderr_line = "the command printed more than was requested";
    return repository_fail(&r->base, err, "cannot %s %s: %s", verb,
                           name[0] != '\0' ? name : "the repository",
                           stderr_line[0] != '\0' ? stderr_line : repository_strerror(err));
}

static enum repository_err run(struct exec_repository *r, const char *const *arguments,
                               int input_fd, bool (*output)(void *owner, struct slice bytes),
                               void *owner)
{
    char stderr_line[COMMAND_STDERR_BYTES];
    const struct command command = { .text = r->command,
                                     .arguments = arguments,
                                     .input_fd = input_fd,
                                     .output = output,
                                     .owner = owner,
                                     .is_cancelled = &r->base.is_cancelled,
                                     .progress = &r->base.progress };
    int status = command_run(&command, stderr_line);
    return status == STATUS_DONE
               ? REPOSITORY_OK
               : status_report(r, status, arguments[0], arguments[1], stderr_line);
}

/* ---- put ---- */

static enum repository_err exec_put_begin(struct repository *repository, const char *name,
                                          enum repository_mode mode,
                                          struct repository_put **ret_put)
{
    (void)mode;
    const char *dir = getenv("TMPDIR");
    struct exec_put *put = calloc(1, sizeof *put);
    if (put == NULL)
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for %s", name);
    dir = dir != NULL ? dir : "/tmp";
    put->fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (put->fd < 0) {
        free(put);
        return repository_fail(repository, REPOSITORY_E_IO,
                               "cannot create a temporary file in %s: %s", dir, strerror(errno));
    }
    *ret_put = &put->base;
    return REPOSITORY_OK;
}

static enum repository_err exec_put_write(struct repository_put *base, struct slice bytes)
{
    struct exec_put *put = (struct exec_put *)base;
    while (bytes.size > 0) {
        ssize_t written = write(put->fd, bytes.data, bytes.size);
        if (written < 0 && errno != EINTR)
            return repository_fail(
                base->repository, errno == ENOSPC ? REPOSITORY_E_FULL : REPOSITORY_E_IO,
                "cannot write the temporary file for %s: %s", base->name, strerror(errno));
        size_t size = written > 0 ? (size_t)written : 0;
        bytes = slice_of(bytes.data + size, bytes.size - size);
    }
    return REPOSITORY_OK;
}

static enum repository_err exec_put_commit(struct repository_put *base)
{
    struct exec_put *put = (struct exec_put *)base;
    const char *verb = base->mode == REPOSITORY_IF_ABSENT ? "create" : "replace";
    const char *const arguments[] = { verb, base->name, NULL };
    if (lseek(put->fd, 0, SEEK_SET) != 0)
        return repository_fail(base->repository, REPOSITORY_E_IO,
                               "cannot read the temporary file for %s: %s", base->name,
                               strerror(errno));
    return run((struct exec_repository *)base->repository, arguments, put->fd, NULL, NULL);
}

static void exec_put_free(struct repository_put *base)
{
    struct exec_put *put = (struct exec_put *)base;
    close(put->fd);
    free(put);
}

/* ---- overlapping puts ---- */

/* Signals its start with a newline, and lets the command wait a second for the end of its input. */
#define HELD_SCRIPT "held() { %s \"$@\"\n}; echo; { printf first; sleep 1; } | held"

enum { HEAD_START_MS = 200 };

struct rival {
    struct repository *repository;
    const char *name;
    bool has_run;
    enum repository_err err;
};

/* The first command runs on meanwhile, so it releases any lock that the second one waits for. */
static bool on_held(void *owner, struct slice bytes)
{
    (void)bytes;
    struct rival *rival = owner;
    if (rival->has_run)
        return true;
    rival->has_run = true;
    clock_sleep_ms(HEAD_START_MS);
    rival->err = repository_put(rival->repository, rival->name, REPOSITORY_IF_ABSENT,
                                slice_of_text("second"));
    return true;
}

static void exec_put_overlapping(struct repository *repository, const char *name,
                                 enum repository_err ret_errs[2])
{
    struct exec_repository *r = (struct exec_repository *)repository;
    struct rival rival = { .repository = repository, .name = name };
    char script[sizeof r->command + sizeof HELD_SCRIPT], stderr_line[COMMAND_STDERR_BYTES];
    snprintf(script, sizeof script, HELD_SCRIPT, r->command);
    const struct command command = { .text = script,
                                     .arguments = (const char *const[]){ "create", name, NULL },
                                     .input_fd = -1,
                                     .output = on_held,
                                     .owner = &rival,
                                     .is_cancelled = &repository->is_cancelled };
    int status = command_run(&command, stderr_line);
    const struct error why = repository->error;
    ret_errs[0] = status == STATUS_DONE ? REPOSITORY_OK
                                        : status_report(r, status, "create", name, stderr_line);
    ret_errs[1] = rival.has_run ? rival.err : REPOSITORY_E_IO;
    if (ret_errs[0] == REPOSITORY_E_EXISTS && rival.err != REPOSITORY_OK)
        repository->error = why;
}

/* Both inputs end when `sleep` closes the pipe. Prints the two exit statuses. */
#define TOGETHER_SCRIPT                                                                        \
    "held() { %s \"$@\"\n}; "                                                                  \
    "put() { text=$1; shift; { printf $text; cat <&3; } | held \"$@\" >/dev/null; }; "         \
    "both() { exec 3<&0; put first \"$@\" & put second \"$@\"; s=$?; wait $!; echo $? $s; }; " \
    "sleep 0.1 | both"

static bool on_statuses(void *text, struct slice bytes)
{
    return buffer_add(text, bytes);
}

static void exec_put_together(struct repository *repository, const char *name,
                              enum repository_err ret_errs[2])
{
    struct exec_repository *r = (struct exec_repository *)repository;
    char script[sizeof r->command + sizeof TOGETHER_SCRIPT], stderr_line[COMMAND_STDERR_BYTES];
    char statuses[16], *at = statuses;
    struct buffer text = buffer_text(statuses, sizeof statuses);
    snprintf(script, sizeof script, TOGETHER_SCRIPT, r->command);
    const struct command command = { .text = script,
                                     .arguments = (const char *const[]){ "create", name, nullptr },
                                     .input_fd = -1,
                                     .output = on_statuses,
                                     .owner = &text,
                                     .is_cancelled = &repository->is_cancelled };
    int status = command_run(&command, stderr_line);
    for (size_t i = 0; i < 2; i++) {
        int own = status == STATUS_DONE ? (int)strtol(at, &at, 10) : status;
        bool hides_failure = i == 1 && own == STATUS_EXISTS && ret_errs[0] != REPOSITORY_OK;
        ret_errs[i] = own == STATUS_DONE ? REPOSITORY_OK
                      : hides_failure    ? REPOSITORY_E_EXISTS
                                         : status_report(r, own, "create", name, stderr_line);
    }
}

/* ---- get ---- */

struct part {
    struct buffer first_line; /* the size of the whole object */
    bool has_size;
    struct buffer content;
};

static bool on_part(void *owner, struct slice bytes)
{
    struct part *part = owner;
    for (; !part->has_size && bytes.size > 0; bytes = slice_of(bytes.data + 1, bytes.size - 1)) {
        part->has_size = bytes.data[0] == '\n';
        if (!part->has_size && !buffer_add_byte(&part->first_line, bytes.data[0]))
            return false;
    }
    return buffer_add(&part->content, bytes);
}

static enum repository_err exec_get(struct repository *repository, const char *name,
                                    uint64_t offset, uint8_t *to, size_t size,
                                    struct repository_got *ret_got)
{
    char offset_text[24], size_text[24], total_text[32], *end;
    struct part part = { .first_line = buffer_text(total_text, sizeof total_text),
                         .content = buffer_fixed(to, size) };
    const char *const arguments[] = { "get", name, offset_text, size_text, NULL };
    snprintf(offset_text, sizeof offset_text, "%" PRIu64, offset);
    snprintf(size_text, sizeof size_text, "%zu", size);
    enum repository_err err =
        run((struct exec_repository *)repository, arguments, -1, on_part, &part);
    if (err != REPOSITORY_OK)
        return err;
    uint64_t total = strtoull(total_text, &end, 10);
    if (!part.has_size || end == total_text || *end != '\0')
        return repository_fail(repository, REPOSITORY_E_IO,
                               "the command did not print the size and the requested range of %s",
                               name);
    *ret_got = (struct repository_got){ .size = part.content.size, .total = total };
    return REPOSITORY_OK;
}

/* ---- list ---- */

enum { SKIPPED_BYTES_MAX = 1 << 28 }; /* stops a command that prints junk forever */

struct listing {
    repository_visit_fn *visit;
    void *owner;
    char line[REPOSITORY_NAME_BYTES_MAX + 32];
    struct buffer text;   /* in line */
    bool is_too_long;     /* the current line */
    size_t skipped_bytes; /* which the limit of repository_list does not cover */
    bool is_malformed;
    bool is_stopped;
};

/* Anyone who can write to the repository can create a name that is too long for an object, so such
 * a line is skipped. A malformed one may be an error message that stands for missing names. */
static bool line_visit(struct listing *l)
{
    char *name;
    uint64_t bytes = strtoull(l->line, &name, 10);
    l->is_malformed = name == l->line || *name++ != ' ';
    if (l->is_malformed)
        return false;
    if (!l->is_too_long) {
        l->is_stopped = !l->visit(l->owner, &(struct repository_entry){ name, .bytes = bytes });
        l->skipped_bytes -= l->text.size + 1;
    }
    buffer_truncate(&l->text, 0);
    l->is_too_long = false;
    return !l->is_stopped;
}

static bool on_list(void *owner, struct slice bytes)
{
    struct listing *l = owner;
    for (size_t i = 0; i < bytes.size; i++) {
        if (++l->skipped_bytes > SKIPPED_BYTES_MAX)
            return false;
        if (bytes.data[i] != '\n')
            l->is_too_long = l->is_too_long || !buffer_add_byte(&l->text, bytes.data[i]);
        else if (!line_visit(l))
            return false;
    }
    return true;
}

static enum repository_err exec_list(struct repository *repository, const char *prefix,
                                     const char *after, repository_visit_fn *visit, void *owner)
{
    struct listing listing = { .visit = visit, .owner = owner };
    listing.text = buffer_text(listing.line, sizeof listing.line);
    const char *const arguments[] = { "list", prefix, after, NULL };
    enum repository_err err =
        run((struct exec_repository *)repository, arguments, -1, on_list, &listing);
    if (listing.is_stopped)
        return REPOSITORY_OK;
    if (listing.is_malformed || (err == REPOSITORY_OK && listing.text.size > 0))
        return repository_fail(repository, REPOSITORY_E_IO,
                               "cannot list %s: the command does not print lines like \"123 NAME\"",
                               prefix);
    return err;
}

/* ---- remove ---- */

static enum repository_err exec_remove(struct repository *repository, const char *name)
{
    const char *const arguments[] = { "remove", name, NULL };
    enum repository_err err = run((struct exec_repository *)repository, arguments, -1, NULL, NULL);
    return err == REPOSITORY_E_ABSENT ? REPOSITORY_OK : err;
}

const struct repository_kind repository_exec_kind = {
    .scheme = "exec:",
    .syntax = "exec:COMMAND",
    .open = exec_open,
    .close = exec_close,
    .pause = repository_sleep,
    .put_begin = exec_put_begin,
    .put_write = exec_put_write,
    .put_commit = exec_put_commit,
    .put_free = exec_put_free,
    .put_overlapping = exec_put_overlapping,
    .put_together = exec_put_together,
    .get = exec_get,
    .list = exec_list,
    .remove = exec_remove,
};
