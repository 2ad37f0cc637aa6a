#include "state/keyspace/access.h"

#include "rpc.pb-c.h"
#include "watch.pb-c.h"

/* ---- what a request needs ---- */

static bool allows(const struct user *user, enum permission_kind kind, ProtobufCBinaryData key,
                   ProtobufCBinaryData range_end)
{
    struct key_range range = key_range_of(key, range_end);
    return permissions_allow(user->permissions, kind, &range);
}

/* Returning the previous value also needs read permission. */
static bool allows_change(const struct user *user, ProtobufCBinaryData key,
                          ProtobufCBinaryData range_end, bool reads)
{
    return allows(user, PERMISSION_WRITE, key, range_end) &&
           (!reads || allows(user, PERMISSION_READ, key, range_end));
}

static bool allows_put(const struct user *user, const Etcdserverpb__PutRequest *r)
{
    return allows_change(user, r->key, (ProtobufCBinaryData){ 0 }, r->prev_kv);
}

static bool allows_delete(const struct user *user, const Etcdserverpb__DeleteRangeRequest *r)
{
    return allows_change(user, r->key, r->range_end, r->prev_kv);
}

static bool allows_txn(const struct user *user, const Etcdserverpb__TxnRequest *r);

static bool allows_ops(const struct user *user, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    bool is_allowed = true;
    for (size_t i = 0; i < count && is_allowed; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        switch (op->request_case) {
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
            is_allowed =
                allows(user, PERMISSION_READ, op->request_range->key, op->request_range->range_end);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
            is_allowed = allows_put(user, op->request_put);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
            is_allowed = allows_delete(user, op->request_delete_range);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
            is_allowed = allows_txn(user, op->request_txn);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET:
        case _ETCDSERVERPB__REQUEST_OP__REQUEST__CASE_IS_INT_SIZE:
            break; /* does nothing */
        }
    }
    return is_allowed;
}

/* Checks every operation in both branches, at any depth (CVE-2026-33343). */
static bool allows_txn(const struct user *user, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++) {
        if (!allows(user, PERMISSION_READ, r->compare[i]->key, r->compare[i]->range_end))
            return false;
    }
    return allows_ops(user, r->success, r->n_success) && allows_ops(user, r->failure, r->n_failure);
}

/* Checks exactly the range that the watch will cover (GHSA-xg4h-6gfc-h4m8). */
static bool allows_watch(const struct user *user, const Etcdserverpb__WatchCreateRequest *r)
{
    struct key_range range = key_range_of_watch(r->key, r->range_end);
    return permissions_allow(user->permissions, PERMISSION_READ, &range);
}

static bool allows_request(const struct user *user, const ProtobufCMessage *request)
{
    const ProtobufCMessageDescriptor *type = request->descriptor;
    if (type == &etcdserverpb__range_request__descriptor) {
        const Etcdserverpb__RangeRequest *r = (const Etcdserverpb__RangeRequest *)request;
        return allows(user, PERMISSION_READ, r->key, r->range_end);
    }
    if (type == &etcdserverpb__put_request__descriptor)
        return allows_put(user, (const Etcdserverpb__PutRequest *)request);
    if (type == &etcdserverpb__delete_range_request__descriptor)
        return allows_delete(user, (const Etcdserverpb__DeleteRangeRequest *)request);
    if (type == &etcdserverpb__txn_request__descriptor)
        return allows_txn(user, (const Etcdserverpb__TxnRequest *)request);
    if (type == &etcdserverpb__watch_create_request__descriptor)
        return allows_watch(user, (const Etcdserverpb__WatchCreateRequest *)request);
    return false; /* deny unknown request types */
}

/* ---- the check ---- */

/* Returns the same error codes as etcd (etcd: server/auth/store.go). */
static enum etcd_error check_user(const struct user *user, enum access_need need,
                                  const ProtobufCMessage *request)
{
    if (!user->exists)
        return need == ACCESS_KEYS ? ETCD_E_PERMISSION_DENIED : ETCD_E_USER_NOT_FOUND;
    if (user->is_root || need == ACCESS_USER)
        return ETCD_OK;
    return need == ACCESS_KEYS && allows_request(user, request) ? ETCD_OK
                                                                : ETCD_E_PERMISSION_DENIED;
}

bool access_login_revoked(uint64_t password_revision, const struct user *user)
{
    return password_revision != UINT64_MAX &&
           (!user->exists || password_revision < user->password_revision);
}

bool access_login_is_foreign(uint64_t password_revision, const struct user *user,
                             const struct auth_status *auth)
{
    if (password_revision == UINT64_MAX || password_revision == user->password_revision)
        return false;
    return password_revision > auth->revision ||
           password_revision / AUTH_RANGE_ENDED != auth->revision / AUTH_RANGE_ENDED;
}

enum kv_err access_check(struct users *users, struct kv_view *view,
                         const struct access_identity *who, enum access_need need,
                         const ProtobufCMessage *request, enum etcd_error *ret_error)
{
    const struct auth_status *auth = users_auth(users);
    const struct user *user;
    *ret_error = ETCD_OK;
    if (!auth->is_enabled || need == ACCESS_NONE)
        return KV_OK;
    if (who->user.size == 0) {
        *ret_error = ETCD_E_USER_EMPTY;
        return KV_OK;
    }
    if (need == ACCESS_KEYS && who->auth_revision < auth->revision) {
        *ret_error = ETCD_E_AUTH_OLD_REVISION;
        return KV_OK;
    }
    enum kv_err err = users_find(users, view, who->user, &user);
    if (err == KV_OK)
        *ret_error = access_login_revoked(who->password_revision, user) ||
                             access_login_is_foreign(who->password_revision, user, auth)
                         ? ETCD_E_INVALID_AUTH_TOKEN
                         : check_user(user, need, request);
    return err;
}
