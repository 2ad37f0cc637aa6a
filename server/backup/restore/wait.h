/* wait.h: lets an offline tool do one thing after the other over the event loop.
 *
 * Begin an operation whose callback calls wait_end, then call wait_for. The callback may also run
 * within the call that begins the operation.
 * Thread: the loop's, which must have no other work. */
#ifndef SERVER_BACKUP_RESTORE_WAIT_H
#define SERVER_BACKUP_RESTORE_WAIT_H

#include "base/assert.h"

#include <stdbool.h>

struct loop;

struct wait {
    struct loop *loop;
    bool is_over;
};

void wait_end(void *wait); /* struct wait: the form of many callbacks */

/* False: the event loop has failed. */
bool wait_for(const struct wait *wait) MUST_USE;

#endif
