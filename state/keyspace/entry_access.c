/* Apply-time permission checks for the user on whose behalf an entry was proposed.
 *
 * The member that received the request has already checked it. Apply repeats that check if users,
 * passwords or roles have changed since. It also checks the keys attached to the entry's leases,
 * because only now is it known which keys those are. */
#include <stdlib.h>

#include "state/keyspace/compressed.h"
#include "state/keyspace/internal.h"
#include "state/keyspace/lease_access.h"

/* Leases checked per slice, and the steps allowed for all of their keys (I10). */
enum { SLICE_LEASES = 16, SLICE_STEPS = 500 };

struct lease_check {
    struct keyspace_write *w;
    const struct user *user;
    uint64_t steps_left;
    enum etcd_error error;
};

/* KEYSPACE_MORE: continue at ks->access.resume. */
static enum keyspace_err keys_check(struct lease_check *check, int64_t lease)
{
    struct keyspace *ks = check->w->ks;
    struct lease_access access = { .kind = PERMISSION_WRITE,
                                   .permissions = check->user->permissions,
                                   .applying = ks,
                                   .next = ks->access.resume };
    bool is_allowed;
    enum keyspace_err err =
        lease_access_check(&access, ks->view, lease, &check->steps_left, &is_allowed);
    if (err == KEYSPACE_MORE)
        return keyspace_resume_at(&ks->resume, access.next, &ks->access.resume);
    if (!is_allowed)
        check->error = ETCD_E_PERMISSION_DENIED;
    return err;
}

static enum keyspace_err lease_check(struct lease_check *check, int64_t lease)
{
    struct keyspace_write *w = check->w;
    struct keyspace *ks = w->ks;
    uint64_t epoch = auth_epoch(&ks->auth);
    enum keyspace_err err = KEYSPACE_OK;
    if (!lease_writers_has(ks->lease_writers, lease, w->user, epoch)) {
        uint64_t scan_id = lease_writers_begin(ks->lease_writers, lease, w->user, epoch);
        err = keys_check(check, lease);
        if (err == KEYSPACE_OK && check->error == ETCD_OK)
            lease_writers_end(ks->lease_writers, lease, scan_id);
    }
    return err;
}

/* ---- the leases that an entry names ---- */

struct lease_list {
    int64_t *ids; /* NULL: only count them */
    size_t count;
};

static void list_lease(struct lease_list *list, int64_t lease)
{
    if (lease != 0 && list->ids)
        list->ids[list->count] = lease;
    list->count += lease != 0;
}

static void list_txn(struct lease_list *list, const Etcdserverpb__TxnRequest *r);

static void list_ops(struct lease_list *list, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            list_lease(list, ops[i]->request_put->lease);
        else if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            list_txn(list, ops[i]->request_txn);
    }
}

static void list_txn(struct lease_list *list, const Etcdserverpb__TxnRequest *r)
{
    list_ops(list, r->success, r->n_success);
    list_ops(list, r->failure, r->n_failure);
}

static void list_command(struct lease_list *list, const Holdfastpb__Command *command)
{
    if (command_plain_case(command) == HOLDFASTPB__COMMAND__COMMAND_PUT) {
        list_lease(list, command->put->lease);
    } else if (command_plain_case(command) == HOLDFASTPB__COMMAND__COMMAND_TXN) {
        list_txn(list, command->txn);
    } else if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE) {
        for (size_t i = 0; i < command->lease_revoke->n_ids; i++)
            list_lease(list, command->lease_revoke->ids[i]);
    }
}

static int id_compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* Lists the entry's leases in sorted order, so that each is scanned only once, however often the
 * entry names it and whatever the lease_writers.h cache evicts. Returns false if out of memory. */
static bool leases_list(struct keyspace_write *w, const Holdfastpb__Command *command)
{
    struct lease_list list = { 0 };
    list_command(&list, command);
    if (list.count == 0)
        return true;
    list = (struct lease_list){ .ids = arena_alloc(w->arena, list.count * sizeof(int64_t)) };
    if (!list.ids)
        return false;
    list_command(&list, command);
    qsort(list.ids, list.count, sizeof(int64_t), id_compare);
    w->ks->access.leases = list.ids;
    w->ks->access.lease_count = list.count;
    return true;
}

static enum keyspace_err leases_check(struct keyspace_write *w, const Holdfastpb__Command *command,
                                      enum etcd_error *ret_error)
{
    struct keyspace_access *a = &w->ks->access;
    struct lease_check check = { .w = w, .steps_left = SLICE_STEPS };
    enum keyspace_err err =
        keyspace_err_of_kv(users_find(w->ks->users, w->ks->view, w->user, &check.user));
    if (err != KEYSPACE_OK || check.user->is_root)
        return err;
    if (!a->leases && !leases_list(w, command))
        return KEYSPACE_E_NOMEM;
    for (uint32_t looked_up = 0; a->leases_done < a->lease_count && check.error == ETCD_OK;) {
        if (looked_up++ == SLICE_LEASES || check.steps_left == 0)
            return KEYSPACE_MORE;
        int64_t lease = a->leases[a->leases_done];
        err = lease_check(&check, lease);
        if (err != KEYSPACE_OK)
            return err;
        a->resume = slice_of(NULL, 0);
        while (a->leases_done < a->lease_count && a->leases[a->leases_done] == lease)
            a->leases_done++;
    }
    *ret_error = check.error;
    return KEYSPACE_OK;
}

enum keyspace_err keyspace_check_access(struct keyspace_write *w,
                                        const Holdfastpb__Command *command, enum access_need need,
                                        enum etcd_error *ret_error)
{
    struct keyspace *ks = w->ks;
    bool is_exempt = w->auth_epoch == 0 || w->auth_epoch == AUTH_EPOCH_EXEMPT;
    *ret_error = ETCD_OK;
    if (!ks->auth.is_enabled || is_exempt || ks->access.is_done)
        return KEYSPACE_OK;
    enum keyspace_err err = KEYSPACE_OK;
    /* If the leases are listed, an earlier slice has already passed this check. */
    if (w->auth_epoch != auth_epoch(&ks->auth) && !ks->access.leases) {
        const struct access_identity who = {
            .user = w->user,
            .auth_revision = ks->auth.revision,
            .password_revision = access_password_revision(w->password_epoch),
        };
        /* The members of the command's union are pointers to messages. */
        const ProtobufCMessage *request = &command->put->base;
        err = keyspace_err_of_kv(access_check(ks->users, ks->view, &who, need, request, ret_error));
    }
    if (err == KEYSPACE_OK && *ret_error == ETCD_OK && w->user.size > 0)
        err = leases_check(w, command, ret_error);
    ks->access.is_done = err == KEYSPACE_OK;
    return err;
}
