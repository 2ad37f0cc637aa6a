#include "server/api/caller.h"

#include "base/assert.h"
#include "server/api/api.h"

static struct users *users_of(const struct api_call *call)
{
    return keyspace_users(call->keyspace);
}

static enum etcd_error error_of(struct api *api, enum kv_err err)
{
    enum etcd_error error = node_read_error(api->options.node, NULL, err);
    api->views_refused += error == ETCD_E_TOO_MANY_REQUESTS;
    return error;
}

/* ---- authentication ---- */

/* Whether the call came over the control socket. Such requests are treated like the member's own
 * proposals. */
static bool is_operator(const struct api_call *call)
{
    return grpc_call_is_control(call->grpc);
}

static struct slice without_scheme(struct slice token)
{
    static const char scheme[] = "Bearer ";
    enum { SCHEME_BYTES = sizeof scheme - 1 };
    if (token.size >= SCHEME_BYTES && memcmp(token.data, scheme, SCHEME_BYTES) == 0)
        return slice_of(token.data + SCHEME_BYTES, token.size - SCHEME_BYTES);
    return token;
}

static struct slice token_of(const struct api_call *call)
{
    return without_scheme(grpc_call_metadata(call->grpc)->authorization);
}

/* Caches the verdict in the call, so that a client cannot evict it by sending other tokens. */
static void token_precheck(struct api *api, struct grpc_metadata *metadata)
{
    struct slice token = without_scheme(metadata->authorization);
    if (token.size > 0 && !metadata->is_token_rejected)
        metadata->is_token_rejected = sessions_is_permanently_invalid(&api->sessions, token);
}

static const struct session *session_of(struct api *api, const struct auth_status *auth,
                                        const struct grpc_metadata *metadata)
{
    struct slice token = without_scheme(metadata->authorization);
    if (token.size == 0 || metadata->is_token_rejected)
        return NULL;
    return sessions_find(&api->sessions, auth, token);
}

enum login_state {
    LOGIN_VALID,
    LOGIN_REVOKED,
    LOGIN_FOREIGN, /* access_login_is_foreign */
    LOGIN_UNKNOWN, /* the store cannot be read */
};

/* Pass UINT64_MAX as the password revision of a certificate. Unless the result is LOGIN_UNKNOWN,
 * *ret_user is set as by users_find. */
static enum login_state login_state_of(struct api *api, struct slice name,
                                       uint64_t password_revision, const struct user **ret_user)
{
    if (users_find(keyspace_users(api->options.keyspace), NULL, name, ret_user) != KV_OK)
        return LOGIN_UNKNOWN;
    if (!(*ret_user)->exists || access_login_revoked(password_revision, *ret_user))
        return LOGIN_REVOKED;
    return access_login_is_foreign(password_revision, *ret_user, api_auth(api)) ? LOGIN_FOREIGN
                                                                                : LOGIN_VALID;
}

static bool can_identify(const struct api *api)
{
    return node_auth_refusal(api->options.node) == ETCD_OK;
}

uint64_t caller_tier_epoch(const struct api *api)
{
    return can_identify(api) ? 1 + auth_epoch(api_auth(api)) : 0;
}

enum budget_tier caller_login_tier(struct api *api, struct slice name, uint64_t password_revision)
{
    const struct user *user;
    if (!can_identify(api))
        return BUDGET_ANONYMOUS;
    if (!api_auth(api)->is_enabled)
        return BUDGET_USER;
    switch (login_state_of(api, name, password_revision, &user)) {
    case LOGIN_VALID:
    case LOGIN_FOREIGN: /* the login was accepted before a new range of revisions began */
        return user->is_root ? BUDGET_ROOT : BUDGET_USER;
    case LOGIN_REVOKED:
        return BUDGET_ANONYMOUS;
    case LOGIN_UNKNOWN:
        break;
    }
    return BUDGET_ROOT; /* no reason to lower it */
}

enum budget_tier caller_tier(void *owner, struct grpc_metadata *metadata, const char *cert_name,
                             struct slice *ret_name)
{
    struct api *api = owner;
    if (!can_identify(api)) {
        /* Verify now, charged to the connection: the waiting calls will all resume in one turn. */
        token_precheck(api, metadata);
        return cert_name ? BUDGET_USER : BUDGET_ANONYMOUS;
    }
    const struct auth_status *auth = api_auth(api);
    if (!auth->is_enabled)
        return BUDGET_USER;
    const struct session *session = session_of(api, auth, metadata);
    if (!session)
        token_precheck(api, metadata);
    if (!session && !cert_name)
        return BUDGET_ANONYMOUS;
    *ret_name = session ? session->user : slice_of_text(cert_name);
    const struct user *user;
    uint64_t password_revision = session ? session->password_revision : UINT64_MAX;
    if (login_state_of(api, *ret_name, password_revision, &user) != LOGIN_VALID)
        return BUDGET_ANONYMOUS;
    return user->is_root && (session || api->options.client_cert_auth) ? BUDGET_ROOT : BUDGET_USER;
}

