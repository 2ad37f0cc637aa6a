/* Grants and revokes a user's permissions while that user exercises them. Each even-numbered worker
 * toggles its own permission; the others act as the user, on any member. */
#include <inttypes.h>
#include <string.h>

#include "auth.pb-c.h"
#include "jepsen/load/kv.h"

enum { CHANGE_PAUSE_MS = 100 };

static char limited[] = "limited"; /* both the user and the role; see jepsen/users.py */

/* The permission that each worker is toggling; 0: none yet. */
static atomic_uint_fast64_t permissions[WORKERS_MAX];

static void key_name(char *name, uint64_t permission)
{
    snprintf(name, KEY_BYTES_MAX, "permission/%" PRIu64, permission);
}

static bool grant(struct worker *w, char *key, struct client_error *ret_error)
{
    Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
    Etcdserverpb__AuthRoleGrantPermissionRequest request =
        ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    permission.permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
    permission.key = (ProtobufCBinaryData){ strlen(key), (uint8_t *)key };
    request.name = limited;
    request.perm = &permission;
    bool is_ok = client_call(w->client, &client_auth_role_grant_permission, &request.base,
                             &response, ret_error);
    response_free(response);
    return is_ok;
}

static bool revoke(struct worker *w, char *key, struct client_error *ret_error)
{
    Etcdserverpb__AuthRoleRevokePermissionRequest request =
        ETCDSERVERPB__AUTH_ROLE_REVOKE_PERMISSION_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    request.role = limited;
    request.key = (ProtobufCBinaryData){ strlen(key), (uint8_t *)key };
    bool is_ok = client_call(w->client, &client_auth_role_revoke_permission, &request.base,
                             &response, ret_error);
    response_free(response);
    return is_ok;
}

/* Alternately grants and revokes a permission. Switches to a new one after an error. */
static void change(struct worker *w)
{
    char key[KEY_BYTES_MAX];
    struct client_error error;
    uint64_t permission = atomic_load(&permissions[w->number]);
    bool grants = w->own == NULL;
    if (permission == 0) {
        permission = load_number(w->load);
        atomic_store(&permissions[w->number], permission);
    }
    key_name(key, permission);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "%" PRIu64, permission);
    op_invoke(w, grants ? "grant" : "revoke");
    if (grants ? grant(w, key, &error) : revoke(w, key, &error)) {
        op_end(w, OP_OK, 0);
        w->own = grants ? limited : NULL;
    } else {
        op_end_failed(w, &error);
        atomic_store(&permissions[w->number], 0);
        w->own = NULL;
    }
    pause_ms(below(w, CHANGE_PAUSE_MS));
}

static bool is_denied(const struct client_error *error)
{
    return error->code == GRPC_PERMISSION_DENIED;
}

/* Exercises a random permission with a read or a write. */
static void try_one(struct worker *w)
{
    char key[KEY_BYTES_MAX];
    struct client_error error = { 0 };
    uint64_t permission = atomic_load(&permissions[below(w, w->load->worker_count / 2) * 2]);
    if (permission == 0)
        return;
    key_name(key, permission);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " nil]", permission);
    op_invoke(w, "try");
    void *response = below(w, 2) == 0 ? (void *)kv_range(w, key, NULL, &error)
                                      : (void *)kv_put(w, key, "", 0, &error);
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " %d]", permission, response != NULL);
    op_end(w, response || is_denied(&error) ? OP_OK : OP_FAIL, 0);
    response_free(response);
}

static const char *user(uint32_t worker)
{
    return worker % 2 == 0 ? "admin" : limited;
}

static void step(struct worker *w)
{
    if (w->number % 2 == 0)
        change(w);
    else
        try_one(w);
}

const struct workload workload_permission = { .name = "permission", .step = step, .user = user };
