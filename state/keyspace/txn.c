/* Transactions, in etcd's three steps (etcd: server/etcdserver/txn/txn.go). First, all compares,
 * including nested ones, are evaluated against the state before the transaction. Next come all
 * checks that could reject it. Only then do the operations run, and they can no longer fail. A
 * rejected transaction therefore changes nothing, and every replica rejects it.
 *
 * Applying a transaction may take several slices (I10). Each slice traverses the whole request and
 * skips what earlier slices have done. */
#include "base/assert.h"
#include "state/keyspace/compare.h"
#include "state/keyspace/internal.h"

/* The branch taken by each nested transaction, in traversal order. */
struct txn_path {
    bool *taken;
    size_t count;
    size_t capacity;
};

enum {
    /* Keys compared and keys changed per slice; either takes well under a millisecond. Also the
     * total number of keys that apply reads for a transaction's ranges. */
    TXN_SLICE_KEYS = 500,
    VALUE_BYTES_PER_KEY = 4096, /* value bytes that cost as much as one key */
    /* Each slice traverses the whole request, so a huge request gets one key per slice for this
     * many of its bytes. Otherwise the traversals would cost more than the work. */
    REQUEST_BYTES_PER_KEY = 512,
};

/* A transaction that is being applied (`write` is set), or running read-only over a view. */
struct txn_run {
    struct range_context range;
    struct keyspace_write *write; /* NULL: read-only */
    struct arena *keep;           /* for the path */
    struct txn_path path;
    size_t path_next;
    bool wants_reply;
    enum etcd_error error;
    enum kv_err kv_err;
    uint64_t deletes;  /* live keys in its delete ranges */
    uint64_t compares; /* live keys visited by range compares so far */
    uint64_t compared_bytes;
    uint64_t key_bytes;    /* in its compare and delete ranges */
    uint64_t copied_bytes; /* by its puts with ignore_value */
    bool out_of_steps;     /* range.steps_max is exhausted */
    /* Progress, for the next slice. */
    size_t compare;         /* next compare of the first transaction not yet on the path */
    struct slice scan_from; /* the next key of the range being compared or counted */
    bool compare_found;     /* that range had live keys before scan_from */
    bool is_checked;
    size_t ops_checked;
    size_t ops_done;
    struct keyspace_delete deletion; /* the current operation, if it is a delete */
    uint32_t sub;
    Etcdserverpb__TxnResponse *response;
    struct deferred_ops deferred;
    uint64_t steps_left; /* for ranges */
    /* In this slice. */
    size_t op_next;
    /* Among the operations before op_next, during the checks; NULL: none. */
    const ProtobufCBinaryData *highest_put;
    const ProtobufCBinaryData *deleted_from; /* the lowest start of an open-ended delete */
    uint64_t keys_left;
};

static Etcdserverpb__RequestOp **branch_ops(const Etcdserverpb__TxnRequest *r, bool taken,
                                            size_t *ret_count)
{
    *ret_count = taken ? r->n_success : r->n_failure;
    return taken ? r->success : r->failure;
}

/* ---- step 1: compares ---- */

/* Returns false if no steps are left or the read is cancelled. */
static bool step_take(struct txn_run *run)
{
    run->out_of_steps = !range_step_take(&run->range);
    return !run->out_of_steps;
}

static bool is_limited(const struct txn_run *run)
{
    return run->write && !run->write->is_translated;
}

/* Adds the size of a key or value to a sum. Returns false if the sum exceeds its cap. */
static bool bytes_fit(const struct txn_run *run, uint64_t *sum, uint32_t bytes, uint64_t max)
{
    *sum += bytes;
    return *sum <= max || *sum == bytes || !is_limited(run);
}

static bool record_matches(struct txn_run *run, const Etcdserverpb__Compare *c,
                           const struct kv_record *record)
{
    if (!compare_is_on_value(c))
        return compare_holds(c, record);
    range_steps_use(&run->range, record->value_bytes / VALUE_BYTES_PER_KEY);
    if (bytes_fit(run, &run->compared_bytes, record->value_bytes, KEYSPACE_TXN_COMPARED_BYTES_MAX))
        return compare_holds(c, record);
    run->error = ETCD_E_TXN_COMPARES;
    return false;
}

