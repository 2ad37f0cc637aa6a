/* Chooses the initial window of each session's streams (RFC 9113 §6.9.2), and the connection's.
 *
 * A wide window saves a large request a round trip, but whatever a client has sent takes memory,
 * even if its request has to wait. A narrow window admits only a small request, so any number of
 * large ones can wait (L3). SETTINGS takes a round trip to arrive, so a session is wide only if it
 * is one of a few, or has sent a large request since the last shortage.
 *
 * The connection's window bounds what is in transit by then. Requests that already have their
 * memory get credit on top of it. */
#include "base/number.h"
#include "rpc/http/http2_internal.h"

static void wide_add(struct http2 *h)
{
    h->is_narrow = false;
    list_init(&h->wide_link);
    list_push_back(&h->env->wide, &h->wide_link);
    h->env->wide_count++;
}

static void wide_remove(struct http2 *h)
{
    h->is_narrow = true;
    list_remove(&h->wide_link);
    h->env->wide_count--;
}

static bool may_widen(const struct http2 *h)
{
    return conn_now_ms(h->conn) >= h->env->narrow_until_ms;
}

static uint32_t window_bytes(const struct http2 *h)
{
    return h->is_narrow ? HTTP2_NARROW_WINDOW_BYTES : HTTP2_INITIAL_WINDOW_BYTES;
}

static void window_announce(struct http2 *h)
{
    const nghttp2_settings_entry window = { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window_bytes(h) };
    if (h->conn->state != CONN_OPEN)
        return;
    if (nghttp2_submit_settings(h->ng, NGHTTP2_FLAG_NONE, &window, 1) != 0)
        conn_fail(h->conn, CONN_END_NOMEM);
    conn_mark_dirty(h->conn);
}

uint32_t http2_window_open(struct http2 *h)
{
    h->is_narrow = true;
    if (h->env->wide_count < HTTP2_WIDE_SESSIONS && may_widen(h))
        wide_add(h);
    return window_bytes(h);
}

void http2_window_close(struct http2 *h)
{
    if (!h->is_narrow)
        wide_remove(h);
}

void http2_widen(struct http2 *h)
{
    if (!h->is_narrow || !may_widen(h))
        return;
    wide_add(h);
    window_announce(h);
}

static bool connection_window_set(struct http2 *h, uint64_t bytes)
{
    return nghttp2_session_set_local_window_size(h->ng, NGHTTP2_FLAG_NONE, 0, (int32_t)bytes) == 0;
}

/* The credit is granted only once: after a window has shrunk, nghttp2 withholds its updates until
 * the client has used up the difference. It would also withhold the part of an increase that undoes
 * an earlier decrease, so that is sent explicitly. */
void http2_expect(struct http2 *h, uint64_t request_bytes)
{
    if (request_bytes <= HTTP2_INITIAL_WINDOW_BYTES)
        return;
    int32_t credit = nghttp2_session_get_local_window_size(h->ng);
    uint64_t bytes = (credit > HTTP2_WINDOW_BYTES ? (uint64_t)credit : HTTP2_WINDOW_BYTES) +
                     request_bytes - HTTP2_INITIAL_WINDOW_BYTES;
    bool is_raised = connection_window_set(h, min_u64(bytes, HTTP2_WINDOW_BYTES_MAX));
    int32_t withheld = nghttp2_session_get_effective_recv_data_length(h->ng);
    if (!is_raised || nghttp2_submit_window_update(h->ng, NGHTTP2_FLAG_NONE, 0, withheld) != 0 ||
        !connection_window_set(h, HTTP2_WINDOW_BYTES))
        conn_fail(h->conn, CONN_END_NOMEM);
    conn_mark_dirty(h->conn);
}

void http2_env_begin_shortage(struct http2_env *env)
{
    env->narrow_until_ms = UINT64_MAX;
    while (!list_is_empty(&env->wide)) {
        struct http2 *h = LIST_ENTRY(env->wide.next, struct http2, wide_link);
        wide_remove(h);
        window_announce(h);
    }
}

void http2_env_end_shortage(struct http2_env *env, uint64_t now_ms)
{
    env->narrow_until_ms = now_ms + HTTP2_NARROW_MS;
}
