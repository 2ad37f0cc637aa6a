#include "server/node/replica/batch.h"

#include "base/assert.h"
#include "server/node/replica/core.h"

struct batch *batch_begin(struct node *node, struct batch *b)
{
    b->count = 0;
    b->count_max = NODE_BATCH_ENTRIES_MAX;
    b->bytes = 0;
    b->cost = (struct backlog_cost){ 0 };
    b->first = raft_next_pos(node->raft);
    b->wall_ms = node->io->ops->wall_ms(node->io);
    return b;
}

/* Completes the header of the batch's next entry, and returns that entry's size. */
static size_t batch_place(const struct batch *b, struct entry_header *header, struct slice payload)
{
    header->pos = (struct raft_pos){ b->first.term, b->first.index + b->count };
    header->wall_ms = b->wall_ms;
    header->payload_bytes = (uint32_t)payload.size;
    return entry_size_bytes(header);
}

/* Users must leave headroom for one request from root. Their limit is a threshold that a write may
 * cross, so that small writes cannot starve a large one. */
bool batch_has_capacity(const struct node *node, const struct batch *b,
                        enum write_priority priority, struct entry_header header,
                        struct slice payload)
{
    size_t bytes = batch_place(b, &header, payload);
    if (b->count == b->count_max || (b->count > 0 && b->bytes + bytes > NODE_BATCH_BYTES_MAX))
        return false;
    uint64_t headroom = 2ull * node->options.request_bytes_max;
    if (headroom > node_uncommitted_bytes_max(node) / 2)
        headroom = node_uncommitted_bytes_max(node) / 2;
    if (priority == WRITE_PRIORITY_USER && bytes < headroom)
        bytes = headroom;
    return raft_has_capacity(node->raft, b->count + 1, b->bytes + bytes);
}

void batch_add(struct batch *b, struct entry_header header, struct slice payload)
{
    ASSERT(b->count < b->count_max);
    size_t bytes = batch_place(b, &header, payload);
    b->bytes += bytes;
    b->headers[b->count] = header;
    b->payloads[b->count] = payload;
    b->count++;
}

/* Encodes all entries into one block. */
static struct block *batch_encode(struct node *node, struct batch *b)
{
    ASSERT(raft_next_pos(node->raft).index == b->first.index);
    ASSERT(raft_next_pos(node->raft).term == b->first.term);
    struct block *block = block_new(b->bytes);
    if (!block)
        return NULL;
    uint8_t *at = block->data;
    for (uint32_t i = 0; i < b->count; i++) {
        const struct entry_header *header = &b->headers[i];
        struct slice payload = b->payloads[i];
        size_t offset = entry_payload_offset(header);
        slice_copy(at + offset, payload);
        entry_finalize(at, header);
        size_t size = offset + payload.size;
        b->entries[i] = (struct raft_entry){ header->pos, header->type, slice_of(at, size), block };
        at += size;
    }
    ASSERT(at == block->data + b->bytes);
    return block;
}

bool batch_propose(struct node *node, struct batch *b)
{
    struct block *block = batch_encode(node, b);
    if (!block)
        return false;
    struct raft_event event = {
        .type = RAFT_EV_PROPOSE,
        .propose = { .entries = b->entries, .entry_count = b->count },
    };
    if (b->headers[0].type == RAFT_ENTRY_CONFIG) {
        b->config.index = b->entries[0].pos.index;
        event.propose.configs = &b->config;
        event.propose.config_count = 1;
    }
    bool accepted = node_step(node, &event);
    block_unref(block);
    return accepted;
}
