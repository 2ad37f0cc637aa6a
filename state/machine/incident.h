/* incident.h: the replicated list of bulk changes, which the leader detects (server/incident). Each
 * is called an incident. Most are routine; only those that are alerts have consequences.
 *
 * The list is one row. The leader replaces it as a whole, which takes effect only if its version is
 * still the one that the leader started from. So neither a deposed leader nor a slow job can report
 * an incident twice, or reopen one that has been resolved.
 *
 * Owner:    the machine; the struct is a value, and may be copied.
 * Thread:   any, for a copy.
 * Bounds:   INCIDENTS_MAX incidents; the leader chooses which to drop.
 * Errors:   a command with a malformed list has no effect. */
#ifndef STATE_MACHINE_INCIDENT_H
#define STATE_MACHINE_INCIDENT_H

#include "base/assert.h"
#include "state/keyspace/trail.h"

enum {
    INCIDENTS_MAX = 128,
    INCIDENT_SCOPES = 9, /* all keys, and each of --incident-alert-prefixes */
    INCIDENT_PREFIX_BYTES_MAX = 159,
    INCIDENTS_ROW_BYTES_MAX = 52 << 10,
};

/* For how long an unresolved alert is a warning, and holds back compaction and pruning. */
#define INCIDENT_WARNING_MS         (UINT64_C(24) * 3600 * 1000)
#define INCIDENT_COMPACTION_HOLD_MS (UINT64_C(3600) * 1000)
#define INCIDENT_PRUNE_HOLD_MS      (30 * INCIDENT_WARNING_MS)

enum incident_flag {
    INCIDENT_ONGOING = 1,
    INCIDENT_RESOLVED = 2,
    INCIDENT_ALERT = 4,
    INCIDENT_CUT = 8,       /* it ended with a change of pace, so what followed is something else */
    INCIDENT_REPEATED = 16, /* it has resumed after a pause */
};

enum incident_count {
    INCIDENT_KEYS,      /* changes to keys that are older than the incident */
    INCIDENT_DELETIONS, /* unlike that, these two include repeated changes */
    INCIDENT_OVERWRITES,
    INCIDENT_COSINES, /* the sum for all overwrites, in thousandths */
    INCIDENT_LOST,    /* long-lived keys that were deleted or destroyed; one for each scope */
    INCIDENT_COUNTS = INCIDENT_LOST + INCIDENT_SCOPES,
};

enum { INCIDENT_UNSCORED = 1001 };

/* Where, when and by whom keys were changed. The bounds are inclusive. */
struct extent {
    int64_t first_revision, last_revision;
    uint64_t first_ms, last_ms;
    uint8_t prefix_bytes;
    uint8_t prefix[INCIDENT_PREFIX_BYTES_MAX];
    char user[TRAIL_USER_BYTES_MAX + 1]; /* empty: unknown, or several */
};

static inline struct slice extent_prefix(const struct extent *e)
{
    return slice_of(e->prefix, e->prefix_bytes);
}

/* See proto/incident.proto. */
struct incident {
    uint64_t id;
    struct extent extent;
    uint64_t counts[INCIDENT_COUNTS];
    uint32_t flags;
    uint32_t jaccard_permille; /* or INCIDENT_UNSCORED */
};

struct incidents {
    uint64_t version;
    uint64_t last_id;
    uint32_t count;
    struct incident items[INCIDENTS_MAX]; /* in the order of their IDs */
};

/* Whether it is an unresolved alert that began less than age_ms ago. */
bool incident_is_open(const struct incident *i, uint64_t wall_ms, uint64_t age_ms);

struct slice incidents_encode(const struct incidents *list, uint8_t row[INCIDENTS_ROW_BYTES_MAX]);
bool incidents_decode(struct slice row, struct incidents *ret_list) MUST_USE;

/* Summarises the incidents that are open in that sense. All 0 if there are none. */
struct incidents_open {
    uint64_t count;
    uint64_t newest_id;
    int64_t first_revision;
    uint64_t first_ms;
};
struct incidents_open incidents_open(const struct incidents *list, uint64_t wall_ms,
                                     uint64_t age_ms);

#endif
