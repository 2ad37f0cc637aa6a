#include "state/machine/machine.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/varint.h"
#include "proto/pb_arena.h"
#include "state/machine/internal.h"

/* This limit never affects a result: an entry that needs more memory stops the node. */
#define ARENA_BYTES_MAX ((size_t)8 << 30)

DEFINE_STRERROR(machine_strerror, enum machine_err, MACHINE_ERRORS)

static enum machine_err err_of(enum keyspace_err err)
{
    static const enum machine_err errors[] = {
        [KEYSPACE_OK] = MACHINE_OK,
        [KEYSPACE_MORE] = MACHINE_MORE,
        [KEYSPACE_E_NOMEM] = MACHINE_E_NOMEM,
        [KEYSPACE_E_STORE] = MACHINE_E_STORE,
        [KEYSPACE_E_CORRUPT] = MACHINE_E_CORRUPT,
        [KEYSPACE_E_UNKNOWN] = MACHINE_E_UNKNOWN,
    };
    return errors[err];
}

static enum machine_err create(struct machine **ret_m, struct kv *kv, struct membership *membership,
                               const struct machine_state *state, bool loads_tables)
{
    static const struct keyspace_loader loaders[] = {
        { MACHINE_TABLE_ALARMS, machine_alarm_load },
        { MACHINE_TABLE_REPL_SLOTS, replication_slot_load },
        { MACHINE_TABLE_INCIDENTS, machine_incidents_load },
        { MACHINE_TABLE_WITNESS_TERMS, machine_witness_terms_load },
        { MACHINE_TABLE_REPAIRS, machine_repair_load },
        { 0 },
    };
    struct machine *m = calloc(1, sizeof *m);
    if (!m)
        return MACHINE_E_NOMEM;
    m->kv = kv;
    m->membership = membership;
    m->state = *state;
    arena_init(&m->command_arena, ARENA_BYTES_MAX);
    arena_init(&m->pending.arena, ARENA_BYTES_MAX);
    struct keyspace_state data = { .revision = state->revision,
                                   .compact_revision = state->compact_revision,
                                   .hash = state->state_hash };
    enum keyspace_err err = keyspace_open(&m->keyspace, kv, &data, loads_tables);
    if (err == KEYSPACE_OK && loads_tables)
        err = keyspace_tables_load(kv, loaders, m);
    if (err != KEYSPACE_OK) {
        machine_close(m);
        return err_of(err);
    }
    *ret_m = m;
    return MACHINE_OK;
}

enum machine_err machine_open(struct machine **ret_m, struct kv *kv, struct membership *membership,
                              const struct machine_state *state)
{
    return create(ret_m, kv, membership, state, true);
}

enum machine_err machine_open_halted(struct machine **ret_m, struct kv *kv,
                                     struct membership *membership,
                                     const struct machine_state *state)
{
    return create(ret_m, kv, membership, state, false);
}

void machine_close(struct machine *m)
{
    if (!m)
        return;
    keyspace_close(m->keyspace);
    arena_done(&m->command_arena);
    arena_done(&m->pending.arena);
    free(m);
}

enum machine_err machine_reopen(struct machine *m, struct kv *kv, const struct machine_state *state)
{
    struct machine *fresh;
    enum machine_err err = machine_open(&fresh, kv, m->membership, state);
    if (err != MACHINE_OK)
        return err;
    keyspace_replace(m->keyspace, fresh->keyspace);
    fresh->keyspace = m->keyspace;
    arena_done(&m->command_arena);
    arena_done(&m->pending.arena);
    *m = *fresh;
    free(fresh);
    return MACHINE_OK;
}

struct keyspace *machine_keyspace(const struct machine *m)
{
    return m->keyspace;
}

/* Whether there is a pending entry that has not taken effect. */
static bool pending_is_invisible(const struct pending_entry *p)
{
    return p->phase != PENDING_NONE && p->phase != PENDING_UNFLUSHED;
}

const struct machine_state *machine_state(const struct machine *m)
{
    return pending_is_invisible(&m->pending) ? &m->pending.before : &m->state;
}

const struct machine_state *machine_newest(const struct machine *m)
{
    return &m->state;
}