static enum kv_err compare_point(struct txn_run *run, const Etcdserverpb__Compare *c,
                                 bool *ret_holds)
{
    struct kv_record record;
    bool found;
    struct arena value = { .bytes_max = run->range.arena->bytes_max };
    enum kv_err err = kv_view_get(run->range.view, slice_of_pb(c->key), run->range.revision,
                                  compare_is_on_value(c), &value, &record, &found);
    if (err == KV_OK)
        *ret_holds = found ? record_matches(run, c, &record) : compare_absent(c);
    arena_done(&value);
    return err;
}

/* Opens a cursor at the start of the range, or where the previous slice paused. */
static enum kv_err scan_open(struct txn_run *run, const struct key_range *keys,
                             struct kv_cursor **ret_cursor)
{
    struct kv_range range = range_of_keys(keys, run->range.revision);
    bool resumes = run->scan_from.size > 0;
    if (resumes)
        range.start = run->scan_from;
    run->scan_from = (struct slice){ 0 };
    enum kv_err err = kv_cursor_open(run->range.view, &range, run->range.arena, ret_cursor);
    /* Do not charge the seek on resuming, or a long key could use up every slice's steps. */
    if (err == KV_OK && resumes)
        kv_cursor_take_steps(*ret_cursor);
    return err;
}

/* Sets *ret_found to false at the end of the range or of the slice (out_of_steps). The work is
 * charged after that decision, so every slice advances by at least one key, however long. */
static enum kv_err scan_next(struct txn_run *run, struct kv_cursor *cursor,
                             struct kv_record *ret_record, bool *ret_found)
{
    enum kv_err err = kv_cursor_next(cursor, ret_record, ret_found);
    if (err != KV_OK)
        return err;
    *ret_found = *ret_found && step_take(run);
    range_steps_use(&run->range, kv_cursor_take_steps(cursor));
    if (!run->out_of_steps || !run->write)
        return KV_OK;
    struct arena *keep = &run->write->ks->resume;
    return keyspace_resume_at(keep, ret_record->key, &run->scan_from) == KEYSPACE_MORE ? KV_OK
                                                                                       : KV_E_NOMEM;
}

/* Counts only what the cursor returns on every member (I5): live keys, and the tombstones of long
 * keys that are newer than the compact revision. */
static bool key_fits(struct txn_run *run, const struct kv_record *record)
{
    if (record->tombstone &&
        (record->key.size < KV_LONG_KEY_BYTES || record->mod.main <= run->range.compact_revision))
        return true;
    return bytes_fit(run, &run->key_bytes, (uint32_t)record->key.size, KEYSPACE_TXN_KEY_BYTES_MAX);
}

/* Counts only live keys, which are the same on all members. CHECK_TXN_OVERLAP_MAX bounds the work
 * spent on tombstones. */
static bool compares_are_too_many(struct txn_run *run)
{
    return is_limited(run) && ++run->compares > KEYSPACE_TXN_COMPARES_MAX;
}

/* `values` is reset for each record. Otherwise comparing a large range would accumulate all of its
 * values in memory, on every member at the same time. */
static enum kv_err compare_scan(struct txn_run *run, const Etcdserverpb__Compare *c,
                                struct kv_cursor *cursor, struct arena *values, bool *ret_holds)
{
    for (;;) {
        struct kv_record record;
        bool found;
        enum kv_err err = scan_next(run, cursor, &record, &found);
        if (err != KV_OK || run->out_of_steps)
            return err;
        if (!found) {
            *ret_holds = run->compare_found || compare_absent(c);
            return KV_OK;
        }
        if (!key_fits(run, &record) || (!record.tombstone && compares_are_too_many(run))) {
            run->error = ETCD_E_TXN_COMPARES;
            *ret_holds = false;
            return KV_OK;
        }
        if (record.tombstone)
            continue;
        run->compare_found = true;
        arena_reset(values);
        if (compare_is_on_value(c))
            err = kv_cursor_value(cursor, values, &record);
        if (err != KV_OK)
            return err;
        if (!record_matches(run, c, &record)) {
            *ret_holds = false;
            return KV_OK;
        }
    }
}

