#include "state/machine/succession.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "state/machine/internal.h"
#include "state/members/epoch.h"

/* The row, little-endian. It shares the table of the replication slots, whose names have no NUL. */
enum {
    AT_FORK_TERM = LINEAGE_BYTES,
    AT_FORK_INDEX = AT_FORK_TERM + 8,
    AT_DEPARTURE_TERM = AT_FORK_INDEX + 8,
    AT_DEPARTURE_INDEX = AT_DEPARTURE_TERM + 8,
    AT_RESTORED_REVISION = AT_DEPARTURE_INDEX + 8,
    AT_FIRST_REVISION = AT_RESTORED_REVISION + 8,
    AT_FENCE_INDEX = AT_FIRST_REVISION + 8,
    AT_FENCE_RANDOM = AT_FENCE_INDEX + 8,
    AT_SUPERSEDES = AT_FENCE_RANDOM + 8,
    AT_SUCCESSOR = AT_SUPERSEDES + 4,
    AT_ORDER_INDEX = AT_SUCCESSOR + 4,
    AT_SENT = AT_ORDER_INDEX + 8,
    AT_CHAIN = AT_SENT + 4,
    AT_REASON = AT_CHAIN + EPOCH_SET_BYTES,
    AT_FLAGS = AT_REASON + 1,
    AT_FENCE_REASON = AT_FLAGS + 1,
    ROW_BYTES_MAX = AT_FENCE_REASON + FENCE_REASON_BYTES - 1,
    UNNUMBERED_ROW_BYTES = 33, /* from before timelines had numbers; it is replaced */
};
enum {
    FLAG_RESTORED = 1,
    FLAG_LIFT_REQUESTED = 2,
    FLAG_DIVERGED = 4,
    FLAG_LAPSED = 8,
    FLAG_SWITCHOVER = 16,
};

static const uint8_t row_key[1] = { 0 };

bool succession_is_row(struct slice key)
{
    return slice_equal(key, slice_of(row_key, sizeof row_key));
}

bool succession_load(struct succession *s, struct slice row)
{
    if (row.size < AT_FENCE_REASON || row.size > ROW_BYTES_MAX ||
        row.data[AT_REASON] >= EPOCH_REASON_COUNT)
        return row.size == UNNUMBERED_ROW_BYTES;
    *s = (struct succession){
        .lineage = lineage_decode(row.data),
        .reason = (enum epoch_reason)row.data[AT_REASON],
        .fork = { get_le64(row.data + AT_FORK_TERM), get_le64(row.data + AT_FORK_INDEX) },
        .departure = { get_le64(row.data + AT_DEPARTURE_TERM),
                       get_le64(row.data + AT_DEPARTURE_INDEX) },
        .restored_revision = (int64_t)get_le64(row.data + AT_RESTORED_REVISION),
        .first_revision = (int64_t)get_le64(row.data + AT_FIRST_REVISION),
        .is_restored = row.data[AT_FLAGS] & FLAG_RESTORED,
        .has_diverged = row.data[AT_FLAGS] & FLAG_DIVERGED,
        .chain = epoch_set_decode(row.data + AT_CHAIN, EPOCH_SET_BYTES),
        .fence = { .index = get_le64(row.data + AT_FENCE_INDEX),
                   .random = get_le64(row.data + AT_FENCE_RANDOM),
                   .successor = get_le32(row.data + AT_SUCCESSOR),
                   .is_lift_requested = row.data[AT_FLAGS] & FLAG_LIFT_REQUESTED,
                   .supersedes = get_le32(row.data + AT_SUPERSEDES),
                   .has_lapsed = row.data[AT_FLAGS] & FLAG_LAPSED,
                   .is_switchover = row.data[AT_FLAGS] & FLAG_SWITCHOVER,
                   .order_index = get_le64(row.data + AT_ORDER_INDEX),
                   .sent = get_le32(row.data + AT_SENT) },
    };
    slice_copy_text(s->fence.reason,
                    slice_of(row.data + AT_FENCE_REASON, row.size - AT_FENCE_REASON));
    return true;
}

struct slice succession_row_key(void)
{
    static const uint8_t key[1 + sizeof row_key] = { MACHINE_TABLE_REPL_SLOTS };
    return slice_of(key, sizeof key);
}

uint64_t succession_row_history(struct slice row)
{
    struct succession s = { 0 };
    return succession_load(&s, row) ? s.lineage.history : 0;
}

