/* liveness.h: what the repository shows about the primary, for an operator who is about to fail
 * over.
 *
 * A primary that cannot be reached may be healthy. While `standby promote` asks, the standby
 * therefore reads the current timeline record and its heartbeat twice a second, whatever the state
 * of its own log. Silence (silence.h) is necessary for a promotion without --force, but proves
 * nothing, since the primary may be cut off from the repository too. Only a fence or a lease does.
 * Just before it sends its record, the promotion checks that these findings still hold (succeed.c).
 *
 * Owner:    the standby (embedded, initially zero).
 * Thread:   the loop's. The reads take turns with those of the log, in the standby's job.
 * Errors:   a failed read is reported, and repeated. */
#ifndef SERVER_STANDBY_LIVENESS_H
#define SERVER_STANDBY_LIVENESS_H

#include "backup/format/timelines.h"

struct standby;

/* The primary has written nothing for as long as both numbers stay the same. */
struct liveness_mark {
    uint32_t record; /* 0: none */
    uint64_t heartbeat;
};

struct liveness {
    uint64_t until_ms; /* reads end unless the command asks again */
    uint64_t due_ms;
    struct error error; /* of the last read */
    /* As of the last successful read. */
    uint64_t read_ms;            /* when it began; 0: there is none */
    struct liveness_mark silent; /* none, unless the primary was silent */
    bool has_lease;
    bool is_fenced;
    struct timeline_head head; /* owned by the repository job while it runs */
};

/* Starts a read if one is due, and returns whether it did. The standby's job must be idle. */
bool liveness_turn(struct standby *s, uint64_t now_ms);

#endif
