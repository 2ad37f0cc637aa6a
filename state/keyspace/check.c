#include "state/keyspace/check.h"

#include <stdlib.h>

#include "proto/pb_arena.h"
#include "state/keyspace/auth.h"
#include "state/keyspace/key_range.h"
#include "state/keyspace/lease.h"

enum etcd_error check_range(const Etcdserverpb__RangeRequest *r)
{
    if (r->key.len == 0)
        return ETCD_E_EMPTY_KEY;
    if ((unsigned)r->sort_order > ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND)
        return ETCD_E_SORT_OPTION;
    if ((unsigned)r->sort_target > ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE)
        return ETCD_E_SORT_OPTION;
    return ETCD_OK;
}

/* A stream returns keys in order and skips none (etcd: checkRangeStreamRequest). */
enum etcd_error check_range_stream(const Etcdserverpb__RangeRequest *r)
{
    enum etcd_error error = check_range(r);
    if (error != ETCD_OK)
        return error;
    bool is_by_key = r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY &&
                     r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    if (r->sort_order != ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE && !is_by_key)
        return ETCD_E_STREAM_SORT;
    if (r->min_mod_revision != 0 || r->max_mod_revision != 0 || r->min_create_revision != 0 ||
        r->max_create_revision != 0)
        return ETCD_E_STREAM_FILTER;
    return ETCD_OK;
}

enum etcd_error check_put(const Etcdserverpb__PutRequest *r)
{
    if (r->key.len == 0)
        return ETCD_E_EMPTY_KEY;
    if (r->ignore_value && r->value.len != 0)
        return ETCD_E_VALUE_PROVIDED;
    if (r->ignore_lease && r->lease != 0)
        return ETCD_E_LEASE_PROVIDED;
    return ETCD_OK;
}

enum etcd_error check_delete_range(const Etcdserverpb__DeleteRangeRequest *r)
{
    return r->key.len == 0 ? ETCD_E_EMPTY_KEY : ETCD_OK;
}

/* ---- transaction structure ---- */

static enum etcd_error check_txn_limits(const Etcdserverpb__TxnRequest *r, size_t ops_max);

static enum etcd_error check_op(const Etcdserverpb__RequestOp *op, size_t ops_max)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return check_range(op->request_range);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return check_put(op->request_put);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return check_delete_range(op->request_delete_range);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        return check_txn_limits(op->request_txn, ops_max);
    case ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET:
    case _ETCDSERVERPB__REQUEST_OP__REQUEST__CASE_IS_INT_SIZE:
        break;
    }
    return ETCD_E_KEY_NOT_FOUND;
}

static enum etcd_error check_ops(Etcdserverpb__RequestOp **ops, size_t count, size_t ops_max)
{
    for (size_t i = 0; i < count; i++) {
        enum etcd_error error = check_op(ops[i], ops_max);
        if (error != ETCD_OK)
            return error;
    }
    return ETCD_OK;
}

static enum etcd_error check_txn_limits(const Etcdserverpb__TxnRequest *r, size_t ops_max)
{
    size_t ops = r->n_compare;
    if (ops < r->n_success)
        ops = r->n_success;
    if (ops < r->n_failure)
        ops = r->n_failure;
    if (ops > ops_max)
        return ETCD_E_TOO_MANY_OPS;
    for (size_t i = 0; i < r->n_compare; i++) {
        if (r->compare[i]->key.len == 0)
            return ETCD_E_EMPTY_KEY;
    }
    /* A nested transaction gets only what is left of its parent's operation limit, which also
     * bounds the depth. */
    enum etcd_error error = check_ops(r->success, r->n_success, ops_max - ops);
    if (error != ETCD_OK)
        return error;
    return check_ops(r->failure, r->n_failure, ops_max - ops);
}

/* ---- duplicate keys ---- */

/* A node of the transaction tree: either a choice between two branches, of which one runs, or a
 * sequence, all of which runs. Two changes are mutually exclusive if their lowest common ancestor
 * is a choice. The sweep below counts the changes to its current key under each node, which avoids
 * comparing all pairs. */
struct node {
    uint32_t parent; /* NODE_NONE: the root */
    bool is_choice;
    uint32_t puts;    /* in this subtree, of the sweep's current key */
    uint32_t deletes; /* in this subtree, covering the sweep's current key */
};