static enum kv_err compare_range(struct txn_run *run, const Etcdserverpb__Compare *c,
                                 bool *ret_holds)
{
    struct key_range keys = key_range_of(c->key, c->range_end);
    if (key_range_is_empty(&keys)) {
        *ret_holds = compare_absent(c);
        return KV_OK;
    }
    struct kv_cursor *cursor;
    enum kv_err err = scan_open(run, &keys, &cursor);
    if (err != KV_OK)
        return err;
    struct arena values;
    arena_init(&values, run->range.arena->bytes_max);
    err = compare_scan(run, c, cursor, &values, ret_holds);
    arena_done(&values);
    kv_cursor_close(cursor);
    if (!run->out_of_steps)
        run->compare_found = false;
    return err;
}

static bool path_add(struct txn_run *run, bool taken)
{
    struct txn_path *p = &run->path;
    if (p->count == p->capacity) {
        size_t capacity = p->capacity ? p->capacity * 2 : 16;
        bool *grown = arena_alloc(run->keep, capacity * sizeof *grown);
        if (!grown)
            return false;
        if (p->count > 0)
            memcpy(grown, p->taken, p->count * sizeof *grown);
        p->taken = grown;
        p->capacity = capacity;
    }
    p->taken[p->count++] = taken;
    return true;
}

static bool path_step(struct txn_run *run)
{
    ASSERT(run->path_next < run->path.count);
    return run->path.taken[run->path_next++];
}

/* Evaluates the compares of one transaction. */
static enum kv_err find_branch(struct txn_run *run, const Etcdserverpb__TxnRequest *r)
{
    bool taken = true;
    for (; run->compare < r->n_compare && taken && run->error == ETCD_OK; run->compare++) {
        const Etcdserverpb__Compare *c = r->compare[run->compare];
        if (!step_take(run))
            return KV_OK;
        enum kv_err err =
            c->range_end.len == 0 ? compare_point(run, c, &taken) : compare_range(run, c, &taken);
        if (err != KV_OK || run->out_of_steps)
            return err;
    }
    run->compare = 0;
    return path_add(run, taken) ? KV_OK : KV_E_NOMEM;
}

static enum kv_err find_path(struct txn_run *run, const Etcdserverpb__TxnRequest *r)
{
    enum kv_err err = run->path_next < run->path.count ? KV_OK : find_branch(run, r);
    if (err != KV_OK || run->out_of_steps)
        return err;
    size_t count;
    Etcdserverpb__RequestOp **ops = branch_ops(r, path_step(run), &count);
    for (size_t i = 0; i < count; i++) {
        if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            continue;
        err = find_path(run, ops[i]->request_txn);
        if (err != KV_OK || run->out_of_steps)
            return err;
    }
    return KV_OK;
}

/* ---- step 2: checks ---- */

static enum etcd_error check_range_revision(const struct txn_run *run, int64_t revision)
{
    if (revision == 0)
        return ETCD_OK;
    if (revision > run->range.revision)
        return ETCD_E_FUTURE_REVISION;
    int64_t first = keyspace_etcd_compact_revision(run->range.compact_revision);
    return revision < first ? ETCD_E_COMPACTED : ETCD_OK;
}

/* Counts the keys and their bytes, until the slice ends or a limit is exceeded. */
static enum kv_err deletes_scan(struct txn_run *run, struct kv_cursor *cursor)
{
    while (run->error == ETCD_OK) {
        struct kv_record record;
        bool found;
        enum kv_err err = scan_next(run, cursor, &record, &found);
        if (err != KV_OK || !found)
            return err;
        run->deletes += !record.tombstone;
        if (run->deletes > KEYSPACE_TXN_DELETES_MAX && is_limited(run))
            run->error = ETCD_E_TXN_DELETES;
        if (!key_fits(run, &record))
            run->error = ETCD_E_TXN_DELETES;
    }
    return KV_OK;
}

/* Limits the size of a delete: a transaction's changes cannot be flushed until it is complete. */
static enum keyspace_err check_delete(struct txn_run *run,
                                      const Etcdserverpb__DeleteRangeRequest *r)
{
    struct key_range keys = key_range_of(r->key, r->range_end);
    if (keys.is_point || key_range_is_empty(&keys))
        return KEYSPACE_OK;
    struct kv_cursor *cursor;
    enum kv_err err = scan_open(run, &keys, &cursor);
    if (err != KV_OK)
        return keyspace_err_of_kv(err);
    err = deletes_scan(run, cursor);
    kv_cursor_close(cursor);
    return err == KV_OK && run->out_of_steps ? KEYSPACE_MORE : keyspace_err_of_kv(err);
}