/* A token takes precedence over a certificate, as in etcd. */
static enum etcd_error identify(struct api_call *call, const struct auth_status *auth,
                                struct access_identity *ret_who)
{
    if (token_of(call).size > 0) {
        const struct session *session = session_of(call->api, auth, grpc_call_metadata(call->grpc));
        if (!session)
            return ETCD_E_INVALID_AUTH_TOKEN;
        *ret_who = (struct access_identity){ .user = session->user,
                                             .auth_revision = session->auth_revision,
                                             .password_revision = session->password_revision };
        return ETCD_OK;
    }
    const char *name = call->api->options.client_cert_auth ? grpc_call_cert_name(call->grpc) : NULL;
    *ret_who = (struct access_identity){ .user = name ? slice_of_text(name) : slice_of(NULL, 0),
                                         .auth_revision = auth->revision,
                                         .password_revision = UINT64_MAX };
    return ETCD_OK;
}

/* Saves the login in the call, for logging and for its log entry. The messages of a stream nearly
 * always come from the same user. */
static bool login_save(struct api_call *call, const struct access_identity *who)
{
    if (!slice_equal(call->user, who->user) && !arena_copy(call->arena, who->user, &call->user))
        return false;
    call->password_revision = who->password_revision;
    return true;
}

/* ---- authorisation ---- */

static bool is_exempt(const struct api_call *call)
{
    return is_operator(call) || (call->method->traits & API_HEALTH_CHECK);
}

bool caller_is_refused(const struct api_call *call)
{
    return !is_exempt(call) && node_auth_refusal(call->api->options.node) != ETCD_OK;
}

static enum etcd_error authorise(struct api_call *call, enum access_need need,
                                 const ProtobufCMessage *request)
{
    struct users *users = users_of(call);
    const struct auth_status *auth = users_auth(users);
    struct access_identity who;
    call->auth_epoch = is_operator(call) ? 0 : auth_epoch(auth);
    if (caller_is_refused(call))
        return node_auth_refusal(call->api->options.node);
    if (is_exempt(call) || !auth->is_enabled || need == ACCESS_NONE)
        return ETCD_OK;
    enum etcd_error error = identify(call, auth, &who);
    if (error != ETCD_OK)
        return error;
    if (!login_save(call, &who))
        return ETCD_E_REQUEST_TOO_LARGE;
    enum kv_err err = access_check(users, NULL, &who, need, request, &error);
    return err == KV_OK ? error : error_of(call->api, err);
}

enum etcd_error caller_check(struct api_call *call, enum access_need need,
                             const ProtobufCMessage *request)
{
    enum etcd_error error = authorise(call, need, request);
    call->checked_need = need;
    call->checked_request = call->method->traits & API_CLIENT_STREAMS ? NULL : request;
    call->is_allowed = error == ETCD_OK;
    return error;
}

enum etcd_error caller_check_token(struct api_call *call)
{
    return token_of(call).size > 0 ? caller_check(call, ACCESS_USER, NULL) : ETCD_OK;
}

bool caller_token_is_ahead(const struct api_call *call)
{
    const struct auth_status *auth = users_auth(users_of(call));
    const struct session *session = session_of(call->api, auth, grpc_call_metadata(call->grpc));
    return session ? session->password_revision > auth->revision
                   : token_key_id(token_of(call)) > auth->token_keys[0].id;
}

void caller_set_user(struct api_call *call)
{
    const struct auth_status *auth = users_auth(users_of(call));
    struct access_identity who;
    if (auth->is_enabled && !is_operator(call) && identify(call, auth, &who) == ETCD_OK)
        IGNORE(!login_save(call, &who), "the call then counts as anonymous");
}

enum etcd_error caller_check_method(struct api_call *call, const ProtobufCMessage *request)
{
    static const enum access_need needs[] = {
        [API_OPEN] = ACCESS_NONE,        [API_USER] = ACCESS_USER,   [API_READS_KEYS] = ACCESS_KEYS,
        [API_WRITES_KEYS] = ACCESS_KEYS, [API_ADMIN] = ACCESS_ADMIN,
    };
    bool handler_checks = call->method->traits & API_HANDLER_AUTH;
    if (handler_checks && node_auth_is_known(call->api->options.node))
        caller_set_user(call);
    return caller_check(call, handler_checks ? ACCESS_NONE : needs[call->method->access], request);
}

