/* The entries that a leader proposes on its own behalf, without a request. */
#include "base/assert.h"
#include "proto/pb_value.h"
#include "server/node/replica/batch.h"
#include "server/node/replica/commit_notice.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/state.h"

enum { CONFIG_BYTES_MAX = 1 << 20 };

bool node_propose_single(struct node *node, struct batch *b, enum raft_entry_type type,
                         struct slice payload)
{
    struct entry_header header = { .type = type };
    if (type == RAFT_ENTRY_NOOP && machine_succession(node->machine)->lineage.history == 0)
        header.request_id = node->io->ops->random(node->io) | 1; /* may become the history ID */
    batch_add(b, header, payload);
    bool is_proposed = batch_propose(node, b);
    if (is_proposed)
        node_commit_notice_await(node, raft_last_pos(node->raft).index);
    return is_proposed;
}

static bool propose_small(struct node *node, const Holdfastpb__Command *command)
{
    uint8_t payload[32];
    ASSERT(holdfastpb__command__get_packed_size(command) <= sizeof payload);
    size_t size = holdfastpb__command__pack(command, payload);
    return node_propose_single(node, node_propose_batch(node), RAFT_ENTRY_COMMAND,
                               slice_of(payload, size));
}

bool node_propose_level(struct node *node, uint32_t level)
{
    Holdfastpb__FeatureLevel feature_level = HOLDFASTPB__FEATURE_LEVEL__INIT;
    feature_level.level = level;
    Holdfastpb__Command command = PB_COMMAND(FEATURE_LEVEL, feature_level, &feature_level);
    return propose_small(node, &command);
}

bool node_propose_bump(struct node *node, uint64_t by, bool is_promotion)
{
    Holdfastpb__BumpRevision raise = HOLDFASTPB__BUMP_REVISION__INIT;
    raise.by = by;
    raise.is_promotion = is_promotion;
    raise.auth_random = node->io->ops->random(node->io);
    Holdfastpb__Command command = PB_COMMAND(BUMP_REVISION, bump_revision, &raise);
    return propose_small(node, &command);
}

bool node_propose_config(struct node *node, const struct membership *next)
{
    struct batch *b = node_propose_batch(node);
    struct arena encoded;
    struct slice payload;
    arena_init(&encoded, CONFIG_BYTES_MAX);
    bool is_proposed = false;
    if (membership_encode(next, &encoded, &payload)) {
        b->config.config = membership_to_raft_config(next);
        is_proposed = node_propose_single(node, b, RAFT_ENTRY_CONFIG, payload);
    }
    arena_done(&encoded);
    return is_proposed;
}
