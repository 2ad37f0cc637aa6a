/* watch.h: the state that all streams of watches share (watch.c has the method).
 *
 * Owner:    struct services.
 * Thread:   the loop's.
 * Bounds:   watches_max; a stream whose client takes nothing holds less than 64 KiB. */
#ifndef SERVER_SERVICES_WATCH_H
#define SERVER_SERVICES_WATCH_H

#include "server/services/watch_send.h"
#include "server/watch/hub.h"

struct api;

struct watches_options {
    struct io *io;
    struct node *node;
    const struct keyspace *keyspace;
    uint32_t watches_max;
    uint32_t waiting_bytes;     /* limit for a client that has taken little so far */
    uint32_t request_bytes_max; /* a fragment is a little larger */
    size_t memory_max;          /* for the events of one revision */
    uint64_t notify_ms;         /* --watch-progress-notify-interval */
};

struct watches {
    struct hub *hub;
    uint64_t notify_ms;
    uint32_t waiting_bytes;
    size_t fragment_bytes;
    struct list due;        /* struct watch_stream: those with work left to do */
    struct list gone;       /* those whose watches are being removed */
    struct list notifying;  /* those with a round of progress notifications under way */
    struct watch_copy copy; /* the feed is paused while it is under way */
    Etcdserverpb__ResponseHeader header; /* which member answers, as of this turn */
};

/* False: no memory. */
bool watches_open(struct watches *watches, const struct watches_options *options);
void watches_close(struct watches *watches); /* call when no stream is left */

/* The server ends: removes all watches whose streams are gone, and from now on at once, since the
 * node closes next. */
void watches_end(struct watches *watches, const struct api *api);

/* Sends the events that were applied, and removes some of the watches whose streams are gone. */
void watches_turn_end(struct watches *watches, const struct api *api);

#endif
