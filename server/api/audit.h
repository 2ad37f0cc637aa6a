/* audit.h: which calls the audit log has, and what it says of them (server/audit/audit.h).
 *
 * The table of methods decides, so a new method is audited without further code. Calls over gRPC
 * and over the JSON gateway are alike here, and so are refused ones. A call that another call makes
 * (inner_call.h) has a line of its own if it writes, or is refused for want of permission.
 *
 * A client chooses when a lock or an unread response ends, so the record of a write never waits for
 * anything but the write's own outcome.
 *
 * Thread: the loop's. */
#ifndef SERVER_API_AUDIT_H
#define SERVER_API_AUDIT_H

#include "proto/etcd_error.h"
#include "rpc/http/grpc.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/budget.h"
#include "server/audit/audit.h"

struct api_call;
struct api;

/* Each level has the calls of those above it. Denied calls and failed logins are in all. */
enum audit_level {
    AUDIT_OFF,
    AUDIT_ADMIN,  /* API_ADMIN */
    AUDIT_WRITES, /* all that change something */
    AUDIT_ALL,
};

/* A request of a stream has come. `refusal` is the result of checking its caller. */
void api_audit_request(const struct api_call *call, const ProtobufCMessage *request,
                       enum etcd_error refusal);

/* A stream continues, but `request` was denied: at once (AUDIT_REFUSED) or later (AUDIT_REVOKED).
 */
void api_audit_denial(const struct api_call *call, enum audit_event event,
                      const ProtobufCMessage *request, enum etcd_error error);

/* Takes the revision from a packed response. */
void api_audit_answer(struct api_call *call, struct slice response);

/* The caller has passed its check, and the request is about to be served. False: it changes
 * something, and must be refused because its record could not be written. */
bool api_audit_admits(struct api_call *call, const ProtobufCMessage *request);

/* The write has taken effect, but its response is deferred. Records it now instead of at its end.
 */
void api_audit_applied(struct api_call *call, int64_t revision);

void api_audit_end(struct api *api, const struct grpc_call *grpc, enum grpc_status status,
                   uint64_t took_us);

/* The record of a write that a call leaves behind when it ends. All zeros: there will be none. */
struct api_audit_detached {
    const struct api *api;
    struct audit_call record;
    char from[ADDR_TEXT_BYTES_MAX];
    uint64_t began_ms;
    size_t reserved_bytes;
    struct budget_detached charge; /* of BUDGET_AUDIT_BYTES */
};

/* Like api_audit_admits, for a write that is recorded as a call of `method` by the same caller.
 * `user` and `request` must stay valid, and `d` in place, until api_audit_detached_end. */
bool api_audit_detach(struct api_audit_detached *d, struct api_call *call, struct slice user,
                      const char *method, const ProtobufCMessage *request);
void api_audit_detached_end(struct api_audit_detached *d, enum etcd_error error, int64_t revision);

#endif
