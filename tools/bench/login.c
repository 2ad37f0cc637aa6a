#include "tools/bench/login.h"

#include <stdlib.h>
#include <string.h>

#include "auth.pb-c.h"
#include "client/client.h"

enum { DIAL_MS = 2000, RESPONSE_BYTES_MAX = 64 << 10 };

static bool fail(struct error *error, const char *reason)
{
    return error_set(error, "--user: %.600s", reason);
}

/* Opens a client. `text` is the endpoint list, which is split in place and must outlive the
 * client. */
static bool open_client(struct client **ret_client, const struct bench_options *o, char *text,
                        struct client_error *error)
{
    const char *endpoints[BENCH_ENDPOINTS_MAX];
    size_t count = 0;
    char *word;
    while ((word = strsep(&text, ",")) != NULL && count < BENCH_ENDPOINTS_MAX) {
        if (word[0] != '\0')
            endpoints[count++] = word;
    }
    return client_open(ret_client,
                       &(struct client_options){
                           .endpoints = endpoints,
                           .endpoint_count = count,
                           .tls = { o->cacert, o->cert, o->key, .skips_verify = o->skips_verify,
                                    .is_default = o->skips_verify },
                           .dial_timeout_ms = DIAL_MS,
                           .call_timeout_ms = (uint32_t)o->call_timeout_ms,
                           .receive_bytes_max = RESPONSE_BYTES_MAX,
                       },
                       error);
}

static bool authenticate(struct client *client, const struct bench_options *o, char *ret_token,
                         struct error *why)
{
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    ProtobufCMessage *response;
    struct client_error error;
    char name[BENCH_USER_BYTES_MAX + 1];
    memcpy(name, o->user_name.data, o->user_name.size);
    name[o->user_name.size] = '\0';
    request.name = name;
    request.password = (char *)(uintptr_t)o->password;
    if (!client_call(client, &client_auth_authenticate, &request.base, &response, &error))
        return fail(why, error.message);
    const char *token = ((const Etcdserverpb__AuthenticateResponse *)response)->token;
    size_t size = strlen(token);
    if (size <= BENCH_TOKEN_BYTES_MAX)
        memcpy(ret_token, token, size + 1);
    protobuf_c_message_free_unpacked(response, NULL);
    return size <= BENCH_TOKEN_BYTES_MAX || fail(why, "the server's token is too long");
}

bool bench_login(const struct bench_options *options, char ret_token[BENCH_TOKEN_BYTES_MAX + 1],
                 struct error *why)
{
    struct client *client = NULL;
    struct client_error error;
    char *endpoints = strdup(options->endpoints);
    if (!endpoints)
        return fail(why, "out of memory");
    bool ok = open_client(&client, options, endpoints, &error)
                  ? authenticate(client, options, ret_token, why)
                  : fail(why, error.message);
    client_close(client);
    free(endpoints);
    return ok;
}
