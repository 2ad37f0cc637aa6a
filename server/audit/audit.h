/* audit.h: the audit log: who called what, from where, with what result.
 *
 * Lines gather in memory during a turn. At its end a job numbers and hashes them (chain.h) and
 * writes them (file.h). The event loop never waits for that.
 *
 * When they cannot be written, or arrive faster than they are written, they wait in memory. A call
 * that changes something reserves the space for its record when it is admitted, and is refused if
 * there is none. While the log cannot be written, such calls are refused with refuses_writes, and
 * otherwise admitted without a reservation. Lines without one are lost when the queue is full; they
 * are counted, and a line with their number follows when there is space again.
 *
 * Records beyond the rate of their class (enum audit_limit) are suppressed, and a line with their
 * number follows within AUDIT_SUPPRESSED_MS. So callers without permission can neither fill the
 * queue nor quickly rotate older records away.
 *
 * Owner:    the daemon.
 * Lifetime: from audit_open until its component is freed.
 * Thread:   the loop's; only audit_open blocks.
 * Bounds:   AUDIT_WAITING_BYTES, plus AUDIT_LATE_BYTES for the records of changes. */
#ifndef SERVER_AUDIT_AUDIT_H
#define SERVER_AUDIT_AUDIT_H

#include "base/component.h"
#include "base/error.h"
#include "server/audit/file.h"
#include "server/audit/line.h"

enum {
    AUDIT_WAITING_BYTES = 4 << 20,
    AUDIT_LATE_BYTES = 32 << 20,
    AUDIT_RETRY_MS = 1000,
    /* For each class: thousands of refusals at once, then about 300 a second. The bursts of all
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

/* False: error says what is wrong, for the operator. */
bool audit_open(struct audit **ret_audit, const struct audit_options *options, struct error *error)
    MUST_USE;

/* False: its rate limit has suppressed it. */
bool audit_add(struct audit *a, const struct audit_call *call);

/* Whether a call that changes something may begin. A refusal is counted. Any space that is
 * reserved for its record is added to *reserved_bytes: release that when the call ends. A record
 * that needs more than share_bytes is refused. */
bool audit_admits(struct audit *a, const struct audit_call *call, size_t share_bytes,
                  size_t *reserved_bytes);
void audit_release(struct audit *a, size_t reserved_bytes);

const struct audit_counters *audit_counters(const struct audit *a);

/* Closing it writes the pending lines first. Lines that cannot be written then are lost. */
extern const struct component_ops audit_component;

#endif
