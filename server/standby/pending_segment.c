#include "server/standby/pending_segment.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/block.h"
#include "command.pb-c.h"
#include "proto/entry.h"
#include "server/node/follow.h"

bool pending_segment_fill(struct pending_segment *p, struct slice content, uint64_t last_index)
{
    size_t count_max = (size_t)(p->segment.last.index - p->segment.first_index) + 1;
    p->block = block_new(content.size);
    p->entries = calloc(count_max, sizeof *p->entries);
    if (!p->block || !p->entries) {
        pending_segment_drop(p);
        return false;
    }
    memcpy(p->block->data, content.data, content.size);
    struct slice rest = slice_of(p->block->data, content.size);
    for (p->entry_count = 0; rest.size > 0; p->entry_count++) {
        struct entry_header header;
        struct slice payload;
        size_t entry_bytes;
        enum entry_err err = entry_decode(rest, &header, &payload, &entry_bytes);
        ASSERT(err == ENTRY_OK && p->entry_count < count_max);
        if (header.pos.index > last_index)
            break;
        p->entries[p->entry_count] = (struct raft_entry){ .pos = header.pos,
                                                          .type = header.type,
                                                          .bytes = slice_of(rest.data, entry_bytes),
                                                          .block = p->block };
        rest = slice_of(rest.data + entry_bytes, rest.size - entry_bytes);
    }
    return true;
}

void pending_segment_drop(struct pending_segment *p)
{
    block_unref(p->block);
    free(p->entries);
    *p = (struct pending_segment){ .segment = p->segment };
}

/* A timeline without a number only saves the writes of a cluster that stays fenced. */
static bool may_change_fence(struct slice payload)
{
    if (machine_command_case(payload) != HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE)
        return machine_command_case(payload) == HOLDFASTPB__COMMAND__COMMAND_ALARM;
    Holdfastpb__Command *command = holdfastpb__command__unpack(NULL, payload.size, payload.data);
    bool is_recorded = command &&
                       command->command_case == HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE &&
                       command->adopt_timeline->number != 0;
    holdfastpb__command__free_unpacked(command, NULL);
    return is_recorded;
}

bool pending_segment_may_change_fence(const struct pending_segment *p)
{
    for (uint32_t i = 0; i < p->entry_count; i++)
        if (p->entries[i].type == RAFT_ENTRY_COMMAND &&
            may_change_fence(entry_payload(p->entries[i].bytes)))
            return true;
    return false;
}

enum pending_segment_outcome pending_segment_feed(struct pending_segment *p, struct node *node)
{
    if (!node_follow(node, p->entries, p->entry_count)) {
        pending_segment_drop(p);
        return PENDING_SEGMENT_CONFLICT;
    }
    const struct machine_state *state = node_machine_state(node);
    if (state->applied.index < p->entries[p->entry_count - 1].pos.index)
        return PENDING_SEGMENT_AGAIN;
    pending_segment_drop(p);
    bool differs = p->segment.state_hash != 0 && state->applied.index == p->segment.last.index &&
                   machine_state_hash(state) != p->segment.state_hash;
    return differs ? PENDING_SEGMENT_BAD_HASH : PENDING_SEGMENT_APPLIED;
}
