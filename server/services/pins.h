/* pins.h: ends the calls that keep a low disk from reusing space, whoever has made them.
 *
 * A view keeps LMDB from reusing the pages that later flushes free, so every write grows the file,
 * even one that adds no data. A client's snapshot delays compaction. These are all the pins whose
 * duration a client controls: calls that wait hold no view, nor does a RangeStream between its
 * chunks, and watches and cold reads hold one for a bounded number of steps.
 *
 * Thread: the loop's. */
#ifndef SERVER_SERVICES_PINS_H
#define SERVER_SERVICES_PINS_H

#include "server/services/services.h"

/* Aborts every call for which a job holds a view: long reads, hashes, lookups, the chunks of
 * RangeStreams, and lease checks. */
void pins_end_views(struct services *s);

/* Ends the clients' snapshots that a compaction waits for (snapshot.c). */
void pins_end_snapshots(struct services *s);

/* For pins_end_views (keep_alive.c). Returns how many streams it has aborted. */
uint32_t pins_end_lease_checks(struct services *s);

#endif
