/* burst.h: finds the bursts in a window of losses, and records those that are incidents.
 *
 * Each search starts from scratch and merges what it finds into the list, so repeating it changes
 * nothing. docs/incidents.md states the rules and their measured results.
 *
 * Thread:   one at a time; reads the store, so not the event loop.
 * Bounds:   a fixed number of steps for counting keys.
 * Errors:   none. A burst whose prefix cannot be counted is an incident only if it is huge. */
#ifndef SERVER_INCIDENT_BURST_H
#define SERVER_INCIDENT_BURST_H

#include "server/incident/window.h"
#include "state/keyspace/keyspace.h"

enum {
    BURST_QUIET_MS = 3000,   /* a fast burst is over after this long */
    BURST_RECENT_MS = 30000, /* a search ignores bursts that were last seen before this */
    BURST_RESUME_MS = 60000, /* a job that pauses for longer starts another burst */
};

struct burst_search {
    struct window *window;
    enum incident_flag kind;
    struct keyspace_read read; /* the window has the losses up to its revision */
    uint64_t now_ms;
    struct incidents *list; /* updated; INCIDENT_ONGOING is set but never cleared */
    /* Internal. */
    uint64_t steps_left;
    size_t count;
    struct loss *selected[WINDOW_LOSSES_MAX]; /* in revision order */
};

void burst_search(struct burst_search *s);

#endif
