/* readiness.h: whether a standby could be promoted, as it tells members and tools
 * (server/standby/readiness.h).
 *
 * A report has a state instead of an error message, because those may quote a URL with a password,
 * and reports reach any user and the support bundle.
 *
 * Owner:    plain values.
 * Thread:   any.
 * Errors:   none. A missing report, or a state from a later version, is READINESS_UNCHECKED. */
#ifndef PROTO_READINESS_H
#define PROTO_READINESS_H

#include <stdbool.h>

#include "readiness.pb-c.h"

/* The numbers are sent to other nodes. */
enum readiness_state {
    READINESS_UNCHECKED,
    READINESS_READY,
    READINESS_STALE, /* the last check passed, but the next one is overdue */
    /* In the next states, a promotion would hang or be refused. */
    READINESS_UNREADABLE,
    READINESS_UNWRITABLE,
    READINESS_KEYS,
    READINESS_TIMELINE,
    READINESS_GAP,
    READINESS_DIVERGED,
    READINESS_AUTH,
    READINESS_GROUP,
    /* In these, it would complete, but the new cluster would reject writes. */
    READINESS_QUOTA,
    READINESS_DISK,
    READINESS_READ_ONLY,
    READINESS_STATES,
};

struct readiness_report {
    enum readiness_state state;
    uint64_t unready_ms;    /* since it was last ready, or started; 0: it is ready */
    uint64_t passed_age_ms; /* since the start of the last check that passed; UINT64_MAX: none */
    uint64_t behind_ms;     /* since it last caught up with its source */
    uint64_t failover_ms;   /* an estimate for `standby promote` */
    uint64_t term;          /* of its last applied entry */
    uint32_t group_size;    /* including itself */
    bool is_streaming;      /* its source is a member, not the archive */
    bool is_archive_silent; /* server/standby/silence.h */
};

static inline bool readiness_is_blocked(enum readiness_state state)
{
    return state > READINESS_STALE;
}

/* Returns a sentence about the standby, without its subject. */
const char *readiness_text(enum readiness_state state);

Holdfastpb__Readiness readiness_encode(const struct readiness_report *report);
struct readiness_report readiness_decode(const Holdfastpb__Readiness *pb); /* accepts NULL */

#endif