enum { NODE_NONE = UINT32_MAX };

/* Listed in the order in which they take effect at the same key. A range excludes its end, whereas
 * a single key is included. */
enum edge_kind { EDGE_RANGE_ENDS_BEFORE, EDGE_RANGE_BEGINS, EDGE_PUT, EDGE_RANGE_ENDS_AFTER };

struct edge {
    struct slice key;
    uint32_t branch;
    enum edge_kind kind;
};

struct changes {
    struct arena *arena;
    bool has_open_deletes; /* they are collected too */
    struct node *nodes;
    uint32_t node_count;
    uint32_t node_capacity;
    struct edge *edges;
    uint32_t edge_count;
    uint32_t edge_capacity;
};

/* Grows the array, if necessary, to fit one more item. Returns the array, or NULL if the arena is
 * full. */
static void *array_grow(struct arena *arena, void *items, uint32_t count, uint32_t *capacity,
                        size_t item_bytes)
{
    if (count < *capacity)
        return items;
    uint32_t wanted = *capacity ? *capacity * 2 : 16;
    void *larger = arena_alloc(arena, wanted * item_bytes);
    if (!larger)
        return NULL;
    if (count > 0)
        memcpy(larger, items, count * item_bytes);
    *capacity = wanted;
    return larger;
}

/* The sweep walks up the tree for every change, so keep the tree shallow: a node is merged into a
 * parent of the same kind, and callers add no node that would have only one child. */
static bool node_add(struct changes *c, uint32_t parent, bool is_choice, uint32_t *ret_node)
{
    *ret_node = parent;
    if (parent != NODE_NONE && c->nodes[parent].is_choice == is_choice)
        return true;
    struct node *nodes =
        array_grow(c->arena, c->nodes, c->node_count, &c->node_capacity, sizeof *nodes);
    if (!nodes)
        return false;
    c->nodes = nodes;
    *ret_node = c->node_count++;
    c->nodes[*ret_node] = (struct node){ .parent = parent, .is_choice = is_choice };
    return true;
}

static bool edge_add(struct changes *c, struct slice key, uint32_t branch, enum edge_kind kind)
{
    struct edge *edges =
        array_grow(c->arena, c->edges, c->edge_count, &c->edge_capacity, sizeof *edges);
    if (!edges)
        return false;
    c->edges = edges;
    c->edges[c->edge_count++] = (struct edge){ key, branch, kind };
    return true;
}

static bool collect_range(struct changes *c, const struct key_range *range, uint32_t branch)
{
    if (key_range_is_empty(range))
        return true;
    if (!edge_add(c, range->start, branch, EDGE_RANGE_BEGINS))
        return false;
    if (range->is_open)
        return true;
    return edge_add(c, range->end, branch,
                    range->is_point ? EDGE_RANGE_ENDS_AFTER : EDGE_RANGE_ENDS_BEFORE);
}

static bool collect_delete(struct changes *c, const Etcdserverpb__DeleteRangeRequest *r,
                           uint32_t branch)
{
    struct key_range range = key_range_of(r->key, r->range_end);
    return (range.is_open && !c->has_open_deletes) || collect_range(c, &range, branch);
}

static bool collect_txn(struct changes *c, const Etcdserverpb__TxnRequest *r, uint32_t parent);

/* Returns false if the arena is full. */
static bool collect_branch(struct changes *c, Etcdserverpb__RequestOp **ops, size_t count,
                           uint32_t choice)
{
    uint32_t branch = choice;
    bool added = count < 2 || node_add(c, choice, false, &branch);
    for (size_t i = 0; i < count && added; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            added = edge_add(c, slice_of_pb(op->request_put->key), branch, EDGE_PUT);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            added = collect_delete(c, op->request_delete_range, branch);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            added = collect_txn(c, op->request_txn, branch);
    }
    return added;
}

static bool collect_txn(struct changes *c, const Etcdserverpb__TxnRequest *r, uint32_t parent)
{
    uint32_t choice = parent;
    bool has_both = r->n_success > 0 && r->n_failure > 0;
    return (!has_both || node_add(c, parent, true, &choice)) &&
           collect_branch(c, r->success, r->n_success, choice) &&
           collect_branch(c, r->failure, r->n_failure, choice);
}

