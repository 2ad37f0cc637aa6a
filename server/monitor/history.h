/* history.h: what this member did in the last hour, so that an operator who opens the console sees
 * what led to the present.
 *
 * Lost at a restart; Prometheus is for more. Times are Unix times, for people.
 *
 * Owner:    the pages. Thread: the loop's.
 * Bounds:   HISTORY_SAMPLES samples and HISTORY_REIGNS changes of the leader; the oldest give way.
 */
#ifndef SERVER_MONITOR_HISTORY_H
#define SERVER_MONITOR_HISTORY_H

#include "operations.pb-c.h"
#include "server/services/services.h"

enum {
    HISTORY_STEP_MS = 10 * 1000,
    HISTORY_SAMPLES = 360,
    HISTORY_REIGNS = 64,
};

struct history;
struct loop_counters;

/* `loop` is borrowed, and may be NULL. Returns NULL if there is no memory. */
struct history *history_new(const struct loop_counters *loop);
void history_free(struct history *h);

/* Notes a new leader at once, and all else once in HISTORY_STEP_MS. */
void history_turn_end(struct history *h, const struct services *s, const struct grpc_server *grpc);

/* Fills in reigns, and samples newer than after_ms; both live in the arena. False: it is full. */
bool history_fill(const struct history *h, uint64_t after_ms, struct arena *a,
                  Holdfastpb__MemberStatsResponse *response);

#endif
