/* The leader replaces a voter that it has not heard of for --replace-after by a spare: one at a
 * time, and none that an operator is working on. The spare begins as a learner. The lost member is
 * removed in the step that gives the spare its vote (promote.c), so there is a majority all the
 * time. */
#include "server/cluster/spare.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "server/cluster/change.h"
#include "server/members/survival.h"
#include "server/node/replica/state.h"

enum {
    LOOK_MS = 1000,
    SPARE_SILENT_MS = 10000, /* a spare that is silent for this long is forgotten */
};

struct node_spare {
    struct node *node;
    struct timer timer;        /* runs while we lead */
    struct membership offered; /* the spares, as if they were members */
    struct {
        uint64_t id;
        uint64_t heard_ms;
    } heard[RAFT_MEMBERS_MAX]; /* when each of `offered` was heard, in any order */
    struct {
        uint64_t id; /* 0: free */
        uint64_t since_ms;
    } lost[RAFT_MEMBERS_MAX];
    bool is_asking;
    struct membership chosen; /* its texts must live until the change is made */
    struct member_change change;
    struct member_change_request request;
};

/* ---- who waits ---- */

static void forget_silent(struct node_spare *s, uint64_t now_ms)
{
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        if (s->heard[i].id == 0 || now_ms - s->heard[i].heard_ms < SPARE_SILENT_MS)
            continue;
        IGNORE(!membership_remove(&s->offered, s->heard[i].id), "it was there");
        s->heard[i].id = 0;
    }
}

void node_spare_offer(struct node *node, const struct membership_member *spare)
{
    struct node_spare *s = node->spare;
    uint32_t at = RAFT_MEMBERS_MAX;
    uint64_t now_ms = io_now_ms(node->io);
    forget_silent(s, now_ms);
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        if (s->heard[i].id == spare->id || (s->heard[i].id == 0 && at == RAFT_MEMBERS_MAX))
            at = i;
    if (at == RAFT_MEMBERS_MAX || membership_put(&s->offered, spare) != MEMBERSHIP_OK)
        return; /* there are enough spares */
    if (s->heard[at].id != spare->id)
        LOG_INFOF("a spare member waits", log_text("name", spare->name),
                  log_text("zone", spare->zone));
    s->heard[at].id = spare->id;
    s->heard[at].heard_ms = now_ms;
}

/* ---- who is lost ---- */

static bool is_heard(const struct node *node, uint64_t id)
{
    struct raft_member_progress progress;
    return id == node->identity.member_id ||
           (raft_member_progress(node->raft, id, &progress) && progress.active);
}

/* When the member was lost; UINT64_MAX: it is not lost. */
static uint64_t lost_since(struct node_spare *s, uint64_t id, bool is_lost, uint64_t now_ms)
{
    uint32_t at = RAFT_MEMBERS_MAX;
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        if (s->lost[i].id == id || (s->lost[i].id == 0 && at == RAFT_MEMBERS_MAX))
            at = i;
    if (at == RAFT_MEMBERS_MAX)
        return UINT64_MAX;
    if (!is_lost) {
        if (s->lost[at].id == id)
            s->lost[at].id = 0;
        return UINT64_MAX;
    }
    if (s->lost[at].id != id)
        s->lost[at].since_ms = now_ms;
    s->lost[at].id = id;
    return s->lost[at].since_ms;
}

/* Makes room for others: a member that was replaced is never heard again. */
static void forget_gone(struct node *node)
{
    struct node_spare *s = node->spare;
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        if (!membership_by_id(&node->membership, s->lost[i].id))
            s->lost[i].id = 0;
}

/* NULL: no member is to be replaced, or one is being replaced or added already. Either way all
 * members are looked at. Otherwise one that came back meanwhile would still count as lost since
 * then, and would be replaced when it is silent for a moment. */
static const struct membership_member *to_replace(struct node *node, uint64_t now_ms)
{
    const struct membership_member *found = NULL;
    bool is_under_way = false;
    forget_gone(node);
    for (uint32_t i = 0; i < node->membership.member_count; i++) {
        const struct membership_member *member = &node->membership.members[i];
        bool is_lost = (member->roles & RAFT_VOTER) && !is_heard(node, member->id);
        uint64_t since_ms = lost_since(node->spare, member->id, is_lost, now_ms);
        is_under_way |= member->aim != MEMBER_AIM_NONE;
        if (since_ms != UINT64_MAX && now_ms - since_ms >= node->options.replace_after_ms &&
            !member->is_in_maintenance && !found)
            found = member;
    }
    return is_under_way ? NULL : found;
}

