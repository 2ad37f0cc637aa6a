/* etcdserverpb.Auth/Authenticate: a name and a password for a token.
 *
 * Comparing a password takes a core for tens of milliseconds, so it is a job, in a lane of its own.
 * Simple tokens are signed with a key that all members have (server/auth/token.h). When the newest
 * key is too old, the log-in first proposes another one. */
#include <openssl/crypto.h>
#include <stdlib.h>

#include "auth.pb-c.h"
#include "base/log.h"
#include "command.pb-c.h"
#include "proto/pb_arena.h"
#include "rpc/wire/addr.h"
#include "server/api/services.h"
#include "server/api/slow.h"
#include "server/auth/password.h"

struct login_job;

/* In its call's arena. */
struct login {
    struct api_call *call;
    const Etcdserverpb__AuthenticateRequest *asked;
    struct read read;
    struct request key_request; /* for another token key */
    uint64_t password_revision;
    struct login_job *job; /* NULL: none runs */
};

struct login_job {
    struct io_job job;
    struct services *services;
    struct login *login; /* NULL: the call is gone */
    char hash[PASSWORD_HASH_BYTES + 1];
    bool is_known; /* it has matched lately */
    bool matches;
    /* For a JWT. */
    uint64_t auth_revision;
    uint64_t wall_ms;
    char *token; /* signed; from malloc */
    size_t token_bytes;
    size_t password_bytes;
    char *password;
    char name[];
};

/* ---- the token ---- */

static void reply(struct login *l, char *token)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__AuthenticateResponse response = ETCDSERVERPB__AUTHENTICATE_RESPONSE__INIT;
    service_fill_header(l->call->services, &header);
    response.header = &header;
    response.token = token;
    api_call_reply(l->call, &response.base);
}

