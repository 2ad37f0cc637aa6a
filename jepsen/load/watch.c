/* Some workers write while others watch all keys, reopening their streams from time to time. Like
 * etcd's clients, a watcher resumes after its last event or progress notification. Some pause
 * before resuming and must catch up from history; some start at a future revision. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "client/stream.h"
#include "jepsen/load/kv.h"
#include "watch.pb-c.h"

enum {
    WATCHERS = 2,
    KEYS = 10,
    WAIT_MS = 200, /* for the next message */
    STREAM_MESSAGES = 200,
    PROGRESS_ONE_IN = 20,
    PAUSE_ONE_IN = 4,
    PAUSE_MS_MAX = 2000,
    SKIP_ONE_IN = 8,
    SKIP_MAX = 20,      /* revisions */
    LONG_ONE_IN = 4,    /* some values are large, so that backlogs are large */
    LONG_BYTES = 12000, /* a number padded with spaces */
    FINISH_MS = 60000,
};

static const char prefix[] = "watch/", prefix_end[] = "watch0", sentinel[] = "watch/end";

struct watcher {
    struct client_stream *stream;
    uint64_t until_count; /* reopen the stream when `count` reaches this */
    uint64_t count;
    int64_t next; /* the first revision not yet seen */
};

/* ---- writers ---- */

static void write_some(struct worker *w)
{
    char names[3][KEY_BYTES_MAX], values[2][LONG_BYTES + 1];
    struct client_error error;
    struct txn txn;
    uint32_t first = below(w, KEYS), count = 1 + below(w, 2);
    txn_begin(&txn);
    buffer_truncate(&w->value, 0);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t key = (first + i) % KEYS;
        snprintf(names[i], sizeof names[i], "%s%" PRIu32, prefix, key);
        uint64_t number = load_number(w->load);
        snprintf(values[i], sizeof values[i], "%-*" PRIu64,
                 below(w, LONG_ONE_IN) == 0 ? LONG_BYTES : 0, number);
        txn_put(&txn, names[i], values[i]);
        buffer_add_format(&w->value, "%s[%" PRIu32 " %" PRIu64 "]", i == 0 ? "[" : " ", key,
                          number);
    }
    uint32_t other = (first + count) % KEYS;
    snprintf(names[count], sizeof names[count], "%s%" PRIu32, prefix, other);
    Etcdserverpb__RangeResponse *old =
        below(w, 2) == 0 ? kv_range(w, names[count], NULL, &error) : NULL;
    if (old && old->n_kvs > 0) {
        txn_if_mod(&txn, names[count], old->kvs[0]->mod_revision);
        txn_delete(&txn, names[count]);
        buffer_add_format(&w->value, " [%" PRIu32 " nil]", other);
    }
    response_free(old);
    buffer_add_text(&w->value, "]");
    op_txn(w, "write", &txn);
}

/* ---- watchers ---- */

static bool stream_open(struct worker *w, struct watcher *own)
{
    struct client_error error;
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    create.key = (ProtobufCBinaryData){ strlen(prefix), (uint8_t *)(uintptr_t)prefix };
    create.range_end =
        (ProtobufCBinaryData){ strlen(prefix_end), (uint8_t *)(uintptr_t)prefix_end };
    create.start_revision = own->next;
    create.progress_notify = 1;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    own->until_count = own->count + 1 + below(w, STREAM_MESSAGES);
    if (!client_stream_open(w->client, &client_watch, &own->stream, &error))
        return false;
    return client_stream_send(own->stream, &request.base, false);
}

static void stream_close(struct watcher *own)
{
    client_stream_close(own->stream);
    own->stream = NULL;
}

static void progress_send(struct watcher *own)
{
    Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    request.progress_request = &progress;
    IGNORE(client_stream_send(own->stream, &request.base, false),
           "the next receive reports the error");
}

static int number_size(ProtobufCBinaryData value)
{
    const uint8_t *space = memchr(value.data, ' ', value.len);
    return (int)(space ? (size_t)(space - value.data) : value.len);
}