struct machine_state machine_state_of(const struct store_state *published)
{
    return (struct machine_state){
        .applied = published->applied,
        .revision = published->revision,
        .compact_revision = published->compact_revision,
        .state_hash = published->state_hash,
        .cluster_hash = published->cluster_hash,
        .feature_level = published->feature_level,
    };
}

uint64_t machine_state_hash(const struct machine_state *state)
{
    return checksum_u64(state->state_hash, state->cluster_hash);
}

uint64_t machine_converted_hash(struct raft_pos applied, int64_t revision)
{
    return checksum_u64(checksum_u64(applied.term, applied.index), (uint64_t)revision);
}

bool machine_is_unwritten(const struct machine *m)
{
    return m->state.revision <= 1 || m->state.revision == m->converted_revision ||
           m->state.cluster_hash == MACHINE_CLUSTER_HASH_CONVERTED;
}

const struct machine_alarms *machine_alarms(const struct machine *m)
{
    return &m->alarms;
}

const struct replication_slots *replication_slots(const struct machine *m)
{
    return &m->repl_slots;
}

const struct succession *machine_succession(const struct machine *m)
{
    return &m->succession;
}

uint64_t machine_membership_changes(const struct machine *m)
{
    return m->membership_changes;
}

enum kv_err machine_batch_begin(struct machine *m)
{
    return keyspace_batch_begin(m->keyspace);
}

void machine_batch_end(struct machine *m)
{
    keyspace_batch_end(m->keyspace);
}

static void state_advance(struct machine_state *state, struct raft_pos pos,
                          const struct keyspace_state *data)
{
    state->applied = pos;
    state->revision = data->revision;
    state->compact_revision = data->compact_revision;
    state->state_hash = data->hash;
}

/* ---- cluster-wide tables ---- */

static enum machine_err row_write(struct machine_write *w, enum machine_table table,
                                  struct slice key, struct kv_record record)
{
    uint64_t hash = w->m->state.cluster_hash;
    enum keyspace_err err = keyspace_row_write(&w->entry, table, key, record, &hash);
    if (w->m->state.cluster_hash != MACHINE_CLUSTER_HASH_PAUSED)
        w->m->state.cluster_hash = hash;
    return err_of(err);
}

enum machine_err machine_row_put(struct machine_write *w, enum machine_table table,
                                 struct slice key, struct slice row)
{
    return row_write(w, table, key, (struct kv_record){ .value = row });
}

enum machine_err machine_row_remove(struct machine_write *w, enum machine_table table,
                                    struct slice key)
{
    return row_write(w, table, key, (struct kv_record){ .tombstone = true });
}

enum machine_err machine_scopes_clear(struct machine_write *w)
{
    return err_of(keyspace_scopes_clear(&w->entry));
}

/* ---- the pending entry ---- */

static bool pending_is_incomplete(const struct pending_entry *p)
{
    return p->phase == PENDING_RUNNING || p->phase == PENDING_SPILLED;
}

static bool pending_ends_spill(const struct pending_entry *p)
{
    return p->phase == PENDING_COMPLETE || p->phase == PENDING_PUBLISHING;
}

bool machine_has_pending_entry(const struct machine *m)
{
    return m->pending.phase != PENDING_NONE;
}

bool machine_has_partial_entry(const struct machine *m)
{
    return m->partial.index != 0 || pending_is_invisible(&m->pending);
}

/* While there is an older memtable, a flush writes only that, so an entry that overtakes a
 * background delete never spills (is never flushed while partly applied). */
bool machine_may_spill(const struct machine *m)
{
    if (kv_has_older_memtable(m->kv))
        return pending_is_incomplete(&m->pending);
    return keyspace_may_spill(m->keyspace);
}

bool machine_wants_flush(const struct machine *m)
{
    return m->pending.phase != PENDING_NONE && !pending_is_incomplete(&m->pending);
}

bool machine_awaits_flush(const struct machine *m)
{
    return pending_ends_spill(&m->pending) && !m->pending.is_background;
}

static const struct machine_state *flush_state(const struct machine *m)
{
    const struct pending_entry *p = &m->pending;
    if (p->phase == PENDING_NONE)
        return &m->state;
    return pending_is_incomplete(p) ? &p->before : &p->after;
}