static bool key_is_below(const ProtobufCBinaryData *a, const ProtobufCBinaryData *b)
{
    return slice_compare(slice_of_pb(*a), slice_of_pb(*b)) < 0;
}

/* etcd lets an open-ended delete cover a put, but the store holds only one change per key and
 * revision. So the put must come second, and its key must not exist yet (check_put_op). */
static void open_deletes_track(struct txn_run *run, const Etcdserverpb__RequestOp *op)
{
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
        if (!run->highest_put || key_is_below(run->highest_put, &op->request_put->key))
            run->highest_put = &op->request_put->key;
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
        const Etcdserverpb__DeleteRangeRequest *r = op->request_delete_range;
        if (!key_range_of(r->key, r->range_end).is_open)
            return;
        if (run->highest_put && !key_is_below(run->highest_put, &r->key))
            run->error = ETCD_E_DUPLICATE_KEY;
        if (!run->deleted_from || key_is_below(&r->key, run->deleted_from))
            run->deleted_from = &r->key;
    }
}

static enum keyspace_err check_put_op(struct txn_run *run, const Etcdserverpb__PutRequest *r)
{
    enum keyspace_err err = keyspace_check_put(run->write, r, &run->error);
    bool is_deleted = run->deleted_from && !key_is_below(&r->key, run->deleted_from);
    if (err != KEYSPACE_OK || run->error != ETCD_OK || (!r->ignore_value && !is_deleted))
        return err;
    struct kv_record prev;
    bool found;
    err = keyspace_get(run->write, slice_of_pb(r->key), false, run->range.arena, &prev, &found);
    if (err != KEYSPACE_OK || !found)
        return err;
    if (is_deleted)
        run->error = ETCD_E_DUPLICATE_KEY;
    else if (!bytes_fit(run, &run->copied_bytes, prev.value_bytes, KEYSPACE_TXN_COPIED_BYTES_MAX))
        run->error = ETCD_E_REQUEST_TOO_LARGE;
    return err;
}

/* Checks the operation if no earlier slice has done so. */
static enum keyspace_err check_next(struct txn_run *run, const Etcdserverpb__RequestOp *op)
{
    open_deletes_track(run, op);
    if (run->op_next++ < run->ops_checked || run->error != ETCD_OK)
        return KEYSPACE_OK;
    if (run->write && !step_take(run))
        return KEYSPACE_MORE;
    enum keyspace_err err = KEYSPACE_OK;
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        err = check_put_op(run, op->request_put);
    else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
        err = check_delete(run, op->request_delete_range);
    else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
        run->error = check_range_revision(run, op->request_range->revision);
    run->ops_checked += err == KEYSPACE_OK;
    return err;
}

static enum keyspace_err check_ops(struct txn_run *run, const Etcdserverpb__TxnRequest *r)
{
    size_t count;
    Etcdserverpb__RequestOp **ops = branch_ops(r, path_step(run), &count);
    for (size_t i = 0; i < count && run->error == ETCD_OK; i++) {
        bool is_txn = ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
        enum keyspace_err err =
            is_txn ? check_ops(run, ops[i]->request_txn) : check_next(run, ops[i]);
        if (err != KEYSPACE_OK)
            return err;
    }
    return KEYSPACE_OK;
}

/* ---- step 3: the operations ---- */

/* Drops a reply that does not fit. The operations still run. */
static void reply_drop(struct txn_run *run)
{
    run->wants_reply = false;
}

/* Defers the result of the current operation. `changes` counts the entry's changes before it. */
static void reply_defer(struct txn_run *run, uint32_t changes)
{
    struct deferred_op op = { .op = (uint32_t)run->ops_done, .changes = changes };
    run->deferred.op_count = (uint32_t)run->ops_checked;
    if (!deferred_add(&run->deferred, run->range.arena, op))
        reply_drop(run);
}

static void keys_charge(struct txn_run *run, uint64_t keys)
{
    run->keys_left -= keys < run->keys_left ? keys : run->keys_left;
}

