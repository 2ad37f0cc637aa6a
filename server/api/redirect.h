/* redirect.h: sends clients to another endpoint while this node will not serve them soon, because
 * it is far behind, blank, fenced or a standby.
 *
 * The response is UNAVAILABLE with ETCD_REDIRECT_TEXT, after which etcd's Go client and ours repeat
 * any request on their next endpoint. It is therefore a promise that the request has had no effect,
 * and never will. Only this file decides on it, and only at these points: at admission; while a
 * call waits for the auth state or for the ReadIndex with which its handler begins; and when the
 * fence has rejected its only log entry. Otherwise a write that has been submitted waits as usual.
 * The Go client compares the whole text, so only other clients get the reason appended.
 *
 * Calls that this node can answer from its own state, or that are about this node, stay here, and
 * so do those on the control socket. Streams of requests end with a plain UNAVAILABLE instead,
 * since clients resume them anyway.
 *
 * Owner:    the API (embedded).
 * Thread:   the event loop.
 * Bounds:   a paused call needs only its own arena. */
#ifndef SERVER_API_REDIRECT_H
#define SERVER_API_REDIRECT_H

#include "server/api/call.h"

struct api_redirect {
    struct list paused; /* calls that await their redirect, oldest first */
    uint64_t fenced_ms; /* when the fence was first seen; 0: there is none */
    bool was_behind;    /* as of the last turn, like the next */
    bool has_lost_source;
};

/* Whether the call, which has just been through caller_check_method, is to be redirected. */
bool api_redirects(const struct api_call *call);

/* Redirects such a call, now or after a short pause. */
void api_redirect(struct api_call *call);

/* Whether the call is a watch on a standby that has lost its source, and so would get no events. */
bool api_redirect_ends_watch(const struct api_call *call);

/* For api_call_finish. If the error means that the client should use another endpoint, finishes the
 * gRPC call accordingly, and returns true. */
bool api_redirect_finish(struct api_call *call, enum etcd_error error) MUST_USE;

/* Call before api_turn_end. */
void api_redirect_turn_end(struct api *api);

#endif
