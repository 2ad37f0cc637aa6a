/* etcdserverpb.Auth: changes of users and roles. They are commands (server/keyspace/auth.h). The
 * log gets the hash of a password alone, which a job makes. */
#include "auth.pb-c.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#include "server/api/caller.h"
#include "server/api/propose.h"
#include "server/auth/password.h"
#include "server/keyspace/check.h"
#include "server/services/handlers.h"

/* ---- changes ---- */

/* All answers to changes hold the same: a header alone. */
static void on_changed(struct api_call *call, const struct machine_reply *reply)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__AuthEnableResponse response = ETCDSERVERPB__AUTH_ENABLE_RESPONSE__INIT;
    (void)reply;
    api_fill_header(call->api, &header);
    response.header = &header;
    api_call_reply(call, &response.base);
}

/* The field of AuthChange for requests of this kind. Its number is that of the union's case. */
static uint32_t field_of(const ProtobufCMessage *request)
{
    const ProtobufCMessageDescriptor *type = &holdfastpb__auth_change__descriptor;
    for (unsigned i = 0; i < type->n_fields; i++) {
        if (type->fields[i].descriptor == request->descriptor)
            return type->fields[i].id;
    }
    return 0;
}

void service_auth_change(struct api_call *call, const ProtobufCMessage *request)
{
    Holdfastpb__AuthChange change = HOLDFASTPB__AUTH_CHANGE__INIT;
    change.change_case = (Holdfastpb__AuthChange__ChangeCase)field_of(request);
    /* The members of the union are pointers to messages. */
    change.enable = (Etcdserverpb__AuthEnableRequest *)(uintptr_t)request;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_AUTH;
    command.auth = &change;
    enum etcd_error error = check_auth(&change);
    if (error != ETCD_OK)
        api_call_finish(call, error);
    else
        api_propose(call, &command, on_changed);
}

/* ---- changes with a password ---- */

struct hash_job;

/* In its call's arena. */
struct hash_call {
    struct api_call *call;
    const ProtobufCMessage *request;
    struct hash_job *job; /* NULL: none runs */
};

struct hash_job {
    struct io_job job;
    struct services *services;
    struct hash_call *hashing; /* NULL: the call is gone */
    uint32_t cost;
    uint64_t salt[PASSWORD_SALT_BYTES / sizeof(uint64_t)];
    char hash[PASSWORD_HASH_BYTES + 1];
    bool ok;
    size_t password_bytes;
    char password[];
};

static char nothing[] = "";

static void hashed_propose(struct hash_call *h, char *hash)
{
    if (h->request->descriptor == &etcdserverpb__auth_user_add_request__descriptor) {
        Etcdserverpb__AuthUserAddRequest r = *(const Etcdserverpb__AuthUserAddRequest *)h->request;
        r.password = nothing;
        r.hashedpassword = hash;
        service_auth_change(h->call, &r.base);
        return;
    }
    Etcdserverpb__AuthUserChangePasswordRequest r =
        *(const Etcdserverpb__AuthUserChangePasswordRequest *)h->request;
    r.password = nothing;
    r.hashedpassword = hash;
    service_auth_change(h->call, &r.base);
}

static void hash_run(struct io_job *io_job)
{
    struct hash_job *job = LIST_ENTRY(io_job, struct hash_job, job);
    job->ok = password_hash(job->password, job->cost, (const uint8_t *)job->salt, job->hash);
}

static void hash_done(struct io_job *io_job)
{
    struct hash_job *job = LIST_ENTRY(io_job, struct hash_job, job);
    struct hash_call *h = job->hashing;
    struct services *s = job->services;
    s->api.hashes_running--;
    if (h) {
        h->job = NULL;
        /* Apply checks roles again, but not whether a password change has ended the token. */
        enum etcd_error error = job->ok ? caller_check_again(h->call) : ETCD_E_TOO_MANY_REQUESTS;
        if (error == ETCD_OK)
            hashed_propose(h, job->hash);
        else
            api_call_finish(h->call, error);
    }
    OPENSSL_cleanse(job->password, job->password_bytes);
    free(job);
    api_on_job_done(&s->api);
}

static void hash_gone(void *owner, struct api_call *call)
{
    struct hash_call *h = owner;
    (void)call;
    if (h->job)
        h->job->hashing = NULL;
}

/* Logins have their own capacity (server/auth/verifier.h), so they cannot use up this one. */
static bool may_hash(const struct api_call *call)
{
    struct services *s = services_of(call);
    uint32_t reserved = grpc_call_is_control(call->grpc) ? SERVICE_HASHES_RESERVED : 0;
    bool has_capacity = s->api.hashes_running < SERVICE_HASHES_MAX + reserved;
    s->passwords_refused += !has_capacity;
    return has_capacity;
}

static void hash_begin(struct api_call *call, const ProtobufCMessage *request, const char *password)
{
    struct services *s = services_of(call);
    size_t size = strlen(password) + 1;
    struct hash_call *h = arena_zalloc(call->arena, sizeof *h);
    struct hash_job *job = h && may_hash(call) ? calloc(1, sizeof *job + size) : NULL;
    if (!job) {
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    job->job = (struct io_job){ .run = hash_run, .done = hash_done, .lane = IO_LANE_PASSWORD };
    job->job.is_first = grpc_call_is_control(call->grpc);
    list_init(&job->job.link);
    job->services = s;
    job->hashing = h;
    job->cost = s->api.options.bcrypt_cost;
    for (size_t i = 0; i < sizeof job->salt / sizeof job->salt[0]; i++)
        job->salt[i] = s->api.options.io->ops->random(s->api.options.io);
    job->password_bytes = size;
    memcpy(job->password, password, size);
    *h = (struct hash_call){ .call = call, .request = request, .job = job };
    api_call_on_gone(call, hash_gone, h);
    s->api.hashes_running++;
    io_offload(s->api.options.io, &job->job);
}

void service_auth_user_add(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__AuthUserAddRequest *r = (const Etcdserverpb__AuthUserAddRequest *)request;
    bool has_none = r->options && r->options->no_password;
    if (strlen(r->password) > PASSWORD_BYTES_MAX)
        api_call_finish(call, ETCD_E_PASSWORD_TOO_LONG);
    else if (has_none)
        hashed_propose(&(struct hash_call){ .call = call, .request = request }, nothing);
    else
        hash_begin(call, request, r->password);
}

void service_auth_user_change_password(struct api_call *call, const ProtobufCMessage *request)
{
    const char *password = ((const Etcdserverpb__AuthUserChangePasswordRequest *)request)->password;
    if (strlen(password) > PASSWORD_BYTES_MAX)
        api_call_finish(call, ETCD_E_PASSWORD_TOO_LONG);
    else
        hash_begin(call, request, password);
}
