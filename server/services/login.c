/* etcdserverpb.Auth/Authenticate: exchanges a user name and password for a token.
 *
 * server/auth/verifier.h schedules and performs the password check. Simple tokens are signed with a
 * replicated key (server/auth/token.h); if the newest key is too old, the login first proposes a
 * new one. JWTs are signed in jobs. */
#include "auth.pb-c.h"
#include "base/log.h"
#include "command.pb-c.h"
#include "proto/pb_arena.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/conn_usage.h"
#include "server/api/job.h"
#include "server/api/slow.h"
#include "server/services/handlers.h"

/* Allocated in the call's arena. */
struct login {
    struct api_call *call;
    const Etcdserverpb__AuthenticateRequest *credentials;
    struct read read;
    struct addr_source source;
    struct verifier_attempt attempt;
    bool is_verifying;          /* the attempt is in progress */
    uint64_t password_revision; /* this and auth_revision: as of reading the stored hash */
    uint64_t auth_revision;
    struct request key_request; /* proposes a new token key */
    struct list link;           /* in services->signature_waits */
};

struct sign_job {
    struct api_job base;
    uint64_t auth_revision;
    uint64_t wall_ms;
    size_t token_bytes; /* 0: signing failed */
    char token[JWT_BYTES_MAX + 1];
    char name[];
};

static void login_begin(struct login *l);
static void login_confirm(struct login *l);

/* ---- simple tokens ---- */

static void reply(struct login *l, char *token)
{
    Etcdserverpb__ResponseHeader header = api_header(l->call->api);
    Etcdserverpb__AuthenticateResponse response = ETCDSERVERPB__AUTHENTICATE_RESPONSE__INIT;
    response.header = &header;
    response.token = token;
    api_call_reply(l->call, &response.base);
}

static void simple_sign(struct login *l)
{
    struct services *s = services_of(l->call);
    char text[TOKEN_TEXT_BYTES_MAX + 1];
    const struct auth_token_key *key = &api_auth(&s->api)->token_keys[0];
    const struct token token = {
        .key_id = key->id,
        .password_revision = l->password_revision,
        .key_age_s = sessions_key_age_s(&s->api.sessions, api_auth(&s->api)),
        .random = (uint32_t)s->api.options.io->ops->random(s->api.options.io),
        .user = slice_of_text(l->credentials->name),
    };
    size_t size = token_sign(&token, key, text);
    text[size] = '\0';
    if (size == 0)
        api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
    else
        reply(l, text);
}

static void on_key(struct request *request)
{
    struct login *l = LIST_ENTRY(request, struct login, key_request);
    api_wait_end(l->call);
    if (request->reply.error != ETCD_OK)
        api_call_finish(l->call, request->reply.error);
    else
        simple_sign(l); /* with our key, or that of a concurrent login */
}

