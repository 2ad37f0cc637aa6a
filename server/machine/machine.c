#include "server/machine/machine.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/varint.h"
#include "proto/pb_arena.h"
#include "server/machine/internal.h"

/* This limit never decides a result: an entry that needs more memory stops the node. */
#define SCRATCH_BYTES_MAX ((size_t)8 << 30)
enum { RANGE_BYTES_MAX = 4 << 20 }; /* a larger answer is read later, or given up */

const char *machine_strerror(enum machine_err err)
{
#define MACHINE_TEXT(name, text) \
    case name:                   \
        return text;
    switch (err) {
        MACHINE_ERRORS(MACHINE_TEXT)
    }
#undef MACHINE_TEXT
    return "unknown error";
}

enum kv_err kv_err_of_machine(enum machine_err err)
{
    if (err == MACHINE_OK || err == MACHINE_MORE)
        return KV_OK;
    if (err == MACHINE_E_NOMEM)
        return KV_E_NOMEM;
    return err == MACHINE_E_CORRUPT ? KV_E_CORRUPT : KV_E_IO;
}

enum machine_err machine_open(struct machine **ret_m, struct kv *kv, struct membership *membership,
                              const struct machine_state *state)
{
    struct machine *m = calloc(1, sizeof *m);
    if (!m)
        return MACHINE_E_NOMEM;
    m->kv = kv;
    m->membership = membership;
    m->state = *state;
    m->seen = &m->state;
    m->auth.revision = 1;
    arena_init(&m->command_arena, SCRATCH_BYTES_MAX);
    arena_init(&m->scratch, SCRATCH_BYTES_MAX);
    arena_init(&m->resume, SCRATCH_BYTES_MAX);
    arena_init(&m->txn_arena, SCRATCH_BYTES_MAX);
    arena_init(&m->range_arena, RANGE_BYTES_MAX);
    arena_init(&m->long_delete.kept, SCRATCH_BYTES_MAX);
    arena_init(&m->long_delete.resume, SCRATCH_BYTES_MAX);
    m->slices = (struct machine_slices)MACHINE_SLICES_USUAL;
    m->users = users_open(kv, &m->auth);
    struct hash_seed seed = kv_hash_seed_new(kv);
    m->lease_writers = lease_writers_new(seed, kv_hash_seed_new(kv));
    enum machine_err err = m->users && m->lease_writers ? machine_parts_load(m) : MACHINE_E_NOMEM;
    if (err != MACHINE_OK) {
        machine_close(m);
        return err;
    }
    *ret_m = m;
    return MACHINE_OK;
}

void machine_close(struct machine *m)
{
    if (!m)
        return;
    ASSERT(!m->view);
    users_close(m->users);
    lease_writers_free(m->lease_writers);
    arena_done(&m->command_arena);
    arena_done(&m->scratch);
    arena_done(&m->resume);
    arena_done(&m->txn_arena);
    arena_done(&m->range_arena);
    arena_done(&m->long_delete.kept);
    arena_done(&m->long_delete.resume);
    free(m);
}

void machine_set_slices(struct machine *m, const struct machine_slices *slices)
{
    ASSERT(slices->delete_keys > 0);
    ASSERT(slices->passed_keys_min > 0); /* a long delete deletes something */
    m->slices = *slices;
}

const struct machine_state *machine_state(const struct machine *m)
{
    return m->seen;
}

