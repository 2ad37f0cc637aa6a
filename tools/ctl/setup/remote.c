#include "tools/ctl/setup/remote.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/base64.h"
#include "base/buffer.h"
#include "base/clock.h"
#include "base/escape.h"
#include "storage/convert/convert.h"
#include "tools/ctl/setup/context.h"

#define LOCK_FILE "/run/holdfast-apply.lock"
#define END_MARK  "\n--- end of script: "

/* ---- the shell ---- */

static bool text_send(int fd, const char *text)
{
    for (struct slice rest = slice_of_text(text); rest.size > 0;) {
        struct pollfd ready = { .fd = fd, .events = POLLOUT };
        ssize_t sent = poll(&ready, 1, REMOTE_TIMEOUT_MS) == 1
                           ? send(fd, rest.data, rest.size, MSG_NOSIGNAL | MSG_DONTWAIT)
                           : -1;
        if (sent < 0)
            return false;
        rest = slice_of(rest.data + sent, rest.size - (size_t)sent);
    }
    return true;
}

/* Returns the last line, which has the exit status, or NULL. */
static char *output_receive(int fd, struct buffer *output)
{
    const size_t end_bytes = strlen(END_MARK "0\n");
    uint64_t end_ms = clock_now_ms() + REMOTE_TIMEOUT_MS;
    for (uint64_t now_ms; (now_ms = clock_now_ms()) < end_ms;) {
        uint8_t chunk[BUFSIZ];
        struct pollfd ready = { .fd = fd, .events = POLLIN };
        ssize_t size =
            poll(&ready, 1, (int)(end_ms - now_ms)) == 1 ? read(fd, chunk, sizeof chunk) : 0;
        if (size <= 0 || !buffer_add(output, slice_of(chunk, (size_t)size)))
            break;
        char *end =
            (char *)output->data + (output->size > end_bytes ? output->size - end_bytes : 0);
        if (output->size >= end_bytes && text_has_prefix(end, END_MARK))
            return end;
    }
    return NULL;
}

const char *remote_run(struct remote *r, const char *script, struct error *error)
{
    struct buffer output = buffer_growable(REMOTE_OUTPUT_BYTES_MAX);
    char *end = r->pid != 0 && text_send(r->fd, "(set -e\n") && text_send(r->fd, script) &&
                        text_send(r->fd, "\n) </dev/null 2>&1; echo \"" END_MARK "$(($? != 0))\"\n")
                    ? output_receive(r->fd, &output)
                    : NULL;
    bool ok = end && end[strlen(END_MARK)] == '0';
    char *text =
        str_of(slice_trim(slice_of(output.data, end ? (size_t)(end - (char *)output.data) : 0)));
    buffer_done(&output);
    if (ok)
        return text;
    if (!end)
        remote_close(r);
    error_set(error, "%s: %s", r->host,
              end ? TERMINAL_TEXT(text) : "the ssh connection was lost, or timed out");
    return NULL;
}

bool remote_open(struct remote *r, const char *host)
{
    /* Options on the command line would override the operator's own, so there are only those that
     * keep a dead machine from blocking its replacement. */
    const char *const words[] = { "ssh", "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=10",
                                  "--",  host, "sudo sh",           NULL };
    posix_spawn_file_actions_t actions;
    struct error ignored;
    int ends[2];
    *r = (struct remote){ .host = host };
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return false;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[1], STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
    fflush(stdout);
    int err =
        posix_spawnp(&r->pid, words[0], &actions, NULL, (char *const *)(uintptr_t)words, environ);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[1]);
    r->fd = ends[0];
    if (err != 0) {
        fprintf(stderr, "cannot run ssh: %s\n", strerror(err));
        close(r->fd);
        r->pid = 0;
        return false;
    }
    /* sudo's PATH may lack the tarball's directory. The first script takes the login's output. */
    IGNORE(text_send(r->fd, "PATH=$PATH:/usr/local/bin; export LC_ALL=C; umask 077\n"),
           "the script fails too");
    return remote_run(r, "true", &ignored) != NULL;
}