static int edge_compare(const void *a, const void *b)
{
    const struct edge *x = a;
    const struct edge *y = b;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : (int)x->kind - (int)y->kind;
}

/* Adds to the counters of the branch and all its ancestors. Adding UINT32_MAX subtracts one (sums
 * are modulo 2^32). */
static void ancestors_add(struct changes *c, uint32_t branch, uint32_t puts, uint32_t deletes)
{
    for (uint32_t at = branch; at != NODE_NONE; at = c->nodes[at].parent) {
        c->nodes[at].puts += puts;
        c->nodes[at].deletes += deletes;
    }
}

/* Whether this put, which is not counted yet, can run together with another change to the same key.
 * That is the case if some sequence above the put counts more changes than its child on the path to
 * the put. */
static bool put_collides(const struct changes *c, uint32_t branch)
{
    uint32_t in_child = 0;
    for (uint32_t at = branch; at != NODE_NONE; at = c->nodes[at].parent) {
        const struct node *node = &c->nodes[at];
        if (!node->is_choice && node->puts + node->deletes > in_child)
            return true;
        in_child = node->puts + node->deletes;
    }
    return false;
}

static void puts_uncount(struct changes *c, uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        if (c->edges[i].kind == EDGE_PUT)
            ancestors_add(c, c->edges[i].branch, UINT32_MAX, 0);
    }
}

/* Sweeps over the keys in order. Two deletes never write the same key, since the second finds it
 * already deleted. So only a put can collide, with another put or with a delete. */
static bool changes_collide(struct changes *c)
{
    if (c->edge_count > 1)
        qsort(c->edges, c->edge_count, sizeof *c->edges, edge_compare);
    uint32_t first_of_key = 0;
    for (uint32_t i = 0; i < c->edge_count; i++) {
        const struct edge *e = &c->edges[i];
        if (!slice_equal(e->key, c->edges[first_of_key].key)) {
            puts_uncount(c, first_of_key, i);
            first_of_key = i;
        }
        switch (e->kind) {
        case EDGE_RANGE_BEGINS:
            ancestors_add(c, e->branch, 0, 1);
            break;
        case EDGE_PUT:
            if (put_collides(c, e->branch))
                return true;
            ancestors_add(c, e->branch, 1, 0);
            break;
        case EDGE_RANGE_ENDS_BEFORE:
        case EDGE_RANGE_ENDS_AFTER:
            ancestors_add(c, e->branch, 0, UINT32_MAX);
            break;
        }
    }
    return false;
}

/* ---- overlapping ranges ---- */

static bool collect_scan(struct changes *c, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    struct key_range range = key_range_of(key, range_end);
    return range.is_point || collect_range(c, &range, NODE_NONE);
}

static bool collect_scans(struct changes *c, const Etcdserverpb__TxnRequest *r);

static bool collect_branch_scans(struct changes *c, Etcdserverpb__RequestOp **ops, size_t count)
{
    bool added = true;
    for (size_t i = 0; i < count && added; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            added =
                collect_scan(c, op->request_delete_range->key, op->request_delete_range->range_end);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            added = collect_scans(c, op->request_txn);
    }
    return added;
}

/* Collects the ranges that apply may have to scan in full. Returns false if the arena is full. */
static bool collect_scans(struct changes *c, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++) {
        if (!collect_scan(c, r->compare[i]->key, r->compare[i]->range_end))
            return false;
    }
    return collect_branch_scans(c, r->success, r->n_success) &&
           collect_branch_scans(c, r->failure, r->n_failure);
}

static bool scans_overlap_too_much(struct changes *c)
{
    if (c->edge_count <= CHECK_TXN_OVERLAP_MAX)
        return false;
    qsort(c->edges, c->edge_count, sizeof *c->edges, edge_compare);
    int depth = 0;
    for (uint32_t i = 0; i < c->edge_count && depth <= CHECK_TXN_OVERLAP_MAX; i++)
        depth += c->edges[i].kind == EDGE_RANGE_BEGINS ? 1 : -1;
    return depth > CHECK_TXN_OVERLAP_MAX;
}