static enum keyspace_err read_range(struct txn_run *run, const Etcdserverpb__RangeRequest *r,
                                    Etcdserverpb__ResponseOp *op)
{
    enum etcd_error error;
    enum range_outcome outcome =
        range_execute(&run->range, r, &op->response_range, &error, &run->kv_err);
    if (outcome == RANGE_FAILED)
        return keyspace_err_of_kv(run->kv_err);
    run->out_of_steps = outcome == RANGE_NO_STEPS;
    /* Step 2 accepted the range's revision, and a negative revision means the current one. */
    if (outcome != RANGE_DONE)
        reply_drop(run);
    return KEYSPACE_OK;
}

/* Reads at most steps_left keys. On RANGE_DONE, *ret_response is in the reply's arena, or NULL. */
static enum range_outcome range_try(struct txn_run *run, const Etcdserverpb__RangeRequest *r,
                                    Etcdserverpb__RangeResponse **ret_response)
{
    struct arena *scratch = &run->write->ks->range_arena;
    struct range_context context = run->range;
    Etcdserverpb__RangeResponse *response;
    enum etcd_error error;
    context.arena = scratch;
    context.revision = keyspace_write_revision(run->write);
    context.steps_max = run->steps_left;
    enum range_outcome outcome = range_execute(&context, r, &response, &error, &run->kv_err);
    run->steps_left = context.steps_max;
    if (outcome == RANGE_DONE && !deferred_is_needed(run->range.arena, range_bytes(response)))
        *ret_response = range_copy(run->range.arena, response);
    arena_reset(scratch);
    return outcome;
}

/* A range could cover every key and block all later entries, so apply reads only short ranges and
 * defers the rest (deferred.h). */
static enum keyspace_err read_range_in_entry(struct txn_run *run,
                                             const Etcdserverpb__RangeRequest *r,
                                             Etcdserverpb__ResponseOp *op)
{
    if (range_try(run, r, &op->response_range) == RANGE_FAILED)
        return keyspace_err_of_kv(run->kv_err);
    if (op->response_range)
        return KEYSPACE_OK;
    run->steps_left = 0;
    op->response_range = deferred_range(run->range.arena, keyspace_write_revision(run->write));
    if (op->response_range)
        reply_defer(run, run->write->sub);
    else
        reply_drop(run);
    return KEYSPACE_OK;
}

static enum keyspace_err run_range(struct txn_run *run, const Etcdserverpb__RangeRequest *r,
                                   Etcdserverpb__ResponseOp *op)
{
    if (!run->wants_reply)
        return KEYSPACE_OK;
    op->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
    keys_charge(run, 1);
    return run->write ? read_range_in_entry(run, r, op) : read_range(run, r, op);
}

static enum keyspace_err run_put(struct txn_run *run, const Etcdserverpb__PutRequest *r,
                                 Etcdserverpb__ResponseOp *op)
{
    bool replies = run->wants_reply;
    if (replies)
        op->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
    Etcdserverpb__PutRequest without_prev;
    bool is_deferred = replies && r->prev_kv && deferred_is_needed(run->range.arena, 0);
    if (is_deferred) {
        without_prev = *r;
        without_prev.prev_kv = false;
        r = &without_prev;
    }
    const struct keyspace_counts *counts = &run->write->ks->counts;
    uint64_t before = counts->copied_bytes;
    enum keyspace_err err =
        keyspace_put(run->write, r, run->range.arena, replies ? &op->response_put : NULL);
    keys_charge(run, 1 + (counts->copied_bytes - before) / VALUE_BYTES_PER_KEY);
    if (replies && op->response_put && op->response_put->prev_kv)
        keys_charge(run, op->response_put->prev_kv->value.len / VALUE_BYTES_PER_KEY);
    if (replies && err == KEYSPACE_OK && !op->response_put)
        reply_drop(run);
    else if (is_deferred && err == KEYSPACE_OK)
        reply_defer(run, run->write->sub - 1);
    return err;
}

