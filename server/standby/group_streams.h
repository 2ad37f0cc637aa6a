/* group_streams.h: asks the rest of the standby's group whether a member still streams to them.
 *
 * A primary that is cut off from the operator, the repository and this standby may still reach
 * another. `standby promote` counts that as a sign of life (I16), even if it was given only this
 * standby's endpoint.
 *
 * Owner:    the standby (embedded). Set `config`, and zero the rest.
 * Lifetime: it may be freed once is_running is false.
 * Thread:   the loop's; requests are sent in a job, which does not wait for the repository.
 * Bounds:   one request to each standby per poll.
 * Errors:   a standby that does not respond shows no sign of life. */
#ifndef SERVER_STANDBY_GROUP_STREAMS_H
#define SERVER_STANDBY_GROUP_STREAMS_H

#include "server/standby/role.h"

struct group_streams {
    const struct role_config *config;
    /* Set this to request a poll. One that is already running is too old to satisfy it. */
    bool is_due;
    bool is_running;
    const char *streaming; /* a standby's name, as of the last poll; nullptr: none streams */
    /* Owned by the job while it runs. */
    struct io_job job;
    struct peer_history history;
    const char *found;
};

/* Starts the poll that is due, if any. */
void group_streams_turn_end(struct group_streams *g);

#endif
