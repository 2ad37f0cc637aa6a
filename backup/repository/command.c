#include "backup/repository/command.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"

enum { ARGUMENTS_MAX = 8, POLL_MS = 100 };

struct run {
    const struct command *command;
    char *stderr_line;
    pid_t pid;
    int status;
    int output_fd;
    int error_fd;
    bool has_ended;
    bool is_stopped;
    bool has_timed_out;
};

/* ---- start ---- */

/* Uses a new process group, so that the command's children can be killed with it, and resets the
 * signals that this process ignores or blocks. */
static int attributes_set(posix_spawnattr_t *attributes)
{
    sigset_t all, none;
    sigfillset(&all);
    sigemptyset(&none);
    const short flags = POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK;
    return posix_spawnattr_setflags(attributes, flags) != 0 ||
           posix_spawnattr_setpgroup(attributes, 0) != 0 ||
           posix_spawnattr_setsigdefault(attributes, &all) != 0 ||
           posix_spawnattr_setsigmask(attributes, &none) != 0;
}

static int spawn(struct run *run, int input_fd, int output_fd, int error_fd)
{
    const struct command *c = run->command;
    char script[4096];
    const char *shell[ARGUMENTS_MAX + 5] = { "/bin/sh", "-c", script, "sh" };
    for (size_t i = 0; c->text != NULL && c->arguments[i] != NULL; i++) {
        ASSERT(i < ARGUMENTS_MAX);
        shell[4 + i] = c->arguments[i];
    }
    if (c->text != NULL &&
        snprintf(script, sizeof script, "%s \"$@\"", c->text) >= (int)sizeof script)
        return E2BIG;
    /* posix_spawnp only reads them. */
    char *const *words = (char *const *)(uintptr_t)(c->text != NULL ? shell : c->arguments);
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    int err = posix_spawn_file_actions_adddup2(&actions, input_fd, STDIN_FILENO) != 0 ||
                      posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO) != 0 ||
                      posix_spawn_file_actions_adddup2(&actions, error_fd, STDERR_FILENO) != 0 ||
                      attributes_set(&attributes)
                  ? ENOMEM
                  : posix_spawnp(&run->pid, words[0], &actions, &attributes, words, environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return err;
}

static bool start(struct run *run)
{
    int output[2] = { -1, -1 }, error[2] = { -1, -1 };
    int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    int err =
        null_fd < 0 || pipe2(output, O_CLOEXEC) != 0 || pipe2(error, O_CLOEXEC) != 0 ? errno : 0;
    int input_fd = run->command->input_fd >= 0 ? run->command->input_fd : null_fd;
    if (err == 0)
        err = spawn(run, input_fd, output[1], error[1]);
    const int fds[] = { null_fd, output[1], error[1], err != 0 ? output[0] : -1,
                        err != 0 ? error[0] : -1 };
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    run->output_fd = output[0];
    run->error_fd = error[0];
    if (err != 0)
        snprintf(run->stderr_line, COMMAND_STDERR_BYTES, "cannot start the command: %s",
                 strerror(err));
    return err == 0;
}

/* ---- output ---- */

/* Keeps the last non-empty line. */
static void stderr_add(char stderr_line[COMMAND_STDERR_BYTES], struct slice bytes,
                       bool *line_has_ended)
{
    size_t at = strlen(stderr_line);
    for (size_t i = 0; i < bytes.size; i++) {
        char c = (char)bytes.data[i];
        if (c == '\n' || c == '\0') {
            *line_has_ended = true;
            continue;
        }
        if (*line_has_ended)
            at = 0;
        *line_has_ended = false;
        if (at + 1 < COMMAND_STDERR_BYTES)
            stderr_line[at++] = c;
        stderr_line[at] = '\0';
    }
}

/* Returns false at end of file or after an error. */
static bool pipe_read(int fd, uint8_t *to, size_t capacity, struct slice *ret_bytes)
{
    ssize_t got = read(fd, to, capacity);
    *ret_bytes = slice_of(to, got > 0 ? (size_t)got : 0);
    return got > 0 || (got < 0 && errno == EINTR);
}

/* Reads until the command has exited and its output is drained, or it must be killed. The pipes do
 * not indicate either: the command may close them and keep running, and a background process may
 * keep them open, as ssh does with a shared connection. */
