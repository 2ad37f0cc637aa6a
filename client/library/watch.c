/* A watch on one range, with a socket of its own. */
#include <stdlib.h>

#include "client/library/internal.h"
#include "client/watcher.h"
#include "proto/etcd_error.h"

struct holdfast_watch {
    struct holdfast *h;
    struct builder builder; /* holds the range */
    struct client_watcher *watcher;
    /* Events that are not yet delivered, or the cancellation, which stays. */
    Etcdserverpb__WatchResponse *pending;
};

static enum holdfast_status watch_start(struct holdfast_watch *w, struct holdfast_range range)
{
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    request.start_revision = range.revision;
    request.progress_notify = true; /* so that an idle watch can resume after a compaction */
    build_range(&w->builder, range, &request.key, &request.range_end);
    if (w->builder.status != HOLDFAST_OK)
        return w->builder.status;
    if (range.revision == 0) {
        /* The server's "now" could be after this function has returned. */
        const struct holdfast_range first = { .key = { (char *)request.key.data,
                                                       request.key.len } };
        struct holdfast_result *now;
        enum holdfast_status status = holdfast_get(w->h, first, &now);
        if (status != HOLDFAST_OK)
            return status;
        request.start_revision = now->revision + 1;
        holdfast_result_free(now);
    }
    const struct client_watcher_options options = { .client = w->h->client, .watch_count_max = 1 };
    if (!client_watcher_open(&w->watcher, &options, &w->h->error))
        return status_of(&w->h->error);
    IGNORE(client_watcher_add(w->watcher, 1, &request), "the number is free");
    return HOLDFAST_OK;
}

enum holdfast_status holdfast_watch_open(struct holdfast *h, struct holdfast_range range,
                                         struct holdfast_watch **ret_watch)
{
    if (ret_watch)
        *ret_watch = NULL;
    if (!is_open(h) || !ret_watch)
        return fail_null(h);
    struct holdfast_watch *w = malloc(sizeof *w);
    if (!w)
        return fail_no_memory(h);
    *w = (struct holdfast_watch){ .h = h, .builder = builder_of(h) };
    enum holdfast_status status = watch_start(w, range);
    if (status == HOLDFAST_OK)
        *ret_watch = w;
    else
        holdfast_watch_close(w);
    return status;
}

static void pending_drop(struct holdfast_watch *w)
{
    if (w->pending)
        protobuf_c_message_free_unpacked(&w->pending->base, NULL);
    w->pending = NULL;
}

enum holdfast_status watch_wait(struct holdfast_watch *w, uint64_t deadline_ms, int other_fd)
{
    struct holdfast *h = w->h;
    while (!w->pending || (w->pending->n_events == 0 && !w->pending->canceled)) {
        pending_drop(w);
        bool ok = client_watcher_next(w->watcher, deadline_ms, other_fd, &w->pending, &h->error);
        if (!ok && status_of(&h->error) != HOLDFAST_UNAVAILABLE)
            return status_of(&h->error);
        if (ok && !w->pending)
            return fail(h, HOLDFAST_TIMEOUT, "no event arrived in time");
    }
    if (!w->pending->canceled)
        return HOLDFAST_OK;
    if (w->pending->compact_revision > 0)
        return fail(h, HOLDFAST_COMPACTED, etcd_error_text(ETCD_E_COMPACTED));
    const char *reason = w->pending->cancel_reason;
    bool is_denied = strstr(reason, etcd_error_text(ETCD_E_PERMISSION_DENIED)) ||
                     strstr(reason, etcd_error_text(ETCD_E_USER_EMPTY));
    return fail(h, is_denied ? HOLDFAST_DENIED : HOLDFAST_FAILED,
                reason[0] != '\0' ? reason : "the server canceled the watch");
}

enum holdfast_status holdfast_watch_next(struct holdfast_watch *w, int wait_ms,
                                         struct holdfast_result **ret_result)
{
    if (ret_result)
        *ret_result = NULL;
    if (!w || !ret_result)
        return fail_null(w ? w->h : NULL);
    enum holdfast_status status = watch_wait(w, deadline_after(wait_ms), -1);
    if (status == HOLDFAST_OK)
        status = result_make(w->h, NULL, &w->pending->base, ret_result);
    if (status == HOLDFAST_OK)
        pending_drop(w);
    return status;
}

void holdfast_watch_close(struct holdfast_watch *w)
{
    if (!w)
        return;
    pending_drop(w);
    client_watcher_close(w->watcher);
    arena_done(&w->builder.arena);
    free(w);
}
