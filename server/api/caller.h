/* caller.h: who makes a call, and whether the caller may.
 *
 * While authentication is enabled, each request is checked before its handler runs, by what its row
 * in methods.c says. Handlers of methods with API_CHECKS_ITSELF call caller_check. While the
 * process serves no clients, every check fails with node_auth_refusal, except for health checks and
 * on the control socket.
 *
 * Users and roles may change while a request waits, so it is authorised again where it continues:
 *   - after a ReadIndex, by api_read;
 *   - in a log entry, when that is applied (server/keyspace/access.h);
 *   - on the leader, or in a standby's promotion, from caller_identity (node_authorise_admin);
 *   - after any other wait, by caller_check_again.
 *
 * Thread:   the loop's; struct caller_keys may be read on any thread.
 * Errors:   for the client. */
#ifndef SERVER_API_CALLER_H
#define SERVER_API_CALLER_H

#include "server/api/call.h"
#include "server/node/node.h"

/* Whose budget pays for a call with these credentials (grpc_options.identify). *ret_name is valid
 * until the next function of this header is called. */
enum budget_tier caller_tier(void *owner, struct grpc_metadata *metadata, const char *cert_name,
                             struct slice *ret_name);

/* The highest tier that a login of this user is still entitled to. */
enum budget_tier caller_login_tier(struct api *api, struct slice name, uint64_t password_revision);

/* Changes whenever these two functions may answer differently. */
uint64_t caller_tier_epoch(const struct api *api);

/* Whether node_auth_refusal applies to this call. */
bool caller_is_shut_out(const struct api_call *call);

/* Checks a request as the row of its method says. */
enum etcd_error caller_check_method(struct api_call *call, const ProtobufCMessage *request);

/* Sets call->user, if the caller can be identified, for a method whose inner calls do the checks.
 */
void caller_note(struct api_call *call);

/* For a method that anybody may call: a token that comes with the call has to be good all the same,
 * so that clients find out here that theirs is not. */
enum etcd_error caller_check_token(struct api_call *call);

/* Whether the token names a signing key or an auth revision that this member has not applied yet.
 */
bool caller_token_is_ahead(const struct api_call *call);

/* Finds out who calls, and checks what is asked for. `request` matters only for ACCESS_KEYS. */
enum etcd_error caller_check(struct api_call *call, enum access_need need,
                             const ProtobufCMessage *request);

/* Repeats the call's last check, right before a request that has waited reads or acts. Costs next
 * to nothing if users and roles have not changed. Not for a check of keys in a client stream. */
enum etcd_error caller_check_again(struct api_call *call);

/* The caller as of the last check. Valid as long as the call. */
struct node_caller caller_identity(const struct api_call *call);

/* Records in a proposal for whom it is made, as of the last check, so that apply can repeat the
 * check. The request must not outlive the call. */
void caller_attribute(const struct api_call *call, struct request *request);

/* Whether a stream that was allowed to read the range still is. Costs next to nothing if users and
 * roles have not changed since *epoch, which this updates. */
bool caller_still_reads(const struct api_call *call, const struct key_range *range,
                        uint64_t *epoch);

/* Whether the call's login is valid now: the user exists, and the password has not changed since
 * the token was issued. Also true on the control socket and while authentication is disabled. False
 * if the store cannot be read. */
bool caller_is_authenticated(const struct api_call *call);

/* Whether authentication is enabled, and the user of the call's last check was deleted or got a new
 * password since the login. False without a user, and if the store cannot be read. */
bool caller_is_logged_out(const struct api_call *call);

/* The keys that a caller may use, for a job. */
struct caller_keys {
    bool has_all;
    struct permits *permits; /* may be NULL with has_all */
};
enum etcd_error caller_keys_take(struct api_call *call, struct caller_keys *ret_keys);
void caller_keys_drop(struct caller_keys *keys); /* a zeroed struct is fine */

#endif