struct raft_pos machine_flush_pos(const struct machine *m)
{
    return flush_state(m)->applied;
}

void machine_flush_prepare(const struct machine *m, struct store_flush *flush)
{
    const struct machine_state *state = flush_state(m);
    flush->state.applied = state->applied;
    flush->state.revision = state->revision;
    flush->state.compact_revision = state->compact_revision;
    flush->state.state_hash = state->state_hash;
    flush->state.cluster_hash = state->cluster_hash;
    flush->state.feature_level = state->feature_level;
    flush->ends_spill = pending_ends_spill(&m->pending);
    bool spills = machine_has_partial_entry(m) && !flush->ends_spill;
    flush->state.unpublished_index = spills ? state->applied.index + 1 : 0;
}

bool machine_flush_membership(const struct machine *m, struct arena *a, struct slice *ret_bytes)
{
    return kv_has_older_memtable(m->kv) ? arena_copy(a, m->pending.membership, ret_bytes)
                                        : membership_encode(m->membership, a, ret_bytes);
}

void machine_on_flush_begun(struct machine *m)
{
    struct pending_entry *p = &m->pending;
    switch (p->phase) {
    case PENDING_NONE:
        if (m->partial.index == 0)
            break;
        p->phase = PENDING_SPILLED;
        p->is_background = false;
        p->before = m->state;
        break;
    case PENDING_RUNNING:
    case PENDING_SPILLED:
        p->phase = PENDING_SPILLED;
        break;
    case PENDING_COMPLETE:
    case PENDING_PUBLISHING:
        p->phase = PENDING_PUBLISHING;
        break;
    case PENDING_UNFLUSHED:
        p->phase = PENDING_NONE;
        break;
    }
}

bool machine_on_flushed(struct machine *m)
{
    struct pending_entry *p = &m->pending;
    if (p->phase != PENDING_PUBLISHING)
        return false;
    p->phase = PENDING_NONE;
    if (p->is_background) {
        keyspace_background_end(m->keyspace);
    } else {
        keyspace_commit_spilled(m->keyspace);
        m->state = p->after;
    }
    return true;
}

bool machine_start_background_delete(struct machine *m)
{
    struct pending_entry *p = &m->pending;
    if (p->phase != PENDING_NONE || !keyspace_background_is_eligible(m->keyspace))
        return false;
    /* Until the delete finishes, flushes publish this membership, whatever overtakes it. */
    arena_reset(&p->arena);
    if (!membership_encode(m->membership, &p->arena, &p->membership) ||
        !keyspace_background_start(m->keyspace, m->partial))
        return false;
    p->phase = PENDING_RUNNING;
    p->is_background = true;
    p->before = m->state;
    state_advance(&m->state, m->partial, keyspace_commit(m->keyspace));
    p->after = m->state;
    m->partial.index = 0;
    return true;
}

bool machine_has_background_delete(const struct machine *m)
{
    return pending_is_incomplete(&m->pending) && m->pending.is_background;
}

enum machine_err machine_continue_background_delete(struct machine *m, struct command_reply *reply)
{
    struct pending_entry *p = &m->pending;
    ASSERT(machine_has_background_delete(m));
    enum keyspace_err err = keyspace_background_continue(m->keyspace, reply);
    if (err != KEYSPACE_OK)
        return err_of(err);
    p->phase = p->phase == PENDING_SPILLED ? PENDING_COMPLETE : PENDING_UNFLUSHED;
    if (p->phase == PENDING_COMPLETE)
        return MACHINE_FLUSH;
    keyspace_background_end(m->keyspace);
    return MACHINE_OK;
}

/* ---- commands ---- */

/* A command is a single field, so the payload begins with that field's tag. */
bool machine_payload_is(struct slice payload, Holdfastpb__Command__CommandCase command)
{
    uint64_t tag;
    return payload.size > 0 && varint_get(payload.data, payload.data + payload.size, &tag) &&
           tag == ((uint64_t)command << 3 | 2);
}

bool machine_changes_auth(struct slice payload)
{
    return machine_payload_is(payload, HOLDFASTPB__COMMAND__COMMAND_AUTH);
}

