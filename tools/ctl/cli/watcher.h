/* watcher.h: multiplexes watches on one stream, and resumes them after a reconnect without missing
 * an event.
 *
 * Owner:    the caller closes it. Keys and range ends are borrowed until then.
 * Thread:   one.
 * Bounds:   CTL_WATCH_COUNT_MAX watches at a time. */
#ifndef TOOLS_CTL_CLI_WATCHER_H
#define TOOLS_CTL_CLI_WATCHER_H

#include "tools/ctl/cli/run.h"

#include "watch.pb-c.h"

enum { CTL_WATCH_COUNT_MAX = 1024 };

struct ctl_watcher;

bool ctl_watcher_open(const struct ctl *ctl, struct ctl_watcher **ret_watcher,
                      struct ctl_error *ret_error) MUST_USE;
void ctl_watcher_close(struct ctl_watcher *w); /* accepts NULL */

/* Creates a watch whose watch_id is `number`, from 1 to CTL_WATCH_COUNT_MAX. Returns false if the
 * number is in use or out of range. */
bool ctl_watcher_add(struct ctl_watcher *w, int64_t number,
                     const Etcdserverpb__WatchCreateRequest *request) MUST_USE;

/* Requests a progress notification for all watches. Its watch_id is -1. */
void ctl_watcher_request_progress(struct ctl_watcher *w);

/* Waits for the next response, skipping creation confirmations. The caller frees it. The response
 * is NULL if `other_fd` (-1: none) became readable first. Returns false if the stream has failed
 * permanently. */
bool ctl_watcher_next(struct ctl_watcher *w, int other_fd,
                      Etcdserverpb__WatchResponse **ret_response, struct client_error *ret_error)
    MUST_USE;
/* The non-blocking variant: the response is NULL if none has arrived. */
bool ctl_watcher_next_now(struct ctl_watcher *w, Etcdserverpb__WatchResponse **ret_response,
                          struct client_error *ret_error) MUST_USE;

#endif
