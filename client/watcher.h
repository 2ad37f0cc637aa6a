/* watcher.h: multiplexes watches on one stream, and resumes them after a reconnect without missing
 * an event.
 *
 * Owner:    the caller closes it. Keys and range ends are borrowed until then.
 * Thread:   the client's.
 * Bounds:   watch_count_max watches at a time.
 * Errors:   only those after which etcd's client would not reconnect, and UNAUTHENTICATED if TLS
 *           rejects the connection and no other member accepts one. */
#ifndef CLIENT_WATCHER_H
#define CLIENT_WATCHER_H

#include "client/client.h"

#include "watch.pb-c.h"

struct client_watcher;

struct client_watcher_options {
    struct client *client;
    bool owns_client; /* once the watcher is open; otherwise the client must outlive it */
    uint32_t watch_count_max;
};

bool client_watcher_open(struct client_watcher **ret_watcher,
                         const struct client_watcher_options *options,
                         struct client_error *ret_error) MUST_USE;
void client_watcher_close(struct client_watcher *w); /* accepts NULL */

/* Creates a watch whose watch_id is `number`, from 1 to watch_count_max. Returns false if the
 * number is in use or out of range. */
bool client_watcher_add(struct client_watcher *w, int64_t number,
                        const Etcdserverpb__WatchCreateRequest *request) MUST_USE;

/* Requests a progress notification for all watches. Its watch_id is -1. */
void client_watcher_request_progress(struct client_watcher *w);

/* Waits for the next response, skipping creation confirmations. The caller frees it. The response
 * is NULL if the deadline passed or `other_fd` (-1: none) became readable first. Reconnecting can
 * overrun the deadline by the client's call timeout; with deadline 0, it is not attempted.
 * Returns false if the stream has failed. Another call then resumes at the next endpoint. */
bool client_watcher_next(struct client_watcher *w, uint64_t deadline_ms, int other_fd,
                         Etcdserverpb__WatchResponse **ret_response, struct client_error *ret_error)
    MUST_USE;

#endif