void remote_close(struct remote *r)
{
    if (r->pid == 0)
        return;
    close(r->fd);
    kill(r->pid, SIGTERM);
    while (waitpid(r->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    r->pid = 0;
}

/* An interrupted run may still be finishing a script. */
bool remote_lock(struct remote *r, struct error *error)
{
    IGNORE(text_send(r->fd, "exec 9>>" LOCK_FILE "\n"), "the script fails too");
    return remote_run(
               r,
               "flock -w 5 9 || { cat " LOCK_FILE "; false; }\n"
               "echo \"it is locked by another run of apply, since $(date -u +%FT%TZ), for "
               "${SUDO_USER:-root}. Wait for that run or, if it is gone, run there: sudo kill "
               "$$\" >" LOCK_FILE,
               error) != NULL;
}

/* ---- files ---- */

static struct slice contents_decode(const char *text)
{
    size_t size;
    uint8_t *bytes = str_alloc(strlen(text) + 1);
    return base64_decode(slice_of_text(text), BASE64_STANDARD, bytes, &size) ? slice_of(bytes, size)
                                                                             : (struct slice){ 0 };
}

static const char *base64_encode(struct slice bytes)
{
    const size_t size = BASE64_BYTES(bytes.size) + 1;
    struct buffer text = buffer_text(str_alloc(size), size);
    base64_add(&text, bytes, BASE64_STANDARD);
    return (const char *)text.data;
}

bool remote_fetch(struct remote *r, struct error *error)
{
    const char *lines = remote_run(
        r,
        str_format("command -v holdfastctl >/dev/null && cd " CONTEXT_NODE_DIR " ||\n"
                   "{ echo Holdfast is not installed there: see docs/install.md; false; }\n"
                   "for f in *; do\n"
                   "if [ -f \"$f\" ] && [ $(wc -c <\"$f\") -le %d ]; then\n"
                   "echo \"$f/$(base64 <\"$f\" | tr -d '\\n')\"; fi\n"
                   "done",
                   FILES_BYTES_MAX),
        error);
    r->files = NULL;
    for (const char *line; lines && (line = str_next(&lines, '\n')) != NULL;) {
        struct file *file = str_alloc(sizeof *file);
        file->name = str_next(&line, '/') ?: "";
        file->contents = contents_decode(line);
        file->next = r->files;
        r->files = file;
    }
    return lines != NULL;
}

struct slice remote_file(const struct remote *r, const char *name)
{
    for (const struct file *file = r->files; file; file = file->next)
        if (str_equal(file->name, name))
            return file->contents;
    return (struct slice){ 0 };
}

/* Runs a script in which $path is set. */
static const char *path_run(struct remote *r, const char *path, const char *script,
                            struct error *error)
{
    return remote_run(r,
                      str_format("cd /; path=$(echo %s | base64 -d)\n%s",
                                 base64_encode(slice_of_text(path)), script),
                      error);
}

bool remote_read(struct remote *r, const char *path, struct slice *ret_contents,
                 struct error *error)
{
    const char *text = path_run(
        r, path,
        str_format(
            "text=$(sudo -u holdfast head -c %d -- \"$path\" 2>/dev/null | base64 | tr -d '\\n')\n"
            "[ -n \"$text\" ] || { echo \"$path is missing or empty, or the user holdfast cannot "
            "read it\"; false; }\n"
            "echo \"$text\"",
            FILES_BYTES_MAX),
        error);
    *ret_contents = text ? contents_decode(text) : (struct slice){};
    return text != nullptr;
}

bool remote_check_writable(struct remote *r, const char *path, struct error *error)
{
    return path_run(
               r, path,
               "[ ! -d \"$path\" ] || { echo \"$path is a directory\"; false; }\n"
               "[ -e \"$path\" ] || path=$(dirname \"$path\")\n"
               "sudo -u holdfast test -w \"$path\" 2>/dev/null ||\n"
               "{ echo \"$path is missing, or the user holdfast cannot write to it\"; false; }",
               error) != nullptr;
}

/* A copy may preserve the modification time, but not the status change time. */
bool remote_files_age(struct remote *r, const char *names, uint64_t *ret_age_ms,
                      struct error *error)
{
    const char *age_s =
        remote_run(r,
                   str_format("cd " CONTEXT_NODE_DIR "\n"
                              "newest=$(stat -L -c %%Z %s 2>/dev/null | sort -n | tail -n 1)\n"
                              "echo $(($(date +%%s) - ${newest:-0}))",
                              names),
                   error);
    *ret_age_ms = age_s && age_s[0] != '-' ? 1000 * strtoull(age_s, NULL, 10) : 0;
    return age_s != NULL;
}

bool remote_install(struct remote *r, const struct file *files, bool restarts, struct error *error)
{
    const char *writes = "";
    const char *renames = "";
    for (const struct file *f = files; f; f = f->next) {
        writes = str_format("%sbase64 -d >.new-%s <<'END.'\n%s\nEND.\n"
                            "chown root:holdfast .new-%s; chmod %o .new-%s; sync .new-%s\n",
                            writes, f->name, base64_encode(f->contents), f->name, (unsigned)f->mode,
                            f->name, f->name);
        renames = str_format("%smv -f .new-%s %s\n", renames, f->name, f->name);
    }
    return remote_run(r,
                      str_format("cd " CONTEXT_NODE_DIR "\n%s%s%ssync .\n%s", writes,
                                 restarts ? "systemctl stop holdfast\n" : "", renames,
                                 restarts ? "systemctl reset-failed holdfast || true\n"
                                            "systemctl enable --now --no-block holdfast"
                                          : ""),
                      error) != NULL;
}

/* ---- the node ---- */

/* A directory whose record cannot be read may be damaged or etcd's, and is not taken for empty. */
bool remote_data_read(struct remote *r, const char *dir, struct remote_data *ret_data,
                      struct error *error)
{
    const char *shown = path_run(r, dir,
                                 "holdfastctl data-dir show \"$path\" 2>/dev/null ||\n"
                                 "[ -e \"$path/member/snap/db\" ] || echo 'State:   empty'",
                                 error);
    char state[16] = "";
    if (shown == NULL)
        return false;
    ret_data->exists = sscanf(shown, "State: %15s", state) != 1 ||
                       !str_list_has("empty,forming,admitted,joining", state);
    ret_data->is_encrypted = strstr(shown, "It is encrypted.") != NULL;
    return true;
}

const char *remote_conversion_read(struct remote *r, const char *dir, struct error *error)
{
    return path_run(r, dir,
                    "stat -c '%s %y' \"$path/" LAYOUT_MEMBER_DIR "/" LAYOUT_STORE_DIR
                    "/" STORE_CONVERT_FILE "\" 2>/dev/null || true",
                    error);
}

bool remote_service_read(struct remote *r, enum plan_service *ret_service, bool *ret_has_failed,
                         struct error *error)
{
    const char *line = remote_run(r, "systemctl show -p SubState holdfast", error);
    if (line == NULL)
        return false;
    const char *state = strrchr(line, '=') ? strrchr(line, '=') + 1 : line;
    *ret_service = str_equal(state, "running") ? PLAN_RUNNING
                   : str_equal(state, "start") ? PLAN_STARTING
                                               : PLAN_STOPPED;
    if (ret_has_failed)
        *ret_has_failed = str_list_has("failed,auto-restart", state);
    return true;
}
