/* history.h: this member's statistics for the last hour, so that the console can show what led up
 * to the current state.
 *
 * The history is lost on restart; use Prometheus for longer retention. Timestamps are Unix times,
 * for display only.
 *
 * Owner:    the monitoring endpoints (endpoints.h).
 * Thread:   the event loop.
 * Bounds:   ring buffers of HISTORY_SAMPLES samples and HISTORY_LEADER_CHANGES leader changes. */
#ifndef SERVER_MONITOR_HISTORY_H
#define SERVER_MONITOR_HISTORY_H

#include "operations.pb-c.h"
#include "server/services/services.h"

enum {
    HISTORY_STEP_MS = 10 * 1000,
    HISTORY_SAMPLES = 360,
    HISTORY_LEADER_CHANGES = 64,
};

struct history;
struct loop_counters;

/* `loop` is borrowed and may be NULL. Returns NULL if out of memory. */
struct history *history_new(const struct loop_counters *loop);
void history_free(struct history *h);

/* Records a leader change immediately, and a sample every HISTORY_STEP_MS. */
void history_turn_end(struct history *h, const struct services *s, const struct grpc_server *grpc);

/* Fills in the leader changes, and the samples newer than after_ms. Both arrays are allocated in
 * the arena; returns false if it is full. */
bool history_fill(const struct history *h, uint64_t after_ms, struct arena *a,
                  Holdfastpb__MemberStatsResponse *response);

#endif
