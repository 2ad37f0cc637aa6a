#include "state/keyspace/migration.h"

#include "base/bytes.h"
#include "proto/pb_value.h"
#include "state/keyspace/internal.h"

/* The row has an empty key, and holds: id | cutover revision | revision (8 bytes each, BE). */
enum { ROW_AT_ID = 0, ROW_AT_CUTOVER = 8, ROW_AT_REVISION = 16, ROW_BYTES = 24 };

const struct keyspace_migration *keyspace_migration(const struct keyspace *ks)
{
    return &ks->migration;
}

bool keyspace_is_migrating(const struct keyspace *ks)
{
    return ks->migration.id != 0 && ks->migration.revision == ks->state.revision;
}

bool keyspace_migration_load(void *owner, struct slice key, struct slice row)
{
    struct keyspace *ks = owner;
    if (key.size != 0 || row.size != ROW_BYTES)
        return false;
    ks->migration.id = (int64_t)get_be64(row.data + ROW_AT_ID);
    ks->migration.cutover_revision = (int64_t)get_be64(row.data + ROW_AT_CUTOVER);
    ks->migration.revision = (int64_t)get_be64(row.data + ROW_AT_REVISION);
    return true;
}

/* Records a step that has been applied. */
static enum keyspace_err migration_put(struct keyspace_write *w, const Holdfastpb__Replay *r)
{
    struct keyspace_migration *m = &w->ks->migration;
    uint8_t row[ROW_BYTES];
    m->id = r->migration_id;
    m->cutover_revision = r->step_case == HOLDFASTPB__REPLAY__STEP_CUTOVER ? r->revision : 0;
    m->revision = w->sub > 0 ? w->revision : w->ks->state.revision;
    put_be64(row + ROW_AT_ID, (uint64_t)m->id);
    put_be64(row + ROW_AT_CUTOVER, (uint64_t)m->cutover_revision);
    put_be64(row + ROW_AT_REVISION, (uint64_t)m->revision);
    return keyspace_row_put(w, KEYSPACE_TABLE_MIGRATION, slice_of(NULL, 0),
                            slice_of(row, sizeof row));
}

/* Whether this is a retry of the step that produced the current state. */
static bool is_duplicate(const struct keyspace_migration *current, const Holdfastpb__Replay *r)
{
    if (r->migration_id != current->id)
        return false;
    if (current->cutover_revision == 0)
        return r->step_case == HOLDFASTPB__REPLAY__STEP_BEGIN;
    return r->step_case == HOLDFASTPB__REPLAY__STEP_CUTOVER &&
           r->revision == current->cutover_revision;
}

static bool is_fenced(const struct keyspace_migration *current, const Holdfastpb__Replay *r)
{
    bool is_cut_over = current->cutover_revision != 0;
    if (r->step_case == HOLDFASTPB__REPLAY__STEP_BEGIN)
        return r->begin->previous_id != current->id || (is_cut_over && !r->begin->reopens);
    return r->migration_id != current->id || is_cut_over;
}

static enum etcd_error step_check(const struct keyspace_write *w, const Holdfastpb__Replay *r)
{
    if (is_fenced(&w->ks->migration, r))
        return ETCD_E_MIGRATION_FENCED;
    if (r->step_case == HOLDFASTPB__REPLAY__STEP_CUTOVER) {
        if (r->revision != w->ks->state.revision)
            return ETCD_E_NOT_NEXT_REVISION;
        return w->has_no_space || w->is_full ? ETCD_E_NO_SPACE : ETCD_OK;
    }
    if (r->step_case == HOLDFASTPB__REPLAY__STEP_TXN && r->revision != w->revision)
        return ETCD_E_NOT_NEXT_REVISION;
    return ETCD_OK;
}

static enum keyspace_err step_apply(struct keyspace_write *w, const Holdfastpb__Replay *r,
                                    struct command_reply *reply)
{
    Holdfastpb__Command inner;
    switch (r->step_case) {
    case HOLDFASTPB__REPLAY__STEP_TXN:
        inner = PB_COMMAND(TXN, txn, r->txn);
        return keyspace_apply_txn(w, &inner, reply);
    case HOLDFASTPB__REPLAY__STEP_LEASE_GRANT:
        inner = PB_COMMAND(LEASE_GRANT, lease_grant, r->lease_grant);
        return keyspace_apply_lease_grant(w, &inner, reply);
    case HOLDFASTPB__REPLAY__STEP_LEASE_REVOKE:
        w->allows_background = false; /* the step is recorded after its last key */
        inner = PB_COMMAND(LEASE_REVOKE, lease_revoke, r->lease_revoke);
        return keyspace_apply_lease_revoke(w, &inner, reply);
    case HOLDFASTPB__REPLAY__STEP_COMPACTION:
        inner = PB_COMMAND(COMPACTION, compaction, r->compaction);
        return keyspace_apply_compaction(w, &inner, reply);
    case HOLDFASTPB__REPLAY__STEP_BEGIN:
    case HOLDFASTPB__REPLAY__STEP_CUTOVER:
        return KEYSPACE_OK;
    case HOLDFASTPB__REPLAY__STEP__NOT_SET:
    case _HOLDFASTPB__REPLAY__STEP__CASE_IS_INT_SIZE:
        break;
    }
    return KEYSPACE_E_UNKNOWN;
}

enum keyspace_err keyspace_apply_replay(struct keyspace_write *w,
                                        const Holdfastpb__Command *command,
                                        struct command_reply *reply)
{
    const Holdfastpb__Replay *r = command->replay;
    if (is_duplicate(&w->ks->migration, r))
        return KEYSPACE_OK;
    enum etcd_error error = step_check(w, r);
    if (error == ETCD_OK) {
        enum keyspace_err err = step_apply(w, r, reply);
        return err == KEYSPACE_OK ? migration_put(w, r) : err;
    }
    if (reply)
        reply->error = error;
    return KEYSPACE_OK;
}
