/* caller.h: authenticates and authorises the caller.
 *
 * While authentication is enabled, each request is checked against its row in methods.c before its
 * handler runs. Handlers of API_HANDLER_AUTH methods call caller_check instead. While the process
 * is not serving clients, every check fails with node_auth_refusal, except for health checks and
 * calls on the control socket.
 *
 * Users and roles may change while a request waits, so it is authorised again when it resumes:
 *   - after a ReadIndex, by api_read;
 *   - as a log entry, during apply (state/keyspace/access.h);
 *   - on the leader, or in a standby's promotion, from caller_identity (node_authorise_admin);
 *   - after any other wait, by caller_check_again.
 *
 * Thread:   the event loop; struct caller_perms may be read on any thread.
 * Errors:   returned to the client. */
#ifndef SERVER_API_CALLER_H
#define SERVER_API_CALLER_H

#include "server/api/call.h"
#include "server/node/node.h"

/* Selects the budget that is charged for a call with these credentials (grpc_options.identify).
 * *ret_name is valid until the next call of a function in this header. */
enum budget_tier caller_tier(void *owner, struct grpc_metadata *metadata, const char *cert_name,
                             struct slice *ret_name);

/* Returns the highest tier that a login of this user is still entitled to. */
enum budget_tier caller_login_tier(struct api *api, struct slice name, uint64_t password_revision);

/* Returns a number that changes whenever the two functions above may give different results. */
uint64_t caller_tier_epoch(const struct api *api);

/* Whether node_auth_refusal applies to this call. */
bool caller_is_refused(const struct api_call *call);

/* Checks a request against its row in the method table. */
enum etcd_error caller_check_method(struct api_call *call, const ProtobufCMessage *request);

/* Sets call->user if the caller can be identified. For methods whose nested calls do the checks. */
void caller_set_user(struct api_call *call);

/* Validates the token, if any, on a call to an open method, so that clients find out there when it
 * has expired. */
enum etcd_error caller_check_token(struct api_call *call);

/* Whether the token names a signing key or auth revision that this member has not applied yet. */
bool caller_token_is_ahead(const struct api_call *call);

/* Identifies the caller and checks `need`. `request` is used only for ACCESS_KEYS. */
enum etcd_error caller_check(struct api_call *call, enum access_need need,
                             const ProtobufCMessage *request);

/* Repeats the call's last check just before a request that has waited is executed. Nearly free if
 * users and roles have not changed. Cannot repeat a key check on a client stream. */
enum etcd_error caller_check_again(struct api_call *call);

/* Returns the caller as of the last check. Valid for the life of the call. */
struct node_caller caller_identity(const struct api_call *call);

/* Records the caller, as of the last check, in a proposal, so that apply can repeat the check. The
 * request must not outlive the call. */
void caller_attribute(const struct api_call *call, struct request *request);

/* Returns the error, if any, that must interrupt an open stream after users or roles have changed.
 * A stream keeps its login when its token expires. */
enum etcd_error caller_check_stream(struct api_call *call);

/* Checks that a stream may still read the range. Any error other than ETCD_E_PERMISSION_DENIED must
 * interrupt the stream. Nearly free if users and roles have not changed since *epoch, which is
 * updated. */
enum etcd_error caller_check_range(struct api_call *call, const struct key_range *range,
                                   uint64_t *epoch);

/* Whether the call's login is still valid: the user exists, and the password has not changed since
 * the token was issued. Returns true on the control socket and while authentication is disabled,
 * and false if the store cannot be read. */
bool caller_is_authenticated(const struct api_call *call);

/* Whether authentication is enabled and the last checked user has been deleted or given a new
 * password since logging in. Returns false if there is no user or the store cannot be read. */
bool caller_login_revoked(const struct api_call *call);

/* The caller's key permissions, for use by a job. */
struct caller_perms {
    bool has_all;
    struct permissions *permissions; /* may be NULL with has_all */
};
enum etcd_error caller_perms_ref(struct api_call *call, struct caller_perms *ret_keys);
void caller_perms_unref(struct caller_perms *keys); /* accepts a zeroed struct */

#endif