static enum machine_err apply_bump_revision(struct machine_write *w,
                                            const Holdfastpb__Command *command,
                                            struct command_reply *reply)
{
    enum machine_err err = err_of(keyspace_apply_bump_revision(&w->entry, command, reply));
    return err == MACHINE_OK ? succession_on_bump(w, command->bump_revision) : err;
}

static enum machine_err apply_repair(struct machine_write *w, const Holdfastpb__Command *command,
                                     struct command_reply *reply)
{
    enum machine_err err = err_of(keyspace_apply_txn(&w->entry, command, reply));
    return err == MACHINE_OK && w->entry.sub > 0 ? machine_repair_record(w) : err;
}

static const struct {
    enum access_need need;
    keyspace_apply_fn *apply;
    bool is_write;                   /* changes keys, their history, leases or users */
    machine_apply_fn *apply_cluster; /* instead of `apply`, for cluster-wide state */
} commands[] = {
    [HOLDFASTPB__COMMAND__COMMAND_PUT] = { ACCESS_KEYS, keyspace_apply_put, true },
    [HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE] = { ACCESS_KEYS, keyspace_apply_delete_range,
                                                    true },
    [HOLDFASTPB__COMMAND__COMMAND_TXN] = { ACCESS_KEYS, keyspace_apply_txn, true },
    [HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT] = { ACCESS_KEYS, keyspace_apply_put, true },
    [HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN] = { ACCESS_KEYS, keyspace_apply_txn, true },
    [HOLDFASTPB__COMMAND__COMMAND_COMPACTION] = { ACCESS_ADMIN, keyspace_apply_compaction, true },
    [HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES] = { ACCESS_ADMIN,
                                                         .apply_cluster =
                                                             machine_apply_member_attributes },
    [HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL] = { ACCESS_ADMIN,
                                                     .apply_cluster = machine_apply_feature_level },
    [HOLDFASTPB__COMMAND__COMMAND_ALARM] = { ACCESS_ADMIN, .apply_cluster = machine_apply_alarm },
    [HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT] = { ACCESS_USER, keyspace_apply_lease_grant, true },
    [HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE] = { ACCESS_USER, keyspace_apply_lease_revoke,
                                                    true },
    [HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT] = { ACCESS_ADMIN,
                                                        keyspace_apply_lease_checkpoint },
    [HOLDFASTPB__COMMAND__COMMAND_REPLICATION_SLOT] = { ACCESS_ADMIN,
                                                        .apply_cluster = machine_apply_repl_slot },
    [HOLDFASTPB__COMMAND__COMMAND_AUTH] = { ACCESS_ADMIN, keyspace_apply_auth, true },
    [HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY] = { ACCESS_ADMIN, keyspace_apply_token_key },
    [HOLDFASTPB__COMMAND__COMMAND_REPLAY] = { ACCESS_ADMIN, keyspace_apply_replay, true },
    [HOLDFASTPB__COMMAND__COMMAND_BUMP_REVISION] = { ACCESS_ADMIN,
                                                     .apply_cluster = apply_bump_revision },
    [HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE] = { ACCESS_ADMIN,
                                                      .apply_cluster =
                                                          machine_apply_adopt_timeline },
    [HOLDFASTPB__COMMAND__COMMAND_FENCE] = { ACCESS_ADMIN, .apply_cluster = machine_apply_fence },
    [HOLDFASTPB__COMMAND__COMMAND_UNFENCE] = { ACCESS_ADMIN,
                                               .apply_cluster = machine_apply_unfence },
    [HOLDFASTPB__COMMAND__COMMAND_INCIDENT] = { ACCESS_ADMIN,
                                                .apply_cluster = machine_apply_incident },
    [HOLDFASTPB__COMMAND__COMMAND_REPAIR] = { ACCESS_ADMIN, .is_write = true,
                                              .apply_cluster = apply_repair },
    [HOLDFASTPB__COMMAND__COMMAND_QUOTA_SET] = { ACCESS_ADMIN, keyspace_apply_quota_set, true },
    [HOLDFASTPB__COMMAND__COMMAND_QUOTA_VERDICTS] = { ACCESS_ADMIN, keyspace_apply_quota_verdicts },
};

enum { COMMANDS = sizeof commands / sizeof commands[0] };

