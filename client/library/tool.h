/* tool.h: what holdfastctl needs beyond holdfast.h to use the library's locks. Not exported.
 * Ownership, threads and errors are as in holdfast.h. */
#ifndef CLIENT_LIBRARY_TOOL_H
#define CLIENT_LIBRARY_TOOL_H

#include "client/client.h"
#include "client/library/holdfast.h"

/* Takes over a client that was opened with these options, whose strings are borrowed until
 * holdfast_close. If out of memory, closes the client and returns NULL. */
struct holdfast *connection_adopt(struct client *client, const struct client_options *options);

int lease_fd(const struct holdfast_lease *l); /* readable once the lease is lost */

struct lock_wait {
    uint64_t deadline_ms;
    struct holdfast_lease *lease; /* taken over, also by a failure; NULL: grant one */
    int stop_fd; /* ends the wait when readable, as it must be once the lease is lost; -1: none */
};

enum holdfast_status lock_acquire_with(struct holdfast *h,
                                       const struct holdfast_lock_options *options,
                                       struct lock_wait wait, struct holdfast_lock **ret_lock);

/* Returns the revision at which the lock was found to be ours. */
int64_t lock_revision(const struct holdfast_lock *lock);

#endif