static void events_record(struct worker *w, struct watcher *own,
                          const Etcdserverpb__WatchResponse *r)
{
    bool is_first = true;
    buffer_truncate(&w->value, 0);
    for (size_t i = 0; i < r->n_events; i++) {
        const Mvccpb__Event *event = r->events[i];
        const Mvccpb__KeyValue *kv = event->kv;
        own->next = kv->mod_revision + 1;
        if (kv->key.len >= strlen(sentinel) &&
            memcmp(kv->key.data, sentinel, strlen(sentinel)) == 0)
            continue;
        buffer_add_format(&w->value, "%s[%" PRId64 " %.*s ", is_first ? "[" : " ", kv->mod_revision,
                          (int)(kv->key.len - strlen(prefix)),
                          (const char *)kv->key.data + strlen(prefix));
        if (event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE)
            buffer_add_text(&w->value, "nil]");
        else
            buffer_add_format(&w->value, "%.*s]", number_size(kv->value),
                              (const char *)kv->value.data);
        is_first = false;
    }
    if (is_first)
        return;
    buffer_add_text(&w->value, "]");
    op_invoke(w, "watch");
    op_end(w, OP_OK, 0);
}

/* Resumes the watcher at this revision, and records that earlier events are skipped. */
static void skip_to(struct worker *w, struct watcher *own, int64_t revision)
{
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "%" PRId64, revision);
    op_invoke(w, "skip");
    op_end(w, OP_OK, 0);
    own->next = revision;
}

static void message_take(struct worker *w, struct watcher *own,
                         const Etcdserverpb__WatchResponse *r)
{
    own->count++;
    if (r->n_events > 0) {
        events_record(w, own, r);
    } else if (r->compact_revision > 0) {
        skip_to(w, own, r->compact_revision);
    } else if (!r->created && !r->canceled && r->header->revision >= own->next) {
        own->next = r->header->revision + 1; /* all earlier events have been delivered */
    }
    if (r->canceled && client_needs_login(w->client, r->cancel_reason))
        w->is_logged_in = false;
    if (r->canceled || own->count >= own->until_count)
        stream_close(own);
}

static void watch_some(struct worker *w, struct watcher *own)
{
    ProtobufCMessage *response = NULL;
    struct client_error error;
    if (!own->stream && !stream_open(w, own)) {
        stream_close(own);
        return;
    }
    if (below(w, PROGRESS_ONE_IN) == 0)
        progress_send(own);
    switch (client_stream_next(own->stream, clock_now_ms() + WAIT_MS, &response, &error)) {
    case CLIENT_STREAM_MESSAGE:
        message_take(w, own, (const Etcdserverpb__WatchResponse *)response);
        response_free(response);
        return;
    case CLIENT_STREAM_TIMEOUT:
        if (below(w, PROGRESS_ONE_IN) == 0)
            stream_close(own); /* this member may be lagging */
        return;
    case CLIENT_STREAM_ENDED:
        if (client_needs_login(w->client, error.message))
            w->is_logged_in = false;
        stream_close(own);
        return;
    }
}

static struct watcher *watcher_of(struct worker *w)
{
    if (!w->own) {
        w->own = calloc(1, sizeof(struct watcher));
        ASSERT(w->own);
        ((struct watcher *)w->own)->next = 1;
    }
    return w->own;
}

static void pause_or_skip(struct worker *w, struct watcher *own)
{
    if (below(w, PAUSE_ONE_IN) == 0)
        pause_ms(below(w, PAUSE_MS_MAX));
    else if (below(w, SKIP_ONE_IN) == 0)
        skip_to(w, own, own->next + 1 + below(w, SKIP_MAX));
}

static void step(struct worker *w)
{
    if (w->number >= WATCHERS) {
        write_some(w);
        return;
    }
    struct watcher *own = watcher_of(w);
    if (!own->stream)
        pause_or_skip(w, own);
    watch_some(w, own);
}

/* Writes a sentinel key, and watches until its event arrives. */
static void finish(struct worker *w)
{
    if (w->number >= WATCHERS)
        return;
    struct watcher *own = watcher_of(w);
    struct client_error error;
    Etcdserverpb__PutResponse *r = NULL;
    uint64_t until_ms = clock_now_ms() + FINISH_MS;
    while (!r && clock_now_ms() < until_ms)
        r = kv_put(w, sentinel, "", 0, &error);
    while (r && own->next <= r->header->revision && clock_now_ms() < until_ms)
        watch_some(w, own);
    response_free(r);
    stream_close(own);
    free(own);
    w->own = NULL;
}

const struct workload workload_watch = { .name = "watch", .step = step, .finish = finish };
