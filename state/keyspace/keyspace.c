#include "state/keyspace/keyspace.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "state/keyspace/internal.h"

/* This limit never affects a result: an entry that needs more memory stops the node. */
#define SCRATCH_BYTES_MAX ((size_t)8 << 30)
enum { RANGE_BYTES_MAX = 4 << 20 }; /* a larger result is deferred (deferred.h) */

enum kv_err kv_err_of_keyspace(enum keyspace_err err)
{
    if (err == KEYSPACE_OK || err == KEYSPACE_MORE)
        return KV_OK;
    if (err == KEYSPACE_E_NOMEM)
        return KV_E_NOMEM;
    return err == KEYSPACE_E_CORRUPT ? KV_E_CORRUPT : KV_E_IO;
}

enum keyspace_err keyspace_open(struct keyspace **ret_ks, struct kv *kv,
                                const struct keyspace_state *state, bool loads_tables)
{
    static const struct keyspace_loader loaders[] = {
        { KEYSPACE_TABLE_AUTH, keyspace_auth_load },
        { KEYSPACE_TABLE_TOKEN_KEYS, keyspace_token_key_load },
        { KEYSPACE_TABLE_COMPACTED_AT_0, keyspace_compacted_at_0_load },
        { KEYSPACE_TABLE_MIGRATION, keyspace_migration_load },
        { KEYSPACE_TABLE_QUOTAS, keyspace_quota_load },
        { 0 },
    };
    struct keyspace *ks = calloc(1, sizeof *ks);
    if (!ks)
        return KEYSPACE_E_NOMEM;
    ks->kv = kv;
    ks->state = ks->next = *state;
    ks->auth.revision = 1;
    arena_init(&ks->scratch, SCRATCH_BYTES_MAX);
    arena_init(&ks->resume, SCRATCH_BYTES_MAX);
    arena_init(&ks->txn_arena, SCRATCH_BYTES_MAX);
    arena_init(&ks->range_arena, RANGE_BYTES_MAX);
    arena_init(&ks->background_delete.kept, SCRATCH_BYTES_MAX);
    arena_init(&ks->background_delete.resume, SCRATCH_BYTES_MAX);
    ks->slices = (struct keyspace_slices)KEYSPACE_SLICES_DEFAULT;
    ks->users = users_open(kv, &ks->auth);
    struct hash_seed seed = kv_hash_seed_new(kv);
    ks->lease_writers = lease_writers_new(seed, kv_hash_seed_new(kv));
    ks->trail = calloc(1, sizeof *ks->trail);
    ks->quotas = calloc(1, sizeof *ks->quotas);
    ks->growth = calloc(1, sizeof *ks->growth);
    enum keyspace_err err = ks->trail && ks->quotas && ks->growth && ks->users && ks->lease_writers
                                ? KEYSPACE_OK
                                : KEYSPACE_E_NOMEM;
    if (err == KEYSPACE_OK && loads_tables)
        err = keyspace_tables_load(kv, loaders, ks);
    if (err != KEYSPACE_OK) {
        keyspace_close(ks);
        return err;
    }
    *ret_ks = ks;
    return KEYSPACE_OK;
}

static void contents_free(struct keyspace *ks)
{
    ASSERT(!ks->view);
    free(ks->trail);
    free(ks->quotas);
    free(ks->growth);
    users_close(ks->users);
    lease_writers_free(ks->lease_writers);
    arena_done(&ks->scratch);
    arena_done(&ks->resume);
    arena_done(&ks->txn_arena);
    arena_done(&ks->range_arena);
    arena_done(&ks->background_delete.kept);
    arena_done(&ks->background_delete.resume);
}

void keyspace_close(struct keyspace *ks)
{
    if (ks)
        contents_free(ks);
    free(ks);
}

void keyspace_replace(struct keyspace *ks, struct keyspace *from)
{
    from->slices = ks->slices;
    from->growth->quota_bytes = ks->growth->quota_bytes;
    contents_free(ks);
    *ks = *from;
    users_move_auth(ks->users, &ks->auth);
    free(from);
}

void keyspace_set_slices(struct keyspace *ks, const struct keyspace_slices *slices)
{
    ASSERT(slices->delete_keys > 0);
    ASSERT(slices->background_keys_min > 0); /* a background delete always has keys left */
    ks->slices = *slices;
}

/* ---- readers ---- */