enum etcd_error check_txn(const Etcdserverpb__TxnRequest *r, uint32_t txn_ops_max,
                          struct arena *arena)
{
    enum etcd_error error = check_txn_limits(r, txn_ops_max);
    if (error != ETCD_OK)
        return error;
    struct changes changes = { .arena = arena };
    if (!collect_txn(&changes, r, NODE_NONE))
        return ETCD_E_REQUEST_TOO_LARGE;
    if (changes_collide(&changes))
        return ETCD_E_DUPLICATE_KEY;
    if (txn_is_read_only(r))
        return ETCD_OK;
    changes.edge_count = 0;
    if (!collect_scans(&changes, r))
        return ETCD_E_REQUEST_TOO_LARGE;
    return scans_overlap_too_much(&changes) ? ETCD_E_TXN_OVERLAP : ETCD_OK;
}

enum etcd_error check_copied_txn(const Etcdserverpb__TxnRequest *r, struct arena *arena)
{
    enum etcd_error error = check_txn(r, CHECK_TXN_OPS_MAX, arena);
    if (error != ETCD_OK)
        return error;
    struct changes changes = { .arena = arena, .has_open_deletes = true };
    if (!collect_txn(&changes, r, NODE_NONE))
        return ETCD_E_REQUEST_TOO_LARGE;
    return changes_collide(&changes) ? ETCD_E_DUPLICATE_KEY : ETCD_OK;
}

enum etcd_error check_lease_grant(int64_t id, int64_t ttl_s)
{
    if (id == 0)
        return ETCD_E_LEASE_NOT_FOUND;
    return ttl_s > 0 && ttl_s <= KEYSPACE_LEASE_TTL_S_MAX ? ETCD_OK : ETCD_E_LEASE_TTL_TOO_LARGE;
}

enum etcd_error check_replay(const Holdfastpb__Replay *r, struct arena *arena)
{
    if (!pb_can_be_repacked(&r->base))
        return ETCD_E_BAD_MESSAGE;
    switch (r->step_case) {
    case HOLDFASTPB__REPLAY__STEP_TXN:
        return r->txn->n_compare > 0 ? ETCD_E_BAD_MESSAGE
                                     : check_txn(r->txn, CHECK_TXN_OPS_MAX, arena);
    case HOLDFASTPB__REPLAY__STEP_LEASE_GRANT:
        return check_lease_grant(r->lease_grant->id, r->lease_grant->ttl_s);
    case HOLDFASTPB__REPLAY__STEP_LEASE_REVOKE:
    case HOLDFASTPB__REPLAY__STEP_COMPACTION:
        return ETCD_OK;
    case HOLDFASTPB__REPLAY__STEP_BEGIN:
    case HOLDFASTPB__REPLAY__STEP_CUTOVER:
        return r->migration_id != 0 ? ETCD_OK : ETCD_E_BAD_MESSAGE;
    case HOLDFASTPB__REPLAY__STEP__NOT_SET:
    case _HOLDFASTPB__REPLAY__STEP__CASE_IS_INT_SIZE:
        break;
    }
    return ETCD_E_BAD_MESSAGE;
}

/* ---- users and roles ---- */

static enum etcd_error check_name(const char *name, enum etcd_error if_empty)
{
    if (name[0] == '\0')
        return if_empty;
    return strlen(name) <= AUTH_NAME_BYTES_MAX ? ETCD_OK : ETCD_E_AUTH_TOO_LARGE;
}

/* etcd: isValidPermissionRange in server/auth/range_perm_cache.go. */
static enum etcd_error check_permission(const Authpb__Permission *permission)
{
    if (!permission)
        return ETCD_E_PERMISSION_NOT_GIVEN;
    struct key_range range = key_range_of(permission->key, permission->range_end);
    return range.start.size > 0 && !key_range_is_empty(&range) ? ETCD_OK : ETCD_E_INVALID_AUTH_MGMT;
}

