#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "tools/client/stream.h"
#include "tools/ctl/cli/watcher.h"

enum { RETRY_MS = 250, KEEP_ALIVE_MS = 1000 };

struct watch {
    bool is_open;
    Etcdserverpb__WatchCreateRequest request; /* start_revision: the next one to deliver */
};

struct ctl_watcher {
    struct client *client;
    struct client_stream *stream; /* NULL: must be reopened */
    bool needs_login;             /* before that */
    struct watch watches[CTL_WATCH_COUNT_MAX + 1];
};

bool ctl_watcher_open(const struct ctl *ctl, struct ctl_watcher **ret_watcher,
                      struct ctl_error *ret_error)
{
    struct client_error why;
    struct ctl_watcher *w = calloc(1, sizeof *w);
    if (w == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    bool ok =
        ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &w->client, ret_error);
    if (ok && !client_stream_open(w->client, &client_watch, &w->stream, &why)) {
        ctl_error_of_call(&why, ret_error);
        ok = false;
    }
    if (!ok) {
        ctl_watcher_close(w);
        return false;
    }
    *ret_watcher = w;
    return true;
}

void ctl_watcher_close(struct ctl_watcher *w)
{
    if (w == NULL)
        return;
    client_stream_close(w->stream);
    client_close(w->client);
    free(w);
}

static void watch_create(struct ctl_watcher *w, const struct watch *watch)
{
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest create = watch->request;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    IGNORE(client_stream_send(w->stream, &request.base, false), "reported when the stream ends");
}

bool ctl_watcher_add(struct ctl_watcher *w, int64_t number,
                     const Etcdserverpb__WatchCreateRequest *request)
{
    if (number < 1 || number > CTL_WATCH_COUNT_MAX || w->watches[number].is_open)
        return false;
    struct watch *watch = &w->watches[number];
    *watch = (struct watch){ .is_open = true, .request = *request };
    watch->request.watch_id = number;
    if (w->stream != NULL)
        watch_create(w, watch);
    return true;
}

void ctl_watcher_request_progress(struct ctl_watcher *w)
{
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    request.progress_request = &progress;
    if (w->stream != NULL)
        IGNORE(client_stream_send(w->stream, &request.base, false), "the caller can retry");
}

/* Records the revision at which the watch resumes after a lost connection. */
static void watch_advance(struct ctl_watcher *w, const Etcdserverpb__WatchResponse *r)
{
    if (r->watch_id < 1 || r->watch_id > CTL_WATCH_COUNT_MAX || r->header == NULL)
        return;
    struct watch *watch = &w->watches[r->watch_id];
    if (r->canceled)
        watch->is_open = false;
    else if (r->n_events > 0)
        watch->request.start_revision = r->events[r->n_events - 1]->kv->mod_revision + 1;
    else if (!r->created || watch->request.start_revision == 0)
        watch->request.start_revision = r->header->revision + 1;
}

/* Returns true if reconnecting may help, by the rules of etcd's client. */
static bool is_transient(const struct client_error *error)
{
    return (error->code == GRPC_UNAVAILABLE || error->code == GRPC_INTERNAL) &&
           strcmp(error->message, "etcdserver: no leader") != 0;
}

static void stream_drop(struct ctl_watcher *w)
{
    client_stream_close(w->stream);
    w->stream = NULL;
}

/* Returns false if another attempt would fail too. */
static bool stream_reopen(struct ctl_watcher *w, struct client_error *ret_error)
{
    if (w->needs_login && !client_renew_token(w->client, ret_error))
        return ret_error->code == GRPC_UNAVAILABLE || ret_error->code == GRPC_DEADLINE_EXCEEDED;
    w->needs_login = false;
    if (!client_stream_open(w->client, &client_watch, &w->stream, ret_error))
        return true;
    for (size_t i = 1; i <= CTL_WATCH_COUNT_MAX; i++) {
        if (w->watches[i].is_open)
            watch_create(w, &w->watches[i]);
    }
    return true;
}

/* Waits for the stream, or for RETRY_MS if it is disconnected. Returns true if other_fd is
 * readable. */
static bool other_is_ready(const struct ctl_watcher *w, int other_fd)
{
    struct pollfd fds[] = {
        { .fd = other_fd, .events = POLLIN },
        { .fd = w->stream == NULL ? -1 : client_stream_fd(w->stream), .events = POLLIN },
    };
    int ready = poll(fds, 2, w->stream == NULL ? RETRY_MS : KEEP_ALIVE_MS);
    return ready > 0 && fds[0].revents != 0;
}

static bool next(struct ctl_watcher *w, bool waits, int other_fd,
                 Etcdserverpb__WatchResponse **ret_response, struct client_error *ret_error)
{
    *ret_response = NULL;
    for (;;) {
        ProtobufCMessage *message = NULL;
        enum client_stream_event event = CLIENT_STREAM_TIMEOUT;
        if (w->stream != NULL)
            event = client_stream_next(w->stream, 0, &message, ret_error);
        if (event == CLIENT_STREAM_MESSAGE) {
            Etcdserverpb__WatchResponse *r = (void *)message;
            w->needs_login = r->canceled && client_needs_login(w->client, r->cancel_reason);
            if (w->needs_login)
                stream_drop(w); /* the token is part of the stream's headers */
            else
                watch_advance(w, r);
            if (!w->needs_login && (!r->created || r->canceled)) {
                *ret_response = r;
                return true;
            }
            protobuf_c_message_free_unpacked(message, NULL);
            continue;
        }
        if (event == CLIENT_STREAM_ENDED) {
            stream_drop(w);
            w->needs_login = client_needs_login(w->client, ret_error->message);
            if (!w->needs_login && !is_transient(ret_error))
                return false;
        }
        if (!waits || other_is_ready(w, other_fd))
            return true;
        if (w->stream == NULL && !stream_reopen(w, ret_error))
            return false;
    }
}

bool ctl_watcher_next(struct ctl_watcher *w, int other_fd,
                      Etcdserverpb__WatchResponse **ret_response, struct client_error *ret_error)
{
    return next(w, true, other_fd, ret_response, ret_error);
}

bool ctl_watcher_next_now(struct ctl_watcher *w, Etcdserverpb__WatchResponse **ret_response,
                          struct client_error *ret_error)
{
    return next(w, false, -1, ret_response, ret_error);
}
