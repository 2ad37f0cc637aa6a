/* Whether the user for whom an entry was proposed may do what it says.
 *
 * The member that the user asked has checked that already. What apply adds: it checks again if
 * users, passwords or roles have changed since, and it looks at the keys of leases, which only here
 * are those that the entry will meet. */
#include "server/machine/internal.h"
#include "server/machine/lease_access.h"

/* Attached keys that one slice looks at; this takes well under a millisecond (I10). */
enum { SLICE_KEYS = 500 };

struct lease_check {
    struct machine_write *w;
    const struct user *user;
    uint32_t seen; /* leases of the entry so far */
    enum etcd_error error;
};

/* MACHINE_MORE: keys are left, from m->access.resume on. */
static enum machine_err keys_check(struct lease_check *check, int64_t lease)
{
    struct machine *m = check->w->m;
    struct lease_access access = { .kind = PERMIT_WRITE,
                                   .sets = check->user->permits,
                                   .count = check->user->role_count,
                                   .passed = m,
                                   .next = m->access.resume };
    bool is_allowed;
    enum machine_err err = lease_access_check(&access, m->view, lease, SLICE_KEYS, &is_allowed);
    if (err == MACHINE_MORE)
        return machine_resume_at(&m->resume, access.next, &m->access.resume);
    if (!is_allowed)
        check->error = ETCD_E_PERMISSION_DENIED;
    return err;
}

static enum machine_err lease_check(struct lease_check *check, int64_t lease)
{
    struct machine_write *w = check->w;
    struct machine *m = w->m;
    uint64_t epoch = auth_epoch(&m->auth);
    if (lease == 0 || check->error != ETCD_OK || check->seen++ < m->access.leases_done)
        return MACHINE_OK;
    enum machine_err err = MACHINE_OK;
    if (!lease_writers_has(m->lease_writers, lease, w->user, epoch)) {
        uint64_t look = lease_writers_begin(m->lease_writers, lease, w->user, epoch);
        err = keys_check(check, lease);
        if (err == MACHINE_OK && check->error == ETCD_OK)
            lease_writers_end(m->lease_writers, lease, look);
    }
    if (err == MACHINE_OK) {
        m->access.leases_done++;
        m->access.resume = slice_of(NULL, 0);
    }
    return err;
}

static enum machine_err txn_check(struct lease_check *check, const Etcdserverpb__TxnRequest *r);

static enum machine_err ops_check(struct lease_check *check, Etcdserverpb__RequestOp *const *ops,
                                  size_t count)
{
    enum machine_err err = MACHINE_OK;
    for (size_t i = 0; i < count && err == MACHINE_OK; i++) {
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            err = lease_check(check, ops[i]->request_put->lease);
        else if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            err = txn_check(check, ops[i]->request_txn);
    }
    return err;
}

static enum machine_err txn_check(struct lease_check *check, const Etcdserverpb__TxnRequest *r)
{
    enum machine_err err = ops_check(check, r->success, r->n_success);
    return err == MACHINE_OK ? ops_check(check, r->failure, r->n_failure) : err;
}

static enum machine_err leases_check(struct machine_write *w, const Holdfastpb__Command *command,
                                     enum etcd_error *ret_error)
{
    struct lease_check check = { .w = w };
    enum machine_err err =
        machine_err_of_kv(users_find(w->m->users, w->m->view, w->user, &check.user));
    if (err != MACHINE_OK || check.user->is_root)
        return err;
    if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_PUT)
        err = lease_check(&check, command->put->lease);
    else if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_TXN)
        err = txn_check(&check, command->txn);
    for (size_t i = 0; command->command_case == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE &&
                       i < command->lease_revoke->n_ids && err == MACHINE_OK;
         i++)
        err = lease_check(&check, command->lease_revoke->ids[i]);
    *ret_error = check.error;
    return err;
}

enum machine_err machine_check_access(struct machine_write *w, const Holdfastpb__Command *command,
                                      enum access_need need, enum etcd_error *ret_error)
{
    struct machine *m = w->m;
    bool is_ours = w->auth_epoch == 0;
    *ret_error = ETCD_OK;
    if (!m->auth.is_enabled || is_ours || m->access.is_done)
        return MACHINE_OK;
    enum machine_err err = MACHINE_OK;
    if (w->auth_epoch != auth_epoch(&m->auth)) {
        const struct access_who who = {
            .user = w->user,
            .auth_revision = m->auth.revision,
            .password_revision = access_password_revision(w->password_epoch),
        };
        /* The members of the command's union are pointers to messages. */
        const ProtobufCMessage *request = &command->put->base;
        err = machine_err_of_kv(access_check(m->users, m->view, &who, need, request, ret_error));
    }
    if (err == MACHINE_OK && *ret_error == ETCD_OK && w->user.size > 0)
        err = leases_check(w, command, ret_error);
    m->access.is_done = err == MACHINE_OK;
    return err;
}
