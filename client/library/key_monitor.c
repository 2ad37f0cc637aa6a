/* Waits for the deletion of a lock's key, which lets the next contender in while the holder's lease
 * is still alive. */
#include <poll.h>

#include "client/library/internal.h"
#include "client/watcher.h"

enum {
    START_MS = 100, /* a lock that is released sooner costs no connection */
    RETRY_MS = 1000,
};

static ProtobufCBinaryData key_of(const struct key_monitor *m)
{
    return (ProtobufCBinaryData){ .len = m->key.size, .data = (uint8_t *)(uintptr_t)m->key.data };
}

/* Returns false if the watch ends or is stopped first. */
static bool is_deleted_after(const struct key_monitor *m, int64_t revision)
{
    const struct client_watcher_options options = { .client = m->client, .watch_count_max = 1 };
    struct client_watcher *watcher;
    struct client_error error;
    if (!client_watcher_open(&watcher, &options, &error))
        return false;
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    request.key = key_of(m);
    request.start_revision = revision + 1;
    Etcdserverpb__WatchResponse *r;
    bool is_deleted = false, is_active = client_watcher_add(watcher, 1, &request);
    while (is_active && client_watcher_next(watcher, UINT64_MAX, m->stop_fd, &r, &error) && r) {
        for (size_t i = 0; i < r->n_events; i++)
            is_deleted |= r->events[i]->kv->create_revision != m->create_revision;
        is_active = !is_deleted && !r->canceled;
        protobuf_c_message_free_unpacked(&r->base, NULL);
    }
    client_watcher_close(watcher);
    return is_deleted;
}

bool key_monitor_wait(const struct key_monitor *m)
{
    struct pollfd stop = { .fd = m->stop_fd, .events = POLLIN };
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = key_of(m);
    for (int pause_ms = START_MS; poll(&stop, 1, pause_ms) <= 0; pause_ms = RETRY_MS) {
        ProtobufCMessage *response;
        struct client_error error;
        if (!client_call(m->client, &client_kv_range, &request.base, &response, &error)) {
            client_skip_endpoint(m->client);
            continue;
        }
        const Etcdserverpb__RangeResponse *r = (const void *)response;
        bool exists = r->n_kvs == 1 && r->kvs[0]->create_revision == m->create_revision;
        int64_t revision = r->header ? r->header->revision : INT64_MAX;
        protobuf_c_message_free_unpacked(response, NULL);
        if (!exists || (revision < INT64_MAX && is_deleted_after(m, revision)))
            return true;
    }
    return false;
}
