/* command.h: runs an operator-supplied command, and reads its output.
 *
 * Thread:   any; blocks until the command exits.
 * Bounds:   COMMAND_MS_MAX without output. After that, or on cancellation, the command and its
 *           children are killed.
 * Errors:   the exit status, and the last line of standard error. */
#ifndef BACKUP_REPOSITORY_COMMAND_H
#define BACKUP_REPOSITORY_COMMAND_H

#include <stdatomic.h>

#include "base/buffer.h"
#include "base/error.h"

enum {
    COMMAND_MS_MAX = 10 * 60 * 1000,
    COMMAND_STDERR_BYTES = 256,
    COMMAND_FAILED = -1,    /* it could not be started, or was killed */
    COMMAND_STOPPED = -2,   /* by `output`, or by cancellation */
    COMMAND_TIMED_OUT = -3, /* no output for COMMAND_MS_MAX */
};

struct command {
    const char *text;             /* passed to the shell; NULL: `arguments` name a program */
    const char *const *arguments; /* appended to it; NULL-terminated */
    int input_fd;                 /* standard input, borrowed; -1: empty */
    /* Receives standard output; returning false stops the command. If NULL, output is discarded. */
    bool (*output)(void *owner, struct slice bytes);
    void *owner;
    const atomic_bool *is_cancelled;
    atomic_uint *progress; /* optional; incremented whenever there is standard output */
};

/* Returns the exit status, or one of the negative values above. ret_stderr_line is the last line of
 * standard error, or "". */
int command_run(const struct command *command, char ret_stderr_line[COMMAND_STDERR_BYTES]);

/* Splits a command line into at most words_max words and a NULL, with the quotes of a shell but
 * none of its expansions. The words point into `storage`. */
bool command_split(const char *text, char *storage, size_t storage_bytes, const char **ret_words,
                   size_t words_max, struct error *error) MUST_USE;

/* Like command_run, for a program without input whose output must fit in the buffer. */
int command_capture(const char *const *words, const atomic_bool *is_cancelled,
                    struct buffer *output, char ret_stderr_line[COMMAND_STDERR_BYTES]);

#endif
