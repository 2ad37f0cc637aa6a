/* detector.h: detects incidents in the keyspace's recent history, one step at a time.
 *
 * Every deletion is read. Overwrites are only sampled (state/keyspace/trail.h) until a sample
 * shows a destroyed value. The detector then goes back and reads all of them, which is how it finds
 * the first change of a burst. A new detector goes back in the same way.
 *
 * Owner:    the caller of detector_new.
 * Thread:   the event loop, except for detector_run.
 * Bounds:   about 3 MB, and one old and one new value. A step reads a limited number of changes. A
 *           detector that falls too far behind skips revisions, and counts them.
 * Errors:   revisions that cannot be read are skipped and counted too. */
#ifndef SERVER_INCIDENT_DETECTOR_H
#define SERVER_INCIDENT_DETECTOR_H

#include "state/machine/machine.h"

enum { DETECTOR_INTERVAL_MS = 1000 };

struct detector;

/* Borrows `excluded`, a comma-separated list of prefixes. Returns NULL if out of memory. */
struct detector *detector_new(const char *excluded);
void detector_free(struct detector *d); /* d may be NULL; not during a step */

struct detector_time {
    uint64_t now_ms; /* monotonic */
    uint64_t wall_ms;
};

/* Begins a step, which holds a view until detector_end. Returns false if there is nothing to do, or
 * no view is available. */
bool detector_begin(struct detector *d, const struct machine *m, struct detector_time time)
    MUST_USE;
void detector_run(struct detector *d); /* blocks */

struct detector_result {
    struct slice list; /* for IncidentChange; empty: unchanged. Valid until the next step */
    bool has_more;     /* the next step should not wait for the interval */
    uint64_t skipped_revisions;
};
struct detector_result detector_end(struct detector *d);

#endif
