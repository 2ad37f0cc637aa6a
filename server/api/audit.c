#include "server/api/audit.h"

#include <stdio.h>

#include "auth.pb-c.h"
#include "base/varint.h"
#include "server/api/api.h"
#include "server/api/caller.h"

static enum audit_level level_of(const struct api_method *method)
{
    switch (method->access) {
    case API_ADMIN:
        return AUDIT_ADMIN;
    case API_WRITES_KEYS:
        return AUDIT_WRITES;
    case API_USER:
        return method->traits & API_ROUTINE ? AUDIT_ALL : AUDIT_WRITES;
    case API_OPEN:
    case API_READS_KEYS:
        break;
    }
    return AUDIT_ALL;
}

/* Formats the client's address ("10.0.0.7:51234"), or its UID for a Unix socket. */
static const char *origin_of(const struct grpc_call *grpc, char text[ADDR_TEXT_BYTES_MAX])
{
    struct io_remote remote;
    grpc_call_remote(grpc, &remote);
    if (remote.has_uid)
        snprintf(text, ADDR_TEXT_BYTES_MAX, "uid %u%s", remote.uid,
                 grpc_call_is_control(grpc) ? ", control socket" : "");
    else if (remote.addr.sa_size > 0)
        addr_format(&remote.addr, text);
    else
        text[0] = '\0';
    return text;
}

/* Returns the fields common to all records of a call. `call` is NULL if it was rejected before its
 * first request. */
static struct audit_call record_of(const struct api *api, const struct grpc_call *grpc,
                                   const struct api_call *call, char from[ADDR_TEXT_BYTES_MAX])
{
    return (struct audit_call){
        .wall_ms = api->options.io->ops->wall_ms(api->options.io),
        .user = call ? api_call_user(call) : slice_of(NULL, 0),
        .from = origin_of(grpc, from),
        .method = api->methods[grpc_call_method(grpc)].grpc_path,
    };
}

/* Selects the rate limit for an unauthorised call. A user name alone proves nothing, because the
 * login may have been revoked. */
static enum audit_limit limit_of(const struct api_call *call)
{
    return api_call_user(call).size > 0 && caller_is_authenticated(call) ? AUDIT_LIMIT_DENIED
                                                                         : AUDIT_LIMIT_ANONYMOUS;
}

void api_audit_request(const struct api_call *call, const ProtobufCMessage *request,
                       enum etcd_error refusal)
{
    const struct api *api = call->api;
    char from[ADDR_TEXT_BYTES_MAX];
    if (api->options.audit_level < level_of(call->method) || (call->method->traits & API_ROUTINE) ||
        grpc_call_is_nested(call->grpc))
        return;
    struct audit_call record = record_of(api, call->grpc, call, from);
    record.event = AUDIT_REQUEST;
    record.request = request;
    if (refusal != ETCD_OK || !caller_is_authenticated(call))
        record.limit = limit_of(call);
    audit_add(api->options.audit, &record);
}

void api_audit_denial(const struct api_call *call, enum audit_event event,
                      const ProtobufCMessage *request, enum etcd_error error)
{
    const struct api *api = call->api;
    char from[ADDR_TEXT_BYTES_MAX];
    if (!api->options.audit)
        return;
    struct audit_call record = record_of(api, call->grpc, call, from);
    record.event = event;
    record.request = request;
    record.status = etcd_error_status(error);
    record.error = etcd_error_text(error);
    record.limit = limit_of(call);
    audit_add(api->options.audit, &record);
}

/* A response starts with its header (field 1), whose third field is the revision. The header's
 * fields 1 and 2 are absent only until the member has an identity. */
void api_audit_response(struct api_call *call, struct slice response)
{
    enum { HEADER_TAG = 1 << 3 | 2, REVISION_TAG = 3 << 3, FIELDS = 3 };
    const uint8_t *end = response.data + response.size;
    const uint8_t *at = response.data;
    uint64_t number;
    if (!call->api->options.audit || response.size < 2 || *at != HEADER_TAG)
        return;
    at = varint_get(at + 1, end, &number);
    if (!at || number > (uint64_t)(end - at))
        return;
    end = at + number;
    for (size_t i = 0; i < FIELDS && at && at < end; i++) {
        uint8_t tag = *at++;
        at = varint_get(at, end, &number);
        if (at && tag == REVISION_TAG)
            call->audit.revision = (int64_t)number;
    }
}

static bool is_audited_change(const struct api_call *call)
{
    enum audit_level level = level_of(call->method);
    return level <= AUDIT_WRITES && level <= call->api->options.audit_level;
}

bool api_audit_admits(struct api_call *call, const ProtobufCMessage *request)
{
    const struct api *api = call->api;
    char from[ADDR_TEXT_BYTES_MAX];
    /* Any caller can get here through a method that is open or checks its own permissions. */
    call->audit.is_authorized = caller_is_authenticated(call);
    if (!call->audit.is_authorized || !is_audited_change(call))
        return true;
    struct audit_call record = record_of(api, call->grpc, call, from);
    record.request = request;
    /* A lock holds its reservation while it waits, so the reserve is divided by budget. */
    struct budget_account *account = api_call_account(call);
    size_t bytes = call->audit.reserved_bytes;
    call->audit.is_authorized = audit_admits(api->options.audit, &record,
                                             budget_available(account, BUDGET_AUDIT_BYTES), &bytes);
    budget_adjust(account, BUDGET_AUDIT_BYTES, &call->audit.reserved_bytes, bytes);
    return call->audit.is_authorized;
}

static bool is_login(const struct api_method *method)
{
    return method->request == &etcdserverpb__authenticate_request__descriptor;
}

