/* audit.h: the audit log, which records each request's user, source, method and result.
 *
 * Lines accumulate in memory during a turn. At the end of the turn a job numbers and hashes them
 * (chain.h) and writes them (file.h). The event loop never waits for the job.
 *
 * Lines queue in memory if they cannot be written or arrive too fast. A mutating call reserves
 * queue space for its record on admission, and is refused if there is none. While the log is
 * unwritable, such calls are refused if refuses_writes is set, and otherwise admitted without a
 * reservation. Unreserved lines are dropped when the queue is full; once there is space again, a
 * line reports how many were lost.
 *
 * Records that exceed the rate limit of their class (enum audit_limit) are suppressed, and their
 * count is logged within AUDIT_SUPPRESSED_MS. Unauthorized callers can therefore neither fill the
 * queue nor quickly rotate older records away.
 *
 * Owner:    the daemon.
 * Lifetime: from audit_open until its component is freed.
 * Thread:   the event loop; only audit_open blocks.
 * Bounds:   AUDIT_WAITING_BYTES, plus AUDIT_RESERVE_BYTES for the records of mutating calls. */
#ifndef SERVER_AUDIT_AUDIT_H
#define SERVER_AUDIT_AUDIT_H

#include "base/component.h"
#include "base/error.h"
#include "server/audit/file.h"
#include "server/audit/line.h"

enum {
    AUDIT_WAITING_BYTES = 4 << 20,
    AUDIT_RESERVE_BYTES = 32 << 20,
    AUDIT_RETRY_MS = 1000,
    /* Per class: a burst of thousands of refusals, then about 300 per second. The bursts of all
     * classes together stay below AUDIT_WAITING_BYTES. */
    AUDIT_BURST_BYTES = 1 << 20,
    AUDIT_RATE_BYTES_PER_MS = 64,
    AUDIT_SUPPRESSED_MS = 1000,
};

struct audit_options {
    struct audit_file_options file;
    uint64_t member_id;
    bool refuses_writes;
};

struct audit_counters {
    uint64_t lines; /* written */
    uint64_t lost;
    uint64_t suppressed; /* lines, by the rate limits */
    uint64_t refused;    /* calls, by audit_admits */
    uint64_t is_failing;
};

struct audit;

/* Returns false on failure, with a message for the operator in `error`. */
bool audit_open(struct audit **ret_audit, const struct audit_options *options, struct error *error)
    MUST_USE;

/* Returns false if the record was suppressed by its rate limit. */
bool audit_add(struct audit *a, const struct audit_call *call);

/* Decides whether a mutating call may start, and counts refusals. Space reserved for its record is
 * added to *reserved_bytes, which the caller must release when the call ends. A call whose record
 * needs more than share_bytes is refused. */
bool audit_admits(struct audit *a, const struct audit_call *call, size_t share_bytes,
                  size_t *reserved_bytes);
void audit_release(struct audit *a, size_t reserved_bytes);

const struct audit_counters *audit_counters(const struct audit *a);

/* Draining the component writes the pending lines. If that write fails, they are lost. */
extern const struct component_ops audit_component;

#endif