static void key_propose(struct login *l)
{
    struct io *io = l->call->api->options.io;
    uint64_t secret[AUTH_SECRET_BYTES / sizeof(uint64_t)];
    for (size_t i = 0; i < sizeof secret / sizeof secret[0]; i++)
        secret[i] = io->ops->random(io);
    Holdfastpb__TokenKey key = HOLDFASTPB__TOKEN_KEY__INIT;
    key.id = api_auth(l->call->api)->token_keys[0].id + 1;
    key.created_ms = cluster_clock_ms(&l->call->api->sessions.clock, io);
    key.secret = (ProtobufCBinaryData){ sizeof secret, (uint8_t *)secret };
    Holdfastpb__Command command = PB_COMMAND(TOKEN_KEY, token_key, &key);
    if (!pb_arena_pack(l->call->arena, &command.base, &l->key_request.command)) {
        api_call_finish(l->call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    l->key_request.reply.arena = l->call->arena;
    l->key_request.done = on_key;
    api_submit(l->call, &l->key_request);
}

static void simple_issue(struct login *l)
{
    struct services *s = services_of(l->call);
    if (sessions_need_key(&s->api.sessions, api_auth(&s->api)))
        key_propose(l);
    else
        simple_sign(l);
}

/* ---- JWTs ---- */

static void signatures_start(struct services *s);

static void sign_run(struct api_job *base)
{
    struct sign_job *job = (struct sign_job *)base;
    job->token_bytes =
        jwt_sign(base->api->options.jwt, job->name, job->auth_revision, job->wall_ms, job->token);
    job->token[job->token_bytes] = '\0';
}

static void sign_respond(struct sign_job *job, struct login *l)
{
    if (api_auth(l->call->api)->revision != job->auth_revision)
        login_begin(l); /* the token is already out of date */
    else if (job->token_bytes == 0)
        api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
    else
        reply(l, job->token);
}

static void sign_done(struct api_job *job)
{
    struct services *s = services_of_api(job->api);
    if (job->call)
        sign_respond((struct sign_job *)job, job->owner);
    s->signatures_running--;
    signatures_start(s);
}

static void sign_start(struct login *l)
{
    static const struct api_job_type type = { .pool = IO_POOL_PASSWORD,
                                              .run = sign_run,
                                              .done = sign_done };
    struct services *s = services_of(l->call);
    size_t name_bytes = strlen(l->credentials->name) + 1;
    struct sign_job *job = api_job_new(&type, l->call, l, sizeof *job + name_bytes);
    if (!job) {
        api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    job->auth_revision = l->auth_revision;
    job->wall_ms = s->api.options.io->ops->wall_ms(s->api.options.io);
    memcpy(job->name, l->credentials->name, name_bytes);
    s->signatures_running++;
    api_job_start(&job->base);
}

static void signatures_start(struct services *s)
{
    while (s->signatures_running < SERVICE_SIGNATURES_MAX && !list_is_empty(&s->signature_waits))
        sign_start(LIST_ENTRY(list_pop_front(&s->signature_waits), struct login, link));
}

static void jwt_issue(struct login *l)
{
    struct services *s = services_of(l->call);
    list_push_back(&s->signature_waits, &l->link);
    signatures_start(s);
}

/* ---- the password ---- */

static void failure_log(struct login *l)
{
    struct services *s = services_of(l->call);
    struct io_remote remote;
    char address[ADDR_TEXT_BYTES_MAX];
    if (!log_limit_allows(&s->login_log_limit, l->attempt.user, io_now_ms(s->api.options.io)))
        return;
    grpc_call_remote(l->call->grpc, &remote);
    addr_format(&remote.addr, address);
    if (l->is_verifying)
        LOG_WARNF("login cancelled before the password was verified",
                  log_text("user", l->credentials->name), log_text("from", address));
    else
        LOG_WARNF("login failed", log_text("user", l->credentials->name),
                  log_text("from", address));
}

static void on_verified(struct verifier_attempt *attempt, enum verifier_result result)
{
    struct login *l = LIST_ENTRY(attempt, struct login, attempt);
    struct services *s = services_of(l->call);
    l->is_verifying = false;
    slow_thread_wait_end(l->call);
    switch (result) {
    case VERIFIER_CORRECT:
        if (s->api.options.jwt)
            jwt_issue(l);
        else if (api_auth(&s->api)->revision != l->auth_revision)
            login_confirm(l); /* the password may have been set again, which would void the token */
        else
            simple_issue(l);
        break;
    case VERIFIER_WRONG:
        s->logins_failed++;
        failure_log(l);
        api_call_finish(l->call, ETCD_E_AUTH_FAILED);
        break;
    case VERIFIER_THROTTLED:
        s->logins_refused++;
        api_call_finish(l->call, ETCD_E_TOO_MANY_LOGINS);
        break;
    case VERIFIER_BUSY:
        s->passwords_refused++;
        api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
        break;
    }
}

/* Reads the user's password hash, or supplies a dummy hash, so that a wrong name takes as long to
 * reject as a wrong password. */
static enum etcd_error hash_read(struct login *l, char hash[PASSWORD_HASH_BYTES + 1])
{
    struct services *s = services_of(l->call);
    struct keyspace_read read;
    struct auth_reader reader = { 0 };
    Authpb__User *user = NULL;
    if (keyspace_read_begin(l->call->keyspace, NULL, &read) == KEYSPACE_READ_OK) {
        read.err = auth_user_read(read.view, slice_of_text(l->credentials->name), &reader, &user);
        kv_view_close(read.view);
    }
    enum etcd_error error = node_read_error(s->api.options.node, NULL, read.err);
    s->api.views_refused += error == ETCD_E_TOO_MANY_REQUESTS;
    if (user && user->options && user->options->no_password)
        error = ETCD_E_NO_PASSWORD_USER;
    password_hash_dummy(s->api.options.bcrypt_cost, hash);
    if (user && user->password.len == PASSWORD_HASH_BYTES)
        memcpy(hash, user->password.data, PASSWORD_HASH_BYTES);
    l->password_revision = user ? user->password_revision : 0;
    auth_reader_done(&reader);
    return error;
}

static void login_begin(struct login *l)
{
    struct services *s = services_of(l->call);
    const struct auth_status *auth = api_auth(&s->api);
    l->attempt = (struct verifier_attempt){
        .source = slice_of(l->source.bytes, sizeof l->source.bytes),
        .user = slice_of_text(l->credentials->name),
        .password = slice_of_text(l->credentials->password),
        .deadline_ms = grpc_call_deadline_ms(l->call->grpc),
        .done = on_verified,
    };
    l->auth_revision = auth->revision;
    enum etcd_error error =
        auth->is_enabled ? hash_read(l, l->attempt.hash) : ETCD_E_AUTH_NOT_ENABLED;
    if (error != ETCD_OK) {
        api_call_finish(l->call, error);
        return;
    }
    slow_thread_wait_begin(l->call);
    l->is_verifying = true;
    verifier_submit(&s->api.verifier, &l->attempt);
}

/* ---- the call ---- */

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct login *l = LIST_ENTRY(read, struct login, read);
    struct io *io = l->call->api->options.io;
    struct conn_usage *usage = api_call_usage(l->call); /* outlives the call */
    uint64_t began_us = io->ops->now_us(io);
    api_wait_end(l->call);
    if (error != ETCD_OK)
        api_call_finish(l->call, error == ETCD_E_STANDBY ? ETCD_E_STANDBY_LOGIN : error);
    else
        login_begin(l);
    conn_usage_charge_time(usage, io->ops->now_us(io) - began_us);
}

static void login_confirm(struct login *l)
{
    l->read = (struct read){ .done = on_confirmed, .may_overtake = read_needs_no_keys };
    api_read(l->call, &l->read);
}

static void on_cancel(void *owner, struct api_call *call)
{
    struct login *l = owner;
    node_cancel_read(call->api->options.node, &l->read);
    node_cancel(call->api->options.node, &l->key_request);
    if (l->is_verifying)
        failure_log(l); /* otherwise a client could guess passwords without being logged */
    verifier_cancel(&call->api->verifier, &l->attempt);
    list_remove(&l->link);
}

void service_auth_authenticate(struct api_call *call, const ProtobufCMessage *request)
{
    const struct jwt *jwt = call->api->options.jwt;
    struct login *l = api_call_zalloc(call, sizeof *l);
    if (!l)
        return;
    if (jwt && !jwt_can_sign(jwt)) {
        api_call_abort_unknown(call, "auth: token signing attempted with verify-only key");
        return;
    }
    struct io_remote remote;
    grpc_call_remote(call->grpc, &remote);
    l->source = addr_source_of(&remote);
    list_init(&l->link);
    l->call = call;
    l->credentials = (const Etcdserverpb__AuthenticateRequest *)request;
    api_call_on_cancel(call, on_cancel, l);
    login_confirm(l);
}