/* An administrator gets the same error when the user named in the request does not exist. */
static bool caller_is_unknown_user(const struct api_call *call)
{
    return call->audit.error == ETCD_E_USER_NOT_FOUND &&
           (!call->is_allowed || call->method->access != API_ADMIN);
}

/* Every unsuccessful login counts as a denial, except those that clients routinely attempt while
 * authentication is disabled. */
static bool is_denied(const struct api_method *method, enum grpc_status status,
                      enum etcd_error error)
{
    if (is_login(method))
        return status != GRPC_OK && error != ETCD_E_AUTH_NOT_ENABLED;
    if (error != ETCD_OK) /* locks, elections and interrupted streams hide the code */
        status = etcd_error_status(error);
    return status == GRPC_PERMISSION_DENIED || status == GRPC_UNAUTHENTICATED ||
           error == ETCD_E_USER_EMPTY;
}

static enum audit_limit limit_at_end(const struct api_call *call, enum grpc_status status)
{
    if (!call)
        return AUDIT_LIMIT_ANONYMOUS;
    if (is_login(call->method) && status == GRPC_OK)
        return AUDIT_UNLIMITED;
    if (is_login(call->method))
        return call->audit.error == ETCD_E_AUTH_FAILED ? AUDIT_LIMIT_PASSWORD
                                                       : AUDIT_LIMIT_ANONYMOUS;
    /* A lock may be denied after it has granted a lease, and this record explains that lease. */
    bool records_write =
        call->audit.may_have_written && call->api->options.audit_level >= level_of(call->method);
    bool handler_denied =
        (call->method->traits & API_HANDLER_AUTH) && !records_write &&
        (is_denied(call->method, status, call->audit.error) || caller_is_unknown_user(call));
    /* A successful nested call proves the login, even if this lagging member could not verify it at
     * first. */
    bool is_authorized = call->audit.is_authorized || call->audit.may_have_written;
    return is_authorized && !handler_denied ? AUDIT_UNLIMITED : limit_of(call);
}

void api_audit_applied(struct api_call *call, int64_t revision)
{
    if (!call->api->options.audit || !is_audited_change(call))
        return;
    call->audit.revision = revision;
    api_audit_end(call->api, call->grpc, GRPC_OK, grpc_call_age_us(call->grpc));
    call->audit.is_recorded = true;
}

void api_audit_end(struct api *api, const struct grpc_call *grpc, enum grpc_status status,
                   uint64_t took_us)
{
    struct api_call *call = grpc_call_owner(grpc); /* NULL: rejected before it was set up */
    if (call && call->audit.is_recorded)
        return;
    const struct api_method *method = &api->methods[grpc_call_method(grpc)];
    enum etcd_error error = call ? call->audit.error : ETCD_OK;
    bool was_denied = is_denied(method, status, error) || (call && caller_is_unknown_user(call));
    char from[ADDR_TEXT_BYTES_MAX];
    if (call && call->audit.reserved_bytes > 0) {
        audit_release(api->options.audit, call->audit.reserved_bytes);
        budget_release(api_call_account(call), BUDGET_AUDIT_BYTES, call->audit.reserved_bytes);
    }
    bool is_nested_read = grpc_call_is_nested(grpc) && level_of(method) > AUDIT_WRITES;
    if (!was_denied && (api->options.audit_level < level_of(method) || is_nested_read))
        return;
    struct audit_call record = record_of(api, grpc, call, from);
    record.event = api_method_is_stream(method) ? AUDIT_END : AUDIT_CALL;
    record.request = call ? call->request : NULL;
    record.status = status;
    record.error = was_denied && error != ETCD_OK ? etcd_error_text(error) : NULL;
    record.revision = call ? call->audit.revision : 0;
    record.took_ms = took_us / 1000;
    record.limit = limit_at_end(call, status);
    record.is_change = call && record.limit == AUDIT_UNLIMITED && call->audit.reserved_bytes > 0;
    record.was_rejected =
        call && record.limit == AUDIT_UNLIMITED && status != GRPC_OK && !call->audit.was_proposed;
    audit_add(api->options.audit, &record);
}

bool api_audit_detach(struct api_audit_detached *d, struct api_call *call, struct slice user,
                      const char *method, const ProtobufCMessage *request)
{
    const struct api *api = call->api;
    if (api->options.audit_level < AUDIT_WRITES)
        return true;
    d->record = record_of(api, call->grpc, call, d->from);
    d->record.event = AUDIT_CALL;
    d->record.user = user;
    d->record.method = method;
    d->record.request = request;
    struct budget_account *account = api_call_account(call);
    if (!audit_admits(api->options.audit, &d->record, budget_available(account, BUDGET_AUDIT_BYTES),
                      &d->reserved_bytes))
        return false;
    uint64_t charged = 0;
    budget_adjust(account, BUDGET_AUDIT_BYTES, &charged, d->reserved_bytes);
    budget_detach(&d->charge, account, BUDGET_AUDIT_BYTES, charged);
    d->api = api;
    d->began_ms = io_now_ms(api->options.io);
    return true;
}

void api_audit_detached_end(struct api_audit_detached *d, enum etcd_error error, int64_t revision)
{
    const struct api *api = d->api;
    if (!api)
        return;
    audit_release(api->options.audit, d->reserved_bytes);
    budget_detached_release(&d->charge, d->charge.amount);
    d->record.wall_ms = api->options.io->ops->wall_ms(api->options.io);
    d->record.took_ms = io_now_ms(api->options.io) - d->began_ms;
    d->record.status = error == ETCD_OK ? GRPC_OK : etcd_error_status(error);
    d->record.revision = revision;
    d->record.is_change = d->reserved_bytes > 0;
    audit_add(api->options.audit, &d->record);
}