enum etcd_error check_auth(const Holdfastpb__AuthChange *change)
{
    if (!pb_can_be_repacked(&change->base)) /* it is repacked for the log and for rows */
        return ETCD_E_BAD_MESSAGE;
    switch (change->change_case) {
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_ADD:
        if (change->user_add->password[0] != '\0')
            return ETCD_E_BAD_MESSAGE;
        return check_name(change->user_add->name, ETCD_E_USER_EMPTY);
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_CHANGE_PASSWORD:
        return change->user_change_password->password[0] == '\0' ? ETCD_OK : ETCD_E_BAD_MESSAGE;
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_ADD:
        return check_name(change->role_add->name, ETCD_E_ROLE_EMPTY);
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_GRANT_PERMISSION:
        return check_permission(change->role_grant_permission->perm);
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_ENABLE:
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_DISABLE:
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_DELETE:
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_GRANT_ROLE:
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_REVOKE_ROLE:
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_DELETE:
    case HOLDFASTPB__AUTH_CHANGE__CHANGE_ROLE_REVOKE_PERMISSION:
        return ETCD_OK;
    case HOLDFASTPB__AUTH_CHANGE__CHANGE__NOT_SET:
    case _HOLDFASTPB__AUTH_CHANGE__CHANGE__CASE_IS_INT_SIZE:
        break;
    }
    return ETCD_E_BAD_MESSAGE;
}

/* ---- forwarded commands ---- */

enum etcd_error check_command(const Holdfastpb__Command *command, struct arena *arena)
{
    switch (command->command_case) {
    case HOLDFASTPB__COMMAND__COMMAND_PUT:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT:
        return check_put(command->put);
    case HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE:
        return check_delete_range(command->delete_range);
    case HOLDFASTPB__COMMAND__COMMAND_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_REPAIR:
        return check_txn(command->txn, CHECK_TXN_OPS_MAX, arena);
    case HOLDFASTPB__COMMAND__COMMAND_REPLAY:
        return check_replay(command->replay, arena);
    case HOLDFASTPB__COMMAND__COMMAND_COMPACTION:
    case HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES:
    case HOLDFASTPB__COMMAND__COMMAND_ALARM:
        return ETCD_OK;
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT:
        return check_lease_grant(command->lease_grant->id, command->lease_grant->ttl_s);
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE:
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT:
    case HOLDFASTPB__COMMAND__COMMAND_REPLICATION_SLOT:
    case HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE:
    case HOLDFASTPB__COMMAND__COMMAND_FENCE:
    case HOLDFASTPB__COMMAND__COMMAND_UNFENCE:
    case HOLDFASTPB__COMMAND__COMMAND_INCIDENT:
    case HOLDFASTPB__COMMAND__COMMAND_QUOTA_SET: /* apply validates these two */
    case HOLDFASTPB__COMMAND__COMMAND_QUOTA_VERDICTS:
    case HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY:
        return ETCD_OK;
    case HOLDFASTPB__COMMAND__COMMAND_AUTH:
        return check_auth(command->auth);
    case HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL: /* only the leader itself proposes these */
    case HOLDFASTPB__COMMAND__COMMAND_BUMP_REVISION:
    case HOLDFASTPB__COMMAND__COMMAND__NOT_SET:
    case _HOLDFASTPB__COMMAND__COMMAND__CASE_IS_INT_SIZE:
        break;
    }
    return ETCD_E_BAD_MESSAGE;
}

/* ---- classifying transactions ---- */

typedef bool range_predicate(const Etcdserverpb__RangeRequest *r);

static bool ops_are_ranges(Etcdserverpb__RequestOp **ops, size_t count, range_predicate *holds)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE ||
            !holds(ops[i]->request_range))
            return false;
    }
    return true;
}

static bool range_is_any(const Etcdserverpb__RangeRequest *r)
{
    return r != NULL;
}

static bool range_is_serializable(const Etcdserverpb__RangeRequest *r)
{
    return r->serializable;
}

bool txn_is_read_only(const Etcdserverpb__TxnRequest *r)
{
    return ops_are_ranges(r->success, r->n_success, range_is_any) &&
           ops_are_ranges(r->failure, r->n_failure, range_is_any);
}

bool txn_is_serializable(const Etcdserverpb__TxnRequest *r)
{
    return ops_are_ranges(r->success, r->n_success, range_is_serializable) &&
           ops_are_ranges(r->failure, r->n_failure, range_is_serializable);
}

static bool ops_have_put(Etcdserverpb__RequestOp **ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT ||
            (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN &&
             txn_has_put(ops[i]->request_txn)))
            return true;
    }
    return false;
}

bool txn_has_put(const Etcdserverpb__TxnRequest *r)
{
    return ops_have_put(r->success, r->n_success) || ops_have_put(r->failure, r->n_failure);
}
