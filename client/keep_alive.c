#include "client/keep_alive.h"

#include <poll.h>

#include "base/number.h"
#include "client/h2_internal.h"
#include "client/stream.h"

enum {
    RETRY_MS = 100,
    UNCONFIRMED_MS = 5000, /* how long to try if the TTL is unknown */
    RESPONSE_MS_MIN = 1000,
    DRIFT_PERCENT = 1, /* by which the leader's clock may be faster than ours */
};

void client_lease_confirm(struct client_lease *lease, uint64_t sent_ms, int64_t ttl_s)
{
    lease->ttl_ms = min_u64((uint64_t)ttl_s, INT32_MAX / 1000) * 1000; /* the limit of poll */
    lease->renew_ms = sent_ms + lease->ttl_ms / 3;
    lease->expiry_ms = sent_ms + lease->ttl_ms * (100 - DRIFT_PERCENT) / 100;
}

/* Waits until a renewal is due. Returns true early when stop_fd becomes readable. */
static bool is_stopped(const struct client_lease *lease)
{
    uint64_t now_ms = client_lease_now_ms();
    struct pollfd fd = { .fd = lease->stop_fd, .events = POLLIN };
    return poll(&fd, 1, now_ms < lease->renew_ms ? (int)(lease->renew_ms - now_ms) : 0) > 0;
}

/* Sends one renewal. On failure, returns NULL, sets *error and closes the stream. */
static Etcdserverpb__LeaseKeepAliveResponse *renew(struct client *c, struct client_stream **stream,
                                                   const struct client_lease *lease,
                                                   struct client_error *error)
{
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseKeepAliveRequest request = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    request.id = lease->id;
    if (*stream == NULL && !client_stream_open(c, &client_lease_keep_alive, stream, error))
        return NULL;
    uint64_t wait_ms = lease->timeout_ms;
    if (lease->ttl_ms > 0) /* a frozen member must leave time to try the others */
        wait_ms = min_u64(wait_ms, max_u64(lease->ttl_ms / 5, RESPONSE_MS_MIN));
    IGNORE(client_stream_send(*stream, &request.base, false), "reported by the next read");
    enum client_stream_event event =
        client_stream_next(*stream, clock_now_ms() + wait_ms, &response, error);
    if (event == CLIENT_STREAM_MESSAGE)
        return (void *)response;
    if (event == CLIENT_STREAM_TIMEOUT)
        client_error_set(error, GRPC_DEADLINE_EXCEEDED, "context deadline exceeded");
    client_stream_close(*stream);
    *stream = NULL;
    if (!client_needs_login(c, error->message) || !client_renew_token(c, error))
        client_skip_endpoint(c);
    return NULL;
}

enum client_renew_end client_keep_alive(struct client *c, struct client_lease *lease,
                                        struct client_error *ret_error)
{
    struct client_stream *stream = NULL;
    enum client_renew_end end = CLIENT_RENEW_STOPPED;
    if (lease->ttl_ms == 0)
        lease->expiry_ms = client_lease_now_ms() + UNCONFIRMED_MS;
    bool continues = true;
    while (continues && !is_stopped(lease)) {
        uint64_t sent_ms = client_lease_now_ms();
        Etcdserverpb__LeaseKeepAliveResponse *r = renew(c, &stream, lease, ret_error);
        if (r && r->ttl > 0) {
            client_lease_confirm(lease, sent_ms, r->ttl);
            continues = lease->on_renewed(lease->owner, r);
        } else if (r || client_lease_now_ms() >= lease->expiry_ms) {
            end = r || lease->ttl_ms > 0 ? CLIENT_RENEW_LOST : CLIENT_RENEW_FAILED;
            continues = false;
        } else {
            lease->renew_ms = client_lease_now_ms() + RETRY_MS;
        }
        if (r)
            protobuf_c_message_free_unpacked(&r->base, NULL);
    }
    client_stream_close(stream);
    return end;
}
