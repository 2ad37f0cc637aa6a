#include "tests/sim/watchers.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "rpc/http/grpc_codec.h"
#include "state/keyspace/key_range.h"
#include "tests/sim/check.h"
#include "tests/sim/client_pool.h"
#include "tests/sim/exempt.h"
#include "tests/sim/go_stream.h"
#include "watch.pb-c.h"

enum {
    REQUEST_BYTES = 256,
    KEY_BYTES_MAX = 32,
    RESPONSE_BYTES_MAX = 16 << 20,
    STREAM_MS_MIN = 200, /* until it reopens the watch, often on another member */
    STREAM_MS_MAX = 15000,
    PAUSE_MS_MAX = 3000,
    PAST_REVISIONS = 200,
    SLOW_WINDOW_BYTES = 2000,
    GO_WINDOW_BYTES = 65535, /* grpc-go's initial window */
    MESSAGE_BYTES = 300,
    TICK_MS_MAX = 600, /* between the requests of a long-lived watcher */
    SECOND_WATCH_ID = 1000,
};

struct sim_watcher {
    struct pool_client base;
    struct watchers *all;
    uint32_t first_node;
    struct go_stream stream; /* only if it is long-lived */
    bool has_second_watch;
    uint8_t request[REQUEST_BYTES];
    uint8_t keys[2][KEY_BYTES_MAX];
    struct key_range range;
    bool wants_puts;
    bool wants_deletes;
    bool wants_prev;
    bool is_created;
    bool is_over;      /* this stream will send no more events */
    int64_t next;      /* all earlier events have arrived; 0: no revision yet */
    int64_t opened_at; /* `next` when the stream was opened */
    size_t at;         /* index of the first change that may still arrive */
};

struct watchers {
    struct client_pool pool;
    uint32_t count;
    uint64_t events;
    struct sim_watcher list[];
};

/* ---- expected events ---- */

static bool wants(const struct sim_watcher *w, const struct sim_change *change)
{
    return (change->is_delete ? w->wants_deletes : w->wants_puts) &&
           key_range_has(&w->range, change->key);
}

/* Returns the next change that the watcher must receive, or NULL. */
static const struct sim_change *due(struct sim_watcher *w)
{
    const struct sim_changes *all = sim_check_changes(w->all->pool.sim);
    while (w->at < all->count &&
           (all->all[w->at].mod.main < w->next || !wants(w, &all->all[w->at])))
        w->at++;
    return w->at < all->count ? &all->all[w->at] : NULL;
}