static enum keyspace_err run_delete(struct txn_run *run, const Etcdserverpb__DeleteRangeRequest *r,
                                    Etcdserverpb__ResponseOp *op)
{
    bool replies = run->wants_reply;
    if (replies)
        op->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
    uint64_t before = run->deletion.steps;
    enum keyspace_err err =
        keyspace_delete_range(run->write, r, run->keys_left, &run->deletion, run->range.arena,
                              replies ? &op->response_delete_range : NULL);
    if (err == KEYSPACE_MORE)
        return err;
    keys_charge(run, 1 + run->deletion.steps - before);
    if (replies && err == KEYSPACE_OK && !op->response_delete_range)
        reply_drop(run);
    else if (run->deletion.is_deferred)
        reply_defer(run, run->write->sub - (uint32_t)run->deletion.deleted);
    run->deletion = (struct keyspace_delete){ 0 };
    return err;
}

static Etcdserverpb__TxnResponse *txn_response(struct arena *arena, bool succeeded, size_t count)
{
    Etcdserverpb__TxnResponse *response = arena_alloc(arena, sizeof *response);
    Etcdserverpb__ResponseOp **list =
        arena_alloc(arena, count * sizeof(Etcdserverpb__ResponseOp *));
    Etcdserverpb__ResponseOp *ops = arena_alloc(arena, count * sizeof *ops);
    if (!response || !list || !ops)
        return NULL;
    etcdserverpb__txn_response__init(response);
    for (size_t i = 0; i < count; i++) {
        etcdserverpb__response_op__init(&ops[i]);
        list[i] = &ops[i];
    }
    response->header = range_header(arena, 0);
    response->succeeded = succeeded;
    response->responses = list;
    response->n_responses = count;
    return response->header ? response : NULL;
}

static enum keyspace_err run_txn(struct txn_run *run, const Etcdserverpb__TxnRequest *r,
                                 Etcdserverpb__TxnResponse **response);

static enum keyspace_err run_op(struct txn_run *run, const Etcdserverpb__RequestOp *request,
                                Etcdserverpb__ResponseOp *op)
{
    switch (request->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return run_range(run, request->request_range, op);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return run_put(run, request->request_put, op);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return run_delete(run, request->request_delete_range, op);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
    case ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET:
    case _ETCDSERVERPB__REQUEST_OP__REQUEST__CASE_IS_INT_SIZE:
        break;
    }
    return KEYSPACE_OK;
}

/* Runs the operation if no earlier slice has done so. */
static enum keyspace_err run_next(struct txn_run *run, const Etcdserverpb__RequestOp *request,
                                  Etcdserverpb__ResponseOp *op)
{
    if (request->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
        if (run->wants_reply)
            op->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN;
        return run_txn(run, request->request_txn, &op->response_txn);
    }
    if (run->op_next++ < run->ops_done)
        return KEYSPACE_OK;
    if (run->write && run->keys_left == 0)
        return KEYSPACE_MORE;
    enum keyspace_err err = run_op(run, request, op);
    run->ops_done += err == KEYSPACE_OK;
    return err;
}

/* *response is NULL, or the partial response built by earlier slices. */
static enum keyspace_err run_txn(struct txn_run *run, const Etcdserverpb__TxnRequest *r,
                                 Etcdserverpb__TxnResponse **response)
{
    bool taken = path_step(run);
    size_t count;
    Etcdserverpb__RequestOp **ops = branch_ops(r, taken, &count);
    if (run->wants_reply && !*response) {
        *response = txn_response(run->range.arena, taken, count);
        if (!*response)
            reply_drop(run);
    }
    for (size_t i = 0; i < count; i++) {
        Etcdserverpb__ResponseOp unwanted = ETCDSERVERPB__RESPONSE_OP__INIT;
        enum keyspace_err err =
            run_next(run, ops[i], run->wants_reply ? (*response)->responses[i] : &unwanted);
        if (err != KEYSPACE_OK)
            return err;
    }
    return KEYSPACE_OK;
}

/* Runs one slice, building the response in `arena`. */
static enum keyspace_err run_slice(struct txn_run *run, const Etcdserverpb__TxnRequest *r,
                                   struct arena *arena)
{
    run->path_next = 0;
    if (!run->is_checked) {
        enum keyspace_err err = keyspace_err_of_kv(find_path(run, r));
        if (err == KEYSPACE_OK && run->out_of_steps)
            return KEYSPACE_MORE;
        run->path_next = 0;
        run->op_next = 0;
        run->highest_put = run->deleted_from = NULL;
        if (err == KEYSPACE_OK && run->error == ETCD_OK)
            err = check_ops(run, r);
        if (err != KEYSPACE_OK || run->error != ETCD_OK)
            return err;
        run->is_checked = true;
        run->path_next = 0;
    }
    run->op_next = 0;
    run->range.arena = arena;
    return run_txn(run, r, &run->response);
}