static void simple_sign(struct login *l)
{
    struct services *s = l->call->services;
    char text[TOKEN_TEXT_BYTES_MAX + 1];
    const struct auth_token_key *key = &services_auth(s)->token_keys[0];
    const struct token token = {
        .key_id = key->id,
        .password_revision = l->password_revision,
        .random = s->options.io->ops->random(s->options.io),
        .user = slice_of_text(l->asked->name),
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
    slow_wait_end(l->call);
    if (request->reply.error != ETCD_OK)
        api_call_finish(l->call, request->reply.error);
    else
        simple_sign(l); /* with our key, or with that of another log-in, which was faster */
}

static void key_propose(struct login *l)
{
    struct io *io = l->call->services->options.io;
    uint64_t secret[AUTH_SECRET_BYTES / sizeof(uint64_t)];
    for (size_t i = 0; i < sizeof secret / sizeof secret[0]; i++)
        secret[i] = io->ops->random(io);
    Holdfastpb__TokenKey key = HOLDFASTPB__TOKEN_KEY__INIT;
    key.id = services_auth(l->call->services)->token_keys[0].id + 1;
    key.made_ms = io->ops->wall_ms(io);
    key.secret = (ProtobufCBinaryData){ sizeof secret, (uint8_t *)secret };
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY;
    command.token_key = &key;
    if (!pb_arena_pack(l->call->arena, &command.base, &l->key_request.command)) {
        api_call_finish(l->call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    l->key_request.reply.arena = l->call->arena;
    l->key_request.done = on_key;
    service_crowds(l->call);
    node_submit(l->call->services->options.node, &l->key_request);
}

static void simple_give(struct login *l)
{
    struct services *s = l->call->services;
    if (sessions_need_key(&s->sessions, services_auth(s)))
        key_propose(l);
    else
        simple_sign(l);
}

/* ---- who may try ---- */

/* Where the caller is, without the port. A host may have all IPv6 addresses with the same first
 * half. Empty: not known, or on this machine through a unix socket. */
static struct slice address_of(const struct io_remote *remote)
{
    const void *sa = &remote->addr.sa;
    if (remote->addr.sa_size == 0)
        return slice_of(NULL, 0);
    if (remote->addr.sa.ss_family == AF_INET)
        return slice_of(&((const struct sockaddr_in *)sa)->sin_addr, sizeof(struct in_addr));
    if (remote->addr.sa.ss_family == AF_INET6)
        return slice_of(&((const struct sockaddr_in6 *)sa)->sin6_addr, sizeof(struct in6_addr) / 2);
    return slice_of(NULL, 0);
}

static bool may_try(struct login *l)
{
    struct services *s = l->call->services;
    struct io_remote remote;
    grpc_call_remote(l->call->grpc, &remote);
    struct slice address = address_of(&remote);
    bool passes = address.size == 0 ||
                  login_limit_passes(&s->login_limit, address, slice_of_text(l->asked->name),
                                     io_now_ms(s->options.io));
    s->logins_refused += !passes;
    return passes;
}

static void on_wrong(struct login *l)
{
    struct services *s = l->call->services;
    struct io_remote remote;
    char address_text[ADDR_TEXT_BYTES_MAX] = "";
    struct slice user = slice_of_text(l->asked->name);
    uint64_t now_ms = io_now_ms(s->options.io);
    grpc_call_remote(l->call->grpc, &remote);
    struct slice address = address_of(&remote);
    s->logins_failed++;
    if (address.size > 0) {
        login_limit_on_failure(&s->login_limit, address, user, now_ms);
        addr_format(&remote.addr, address_text);
    }
    if (log_limit_passes(&s->login_lines, user, now_ms))
        LOG_WARNF("a log-in failed", log_text("user", l->asked->name),
                  log_text("from", address_text));
}

/* ---- the password ---- */

static void job_run(struct io_job *io_job)
{
    struct login_job *job = LIST_ENTRY(io_job, struct login_job, job);
    const struct jwt *jwt = job->services->options.jwt;
    job->matches = job->is_known || password_matches(job->password, slice_of_text(job->hash));
    job->token = job->matches && jwt ? malloc(JWT_BYTES_MAX + 1) : NULL;
    if (!job->token)
        return;
    job->token_bytes = jwt_sign(jwt, job->name, job->auth_revision, job->wall_ms, job->token);
    job->token[job->token_bytes] = '\0';
}

static void login_begin(struct login *l);

static void job_answer(const struct login_job *job, struct login *l)
{
    struct services *s = job->services;
    const struct auth_status *auth = services_auth(s);
    if (!job->matches) {
        on_wrong(l);
        api_call_finish(l->call, ETCD_E_AUTH_FAILED);
    } else if (s->options.jwt && auth->revision != job->auth_revision) {
        login_begin(l); /* the token would be old already */
    } else if (s->options.jwt && job->token_bytes == 0) {
        api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
    } else if (s->options.jwt) {
        reply(l, job->token);
    } else {
        simple_give(l);
    }
}

static void job_done(struct io_job *io_job)
{
    struct login_job *job = LIST_ENTRY(io_job, struct login_job, job);
    struct services *s = job->services;
    s->passwords_running--;
    if (job->matches)
        known_passwords_add(&s->known_passwords, job->password, job->hash);
    if (job->login) {
        job->login->job = NULL;
        job_answer(job, job->login);
    }
    OPENSSL_cleanse(job->password, job->password_bytes);
    free(job->token);
    free(job);
    services_on_job_done(s);
}

/* The user's hash, or nobody's: so it takes as long to find out that a name is wrong as that a
 * password is. */
static enum etcd_error hash_read(struct login *l, char hash[PASSWORD_HASH_BYTES + 1])
{
    struct services *s = l->call->services;
    struct kv *kv = node_kv(s->options.node);
    struct kv_view *view;
    Authpb__User *user;
    if (kv_view_open(kv, &view) != KV_OK) {
        s->views_refused++;
        return ETCD_E_TOO_MANY_REQUESTS;
    }
    enum kv_err err = auth_user_read(view, slice_of_text(l->asked->name), l->call->arena, &user);
    kv_view_close(view);
    if (err != KV_OK) {
        node_fail_store(s->options.node, kv, err);
        return ETCD_E_STOPPED;
    }
    if (user && user->options && user->options->no_password)
        return ETCD_E_NO_PASSWORD_USER;
    password_hash_of_nobody(s->options.bcrypt_cost, hash);
    if (user && user->password.len == PASSWORD_HASH_BYTES)
        memcpy(hash, user->password.data, PASSWORD_HASH_BYTES);
    l->password_revision = user ? user->password_revision : 0;
    return ETCD_OK;
}

static struct login_job *job_new(struct login *l)
{
    struct services *s = l->call->services;
    size_t name_bytes = strlen(l->asked->name) + 1;
    size_t password_bytes = strlen(l->asked->password) + 1;
    struct login_job *job = calloc(1, sizeof *job + name_bytes + password_bytes);
    if (!job)
        return NULL;
    job->job = (struct io_job){ .run = job_run, .done = job_done, .lane = IO_LANE_PASSWORD };
    list_init(&job->job.link);
    job->services = s;
    job->login = l;
    job->auth_revision = services_auth(s)->revision;
    job->wall_ms = s->options.io->ops->wall_ms(s->options.io);
    job->password = job->name + name_bytes;
    job->password_bytes = password_bytes;
    memcpy(job->name, l->asked->name, name_bytes);
    memcpy(job->password, l->asked->password, password_bytes);
    return job;
}

static void login_begin(struct login *l)
{
    struct services *s = l->call->services;
    char hash[PASSWORD_HASH_BYTES + 1];
    enum etcd_error error = ETCD_OK;
    if (!services_auth(s)->is_enabled)
        error = ETCD_E_AUTH_NOT_ENABLED;
    else if (!may_try(l))
        error = ETCD_E_TOO_MANY_LOGINS;
    else
        error = hash_read(l, hash);
    if (error != ETCD_OK) {
        api_call_finish(l->call, error);
        return;
    }
    bool is_known = known_passwords_has(&s->known_passwords, l->asked->password, hash);
    if (is_known && !s->options.jwt) {
        simple_give(l);
        return;
    }
    struct login_job *job = service_may_hash(s) ? job_new(l) : NULL;
    if (!job) {
        api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    job->is_known = is_known;
    memcpy(job->hash, hash, sizeof hash);
    l->job = job;
    s->passwords_running++;
    io_offload(s->options.io, &job->job);
}

/* ---- the call ---- */

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct login *l = LIST_ENTRY(read, struct login, read);
    slow_wait_end(l->call);
    if (error != ETCD_OK)
        api_call_finish(l->call, error);
    else
        login_begin(l);
}

static void on_gone(void *owner, struct api_call *call)
{
    struct login *l = owner;
    node_cancel_read(call->services->options.node, &l->read);
    node_cancel(call->services->options.node, &l->key_request);
    if (l->job)
        l->job->login = NULL;
}

void service_auth_authenticate(struct api_call *call, const ProtobufCMessage *request)
{
    const struct jwt *jwt = call->services->options.jwt;
    struct login *l = arena_zalloc(call->arena, sizeof *l);
    if (!l) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    if (jwt && !jwt_can_sign(jwt)) {
        api_call_abort_unknown(call, "auth: token signing attempted with verify-only key");
        return;
    }
    l->call = call;
    l->asked = (const Etcdserverpb__AuthenticateRequest *)request;
    l->read.done = on_confirmed;
    l->read.passes = read_needs_no_keys;
    api_call_on_gone(call, on_gone, l);
    service_read(call, &l->read);
}