static enum machine_err row_write(struct machine_write *w)
{
    const struct succession *s = &w->m->succession;
    uint8_t row[ROW_BYTES_MAX];
    size_t reason_bytes = strlen(s->fence.reason);
    lineage_encode(&s->lineage, row);
    put_le64(row + AT_FORK_TERM, s->fork.term);
    put_le64(row + AT_FORK_INDEX, s->fork.index);
    put_le64(row + AT_DEPARTURE_TERM, s->departure.term);
    put_le64(row + AT_DEPARTURE_INDEX, s->departure.index);
    put_le64(row + AT_RESTORED_REVISION, (uint64_t)s->restored_revision);
    put_le64(row + AT_FIRST_REVISION, (uint64_t)s->first_revision);
    put_le64(row + AT_FENCE_INDEX, s->fence.index);
    put_le64(row + AT_FENCE_RANDOM, s->fence.random);
    put_le32(row + AT_SUPERSEDES, s->fence.supersedes);
    put_le32(row + AT_SUCCESSOR, s->fence.successor);
    put_le64(row + AT_ORDER_INDEX, s->fence.order_index);
    put_le32(row + AT_SENT, s->fence.sent);
    epoch_set_encode(&s->chain, row + AT_CHAIN);
    row[AT_REASON] = (uint8_t)s->reason;
    row[AT_FLAGS] =
        (uint8_t)((s->is_restored ? FLAG_RESTORED : 0) | (s->has_diverged ? FLAG_DIVERGED : 0) |
                  (s->fence.is_lift_requested ? FLAG_LIFT_REQUESTED : 0) |
                  (s->fence.has_lapsed ? FLAG_LAPSED : 0) |
                  (s->fence.is_switchover ? FLAG_SWITCHOVER : 0));
    memcpy(row + AT_FENCE_REASON, s->fence.reason, reason_bytes);
    return machine_row_put(w, MACHINE_TABLE_REPL_SLOTS, slice_of(row_key, sizeof row_key),
                           slice_of(row, AT_FENCE_REASON + reason_bytes));
}

/* ---- epochs ---- */

uint64_t succession_next_term(const struct succession *s)
{
    uint64_t random = checksum_u64(s->lineage.history ^ s->fence.random, s->fence.index);
    return epoch_after(epoch_first_term(s->lineage.epoch), random);
}

/* A promotion looks like a forced restart until its revision bump (succession_on_bump). Either may
 * happen while `unfence` is pending, but then the epoch is not the one that it would begin. */
static enum epoch_reason reason_of(const struct succession *s, uint64_t epoch)
{
    if (s->lineage.history == 0) /* a snapshot file has no history ID */
        return epoch == 0 ? EPOCH_BOOTSTRAP : EPOCH_RESTORE;
    if (s->is_restored)
        return EPOCH_RESTORE;
    if (s->has_diverged)
        return EPOCH_DIVERGENCE;
    bool is_unfence = s->fence.supersedes != 0 && epoch == epoch_of(succession_next_term(s));
    return is_unfence ? EPOCH_UNFENCE : EPOCH_FORCE;
}

/* The departure is from the first repository's timeline, whose slot sorts first. */
static bool lacks_timeline(const struct replication_slots *slots)
{
    return slots->count > 0 && slots->items[0].has_ended;
}

enum machine_err succession_on_term(struct machine_write *w, uint64_t random)
{
    struct succession *s = &w->m->succession;
    uint64_t epoch = epoch_of(w->entry.pos.term);
    bool has_history = s->lineage.history != 0;
    if (has_history ? epoch == s->lineage.epoch : random == 0)
        return MACHINE_OK;
    s->reason = reason_of(s, epoch);
    if (!has_history)
        s->fork = (struct raft_pos){ 0 };
    else if (!s->is_restored)
        s->fork = w->m->state.applied;
    if (!has_history || !(s->has_diverged || lacks_timeline(&w->m->repl_slots)))
        s->departure = s->fork;
    s->lineage.history = has_history ? s->lineage.history : random;
    s->lineage.epoch = epoch;
    s->lineage.unrecorded++;
    s->first_revision = w->m->state.revision;
    s->is_restored = s->has_diverged = s->fence.is_switchover = false;
    enum machine_err err = replication_slots_end(w, 0);
    return err == MACHINE_OK ? row_write(w) : err;
}

enum machine_err succession_on_bump(struct machine_write *w, const Holdfastpb__BumpRevision *bump)
{
    struct succession *s = &w->m->succession;
    s->first_revision += (int64_t)bump->by;
    if (bump->is_promotion)
        s->reason = EPOCH_PROMOTION;
    return row_write(w);
}