/* Returns the transaction left by the previous slice, or starts a new one. */
static struct txn_run *run_of(struct keyspace_write *w, bool wants_reply)
{
    struct keyspace *ks = w->ks;
    if (ks->txn) {
        ks->txn->wants_reply = ks->txn->wants_reply && wants_reply;
        return ks->txn;
    }
    struct txn_run *run = arena_zalloc(&ks->txn_arena, sizeof *run);
    if (!run)
        return NULL;
    run->keep = &ks->txn_arena;
    run->wants_reply = wants_reply;
    run->range.revision = keyspace_write_revision(w);
    run->range.compact_revision = ks->next.compact_revision;
    run->range.on_loop = true;
    run->steps_left = TXN_SLICE_KEYS;
    ks->txn = run;
    return run;
}

enum keyspace_err keyspace_txn(struct keyspace_write *w, const Etcdserverpb__TxnRequest *r,
                               struct command_reply *reply, enum etcd_error *ret_error)
{
    struct keyspace *ks = w->ks;
    struct txn_run *run = run_of(w, reply != NULL);
    if (!run)
        return KEYSPACE_E_NOMEM;
    w->sub = run->sub;
    run->write = w;
    run->range.view = ks->view;
    run->range.arena = &ks->scratch;
    uint64_t keys = w->payload.size / REQUEST_BYTES_PER_KEY;
    run->keys_left = keys > TXN_SLICE_KEYS ? keys : TXN_SLICE_KEYS;
    run->range.steps_max = run->keys_left;
    run->out_of_steps = false;
    enum keyspace_err err = run_slice(run, r, reply ? reply->arena : NULL);
    run->sub = w->sub;
    if (err == KEYSPACE_MORE)
        return err;
    *ret_error = run->error;
    if (reply)
        reply->txn = run->wants_reply ? run->response : NULL;
    if (reply && reply->txn) {
        reply->txn->header->revision = keyspace_write_revision(w);
        reply->deferred = run->deferred;
    }
    ks->counts.txns += run->error == ETCD_OK;
    ks->txn = NULL;
    arena_reset(&ks->txn_arena);
    return err;
}

static enum range_outcome read_txn(struct txn_run *run, const Etcdserverpb__TxnRequest *request,
                                   Etcdserverpb__TxnResponse **ret_response,
                                   enum etcd_error *ret_error, enum kv_err *ret_kv_err)
{
    *ret_response = NULL;
    *ret_kv_err = find_path(run, request);
    if (*ret_kv_err != KV_OK)
        return *ret_kv_err == KV_E_NOMEM ? RANGE_TOO_LARGE : RANGE_FAILED;
    if (run->out_of_steps)
        return RANGE_NO_STEPS;
    run->path_next = 0;
    enum keyspace_err err = check_ops(run, request);
    ASSERT(err == KEYSPACE_OK); /* checking a range reads nothing */
    *ret_error = run->error;
    if (run->error != ETCD_OK)
        return RANGE_REFUSED;
    run->path_next = 0;
    run->op_next = 0;
    err = run_txn(run, request, ret_response);
    *ret_kv_err = run->kv_err;
    if (err != KEYSPACE_OK)
        return RANGE_FAILED;
    if (!run->wants_reply)
        return run->out_of_steps ? RANGE_NO_STEPS : RANGE_TOO_LARGE;
    (*ret_response)->header->revision = run->range.revision;
    return RANGE_DONE;
}

enum range_outcome keyspace_read_txn(struct range_context *context,
                                     const Etcdserverpb__TxnRequest *request,
                                     Etcdserverpb__TxnResponse **ret_response,
                                     enum etcd_error *ret_error, enum kv_err *ret_kv_err)
{
    struct txn_run run = { .range = *context, .keep = context->arena, .wants_reply = true };
    enum range_outcome outcome = read_txn(&run, request, ret_response, ret_error, ret_kv_err);
    context->steps_max = run.range.steps_max;
    context->steps_overrun = run.range.steps_overrun;
    return outcome;
}