/* ---- who takes its place ---- */

static bool keeps_what_is_survived(const struct node *node, const struct membership_member *lost,
                                   const struct membership_member *spare)
{
    struct survival_member before[RAFT_MEMBERS_MAX];
    struct survival_member after[RAFT_MEMBERS_MAX];
    size_t count = node->membership.member_count;
    for (size_t i = 0; i < count; i++) {
        const struct membership_member *member = &node->membership.members[i];
        before[i] = (struct survival_member){ member->zone, member->roles & RAFT_VOTER, true };
        after[i] = before[i];
        if (member == lost)
            after[i].zone = spare->zone;
    }
    return survival_is_kept(before, count, after, count);
}

/* A spare of the same zone, or else one that lets the cluster survive as much as before. */
static const struct membership_member *spare_for(const struct node *node,
                                                 const struct membership_member *lost)
{
    const struct membership *offered = &node->spare->offered;
    const struct membership_member *found = NULL;
    for (uint32_t i = 0; i < offered->member_count; i++) {
        const struct membership_member *spare = &offered->members[i];
        if (strcmp(spare->zone, lost->zone) == 0)
            return spare;
        if (!found && keeps_what_is_survived(node, lost, spare))
            found = spare;
    }
    return found;
}

static void on_added(struct member_change_request *request, enum etcd_error error)
{
    struct node_spare *s = LIST_ENTRY(request, struct node_spare, request);
    s->is_asking = false;
    membership_done(&s->chosen);
    if (error != ETCD_OK)
        LOG_WARNF("a lost member cannot be replaced now", log_id("member", s->change.replaces),
                  log_text("why", etcd_error_text(error)));
}

static void replace(struct node *node, const struct membership_member *lost,
                    const struct membership_member *spare)
{
    struct node_spare *s = node->spare;
    if (membership_put(&s->chosen, spare) != MEMBERSHIP_OK)
        return; /* a later timer tries again */
    LOG_WARNF("a spare takes the place of a lost member", log_id("lost", lost->id),
              log_text("lost-name", lost->name), log_text("spare", spare->name));
    s->is_asking = true;
    s->change = (struct member_change){
        .type = MEMBER_ADD_LEARNER,
        .id = spare->id,
        .peer = s->chosen.members[0].peer,
        .aim = MEMBER_AIM_VOTER,
        .replaces = lost->id,
    };
    s->request = (struct member_change_request){
        .changes = &s->change,
        .change_count = 1,
        .done = on_added,
    };
    node_change_members(node, &s->request);
}

/* ---- the part ---- */

static void look_again(struct node *node)
{
    if (node->status.role != RAFT_LEADER || node->is_leaving || node->options.replace_after_ms == 0)
        return;
    if (!io_timer_set(node->io, &node->spare->timer, io_now_ms(node->io) + LOOK_MS))
        node_fail(node, EXIT_CODE_FAILURE, "a timer cannot be set", "out of memory");
}

static void on_timer(void *owner)
{
    struct node *node = owner;
    uint64_t now_ms = io_now_ms(node->io);
    forget_silent(node->spare, now_ms);
    const struct membership_member *lost =
        node->status.role == RAFT_LEADER && !node->spare->is_asking ? to_replace(node, now_ms)
                                                                    : NULL;
    const struct membership_member *spare = lost ? spare_for(node, lost) : NULL;
    if (spare)
        replace(node, lost, spare);
    look_again(node);
}

/* A new leader counts from its election on: it cannot know for how long other members have been
 * gone. */
static void spare_on_status(struct node *node, const struct raft_status *before)
{
    if (node->status.role == RAFT_LEADER && before->role != RAFT_LEADER)
        memset(node->spare->lost, 0, sizeof node->spare->lost);
    look_again(node);
}

static bool spare_open(struct node *node)
{
    node->spare = calloc(1, sizeof *node->spare);
    if (!node->spare)
        return false;
    node->spare->node = node;
    membership_init(&node->spare->offered);
    membership_init(&node->spare->chosen);
    timer_init(&node->spare->timer, on_timer, node);
    return true;
}

static void spare_stop(struct node *node)
{
    io_timer_cancel(node->io, &node->spare->timer);
}

static void spare_done(struct node *node)
{
    if (!node->spare)
        return;
    spare_stop(node);
    membership_done(&node->spare->offered);
    membership_done(&node->spare->chosen);
    free(node->spare);
}

const struct node_module node_spare_module = {
    .open = spare_open,
    .on_status = spare_on_status,
    .stop = spare_stop,
    .done = spare_done,
};