const struct machine_counts *machine_counts(const struct machine *m)
{
    return &m->counts;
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

bool machine_is_copy(const struct machine *m)
{
    return m->is_copy;
}

const struct machine_alarms *machine_alarms(const struct machine *m)
{
    return &m->alarms;
}

const struct machine_log_slots *machine_log_slots(const struct machine *m)
{
    return &m->log_slots;
}

struct users *machine_users(const struct machine *m)
{
    return m->users;
}

struct lease_writers *machine_lease_writers(const struct machine *m)
{
    return m->lease_writers;
}

uint64_t machine_membership_changes(const struct machine *m)
{
    return m->membership_changes;
}

enum kv_err machine_batch_begin(struct machine *m)
{
    ASSERT(!m->view);
    return kv_view_open(m->kv, &m->view);
}

void machine_batch_end(struct machine *m)
{
    kv_view_close(m->view);
    m->view = NULL;
}

/* ---- entries that take several slices ---- */

enum machine_err machine_resume_at(struct arena *keep, struct slice key, struct slice *ret_resume)
{
    arena_reset(keep);
    return arena_copy(keep, key, ret_resume) ? MACHINE_MORE : MACHINE_E_NOMEM;
}

/* Until the entry takes effect, everybody else sees the state before it. */
static void half_keep(struct machine *m, const struct machine_state *before, struct raft_pos pos)
{
    m->half.is_begun = true;
    m->half.pos = pos;
    m->half.state = m->state;
    m->state = *before;
}

bool machine_is_half(const struct machine *m)
{
    return m->half.is_begun || long_delete_is_open(&m->long_delete);
}

/* While there is a lower memtable, a flush takes only that. So it never has a part of the entry
 * that is half applied beside a long delete. */
bool machine_takes_parts(const struct machine *m)
{
    if (kv_has_lower(m->kv))
        return m->long_delete.phase == LONG_DELETE_RUNS;
    return m->slice.is_running || m->revoke.is_running || m->role_delete.is_running;
}

bool machine_awaits_flush(const struct machine *m)
{
    return m->half.is_complete;
}

bool machine_wants_flush(const struct machine *m)
{
    return m->half.is_complete || m->long_delete.phase == LONG_DELETE_AWAITS_FLUSH ||
           m->long_delete.phase == LONG_DELETE_UNFLUSHED;
}

bool machine_ends_parts(const struct machine *m)
{
    return m->half.is_complete || m->long_delete.phase == LONG_DELETE_AWAITS_FLUSH;
}

const struct machine_state *machine_flush_state(const struct machine *m)
{
    const struct long_delete *d = &m->long_delete;
    if (d->phase == LONG_DELETE_RUNS)
        return &d->before;
    if (d->phase == LONG_DELETE_AWAITS_FLUSH || d->phase == LONG_DELETE_UNFLUSHED)
        return &d->after;
    return m->half.is_complete ? &m->half.state : &m->state;
}

bool machine_flush_membership(const struct machine *m, struct arena *a, struct slice *ret_bytes)
{
    return kv_has_lower(m->kv) ? arena_copy(a, m->long_delete.membership, ret_bytes)
                               : membership_encode(m->membership, a, ret_bytes);
}

void machine_on_flush_begun(struct machine *m)
{
    struct long_delete *d = &m->long_delete;
    switch (d->phase) {
    case LONG_DELETE_NONE:
    case LONG_DELETE_FOUND:
        m->half.is_in_parts = m->half.is_begun;
        m->half.is_flushing = m->half.is_complete;
        break;
    case LONG_DELETE_RUNS:
        d->is_in_parts = true;
        break;
    case LONG_DELETE_AWAITS_FLUSH:
        d->is_flushing = true;
        break;
    case LONG_DELETE_UNFLUSHED:
        d->phase = LONG_DELETE_NONE;
        break;
    }
}

bool machine_on_flushed(struct machine *m)
{
    struct long_delete *d = &m->long_delete;
    if (d->phase == LONG_DELETE_AWAITS_FLUSH && d->is_flushing) {
        d->phase = LONG_DELETE_NONE;
        m->seen = &m->state;
        return true;
    }
    if (!m->half.is_flushing)
        return false;
    m->state = m->half.state;
    m->half = (struct machine_half){ 0 };
    users_forget_all(m->users); /* they may have been read as they were before the entry */
    return true;
}

/* ---- commands ---- */

/* A command is a single field, so the payload begins with that field's tag. */
bool machine_payload_is(struct slice payload, Holdfastpb__Command__CommandCase command)
{
    uint64_t tag;
    return payload.size > 0 && varint_get(payload.data, payload.data + payload.size, &tag) &&
           tag == ((uint64_t)command << 3 | 2);
}

/* Watches break when revisions fall below those that clients have seen. */
static enum machine_err revision_raise(struct machine_state *state, uint64_t bump)
{
    const int64_t revision_max = INT64_MAX / 2; /* the cluster needs room for more */
    if (state->revision > revision_max || bump > (uint64_t)(revision_max - state->revision))
        return MACHINE_E_CORRUPT;
    if (bump == 0)
        return MACHINE_OK;
    state->revision += (int64_t)bump;
    state->compact_revision = state->revision;
    return MACHINE_OK;
}

static enum machine_err apply_raise_revision(struct machine_write *w,
                                             const Holdfastpb__Command *command,
                                             struct machine_reply *reply)
{
    struct machine_state *state = &w->m->state;
    (void)reply;
    enum machine_err err = revision_raise(state, command->raise_revision->by);
    state->state_hash = checksum_u64(state->state_hash, (uint64_t)state->revision);
    if (err != MACHINE_OK)
        return err;
    return machine_auth_range_begin(w, command->raise_revision->auth_random);
}

static const struct {
    enum access_need need;
    machine_apply_fn *apply; /* NULL: no such command */
    bool is_change;          /* of keys, leases or users, by a client */
} commands[] = {
    [HOLDFASTPB__COMMAND__COMMAND_PUT] = { ACCESS_KEYS, machine_apply_put, true },
    [HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE] = { ACCESS_KEYS, machine_apply_delete_range, true },
    [HOLDFASTPB__COMMAND__COMMAND_TXN] = { ACCESS_KEYS, machine_apply_txn, true },
    [HOLDFASTPB__COMMAND__COMMAND_COMPACTION] = { ACCESS_ADMIN, machine_apply_compaction },
    [HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES] = { ACCESS_ADMIN,
                                                         machine_apply_member_attributes },
    [HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL] = { ACCESS_ADMIN, machine_apply_feature_level },
    [HOLDFASTPB__COMMAND__COMMAND_ALARM] = { ACCESS_ADMIN, machine_apply_alarm },
    [HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT] = { ACCESS_USER, machine_apply_lease_grant, true },
    [HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE] = { ACCESS_USER, machine_apply_lease_revoke, true },
    [HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT] = { ACCESS_ADMIN,
                                                        machine_apply_lease_checkpoint },
    [HOLDFASTPB__COMMAND__COMMAND_LOG_SLOT] = { ACCESS_ADMIN, machine_apply_log_slot },
    [HOLDFASTPB__COMMAND__COMMAND_AUTH] = { ACCESS_ADMIN, machine_apply_auth, true },
    [HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY] = { ACCESS_ADMIN, machine_apply_token_key },
    [HOLDFASTPB__COMMAND__COMMAND_REPLAY] = { ACCESS_ADMIN, machine_apply_replay, true },
    [HOLDFASTPB__COMMAND__COMMAND_RAISE_REVISION] = { ACCESS_ADMIN, apply_raise_revision },
};

enum { COMMANDS = sizeof commands / sizeof commands[0] };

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
    if (field >= COMMANDS || !commands[field].apply)
        return UINT32_MAX;
    return machine_level_needed((Holdfastpb__Command__CommandCase)field);
}