PRINTF_FORMAT(2, 3) static void watch_fail(struct sim_watcher *w, const char *format, ...)
{
    char text[MESSAGE_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sim_fail(
        w->all->pool.sim, "watch %u, next revision %" PRId64 ", on %s: %s", w->base.number, w->next,
        w->all->pool.sim->hosts[w->first_node + sim_client_endpoint(w->base.client)].name, text);
}

static struct kv_record record_of(const Mvccpb__KeyValue *kv, struct kv_revision mod)
{
    return (struct kv_record){ .key = slice_of_pb(kv->key),
                               .value = slice_of_pb(kv->value),
                               .mod = mod,
                               .create_revision = kv->create_revision,
                               .version = kv->version,
                               .lease = kv->lease };
}

static bool is_change(const Mvccpb__KeyValue *kv, const struct sim_change *change)
{
    struct kv_record record = record_of(kv, change->mod);
    return kv->mod_revision == change->mod.main && kv_record_checksum(&record) == change->checksum;
}

/* Returns the key's previous state, or NULL if it did not exist. */
static const struct sim_change *state_before(const struct sim_watcher *w, size_t at)
{
    const struct sim_change *all = sim_check_changes(w->all->pool.sim)->all;
    for (size_t i = at; i > 0; i--) {
        if (slice_equal(all[i - 1].key, all[at].key))
            return all[i - 1].is_delete ? NULL : &all[i - 1];
    }
    return NULL;
}

static void check_prev(struct sim_watcher *w, const Mvccpb__Event *event, size_t at)
{
    const struct sim_change *before = w->wants_prev ? state_before(w, at) : NULL;
    bool may_be_compacted =
        event->kv->mod_revision - 1 < sim_check_changes(w->all->pool.sim)->compact_revision;
    if (event->prev_kv ? !before || !is_change(event->prev_kv, before)
                       : before && !exempt_if(may_be_compacted, EXEMPT_WATCH_PREV_COMPACTED))
        watch_fail(w, "wrong prev_kv at revision %" PRId64, event->kv->mod_revision);
}

static void take_event(struct sim_watcher *w, const Mvccpb__Event *event)
{
    const struct sim_change *change = due(w);
    int64_t revision = event->kv->mod_revision;
    bool is_delete = event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
    if (!change) {
        watch_fail(w, "unexpected event at revision %" PRId64, revision);
    } else if (revision != change->mod.main || is_delete != change->is_delete ||
               !slice_equal(slice_of_pb(event->kv->key), change->key) ||
               (!is_delete && !is_change(event->kv, change))) {
        watch_fail(w, "event at revision %" PRId64 ", expected %" PRId64 "/%u", revision,
                   change->mod.main, change->mod.sub);
    } else {
        check_prev(w, event, w->at);
        w->at++;
        w->all->events++;
    }
}

/* Checks the server's claim that there are no further events up to this revision. */
static void take_revision(struct sim_watcher *w, int64_t revision)
{
    const struct sim_change *change = due(w);
    if (change && change->mod.main <= revision)
        watch_fail(w, "progress to %" PRId64 " skips %" PRId64 "/%u", revision, change->mod.main,
                   change->mod.sub);
    if (revision >= w->next)
        w->next = revision + 1;
}

static void take_compaction(struct sim_watcher *w, int64_t compact_revision)
{
    if (compact_revision <= w->next)
        watch_fail(w, "wrongly cancelled by a compaction at %" PRId64, compact_revision);
    exempt_count(EXEMPT_WATCH_COMPACTED);
    w->next = compact_revision;
}

static void on_message(void *owner, struct slice message)
{
    struct sim_watcher *w = owner;
    Etcdserverpb__WatchResponse *r =
        etcdserverpb__watch_response__unpack(NULL, message.size, message.data);
    bool is_refused = r && r->canceled && r->compact_revision == 0;
    bool has_shared_token = !w->stream.client && sim_token(w->all->pool.sim) != NULL;
    bool is_of_stream = r && r->watch_id == -1 && r->n_events == 0 && w->is_created;
    if (r && w->stream.client && r->watch_id == SECOND_WATCH_ID) {
        if (r->n_events > 0 || r->cancel_reason[0] != '\0')
            watch_fail(w, "L2: invalid response for the second watch: %s", r->cancel_reason);
    } else if (is_refused && !has_shared_token) {
        watch_fail(w, "L2: %s: %s", r->created ? "refused" : "cancelled", r->cancel_reason);
    } else if (is_refused) { /* the token had expired, or there was none yet */
        exempt_count(EXEMPT_WATCH_REFUSED);
        w->is_over = true;
        sim_client_move(w->base.client);
    } else if (!r || !r->header || w->is_over || (r->watch_id != 0 && !is_of_stream) ||
               r->created == w->is_created) {
        watch_fail(w, "invalid response");
    } else if (r->created) {
        w->is_created = true;
        if (w->next == 0)
            w->next = r->header->revision + 1;
    } else if (r->canceled) {
        w->is_over = true;
        take_compaction(w, r->compact_revision);
        sim_client_move(w->base.client);
    } else {
        for (size_t i = 0; i < r->n_events && !w->all->pool.sim->has_failed; i++)
            take_event(w, r->events[i]);
        take_revision(w, r->header->revision);
    }
    if (r)
        etcdserverpb__watch_response__free_unpacked(r, NULL);
}

/* ---- streams ---- */

static void check_end(void *owner, struct sim_call *call)
{
    if (go_stream_halts_watches(call))
        watch_fail(owner, "L2: the Go client would not retry %s after %s \"%s\", reset code %u",
                   call->path, grpc_status_name(call->status), call->text, call->reset_code);
}

static void on_done(void *owner, struct sim_call *call)
{
    struct sim_watcher *w = owner;
    check_end(w, call);
    /* A member that sends nothing may have been removed. */
    if (w->next == w->opened_at || prng_below(&w->base.rng, 2) == 0)
        sim_client_move(w->base.client);
    pool_client_pause(&w->base, prng_below(&w->base.rng, 3) == 0 ? PAUSE_MS_MAX : 20);
}

static ProtobufCBinaryData pb_of(struct slice bytes)
{
    return (ProtobufCBinaryData){ .len = bytes.size, .data = (uint8_t *)(uintptr_t)bytes.data };
}

static size_t message_put(const Etcdserverpb__WatchRequest *request, uint8_t *to)
{
    size_t size = protobuf_c_message_pack(&request->base, to + GRPC_PREFIX_BYTES);
    ASSERT(GRPC_PREFIX_BYTES + size <= REQUEST_BYTES / 2);
    grpc_prefix_put(to, (uint32_t)size);
    return GRPC_PREFIX_BYTES + size;
}

static size_t request_pack(struct sim_watcher *w)
{
    static uint8_t open_end[] = { 0 };
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    create.key = pb_of(w->range.start);
    if (w->range.is_open)
        create.range_end = (ProtobufCBinaryData){ 1, open_end };
    else if (!w->range.is_point)
        create.range_end = pb_of(w->range.end);
    create.start_revision = w->next;
    create.progress_notify = w->base.number % 2 == 0;
    create.prev_kv = w->wants_prev;
    Etcdserverpb__WatchCreateRequest__FilterType filter =
        w->wants_deletes ? ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT
                         : ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    create.n_filters = !(w->wants_puts && w->wants_deletes);
    create.filters = &filter;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    size_t size = message_put(&request, w->request);
    if (prng_below(&w->base.rng, 2) == 0) /* otherwise, also request progress right away */
        return size;
    Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    request.progress_request = &progress;
    return size + message_put(&request, w->request + size);
}

static void begin(void *owner)
{
    struct sim_watcher *w = owner;
    w->is_created = false;
    w->is_over = false;
    w->opened_at = w->next;
    w->base.call.path = "/etcdserverpb.Watch/Watch";
    w->base.call.request = slice_of(w->request, request_pack(w));
    w->base.call.is_framed = true;
    w->base.call.timeout_ms = STREAM_MS_MIN + (uint32_t)prng_below(&w->base.rng, STREAM_MS_MAX);
    w->base.call.done = on_done;
    w->base.call.message = on_message;
    w->base.call.owner = w;
    w->base.call.token = sim_token(w->all->pool.sim);
    if (!sim_client_call(w->base.client, &w->base.call))
        pool_client_pause(&w->base, PAUSE_MS_MAX);
}

/* Returns a key that was written, so that its neighbours are likely to be written, too. */
static struct slice any_key(struct sim_watcher *w, uint8_t to[KEY_BYTES_MAX])
{
    const struct sim_changes *changes = sim_check_changes(w->all->pool.sim);
    struct slice key = changes->all[prng_below(&w->base.rng, changes->count)].key;
    size_t size = key.size < KEY_BYTES_MAX ? key.size : KEY_BYTES_MAX;
    memcpy(to, key.data, size);
    return slice_of(to, size);
}

static void range_draw(struct sim_watcher *w)
{
    struct slice a = any_key(w, w->keys[0]);
    struct slice b = any_key(w, w->keys[1]);
    bool is_ordered = slice_compare(a, b) < 0;
    w->range = (struct key_range){ .start = is_ordered ? a : b, .end = is_ordered ? b : a };
    if (w->base.number % 3 == 0)
        w->range = (struct key_range){ .start = slice_of_text("!"), .is_open = true };
    else if (slice_equal(a, b) || w->base.number % 3 == 1)
        w->range = key_range_point(a);
}

/* Opens the first stream, once there is a key to watch. */
static void begin_first(void *owner)
{
    struct sim_watcher *w = owner;
    const struct sim_changes *changes = sim_check_changes(w->all->pool.sim);
    if (changes->count == 0) {
        pool_client_pause(&w->base, PAUSE_MS_MAX);
        return;
    }
    range_draw(w);
    if (prng_below(&w->base.rng, 2) == 0) {
        int64_t past = (int64_t)prng_below(&w->base.rng, PAST_REVISIONS);
        w->next = changes->revision > past ? changes->revision - past : 1;
    }
    timer_init(&w->base.timer, begin, w);
    begin(w);
}

/* ---- long-lived streams ---- */

static bool create_send(struct sim_watcher *w, Etcdserverpb__WatchCreateRequest *create)
{
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = create;
    return go_stream_send(&w->stream, &(const ProtobufCMessage *){ &request.base }, 1);
}

static void on_opened(void *owner)
{
    struct sim_watcher *w = owner;
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    create.key = pb_of(w->range.start);
    create.range_end = pb_of(slice_of("", w->range.is_open));
    create.start_revision = w->next;
    create.prev_kv = w->wants_prev;
    w->is_created = w->is_over = w->has_second_watch = false;
    ASSERT(create_send(w, &create));
}

static void second_watch_toggle(struct sim_watcher *w)
{
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchCancelRequest cancel = ETCDSERVERPB__WATCH_CANCEL_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    create.watch_id = cancel.watch_id = SECOND_WATCH_ID;
    create.key = pb_of(slice_of_text("never written"));
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST;
    request.cancel_request = &cancel;
    if (!w->has_second_watch)
        w->has_second_watch = create_send(w, &create);
    else if (go_stream_send(&w->stream, &(const ProtobufCMessage *){ &request.base }, 1))
        w->has_second_watch = false;
}

static void progress_request(struct sim_watcher *w)
{
    Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    request.progress_request = &progress;
    IGNORE(go_stream_send(&w->stream, &(const ProtobufCMessage *){ &request.base }, 1),
           "the server may slow the client down");
}

static void on_tick(void *owner)
{
    struct sim_watcher *w = owner;
    go_stream_open(&w->stream);
    pool_client_pause(&w->base, TICK_MS_MAX);
    if (w->range.is_point || !w->is_created || w->is_over)
        return;
    if (prng_below(&w->base.rng, 2) == 0)
        second_watch_toggle(w);
    else
        progress_request(w);
}

/* ---- lifecycle ---- */

/* Adds a watcher that uses node_count members, starting at `first`. */
static struct sim_watcher *watcher_add(struct watchers *all, uint32_t first, uint32_t node_count,
                                       uint32_t window_bytes)
{
    struct sim_watcher *w = &all->list[all->count++];
    w->all = all;
    w->first_node = first;
    client_pool_add(&all->pool, &w->base,
                    &(struct pool_client_options){ .kind = 2,
                                                   .first = first,
                                                   .node_count = node_count,
                                                   .response_bytes_max = RESPONSE_BYTES_MAX,
                                                   .window_bytes = window_bytes,
                                                   .begin = begin_first });
    w->wants_puts = prng_below(&w->base.rng, 6) != 0;
    w->wants_deletes = !w->wants_puts || prng_below(&w->base.rng, 6) != 0;
    w->wants_prev = prng_below(&w->base.rng, 3) == 0;
    return w;
}

struct watchers *watchers_open(struct sim *sim, uint32_t count)
{
    struct watchers *all = client_pool_open(sim, sizeof *all + count * sizeof all->list[0]);
    for (uint32_t i = 0; i < count; i++) {
        struct sim_watcher *w =
            watcher_add(all, 0, sim->options.node_count, i % 4 == 3 ? SLOW_WINDOW_BYTES : 0);
        pool_client_pause(&w->base, PAUSE_MS_MAX);
    }
    return all;
}

struct watchers *watchers_open_at(struct sim *sim, uint32_t node, int64_t revision)
{
    struct watchers *all = client_pool_open(sim, sizeof *all + sizeof all->list[0]);
    struct sim_watcher *w = watcher_add(all, node, 1, 0);
    w->range = (struct key_range){ .start = slice_of_text("!"), .is_open = true };
    w->wants_puts = true;
    w->wants_deletes = true;
    w->next = revision;
    timer_init(&w->base.timer, begin, w);
    begin(w);
    return all;
}

static void long_lived_add(struct watchers *all, uint32_t node, struct key_range range)
{
    struct sim_watcher *w = watcher_add(all, node, 1, GO_WINDOW_BYTES);
    w->range = range;
    w->wants_puts = w->wants_deletes = w->wants_prev = true;
    w->stream = (struct go_stream){ .client = &w->base,
                                    .path = "/etcdserverpb.Watch/Watch",
                                    .opened = on_opened,
                                    .message = on_message,
                                    .ended = check_end };
    timer_init(&w->base.timer, on_tick, w);
    on_tick(w);
}

struct watchers *watchers_open_long_lived(struct sim *sim, uint32_t nodes)
{
    struct watchers *all =
        client_pool_open(sim, sizeof *all + 2 * SIM_NODES_MAX * sizeof all->list[0]);
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        if (!(nodes & 1u << i))
            continue;
        long_lived_add(all, i, (struct key_range){ .start = slice_of_text("!"), .is_open = true });
        long_lived_add(all, i, key_range_point(slice_of_text(WATCHERS_QUIET_KEY)));
    }
    return all;
}

bool watchers_have_reached(const struct watchers *all, int64_t revision)
{
    for (struct pool_client *c = all->pool.first; c; c = c->next) {
        struct sim_watcher *w = (struct sim_watcher *)c;
        if (!w->is_created || (due(w) && due(w)->mod.main <= revision))
            return false;
    }
    return true;
}

bool watchers_have_begun(const struct watchers *all)
{
    return all->list->is_created;
}

bool watchers_are_caught_up(const struct watchers *all)
{
    for (struct pool_client *c = all->pool.first; c; c = c->next) {
        struct sim_watcher *w = (struct sim_watcher *)c;
        const struct sim_change *change = w->next > 0 ? due(w) : NULL;
        if (!change)
            continue;
        sim_trace_line(all->pool.sim, "watch %u is waiting for revision %" PRId64, c->number,
                       change->mod.main);
        return false;
    }
    return true;
}

uint64_t watchers_events(const struct watchers *all)
{
    return all->events;
}

void watchers_close(struct watchers *all, void (*fn)(void *owner), void *owner)
{
    client_pool_close(&all->pool, fn, owner);
}
