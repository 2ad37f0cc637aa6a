/* Records which disk an added member has (I7a). The leader writes the first disk that says Hello
 * for the member to the log. Any member that has applied this tells the added one, which has no
 * voice before (formation.h). */
#include "server/cluster/join.h"

#include <stdlib.h>

#include "base/assert.h"
#include "command.pb-c.h"
#include "proto/pb_arena.h"
#include "server/node/replica/state.h"

enum { RECORD_BYTES_MAX = 4 << 10 };

/* A disk that has said Hello, but is not recorded yet. */
struct met {
    uint64_t member;
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
};

struct node_join {
    struct met met[NODE_LINKS_MAX];
    uint32_t met_count;
    bool is_recording;
    struct request request;
    struct arena arena;
};

static const struct membership_member *member_without_disk(const struct node *node, uint64_t id)
{
    const struct membership_member *member = membership_by_id(&node->membership, id);
    return member && !member->has_incarnation ? member : NULL;
}

/* Kept until the member's addition is applied, since its link may come up first. When there is no
 * room, the oldest one is dropped. */
static void join_on_hello(struct node *node, const struct peer_hello *hello)
{
    struct node_join *j = node->join;
    const struct membership_member *member = membership_by_id(&node->membership, hello->member_id);
    if (member && member->has_incarnation)
        return;
    uint32_t i = 0;
    while (i < j->met_count && j->met[i].member != hello->member_id)
        i++;
    if (i == NODE_LINKS_MAX) {
        i--;
        memmove(&j->met[0], &j->met[1], i * sizeof j->met[0]);
    } else if (i == j->met_count) {
        j->met_count++;
    }
    j->met[i].member = hello->member_id;
    memcpy(j->met[i].incarnation, hello->incarnation, sizeof j->met[i].incarnation);
}

void node_join_fill(const struct node *node, struct membership_member *member)
{
    const struct node_join *j = node->join;
    for (uint32_t i = 0; i < j->met_count && !member->has_incarnation; i++) {
        if (j->met[i].member != member->id)
            continue;
        member->has_incarnation = true;
        memcpy(member->incarnation, j->met[i].incarnation, sizeof member->incarnation);
    }
}

static void on_recorded(struct request *request)
{
    struct node_join *j = LIST_ENTRY(request, struct node_join, request);
    j->is_recording = false;
    arena_done(&j->arena); /* if it was not applied, a later turn tries again while we lead */
}

static void record_begin(struct node *node, struct met *met)
{
    struct node_join *j = node->join;
    Holdfastpb__MemberAttributes attributes = HOLDFASTPB__MEMBER_ATTRIBUTES__INIT;
    attributes.member_id = met->member;
    attributes.incarnation =
        (ProtobufCBinaryData){ MEMBERSHIP_INCARNATION_BYTES, met->incarnation };
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES;
    command.member_attributes = &attributes;
    arena_init(&j->arena, RECORD_BYTES_MAX);
    j->request = (struct request){ .done = on_recorded };
    j->request.reply.arena = &j->arena;
    j->is_recording = true;
    if (pb_arena_pack(&j->arena, &command.base, &j->request.command))
        node_submit(node, &j->request);
    else
        on_recorded(&j->request);
}

/* ---- the part ---- */

static void join_on_turn(struct node *node)
{
    struct node_join *j = node->join;
    if (node->is_leaving || node->status.role != RAFT_LEADER || !node->may_vote || j->is_recording)
        return;
    for (uint32_t i = 0; i < j->met_count; i++) {
        if (!member_without_disk(node, j->met[i].member))
            continue;
        record_begin(node, &j->met[i]);
        return;
    }
}

static bool join_open(struct node *node)
{
    node->join = calloc(1, sizeof *node->join);
    return node->join;
}

static void join_done(struct node *node)
{
    if (node->join)
        arena_done(&node->join->arena);
    free(node->join);
}

const struct node_module node_join_module = {
    .open = join_open,
    .on_turn = join_on_turn,
    .on_hello = join_on_hello,
    .done = join_done,
};
