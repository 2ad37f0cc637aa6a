/* detector.h: reads the keyspace's recent history, one step at a time, and keeps a draft of the
 * list of incidents. burst.h finds them, and alert.h picks the alerts.
 *
 * Every change is read, but in a busy directory only a sample is compared with what it replaced. A
 * new detector goes back ten minutes, and passes over what the list already has.
 *
 * Owner:    the caller of detector_new. A detector serves for one term of a leader.
 * Thread:   the event loop, except for detector_run.
 * Bounds:   about 3 MB, and one old and one new value. A step reads a limited number of changes. A
 *           detector that falls too far behind skips revisions, and counts them. In the long run,
 *           it proposes at most one list in ten seconds.
 * Errors:   revisions that cannot be read are skipped and counted too. */
#ifndef SERVER_INCIDENT_DETECTOR_H
#define SERVER_INCIDENT_DETECTOR_H

#include "state/machine/machine.h"

enum { DETECTOR_INTERVAL_MS = 1000 };

struct detector;

/* Borrows the value of --incident-alert-prefixes, which must be valid (alerts_init). Returns NULL
 * if out of memory. */
struct detector *detector_new(const char *alert_prefixes);
void detector_free(struct detector *d); /* d may be NULL; not during a step */

/* Begins a step, which holds a view until detector_end. Returns false if there is nothing to do, or
 * no view is available. */
bool detector_begin(struct detector *d, const struct machine *m, uint64_t wall_ms) MUST_USE;
void detector_run(struct detector *d); /* blocks */

struct detector_result {
    struct slice list; /* for IncidentChange; empty: unchanged. Valid until the next step */
    bool has_more;     /* the next step should not wait for the interval */
    uint64_t skipped_revisions;
};
struct detector_result detector_end(struct detector *d);

#endif
