/* command.h: runs a command of the operator's, and reads what it prints.
 *
 * Thread:   any; blocks until the command has ended.
 * Bounds:   COMMAND_MS_MAX without a word of it. After that, and when it is cancelled, the command
 * and its children are killed. Errors:   the exit status, and the last line that it printed to its
 * standard error. */
#ifndef SERVER_BACKUP_REPOSITORY_COMMAND_H
#define SERVER_BACKUP_REPOSITORY_COMMAND_H

#include <stdatomic.h>

#include "base/slice.h"

enum {
    COMMAND_MS_MAX = 10 * 60 * 1000,
    COMMAND_COMPLAINT_BYTES = 256,
    COMMAND_FAILED = -1,  /* it could not be started, or was killed */
    COMMAND_STOPPED = -2, /* by `output`, or cancelled */
    COMMAND_SILENT = -3,  /* for COMMAND_MS_MAX */
};

struct command {
    const char *text;             /* for the shell */
    const char *const *arguments; /* added to it; NULL ends them */
    int input_fd;                 /* its standard input, borrowed; -1: empty */
    /* Takes what it prints; false ends it. NULL: nobody reads it. */
    bool (*output)(void *owner, struct slice bytes);
    void *owner;
    const atomic_bool *is_cancelled;
};

/* Returns the exit status, or one of the negative numbers above. The complaint is one line, "" when
 * there was none. */
int command_run(const struct command *command, char ret_complaint[COMMAND_COMPLAINT_BYTES]);

#endif
