/* audit.h: decides which calls the audit log records, and what it records (server/audit/audit.h).
 *
 * Auditing is driven by the method table, so a new method needs no extra code. gRPC calls, JSON
 * gateway calls and rejected calls are all treated alike. A nested call (nested_call.h) gets its
 * own record if it writes or is denied permission.
 *
 * The client controls how long a lock waits or a response stays unread, so the record of a write
 * never waits for anything but the write's own outcome.
 *
 * Thread: the event loop. */
#ifndef SERVER_API_AUDIT_H
#define SERVER_API_AUDIT_H

#include "proto/etcd_error.h"
#include "rpc/http/grpc.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/budget.h"
#include "server/audit/audit.h"

struct api_call;
struct api;

/* Each level includes those listed before it. Denied calls and failed logins are recorded at every
 * level. */
enum audit_level {
    AUDIT_OFF,
    AUDIT_ADMIN,  /* API_ADMIN */
    AUDIT_WRITES, /* all calls that change state */
    AUDIT_ALL,
};

/* Records a request received on a stream. `refusal` is the result of its permission check. */
void api_audit_request(const struct api_call *call, const ProtobufCMessage *request,
                       enum etcd_error refusal);

/* Records that `request` was denied on a stream that stays open, either immediately (AUDIT_REFUSED)
 * or later (AUDIT_REVOKED). */
void api_audit_denial(const struct api_call *call, enum audit_event event,
                      const ProtobufCMessage *request, enum etcd_error error);

/* Extracts the revision from a packed response. */
void api_audit_response(struct api_call *call, struct slice response);

/* Call after authorising a request and before serving it. Returns false if the request changes
 * state and must be rejected because its record could not be written. */
bool api_audit_admits(struct api_call *call, const ProtobufCMessage *request);

/* Records a write that has been applied but whose response is deferred, without waiting for the
 * call to finish. */
void api_audit_applied(struct api_call *call, int64_t revision);

void api_audit_end(struct api *api, const struct grpc_call *grpc, enum grpc_status status,
                   uint64_t took_us);

/* The pending record of a write that outlives its call. All zeros: nothing to record. */
struct api_audit_detached {
    const struct api *api;
    struct audit_call record;
    char from[ADDR_TEXT_BYTES_MAX];
    uint64_t began_ms;
    size_t reserved_bytes;
    struct budget_detached charge; /* of BUDGET_AUDIT_BYTES */
};

/* Like api_audit_admits, for a write that is recorded as a call of `method` by the same caller.
 * `user` and `request` must stay valid, and `d` must not move, until api_audit_detached_end. */
bool api_audit_detach(struct api_audit_detached *d, struct api_call *call, struct slice user,
                      const char *method, const ProtobufCMessage *request);
void api_audit_detached_end(struct api_audit_detached *d, enum etcd_error error, int64_t revision);

#endif
