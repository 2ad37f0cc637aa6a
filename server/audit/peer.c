#include "server/audit/peer.h"

#include <stdio.h>

#include "rpc/wire/addr.h"

static const struct {
    enum grpc_status status;
    enum audit_limit limit;
    const char *error;
} outcomes[] = {
    [PEER_OUTCOME_ACCEPTED] = { GRPC_OK, AUDIT_UNLIMITED, NULL },
    [PEER_OUTCOME_PENDING] = { GRPC_UNAVAILABLE, AUDIT_UNLIMITED, NULL },
    [PEER_OUTCOME_REFUSED] = { GRPC_FAILED_PRECONDITION, AUDIT_LIMIT_DENIED,
                               "the member refused the request" },
    [PEER_OUTCOME_UNAUTHENTICATED] = { GRPC_UNAUTHENTICATED, AUDIT_LIMIT_ANONYMOUS,
                                       "the sender did not prove its peer URLs" },
};

bool audit_add_peer(struct audit *a, const struct peer_event *event, uint64_t wall_ms)
{
    char from[ADDR_TEXT_BYTES_MAX];
    char method[32];
    snprintf(method, sizeof method, "peer/%s", event->method);
    const struct audit_call record = {
        .event = AUDIT_CALL,
        .wall_ms = wall_ms,
        .user = slice_of_text(event->user),
        .from = event->from->sa_size > 0 ? addr_format(event->from, from) : "",
        .method = method,
        .request = event->request,
        .status = outcomes[event->outcome].status,
        .error = outcomes[event->outcome].error,
        .limit = outcomes[event->outcome].limit,
    };
    return audit_add(a, &record);
}