const struct keyspace_state *keyspace_state(const struct keyspace *ks)
{
    return &ks->state;
}

const struct keyspace_state *keyspace_gapless(const struct keyspace *ks)
{
    return ks->background_delete.is_active ? &ks->background_delete.before : &ks->state;
}

enum keyspace_read_status keyspace_read_begin(const struct keyspace *ks,
                                              const ProtobufCMessage *request,
                                              struct keyspace_read *ret_read)
{
    if (keyspace_read_must_wait(ks, request))
        return KEYSPACE_READ_WAIT;
    ret_read->revision = ks->state.revision;
    ret_read->compact_revision = ks->state.compact_revision;
    ret_read->err = kv_view_open(ks->kv, &ret_read->view);
    return ret_read->err == KV_OK ? KEYSPACE_READ_OK : KEYSPACE_READ_BUSY;
}

struct users *keyspace_users(const struct keyspace *ks)
{
    return ks->users;
}

struct lease_writers *keyspace_lease_writers(const struct keyspace *ks)
{
    return ks->lease_writers;
}

const struct keyspace_counts *keyspace_counts(const struct keyspace *ks)
{
    return &ks->counts;
}

/* ---- entries; one "spills" if its changes are flushed before it is complete ---- */

enum kv_err keyspace_batch_begin(struct keyspace *ks)
{
    ASSERT(!ks->view);
    return kv_view_open(ks->kv, &ks->view);
}

void keyspace_batch_end(struct keyspace *ks)
{
    kv_view_close(ks->view);
    ks->view = NULL;
}

void keyspace_write_begin(struct keyspace_write *w)
{
    ASSERT(w->ks->view);
    w->revision = w->ks->state.revision + 1;
}

void keyspace_write_end(struct keyspace_write *w, bool is_last)
{
    struct keyspace *ks = w->ks;
    arena_reset(&ks->scratch);
    if (!is_last)
        return;
    ks->access = (struct keyspace_access){ 0 };
    if (w->sub > 0)
        ks->next.revision = w->revision;
}

enum keyspace_err keyspace_resume_at(struct arena *keep, struct slice key, struct slice *ret_resume)
{
    arena_reset(keep);
    return arena_copy(keep, key, ret_resume) ? KEYSPACE_MORE : KEYSPACE_E_NOMEM;
}

const struct keyspace_state *keyspace_uncommitted(const struct keyspace *ks)
{
    return &ks->next;
}

void keyspace_hash_replace(struct keyspace *ks, uint64_t hash)
{
    ks->next.hash = hash;
}

const struct keyspace_state *keyspace_commit(struct keyspace *ks)
{
    ks->state = ks->next;
    return &ks->state;
}

bool keyspace_may_spill(const struct keyspace *ks)
{
    return ks->deletion.is_running || ks->revoke.is_running || ks->role_delete.is_running;
}

void keyspace_commit_spilled(struct keyspace *ks)
{
    keyspace_commit(ks);
    users_forget_all(ks->users); /* the cache may hold rows from before the entry */
}

/* ---- revision bumps ---- */

/* Raises the revision, because watches break if it falls below one that clients have seen. */
static enum keyspace_err revision_raise(struct keyspace_state *state, uint64_t bump)
{
    const int64_t revision_max = INT64_MAX / 2; /* leave headroom for future writes */
    if (state->revision > revision_max || bump > (uint64_t)(revision_max - state->revision))
        return KEYSPACE_E_CORRUPT;
    if (bump > 0) {
        state->revision += (int64_t)bump;
        state->compact_revision = state->revision;
    }
    state->hash = checksum_u64(state->hash, (uint64_t)state->revision);
    return KEYSPACE_OK;
}

enum keyspace_err keyspace_apply_bump_revision(struct keyspace_write *w,
                                               const Holdfastpb__Command *command,
                                               struct command_reply *reply)
{
    const Holdfastpb__BumpRevision *r = command->bump_revision;
    (void)reply;
    enum keyspace_err err = revision_raise(&w->ks->next, r->by);
    return err == KEYSPACE_OK ? keyspace_auth_range_begin(w, r->auth_random) : err;
}

enum keyspace_err keyspace_reset(struct keyspace_write *w, uint64_t bump_revisions)
{
    enum keyspace_err err = keyspace_auth_range_end(w);
    return err == KEYSPACE_OK ? revision_raise(&w->ks->next, bump_revisions) : err;
}