/* Another cluster has taken over, with all keys, leases and users. Leases still end here. */
static bool is_moved(const struct machine *m, const Holdfastpb__Command *command)
{
    bool is_expiry = command->command_case == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE &&
                     command->lease_revoke->expired_in_term != 0;
    return commands[command->command_case].is_change && !is_expiry &&
           machine_alarm_is_on(&m->alarms, 0, MACHINE_ALARM_MOVED);
}

static enum machine_err apply_command(struct machine_write *w, const Holdfastpb__Command *command,
                                      struct machine_reply *reply)
{
    size_t which = (size_t)command->command_case;
    if (which >= COMMANDS || !commands[which].apply)
        return MACHINE_E_UNKNOWN;
    /* A leader proposes no command that the cluster is not ready for. A command that cannot be
     * applied has no effect. */
    if (machine_level_needed(command->command_case) > w->m->state.feature_level) {
        if (reply)
            reply->error = ETCD_E_NOT_CAPABLE;
        return MACHINE_OK;
    }
    if (is_moved(w->m, command)) {
        if (reply)
            reply->error = ETCD_E_MOVED;
        return MACHINE_OK;
    }
    enum etcd_error error;
    enum machine_err err = machine_check_access(w, command, commands[which].need, &error);
    if (err == MACHINE_OK && error == ETCD_OK)
        return commands[which].apply(w, command, reply);
    if (reply)
        reply->error = error;
    return err;
}