enum etcd_error caller_check_again(struct api_call *call)
{
    ASSERT(call->checked_need != ACCESS_KEYS || call->checked_request);
    bool is_current = call->auth_epoch == auth_epoch(users_auth(users_of(call)));
    if (is_current && call->is_allowed && !caller_is_refused(call))
        return ETCD_OK;
    return caller_check(call, call->checked_need, call->checked_request);
}

struct node_caller caller_identity(const struct api_call *call)
{
    return (struct node_caller){ .is_client = !is_operator(call),
                                 .user = call->user,
                                 .password_revision = call->password_revision };
}

void caller_attribute(const struct api_call *call, struct request *request)
{
    request->user = call->user;
    request->auth_epoch = call->auth_epoch;
    request->password_epoch =
        call->user.size > 0 ? access_password_epoch(call->password_revision) : 0;
}

/* ---- open streams ---- */

enum etcd_error caller_check_stream(struct api_call *call)
{
    const struct user *user;
    if (caller_is_refused(call))
        return node_auth_refusal(call->api->options.node);
    if (!api_auth(call->api)->is_enabled || is_operator(call))
        return ETCD_OK;
    if (call->user.size > 0) {
        if (login_state_of(call->api, call->user, call->password_revision, &user) != LOGIN_REVOKED)
            return ETCD_OK;
        return user->exists ? ETCD_E_INVALID_AUTH_TOKEN : ETCD_E_PERMISSION_DENIED;
    }
    /* The stream is older than authentication. Its client may have a password as well as a
     * certificate, so only a new stream can tell who it is. */
    return call->method->traits & API_RETRIED ? ETCD_E_USER_EMPTY : ETCD_OK;
}

static enum etcd_error range_authorise(struct api_call *call, const struct key_range *range)
{
    const struct user *user;
    enum etcd_error error = caller_check_stream(call);
    if (error != ETCD_OK)
        return error;
    enum kv_err err = users_find(users_of(call), NULL, call->user, &user);
    if (err != KV_OK)
        return error_of(call->api, err);
    if (access_login_revoked(call->password_revision, user)) /* if the first lookup failed */
        return ETCD_E_INVALID_AUTH_TOKEN;
    bool may_read = user->is_root || permissions_allow(user->permissions, PERMISSION_READ, range);
    return may_read ? ETCD_OK : ETCD_E_PERMISSION_DENIED;
}

enum etcd_error caller_check_range(struct api_call *call, const struct key_range *range,
                                   uint64_t *epoch)
{
    const struct auth_status *auth = users_auth(users_of(call));
    if (caller_is_refused(call))
        return node_auth_refusal(call->api->options.node);
    if (*epoch == auth_epoch(auth) || is_operator(call) || !auth->is_enabled)
        return ETCD_OK;
    enum etcd_error error = range_authorise(call, range);
    if (error == ETCD_OK)
        *epoch = auth_epoch(auth);
    return error;
}

/* ---- login validity ---- */

bool caller_is_authenticated(const struct api_call *call)
{
    const struct user *user;
    if (is_operator(call))
        return true;
    if (!can_identify(call->api))
        return false;
    if (!api_auth(call->api)->is_enabled)
        return true;
    /* An open method does not check its token, and a certificate cannot substitute for the
     * token. */
    bool has_token = token_of(call).size > 0;
    struct slice name = has_token ? call->user : api_call_user(call);
    uint64_t password_revision = has_token ? call->password_revision : UINT64_MAX;
    return name.size > 0 &&
           login_state_of(call->api, name, password_revision, &user) == LOGIN_VALID;
}

bool caller_login_revoked(const struct api_call *call)
{
    const struct user *user;
    return api_auth(call->api)->is_enabled && call->user.size > 0 &&
           login_state_of(call->api, call->user, call->password_revision, &user) == LOGIN_REVOKED;
}

/* ---- for jobs ---- */

enum etcd_error caller_perms_ref(struct api_call *call, struct caller_perms *ret_keys)
{
    struct users *users = users_of(call);
    const struct user *user;
    *ret_keys =
        (struct caller_perms){ .has_all = !users_auth(users)->is_enabled || is_operator(call) };
    if (ret_keys->has_all)
        return ETCD_OK;
    enum kv_err err = users_find(users, NULL, call->user, &user);
    if (err != KV_OK)
        return error_of(call->api, err);
    ret_keys->has_all = user->is_root;
    ret_keys->permissions = permissions_ref(user->permissions);
    return ETCD_OK;
}

void caller_perms_unref(struct caller_perms *keys)
{
    permissions_unref(keys->permissions);
    *keys = (struct caller_perms){ 0 };
}