enum machine_err succession_on_restore(struct machine_write *w)
{
    struct succession *s = &w->m->succession;
    s->is_restored = true;
    s->has_diverged = false;
    s->restored_revision = w->m->state.revision;
    s->fork = w->m->state.applied;
    if (!lacks_timeline(&w->m->repl_slots))
        s->departure = s->fork;
    s->fence = (struct fence){ 0 };
    enum machine_err err = replication_slots_end(w, s->fork.index);
    return err == MACHINE_OK ? row_write(w) : err;
}

/* ---- the fence ---- */

/* Any other fence may be all that stops a second primary, so a switchover does not inherit it. */
static enum machine_err fence_raise(struct machine_write *w, uint64_t member, bool is_switchover)
{
    struct fence *fence = &w->m->succession.fence;
    fence->is_switchover = is_switchover && (fence->index == 0 || fence->is_switchover);
    fence->index = w->entry.pos.index;
    if (fence->is_switchover)
        fence->order_index = fence->index;
    fence->is_lift_requested = fence->has_lapsed = false;
    fence->supersedes = 0;
    enum machine_err err = machine_alarm_raise_moved(w, member);
    return err == MACHINE_OK ? row_write(w) : err;
}

enum machine_err succession_fence_raise(struct machine_write *w, uint64_t member,
                                        bool is_switchover)
{
    struct fence *fence = &w->m->succession.fence;
    if (fence->successor == 0)
        snprintf(fence->reason, sizeof fence->reason,
                 "a switchover or promotion has stopped this cluster's writes. If it was "
                 "interrupted, run `holdfastctl unfence`");
    return fence_raise(w, member, is_switchover);
}

enum machine_err succession_fence_lift(struct machine_write *w)
{
    w->m->succession.fence = (struct fence){ 0 };
    enum machine_err err = machine_alarm_clear_moved(w);
    return err == MACHINE_OK ? row_write(w) : err;
}

static enum machine_err divergence_record(struct machine_write *w, const Holdfastpb__Divergence *d)
{
    struct succession *s = &w->m->succession;
    if (s->has_diverged) /* another repository has shown it first */
        return MACHINE_OK;
    s->has_diverged = true;
    s->departure = (struct raft_pos){ d->shared_term, d->shared_index };
    return replication_slots_end(w, 0);
}

enum machine_err machine_apply_fence(struct machine_write *w, const Holdfastpb__Command *command,
                                     struct command_reply *reply)
{
    const Holdfastpb__Fence *r = command->fence;
    struct succession *s = &w->m->succession;
    (void)reply;
    if (r->epoch != s->lineage.epoch || r->timeline != s->lineage.timeline ||
        (r->divergence && r->divergence->term != w->entry.pos.term))
        return MACHINE_OK;
    s->fence.successor = r->successor;
    s->fence.random = r->random;
    if (r->successor >= s->fence.sent)
        s->fence.sent = 0;
    snprintf(s->fence.reason, sizeof s->fence.reason, "%s", r->reason);
    enum machine_err err = r->divergence ? divergence_record(w, r->divergence) : MACHINE_OK;
    return err == MACHINE_OK ? fence_raise(w, r->member_id, false) : err;
}

/* A cluster that has never been archived has no standbys, so nothing competes with it. */
static enum machine_err lift_request(struct machine_write *w, uint32_t supersedes)
{
    struct fence *fence = &w->m->succession.fence;
    if (w->m->repl_slots.count == 0 && fence->successor == 0)
        return succession_fence_lift(w);
    fence->is_lift_requested = true;
    fence->has_lapsed = false;
    fence->supersedes = fence->index != 0 ? supersedes : 0;
    fence->order_index = w->entry.pos.index;
    return row_write(w);
}

/* A lapse leaves fence.index alone, so that a record which is in doubt can still lift the fence. */
enum machine_err machine_apply_unfence(struct machine_write *w, const Holdfastpb__Command *command,
                                       struct command_reply *reply)
{
    const Holdfastpb__Unfence *r = command->unfence;
    struct fence *fence = &w->m->succession.fence;
    (void)reply;
    if (r->step == HOLDFASTPB__UNFENCE__STEP__REQUEST)
        return lift_request(w, r->supersedes);
    if (r->step == HOLDFASTPB__UNFENCE__STEP__RENEW &&
        (fence->is_lift_requested || fence->is_switchover)) {
        fence->order_index = w->entry.pos.index;
    } else if (r->step == HOLDFASTPB__UNFENCE__STEP__SEND && fence->is_lift_requested) {
        fence->sent = r->number;
    } else if (r->step == HOLDFASTPB__UNFENCE__STEP__LAPSE && fence->is_lift_requested &&
               r->order_index == fence->order_index) {
        fence->is_lift_requested = false;
        fence->supersedes = 0;
        fence->has_lapsed = true;
        fence->sent = fence->sent == r->number ? 0 : fence->sent;
    } else {
        return MACHINE_OK;
    }
    return row_write(w);
}

