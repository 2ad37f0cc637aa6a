#include "client/watcher.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "client/h2_internal.h"
#include "client/stream.h"

enum { RETRY_MS = 250, KEEP_ALIVE_MS = 1000 };

struct watch {
    bool is_open;
    Etcdserverpb__WatchCreateRequest request; /* start_revision: the next one to deliver */
};

struct client_watcher {
    struct client *client;
    struct client_stream *stream; /* NULL: must be reopened */
    bool needs_login;             /* before that */
    uint64_t retry_ms;            /* and not before this time */
    bool owns_client;
    uint32_t watch_count_max;
    struct watch watches[]; /* by number */
};

static bool stream_open(struct client_watcher *w, struct client_error *ret_error)
{
    if (client_stream_open(w->client, &client_watch, &w->stream, ret_error))
        return true;
    if (client_was_rejected(w->client))
        ret_error->code = GRPC_UNAUTHENTICATED;
    return false;
}

bool client_watcher_open(struct client_watcher **ret_watcher,
                         const struct client_watcher_options *options,
                         struct client_error *ret_error)
{
    struct client_watcher *w =
        calloc(1, sizeof *w + (options->watch_count_max + 1) * sizeof w->watches[0]);
    if (w == NULL) {
        client_error_set(ret_error, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return false;
    }
    w->client = options->client;
    if (!stream_open(w, ret_error)) {
        free(w);
        return false;
    }
    w->owns_client = options->owns_client;
    w->watch_count_max = options->watch_count_max;
    *ret_watcher = w;
    return true;
}

void client_watcher_close(struct client_watcher *w)
{
    if (w == NULL)
        return;
    client_stream_close(w->stream);
    if (w->owns_client)
        client_close(w->client);
    free(w);
}

static void stream_drop(struct client_watcher *w)
{
    client_stream_close(w->stream);
    w->stream = NULL;
    w->retry_ms = clock_now_ms() + RETRY_MS;
}

static void watch_create(struct client_watcher *w, const struct watch *watch)
{
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest create = watch->request;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    if (w->stream != NULL && !client_stream_send(w->stream, &request.base, false))
        stream_drop(w);
}

bool client_watcher_add(struct client_watcher *w, int64_t number,
                        const Etcdserverpb__WatchCreateRequest *request)
{
    if (number < 1 || number > w->watch_count_max || w->watches[number].is_open)
        return false;
    struct watch *watch = &w->watches[number];
    *watch = (struct watch){ .is_open = true, .request = *request };
    watch->request.watch_id = number;
    watch_create(w, watch);
    return true;
}

void client_watcher_request_progress(struct client_watcher *w)
{
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    request.progress_request = &progress;
    if (w->stream != NULL)
        IGNORE(client_stream_send(w->stream, &request.base, false), "the caller can retry");
}

static bool is_well_formed(const Etcdserverpb__WatchResponse *r)
{
    for (size_t i = 0; i < r->n_events; i++) {
        if (r->events[i]->kv == NULL || r->events[i]->kv->mod_revision == INT64_MAX)
            return false;
    }
    return r->header == NULL || r->header->revision < INT64_MAX;
}

/* Records the revision at which the watch resumes after a lost connection. The progress of a member
 * that lags must not move it back. */
static void watch_advance(struct client_watcher *w, const Etcdserverpb__WatchResponse *r)
{
    if (r->watch_id < 1 || r->watch_id > w->watch_count_max || r->header == NULL)
        return;
    struct watch *watch = &w->watches[r->watch_id];
    if (r->canceled)
        watch->is_open = false;
    else if (r->n_events > 0)
        watch->request.start_revision = r->events[r->n_events - 1]->kv->mod_revision + 1;
    else if (r->created ? watch->request.start_revision == 0
                        : r->header->revision >= watch->request.start_revision)
        watch->request.start_revision = r->header->revision + 1;
}

/* Returns true if reconnecting may help, by the rules of etcd's client. */
static bool is_transient(const struct client_error *error)
{
    return (error->code == GRPC_UNAVAILABLE || error->code == GRPC_INTERNAL) &&
           strcmp(error->message, "etcdserver: no leader") != 0;
}

static bool login_may_recover(const struct client_error *error)
{
    return error->code == GRPC_UNAVAILABLE || error->code == GRPC_DEADLINE_EXCEEDED ||
           error->code == GRPC_INTERNAL || error->code == GRPC_RESOURCE_EXHAUSTED;
}

/* Returns false if another attempt would fail too. */
static bool stream_reopen(struct client_watcher *w, struct client_error *ret_error)
{
    w->retry_ms = clock_now_ms() + RETRY_MS;
    if (w->needs_login && !client_renew_token(w->client, ret_error)) {
        if (!client_was_rejected(w->client))
            return login_may_recover(ret_error);
        ret_error->code = GRPC_UNAUTHENTICATED;
        return false;
    }
    w->needs_login = false;
    if (!stream_open(w, ret_error))
        return ret_error->code != GRPC_UNAUTHENTICATED;
    for (size_t i = 1; i <= w->watch_count_max; i++) {
        if (w->watches[i].is_open)
            watch_create(w, &w->watches[i]);
    }
    return true;
}

/* Waits for the stream, or for the time to reopen it. Returns true if other_fd is
 * readable. */
static bool other_is_ready(const struct client_watcher *w, uint64_t deadline_ms, int other_fd)
{
    struct pollfd fds[] = {
        { .fd = other_fd, .events = POLLIN },
        { .fd = w->stream == NULL ? -1 : client_stream_fd(w->stream), .events = POLLIN },
    };
    uint64_t wake_ms = w->stream == NULL ? w->retry_ms : clock_now_ms() + KEEP_ALIVE_MS;
    int ready = poll(fds, 2, client_wait_ms(min_u64(wake_ms, deadline_ms)));
    return ready > 0 && fds[0].revents != 0;
}

bool client_watcher_next(struct client_watcher *w, uint64_t deadline_ms, int other_fd,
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
            if (!is_well_formed(r)) {
                protobuf_c_message_free_unpacked(message, NULL);
                stream_drop(w);
                client_error_set(ret_error, GRPC_INTERNAL, "the server sent a malformed event");
                return false;
            }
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
            client_skip_endpoint(w->client);
            w->needs_login = client_needs_login(w->client, ret_error->message);
            if (!w->needs_login && !is_transient(ret_error))
                return false;
        }
        if (deadline_ms == 0 || other_is_ready(w, deadline_ms, other_fd))
            return true;
        if (w->stream == NULL && clock_now_ms() >= w->retry_ms && !stream_reopen(w, ret_error))
            return false;
        if (clock_now_ms() >= deadline_ms)
            return true;
    }
}