static bool command_is_known(uint64_t which)
{
    return which < COMMANDS && (commands[which].apply || commands[which].apply_cluster);
}

/* A command is a single field, so the payload begins with that field's number. */
uint64_t machine_command_case(struct slice payload)
{
    enum { WIRE_TYPE_BITS = 3 };
    uint64_t tag;
    if (payload.size == 0 || !varint_get(payload.data, payload.data + payload.size, &tag))
        return 0;
    return tag >> WIRE_TYPE_BITS;
}

uint32_t machine_command_level(struct slice payload)
{
    uint64_t field = machine_command_case(payload);
    if (!command_is_known(field))
        return UINT32_MAX;
    return machine_level_needed((Holdfastpb__Command__CommandCase)field);
}

bool machine_is_write(struct slice payload)
{
    uint64_t which = machine_command_case(payload);
    return which < COMMANDS && commands[which].is_write;
}

bool machine_is_routine(struct slice payload)
{
    switch (machine_command_case(payload)) {
    case HOLDFASTPB__COMMAND__COMMAND_PUT:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT:
    case HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE:
    case HOLDFASTPB__COMMAND__COMMAND_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_REPAIR:
    case HOLDFASTPB__COMMAND__COMMAND_COMPACTION:
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT:
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE:
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT:
    case HOLDFASTPB__COMMAND__COMMAND_REPLICATION_SLOT:
    case HOLDFASTPB__COMMAND__COMMAND_QUOTA_VERDICTS:
        return true;
    default:
        return false;
    }
}

/* Whether the MOVED alarm rejects this command, because another cluster now owns the keys, leases
 * and users. That includes expiries: the other cluster may continue from this revision. */
static bool rejects_as_moved(const struct machine *m, const Holdfastpb__Command *command)
{
    return commands[command->command_case].is_write &&
           machine_alarm_is_on(&m->alarms, 0, MACHINE_ALARM_MOVED);
}

static enum machine_err apply_command(struct machine_write *w, const Holdfastpb__Command *command,
                                      struct command_reply *reply)
{
    size_t which = (size_t)command->command_case;
    if (!command_is_known(which))
        return MACHINE_E_UNKNOWN;
    /* A leader never proposes a command above the cluster's feature level. If one appears anyway,
     * it has no effect. */
    if (machine_level_needed(command->command_case) > w->m->state.feature_level) {
        if (reply)
            reply->error = ETCD_E_NOT_CAPABLE;
        return MACHINE_OK;
    }
    if (rejects_as_moved(w->m, command)) {
        if (reply)
            reply->error = ETCD_E_MOVED;
        return MACHINE_OK;
    }
    if (commands[which].is_write && machine_alarm_is_on(&w->m->alarms, 0, MACHINE_ALARM_READONLY)) {
        if (reply)
            reply->error = ETCD_E_READ_ONLY;
        return MACHINE_OK;
    }
    enum etcd_error error;
    enum keyspace_err err = keyspace_check_access(&w->entry, command, commands[which].need, &error);
    if (err == KEYSPACE_OK && error == ETCD_OK)
        return commands[which].apply ? err_of(commands[which].apply(&w->entry, command, reply))
                                     : commands[which].apply_cluster(w, command, reply);
    if (reply)
        reply->error = error;
    return err_of(err);
}

static enum machine_err apply_payload(struct machine_write *w, struct command_reply *reply)
{
    struct machine *m = w->m;
    /* An earlier slice has already decoded the command and found that it need not wait. */
    if (m->partial.index != 0)
        return apply_command(w, m->command, reply);
    arena_reset(&m->command_arena);
    ProtobufCMessage *message;
    enum pb_err err = pb_arena_decode(&m->command_arena, &holdfastpb__command__descriptor,
                                      w->entry.payload, PB_LOG_DEPTH_MAX, &message);
    /* The entry's checksum matched, so these are the bytes that the leader validated and
     * proposed. */
    if (err != PB_OK)
        return err == PB_E_NOMEM ? MACHINE_E_NOMEM : MACHINE_E_UNKNOWN;
    m->command = (const Holdfastpb__Command *)message;
    return keyspace_command_must_wait(m->keyspace, m->command)
               ? MACHINE_WAITS
               : apply_command(w, m->command, reply);
}