/* ---- timeline records ---- */

enum machine_err machine_apply_adopt_timeline(struct machine_write *w,
                                              const Holdfastpb__Command *command,
                                              struct command_reply *reply)
{
    const Holdfastpb__AdoptTimeline *r = command->adopt_timeline;
    struct succession *s = &w->m->succession;
    bool is_adopted = false;
    (void)reply;
    if (r->epoch != s->lineage.epoch || (r->number != 0 && r->number <= s->lineage.timeline))
        return MACHINE_OK;
    enum machine_err err = replication_slot_adopt(w, r, &is_adopted);
    if (err != MACHINE_OK || !is_adopted || r->number == 0)
        return err;
    s->lineage.timeline = r->number;
    s->lineage.unrecorded = 0;
    if (r->number >= s->fence.sent)
        s->fence.sent = 0;
    s->chain = epoch_set_decode(r->chain.data, r->chain.len);
    return s->fence.index <= r->applied_index ? succession_fence_lift(w) : row_write(w);
}

/* ---- commands ---- */

static struct slice command_pack(const Holdfastpb__Command *command,
                                 uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX])
{
    ASSERT(holdfastpb__command__get_packed_size(command) <= SUCCESSION_COMMAND_BYTES_MAX);
    return slice_of(bytes, holdfastpb__command__pack(command, bytes));
}

struct slice succession_adopt_command(const struct timeline_adoption *adoption,
                                      uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX])
{
    Holdfastpb__AdoptTimeline adopt = HOLDFASTPB__ADOPT_TIMELINE__INIT;
    uint8_t chain[EPOCH_SET_BYTES];
    epoch_set_encode(&adoption->chain, chain);
    adopt.slot = (char *)(uintptr_t)adoption->slot; /* packing does not modify the strings */
    adopt.from_timeline = (char *)(uintptr_t)adoption->from_timeline;
    adopt.timeline = (char *)(uintptr_t)adoption->timeline;
    adopt.epoch = adoption->epoch;
    adopt.begin_index = adoption->begin_index;
    adopt.began_ms = adoption->began_ms;
    adopt.number = adoption->number;
    adopt.applied_index = adoption->applied_index;
    adopt.chain = (ProtobufCBinaryData){ sizeof chain, chain };
    const Holdfastpb__Command command = PB_COMMAND(ADOPT_TIMELINE, adopt_timeline, &adopt);
    return command_pack(&command, bytes);
}

struct slice succession_fence_command(const struct fence_order *order,
                                      uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX])
{
    Holdfastpb__Fence fence = HOLDFASTPB__FENCE__INIT;
    Holdfastpb__Divergence divergence = HOLDFASTPB__DIVERGENCE__INIT;
    divergence.term = order->diverged_term;
    divergence.shared_term = order->shared.term;
    divergence.shared_index = order->shared.index;
    fence.member_id = order->member;
    fence.epoch = order->seen.epoch;
    fence.timeline = order->seen.timeline;
    fence.successor = order->successor;
    fence.random = order->random;
    fence.reason = (char *)(uintptr_t)order->reason; /* packing does not modify it */
    fence.divergence = order->diverged_term != 0 ? &divergence : NULL;
    const Holdfastpb__Command command = PB_COMMAND(FENCE, fence, &fence);
    return command_pack(&command, bytes);
}

struct slice succession_send_command(uint32_t number, uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX])
{
    Holdfastpb__Unfence unfence = HOLDFASTPB__UNFENCE__INIT;
    unfence.step = HOLDFASTPB__UNFENCE__STEP__SEND;
    unfence.number = number;
    const Holdfastpb__Command command = PB_COMMAND(UNFENCE, unfence, &unfence);
    return command_pack(&command, bytes);
}

struct slice succession_lapse_command(uint64_t order_index, uint32_t unsent,
                                      uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX])
{
    Holdfastpb__Unfence unfence = HOLDFASTPB__UNFENCE__INIT;
    unfence.step = HOLDFASTPB__UNFENCE__STEP__LAPSE;
    unfence.order_index = order_index;
    unfence.number = unsent;
    const Holdfastpb__Command command = PB_COMMAND(UNFENCE, unfence, &unfence);
    return command_pack(&command, bytes);
}
