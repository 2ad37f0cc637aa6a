/* watcher.h: watches on one stream. After a lost connection they resume without missing an event.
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
void ctl_watcher_close(struct ctl_watcher *w); /* NULL is fine */

/* Begins a watch. Its responses have `number`, from 1 to CTL_WATCH_COUNT_MAX, as their watch_id.
 * False: the number is in use or out of range. */
bool ctl_watcher_add(struct ctl_watcher *w, int64_t number,
                     const Etcdserverpb__WatchCreateRequest *request) MUST_USE;

/* Asks for the progress of all watches. The answer's watch_id is -1. */
void ctl_watcher_ask_progress(struct ctl_watcher *w);

/* Waits for the next response other than the confirmation of a new watch; the caller frees it.
 * It is NULL when `other_fd` (-1: none) became readable first. False: the stream has ended for
 * good. */
bool ctl_watcher_next(struct ctl_watcher *w, int other_fd,
                      Etcdserverpb__WatchResponse **ret_response, struct client_error *ret_error)
    MUST_USE;
/* The same without waiting: the response is NULL when none has arrived. */
bool ctl_watcher_next_now(struct ctl_watcher *w, Etcdserverpb__WatchResponse **ret_response,
                          struct client_error *ret_error) MUST_USE;

#endif
