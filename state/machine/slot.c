#include "state/machine/slot.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "state/machine/internal.h"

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
enum { FLAG_ENDED = 1 };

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
    if (succession_is_row(key))
        return succession_load(&m->succession, row);
    if (slots->count == REPL_SLOTS_MAX || key.size > REPL_SLOT_NAME_BYTES_MAX ||
        row.size < AT_TIMELINE || row.size > ROW_BYTES_MAX)
        return false;
    struct replication_slot *slot = slot_insert(slots, key);
    slot->index = get_le64(row.data + AT_INDEX);
    slot->wall_ms = get_le64(row.data + AT_WALL);
    slot->base_index = get_le64(row.data + AT_BASE_INDEX);
    slot->base_ms = get_le64(row.data + AT_BASE_TIME);
    slot->has_ended = row.data[AT_FLAGS] & FLAG_ENDED;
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
    row[AT_FLAGS] = slot->has_ended ? FLAG_ENDED : 0;
    memcpy(row + AT_TIMELINE, slot->timeline, timeline_bytes);
    return machine_row_put(w, MACHINE_TABLE_REPL_SLOTS, slice_of_text(slot->name),
                           slice_of(row, AT_TIMELINE + timeline_bytes));
}

/* Rejects stale updates: two successive leaders may each advance the slot from what they last
 * saw. */
static bool may_advance(const struct replication_slot *slot, const Holdfastpb__ReplicationSlot *r)
{
    return !slot->has_ended && strcmp(slot->timeline, r->timeline) == 0 &&
           (r->index > slot->index ||
            (r->index == slot->index && r->base_index > slot->base_index));
}

enum machine_err machine_apply_repl_slot(struct machine_write *w,
                                         const Holdfastpb__Command *command,
                                         struct command_reply *reply)
{
    const Holdfastpb__ReplicationSlot *r = command->replication_slot;
    struct replication_slots *slots = &w->m->repl_slots;
    uint32_t i = slot_position(slots, r->name);
    (void)reply;
    if (i == slots->count || !may_advance(&slots->items[i], r))
        return MACHINE_OK;
    struct replication_slot *slot = &slots->items[i];
    slot->index = r->index;
    slot->wall_ms = r->wall_ms;
    slot->base_index = r->base_index;
    slot->base_ms = r->base_ms;
    return slot_write(w, slot);
}

enum machine_err replication_slot_adopt(struct machine_write *w, const Holdfastpb__AdoptTimeline *r,
                                        bool *ret_is_adopted)
{
    struct replication_slots *slots = &w->m->repl_slots;
    struct slice name = slice_of_text(r->slot);
    struct slice timeline = slice_of_text(r->timeline);
    uint32_t i = slot_position(slots, r->slot);
    struct replication_slot *slot = i < slots->count ? &slots->items[i] : NULL;
    *ret_is_adopted = name.size > 0 && name.size <= REPL_SLOT_NAME_BYTES_MAX && timeline.size > 0 &&
                      timeline.size <= REPL_SLOT_TIMELINE_BYTES_MAX &&
                      strcmp(slot ? slot->timeline : "", r->from_timeline) == 0 &&
                      (slot || slots->count < REPL_SLOTS_MAX);
    if (!*ret_is_adopted || strcmp(r->timeline, r->from_timeline) == 0)
        return MACHINE_OK;
    if (!slot)
        slot = slot_insert(slots, name);
    slice_copy_text(slot->timeline, timeline);
    slot->has_ended = false;
    slot->index = r->begin_index;
    slot->wall_ms = r->began_ms;
    slot->base_index = slot->base_ms = 0;
    return slot_write(w, slot);
}

enum machine_err replication_slots_end(struct machine_write *w, uint64_t restored_index)
{
    struct replication_slots *slots = &w->m->repl_slots;
    enum machine_err err = MACHINE_OK;
    for (uint32_t i = 0; i < slots->count && err == MACHINE_OK; i++) {
        slots->items[i].has_ended = true;
        if (restored_index > 0)
            slots->items[i].index = restored_index;
        err = slot_write(w, &slots->items[i]);
    }
    return err;
}

struct slice replication_slot_command(const struct replication_slot *to,
                                      uint8_t bytes[REPL_SLOT_COMMAND_BYTES_MAX])
{
    Holdfastpb__ReplicationSlot move = HOLDFASTPB__REPLICATION_SLOT__INIT;
    move.name = (char *)(uintptr_t)to->name; /* packing does not modify the strings */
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