static enum machine_err apply_noop(struct machine_write *w, const struct entry_header *header)
{
    enum machine_err err = succession_on_term(w, header->request_id);
    return err == MACHINE_OK ? machine_witness_terms_on_term(w) : err;
}

static enum machine_err apply_entry(struct machine_write *w, const struct entry_header *header,
                                    struct command_reply *reply)
{
    switch (header->type) {
    case RAFT_ENTRY_NOOP:
        return apply_noop(w, header);
    case RAFT_ENTRY_COMMAND:
        return apply_payload(w, reply);
    case RAFT_ENTRY_CONFIG:
        return machine_apply_config(w, header->pos.index);
    }
    return MACHINE_E_UNKNOWN;
}

enum machine_err machine_apply(struct machine *m, const struct entry_header *header,
                               struct slice payload, struct command_reply *reply)
{
    struct pending_entry *p = &m->pending;
    ASSERT(!machine_awaits_flush(m));
    ASSERT(header->pos.index == m->state.applied.index + 1);
    ASSERT(header->pos.term >= m->state.applied.term);
    /* Translated entries have no request ID, unlike a leader's first entry. */
    bool is_converted = m->state.cluster_hash == MACHINE_CLUSTER_HASH_CONVERTED;
    bool is_translated = is_converted && header->request_id == 0;
    if (is_converted)
        m->converted_revision = m->state.revision;
    struct machine_write w = {
        .m = m,
        .entry = {
            .ks = m->keyspace,
            .arena = &m->command_arena,
            .pos = header->pos,
            .payload = payload,
            .user = header->user,
            .wall_ms = header->wall_ms,
            .auth_epoch = header->auth_revision,
            .password_epoch = header->password_epoch,
            .has_no_space = machine_alarm_is_on(&m->alarms, 0, MACHINE_ALARM_NOSPACE),
            .is_full = m->alarms.count > 0 && m->state.feature_level >= MACHINE_LEVEL_1_0 &&
                       machine_alarm_is_full(&m->alarms, 0),
            .allows_background = p->phase == PENDING_NONE && !is_translated,
            .is_translated = is_translated,
        },
    };
    keyspace_write_begin(&w.entry);
    enum machine_err err = apply_entry(&w, header, reply);
    keyspace_write_end(&w.entry, err == MACHINE_OK);
    if (err == MACHINE_MORE)
        m->partial = header->pos;
    if (err != MACHINE_OK)
        return err;
    m->partial.index = 0;
    arena_reset(&m->command_arena);
    if (is_translated) {
        int64_t revision = keyspace_uncommitted(m->keyspace)->revision;
        keyspace_hash_replace(m->keyspace, machine_converted_hash(header->pos, revision));
    }
    if (p->phase == PENDING_SPILLED && !p->is_background) {
        p->phase = PENDING_COMPLETE;
        p->after = m->state;
        state_advance(&p->after, header->pos, keyspace_uncommitted(m->keyspace));
        return MACHINE_FLUSH;
    }
    state_advance(&m->state, header->pos, keyspace_commit(m->keyspace));
    return MACHINE_OK;
}

enum machine_err machine_reset(struct machine *m, uint64_t bump_revisions)
{
    struct raft_pos pos = { .term = m->state.applied.term, .index = m->state.applied.index + 1 };
    struct machine_write w = { .m = m, .entry = { .ks = m->keyspace, .pos = pos } };
    keyspace_write_begin(&w.entry);
    enum machine_err err = machine_alarms_clear(&w);
    if (err == MACHINE_OK)
        err = succession_on_restore(&w);
    if (err == MACHINE_OK)
        err = err_of(keyspace_reset(&w.entry, bump_revisions));
    keyspace_write_end(&w.entry, err == MACHINE_OK);
    state_advance(&m->state, pos, keyspace_commit(m->keyspace));
    return err;
}

bool machine_is_bookkeeping(struct slice payload)
{
    return machine_payload_is(payload, HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES) ||
           machine_payload_is(payload, HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL) ||
           machine_payload_is(payload, HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE) ||
           machine_payload_is(payload, HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY);
}
