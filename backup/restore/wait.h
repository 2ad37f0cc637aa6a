/* wait.h: lets an offline tool wait synchronously for an operation on the event loop.
 *
 * Start an operation whose callback calls wait_end, then call wait_for. The callback may also run
 * before the call that starts the operation returns.
 *
 * Thread: the loop's, which must have no other work. */
#ifndef BACKUP_RESTORE_WAIT_H
#define BACKUP_RESTORE_WAIT_H

#include "base/assert.h"

#include <stdbool.h>

struct loop;

struct wait {
    struct loop *loop;
    bool is_over;
};

void wait_end(void *wait); /* takes a struct wait, as void * to match callback types */

/* Returns false if the event loop has failed. */
bool wait_for(const struct wait *wait) MUST_USE;

#endif
