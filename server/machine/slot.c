#include "server/machine/slot.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "server/machine/internal.h"
#include "server/members/epoch.h"

/* A slot's row: key name; row index (8) | time (8) | base index (8) | base time (8) | flags (1) |
 * timeline. */
enum {
    AT_INDEX = 0,
    AT_WALL = 8,
    AT_BASE_INDEX = 16,
    AT_BASE_TIME = 24,
    AT_FLAGS = 32,
    AT_TIMELINE = 33,
    ROW_BYTES_MAX = AT_TIMELINE + REPL_SLOT_TIMELINE_BYTES_MAX,
};
enum { FLAG_ENDED = 1, FLAG_FAILOVER = 2 };

/* The row of the history ID, which orders restores and promotions. No slot's name has a NUL. */
static const uint8_t history_key[1] = { 0 };

/* Returns slots->count if there is no slot with this name. */
static uint32_t slot_position(const struct replication_slots *slots, const char *name)
{
    uint32_t i = 0;
    while (i < slots->count && strcmp(slots->items[i].name, name) != 0)
        i++;
    return i;
}

const struct replication_slot *replication_slot_find(const struct replication_slots *slots,
                                                     const char *name)
{
    uint32_t i = slot_position(slots, name);
    return i < slots->count ? &slots->items[i] : NULL;
}

uint64_t replication_slots_next(const struct replication_slots *slots, const char *const *names,
                                size_t name_count)
{
    uint64_t next = UINT64_MAX;
    for (size_t i = 0; i < name_count; i++) {
        const struct replication_slot *slot = replication_slot_find(slots, names[i]);
        if (slot && slot->index + 1 < next)
            next = slot->index + 1;
    }
    return next;
}

/* Keeps the slots sorted by name, which is also the order in which they are loaded at startup. */
static struct replication_slot *slot_insert(struct replication_slots *slots, struct slice name)
{
    char text[REPL_SLOT_NAME_BYTES_MAX + 1];
    uint32_t i = slots->count;
    slice_copy_text(text, name);
    for (; i > 0 && strcmp(slots->items[i - 1].name, text) > 0; i--)
        slots->items[i] = slots->items[i - 1];
    slots->count++;
    slots->items[i] = (struct replication_slot){ 0 };
    slice_copy_text(slots->items[i].name, name);
    return &slots->items[i];
}

bool replication_slot_load(void *owner, struct slice key, struct slice row)
{
    struct machine *m = owner;
    struct replication_slots *slots = &m->repl_slots;
    if (key.size == sizeof history_key && key.data[0] == history_key[0]) {
        if (row.size != HISTORY_ID_BYTES)
            return false;
        slots->history = history_id_decode(row.data);
        return true;
    }
    if (slots->count == REPL_SLOTS_MAX || key.size > REPL_SLOT_NAME_BYTES_MAX ||
        row.size < AT_TIMELINE || row.size > ROW_BYTES_MAX)
        return false;
    struct replication_slot *slot = slot_insert(slots, key);
    slot->index = get_le64(row.data + AT_INDEX);
    slot->wall_ms = get_le64(row.data + AT_WALL);
    slot->base_index = get_le64(row.data + AT_BASE_INDEX);
    slot->base_ms = get_le64(row.data + AT_BASE_TIME);
    slot->has_ended = row.data[AT_FLAGS] & FLAG_ENDED;
    slot->is_failover = row.data[AT_FLAGS] & FLAG_FAILOVER;
    slice_copy_text(slot->timeline, slice_of(row.data + AT_TIMELINE, row.size - AT_TIMELINE));
    return true;
}

static enum machine_err slot_write(struct machine_write *w, const struct replication_slot *slot)
{
    uint8_t row[ROW_BYTES_MAX];
    size_t timeline_bytes = strlen(slot->timeline);
    put_le64(row + AT_INDEX, slot->index);
    put_le64(row + AT_WALL, slot->wall_ms);
    put_le64(row + AT_BASE_INDEX, slot->base_index);
    put_le64(row + AT_BASE_TIME, slot->base_ms);
    row[AT_FLAGS] =
        (uint8_t)((slot->has_ended ? FLAG_ENDED : 0) | (slot->is_failover ? FLAG_FAILOVER : 0));
    memcpy(row + AT_TIMELINE, slot->timeline, timeline_bytes);
    return machine_row_put(w, MACHINE_TABLE_REPL_SLOTS, slice_of_text(slot->name),
                           slice_of(row, AT_TIMELINE + timeline_bytes));
}

/* Rejects stale updates: two successive leaders may each advance the slot from what they last
 * saw. */
static bool may_advance(const struct replication_slot *slot, const Holdfastpb__ReplicationSlot *r)
{
    if (strcmp(slot ? slot->timeline : "", r->from_timeline) != 0)
        return false;
    return !slot || strcmp(r->timeline, r->from_timeline) != 0 || r->index > slot->index ||
           (r->index == slot->index && r->base_index > slot->base_index);
}