static enum machine_err apply_payload(struct machine_write *w, struct machine_reply *reply)
{
    struct machine *m = w->m;
    /* An entry that is half applied was unpacked and let past already. */
    if (m->half.is_begun)
        return apply_command(w, m->command, reply);
    arena_reset(&m->command_arena);
    ProtobufCMessage *message;
    enum pb_err err = pb_arena_decode(&m->command_arena, &holdfastpb__command__descriptor,
                                      w->payload, PB_LOG_DEPTH_MAX, &message);
    /* The entry's checksum matched, so its bytes are what the leader proposed, and the leader
     * checked them. */
    if (err != PB_OK)
        return err == PB_E_NOMEM ? MACHINE_E_NOMEM : MACHINE_E_UNKNOWN;
    m->command = (const Holdfastpb__Command *)message;
    return long_delete_holds(m, m->command) ? MACHINE_WAITS : apply_command(w, m->command, reply);
}

static enum machine_err apply_entry(struct machine_write *w, const struct entry_header *header,
                                    struct machine_reply *reply)
{
    switch (header->type) {
    case RAFT_ENTRY_NOOP:
        return MACHINE_OK;
    case RAFT_ENTRY_COMMAND:
        return apply_payload(w, reply);
    case RAFT_ENTRY_CONFIG:
        return machine_apply_config(w, header->pos.index);
    }
    return MACHINE_E_UNKNOWN;
}

enum machine_err machine_apply(struct machine *m, const struct entry_header *header,
                               struct slice payload, struct machine_reply *reply)
{
    ASSERT(m->view);
    ASSERT(!m->half.is_complete);
    ASSERT(header->pos.index == m->state.applied.index + 1);
    ASSERT(header->pos.term >= m->state.applied.term);
    const struct machine_state before = m->state;
    struct machine_write w = {
        .m = m,
        .revision = m->state.revision + 1,
        .pos = header->pos,
        .payload = payload,
        .user = header->user,
        .auth_epoch = header->auth_revision,
        .password_epoch = header->password_epoch,
    };
    if (m->half.is_begun)
        m->state = m->half.state;
    enum machine_err err = apply_entry(&w, header, reply);
    if (err == MACHINE_OK && header->type != RAFT_ENTRY_COMMAND)
        err = machine_history_review(&w, header->wall_ms);
    arena_reset(&m->scratch);
    if (err == MACHINE_MORE)
        half_keep(m, &before, header->pos);
    else
        m->access = (struct machine_access){ 0 };
    if (err != MACHINE_OK)
        return err;
    if (w.sub > 0) {
        m->state.revision = w.revision;
        m->is_copy = w.is_copy;
    }
    m->state.applied = header->pos;
    if (m->half.is_in_parts) {
        half_keep(m, &before, header->pos);
        m->half.is_complete = true;
        return MACHINE_FLUSH;
    }
    m->half = (struct machine_half){ 0 };
    arena_reset(&m->command_arena);
    return MACHINE_OK;
}

enum machine_err machine_reset(struct machine *m, uint64_t bump_revisions)
{
    ASSERT(m->view);
    struct machine_write w = {
        .m = m,
        .revision = m->state.revision + 1,
        .pos = { .term = m->state.applied.term, .index = m->state.applied.index + 1 },
    };
    enum machine_err err = machine_alarms_end(&w);
    if (err == MACHINE_OK)
        err = machine_log_slots_end(&w, m->state.applied.index); /* it was made from all of it */
    if (err == MACHINE_OK)
        err = machine_auth_range_end(&w);
    if (err == MACHINE_OK)
        err = revision_raise(&m->state, bump_revisions);
    m->state.applied.index++;
    m->state.state_hash = checksum_u64(m->state.state_hash, (uint64_t)m->state.revision);
    return err;
}
