/* incident.h: the replicated list of incidents, which the leader detects (server/incident).
 *
 * The list is one row. The leader replaces it as a whole, which takes effect only if its version is
 * still the one that the leader started from. So neither a deposed leader nor a slow job can report
 * an incident twice, or reopen one that has been resolved.
 *
 * Owner:    the machine; the struct is a value, and may be copied.
 * Thread:   any, for a copy.
 * Bounds:   the newest INCIDENTS_MAX incidents and INCIDENT_REVERTS_MAX reverts.
 * Errors:   a command with a malformed list has no effect. */
#ifndef STATE_MACHINE_INCIDENT_H
#define STATE_MACHINE_INCIDENT_H

#include "base/assert.h"
#include "state/keyspace/trail.h"

enum {
    INCIDENTS_MAX = 32,
    INCIDENT_REVERTS_MAX = 8,
    INCIDENT_PREFIX_BYTES_MAX = 159,
    INCIDENTS_ROW_BYTES_MAX = 16 << 10,
};

/* For how long an unresolved incident is a warning, and holds back compaction and pruning. */
#define INCIDENT_WARNING_MS         (UINT64_C(24) * 3600 * 1000)
#define INCIDENT_COMPACTION_HOLD_MS (UINT64_C(3600) * 1000)
#define INCIDENT_PRUNE_HOLD_MS      (30 * INCIDENT_WARNING_MS)

enum incident_flag {
    INCIDENT_DELETIONS = 1,
    INCIDENT_OVERWRITES = 2,
    INCIDENT_ONGOING = 4,
    INCIDENT_RESOLVED = 8,
};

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
    uint64_t keys;
    uint32_t flags;
    uint32_t jaccard_permille, cosine_permille;
};

struct incidents {
    uint64_t version;
    uint64_t last_id;
    int64_t evicted_revision; /* the last one of any incident that no longer fits */
    uint32_t count, revert_count;
    struct incident items[INCIDENTS_MAX];        /* oldest first */
    struct extent reverts[INCIDENT_REVERTS_MAX]; /* announced by `undo`; oldest first */
};

struct slice incidents_encode(const struct incidents *list, uint8_t row[INCIDENTS_ROW_BYTES_MAX]);
bool incidents_decode(struct slice row, struct incidents *ret_list) MUST_USE;

/* Summarises the unresolved incidents that began less than age_ms ago. All 0 if there are none. */
struct incidents_open {
    uint64_t count;
    uint64_t newest_id;
    int64_t first_revision;
    uint64_t first_ms;
};
struct incidents_open incidents_open(const struct incidents *list, uint64_t wall_ms,
                                     uint64_t age_ms);

#endif