static void output_read(struct run *run)
{
    uint8_t bytes[16 << 10];
    bool line_has_ended = false;
    struct pollfd fds[2] = { { .fd = run->output_fd, .events = POLLIN },
                             { .fd = run->error_fd, .events = POLLIN } };
    int ready = 1, waited_ms = 0;
    while (!run->is_stopped && (!run->has_ended || ready > 0)) {
        struct slice got;
        run->has_ended = run->has_ended || waitpid(run->pid, &run->status, WNOHANG) == run->pid;
        int poll_ms = fds[0].fd >= 0 || fds[1].fd >= 0 ? POLL_MS : 1;
        ready = poll(fds, 2, run->has_ended ? 0 : poll_ms);
        waited_ms = ready == 0 ? waited_ms + poll_ms : 0;
        run->has_timed_out = waited_ms >= COMMAND_MS_MAX;
        run->is_stopped = run->has_timed_out || atomic_load(run->command->is_cancelled);
        if (ready <= 0)
            continue;
        if (fds[0].revents != 0) {
            fds[0].fd = pipe_read(run->output_fd, bytes, sizeof bytes, &got) ? run->output_fd : -1;
            if (got.size > 0 && run->command->progress != NULL)
                ++*run->command->progress;
            if (got.size > 0 && run->command->output != NULL)
                run->is_stopped |= !run->command->output(run->command->owner, got);
        }
        if (fds[1].revents != 0) {
            fds[1].fd = pipe_read(run->error_fd, bytes, sizeof bytes, &got) ? run->error_fd : -1;
            stderr_add(run->stderr_line, got, &line_has_ended);
        }
    }
}

int command_run(const struct command *command, char ret_stderr_line[COMMAND_STDERR_BYTES])
{
    struct run run = { .command = command, .stderr_line = ret_stderr_line };
    ret_stderr_line[0] = '\0';
    if (!start(&run))
        return COMMAND_FAILED;
    output_read(&run);
    if (!run.has_ended)
        kill(-run.pid, SIGKILL);
    close(run.output_fd);
    close(run.error_fd);
    while (!run.has_ended && waitpid(run.pid, &run.status, 0) < 0 && errno == EINTR)
        continue;
    if (run.is_stopped)
        return run.has_timed_out ? COMMAND_TIMED_OUT : COMMAND_STOPPED;
    return WIFEXITED(run.status) ? WEXITSTATUS(run.status) : COMMAND_FAILED;
}

/* ---- programs that print credentials ---- */

/* Splits a line in place at white space, with the quotes and backslashes of a POSIX shell. */
static bool words_split(char *line, const char **ret_words, size_t words_max)
{
    size_t count = 0;
    char *to = line, quote = '\0';
    bool is_in_word = false;
    for (const char *at = line; *at != '\0'; at++) {
        if (quote == '\0' && (*at == ' ' || *at == '\t')) {
            if (is_in_word)
                *to++ = '\0';
            is_in_word = false;
            continue;
        }
        if (!is_in_word && count == words_max)
            return false;
        if (!is_in_word)
            ret_words[count++] = to;
        is_in_word = true;
        if (*at == '\\' && at[1] != '\0' &&
            (quote == '\0' || (quote == '"' && strchr("\"\\", at[1]))))
            *to++ = *++at;
        else if (*at == quote)
            quote = '\0';
        else if (quote == '\0' && (*at == '"' || *at == '\''))
            quote = *at;
        else
            *to++ = *at;
    }
    *to = '\0';
    ret_words[count] = NULL;
    return count > 0 && quote == '\0';
}

bool command_split(const char *text, char *storage, size_t storage_bytes, const char **ret_words,
                   size_t words_max, struct error *error)
{
    return ((size_t)snprintf(storage, storage_bytes, "%s", text) < storage_bytes &&
            words_split(storage, ret_words, words_max)) ||
           error_set(error, "the command is too long, or lacks a closing quote");
}

static bool output_add(void *owner, struct slice bytes)
{
    return buffer_add(owner, bytes);
}

int command_capture(const char *const *words, const atomic_bool *is_cancelled,
                    struct buffer *output, char ret_stderr_line[COMMAND_STDERR_BYTES])
{
    const struct command command = { .arguments = words,
                                     .input_fd = -1,
                                     .output = output_add,
                                     .owner = output,
                                     .is_cancelled = is_cancelled };
    return command_run(&command, ret_stderr_line);
}
