/* progress.h: a progress bar for long operations. It is shown only when stderr is a terminal.
 *
 * Owner: the caller (embedded). Thread: one at a time. Drawn at most ten times a second. */
#ifndef TOOLS_CTL_CLI_PROGRESS_H
#define TOOLS_CTL_CLI_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

struct ctl_progress {
    bool is_shown; /* stderr is a terminal */
    const char *what;
    uint64_t start_ms;
    uint64_t start_bytes;
    uint64_t drawn_ms;
};

void ctl_progress_init(struct ctl_progress *progress);

/* Updates the bar. `what` must be a string constant; a different one starts a new line. */
void ctl_progress_show(struct ctl_progress *progress, const char *what, uint64_t bytes,
                       uint64_t total);

/* Ends the line. Call it before anything else is printed. */
void ctl_progress_end(struct ctl_progress *progress);

#endif