enum machine_err machine_apply_repl_slot(struct machine_write *w,
                                         const Holdfastpb__Command *command,
                                         struct command_reply *reply)
{
    const Holdfastpb__ReplicationSlot *r = command->replication_slot;
    struct replication_slots *slots = &w->m->repl_slots;
    struct slice name = slice_of_text(r->name);
    struct slice timeline = slice_of_text(r->timeline);
    (void)reply;
    if (name.size == 0 || name.size > REPL_SLOT_NAME_BYTES_MAX ||
        timeline.size > REPL_SLOT_TIMELINE_BYTES_MAX)
        return MACHINE_OK;
    uint32_t i = slot_position(slots, r->name);
    struct replication_slot *slot = i < slots->count ? &slots->items[i] : NULL;
    if (!may_advance(slot, r) || (!slot && slots->count == REPL_SLOTS_MAX))
        return MACHINE_OK;
    if (!slot)
        slot = slot_insert(slots, name);
    slice_copy_text(slot->timeline, timeline);
    slot->index = r->index;
    slot->wall_ms = r->wall_ms;
    slot->base_index = r->base_index;
    slot->base_ms = r->base_ms;
    slot->has_ended = slot->is_failover = false;
    return slot_write(w, slot);
}

enum machine_err replication_slots_end(struct machine_write *w, uint64_t restored_index)
{
    struct replication_slots *slots = &w->m->repl_slots;
    enum machine_err err = MACHINE_OK;
    for (uint32_t i = 0; i < slots->count && err == MACHINE_OK; i++) {
        slots->items[i].has_ended = true;
        slots->items[i].is_failover = restored_index == 0;
        if (restored_index > 0)
            slots->items[i].index = restored_index;
        err = slot_write(w, &slots->items[i]);
    }
    return err;
}

static bool have_all_ended(const struct replication_slots *slots)
{
    for (uint32_t i = 0; i < slots->count; i++)
        if (!slots->items[i].has_ended)
            return false;
    return true;
}

static uint64_t time_after(uint64_t before_ms, uint64_t wall_ms)
{
    return wall_ms > before_ms ? wall_ms : before_ms + 1;
}

/* Restores, promotions and forced restarts all start an epoch, and the first two also end the
 * slots' timelines. A promotion does so only with its second entry, and looks like a forced restart
 * until then. */
enum machine_err machine_history_update(struct machine_write *w, uint64_t wall_ms)
{
    struct replication_slots *slots = &w->m->repl_slots;
    struct history_id *id = &slots->history;
    uint64_t epoch = epoch_of(w->entry.pos.term);
    uint64_t newest_ms = history_began_ms(id);
    uint8_t row[HISTORY_ID_BYTES];
    if (id->began_ms == 0 || (epoch != epoch_of(id->first_term) && have_all_ended(slots)))
        *id = (struct history_id){ .began_ms = time_after(newest_ms, wall_ms),
                                   .source_ms = id->began_ms,
                                   .first_term = w->entry.pos.term,
                                   .is_promoted = slots->count > 0 && slots->items[0].is_failover };
    else if (epoch != epoch_of(w->m->state.applied.term))
        id->forced_ms = time_after(newest_ms, wall_ms);
    else
        return MACHINE_OK;
    history_id_encode(id, row);
    return machine_row_put(w, MACHINE_TABLE_REPL_SLOTS, slice_of(history_key, sizeof history_key),
                           slice_of(row, sizeof row));
}

struct slice replication_slot_command(const struct replication_slot *to, const char *from_timeline,
                                      uint8_t bytes[REPL_SLOT_COMMAND_BYTES_MAX])
{
    Holdfastpb__ReplicationSlot move = HOLDFASTPB__REPLICATION_SLOT__INIT;
    move.name = (char *)(uintptr_t)to->name; /* packing does not modify the strings */
    move.from_timeline = (char *)(uintptr_t)from_timeline;
    move.timeline = (char *)(uintptr_t)to->timeline;
    move.index = to->index;
    move.wall_ms = to->wall_ms;
    move.base_index = to->base_index;
    move.base_ms = to->base_ms;
    Holdfastpb__Command command = PB_COMMAND(REPLICATION_SLOT, replication_slot, &move);
    ASSERT(holdfastpb__command__get_packed_size(&command) <= REPL_SLOT_COMMAND_BYTES_MAX);
    return slice_of(bytes, holdfastpb__command__pack(&command, bytes));
}

bool machine_advances_slot(struct slice payload)
{
    return machine_payload_is(payload, HOLDFASTPB__COMMAND__COMMAND_REPLICATION_SLOT);
}
