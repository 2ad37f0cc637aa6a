#include "server/standby/group_check.h"

#include "server/cluster/admit.h"
#include "server/cluster/forming.h"
#include "server/standby/promotion.h"
#include "server/standby/readiness.h"
#include "state/members/epoch.h"

enum {
    POLL_MS = 500,
    UNREACHABLE_MS = 3000, /* a standby that is down will not catch up, so the check ends early */
};

static bool is_self(const struct group_check *c, uint32_t i)
{
    return &c->config->group->members[i] == membership_by_name(c->config->group, c->config->name);
}

/* ---- requests ---- */

static void send_run(struct io_job *job)
{
    struct group_check *c = LIST_ENTRY(job, struct group_check, job);
    const struct membership *group = c->config->group;
    for (uint32_t i = 0; i < group->member_count; i++) {
        struct peer_join_query query = c->query;
        struct peer_join_response response;
        bool is_reached =
            c->is_recipient[i] &&
            promotion_request(c->config, group->members[i].peer.urls[0], &query, &response);
        if (query.kind == PEER_JOIN_POLL)
            c->is_reached[i] = is_reached;
    }
}

static void send_done(struct io_job *job)
{
    struct group_check *c = LIST_ENTRY(job, struct group_check, job);
    c->is_sending = false;
    if (c->query.kind == PEER_JOIN_POLL)
        c->poll_ms = io_now_ms(c->config->io) + POLL_MS;
}

static void send_begin(struct group_check *c, enum peer_join_kind kind)
{
    const struct node *node = c->config->node;
    c->query = (struct peer_join_query){ .kind = kind,
                                         .point.pos = node_machine_state(node)->applied,
                                         .capacity = readiness_capacity(node),
                                         .history = node_history(node) };
    c->is_sending = true;
    io_job_start(c->config->io, &c->job, IO_POOL_REMOTE, send_run, send_done);
}

static void polls_answer(struct group_check *c)
{
    bool is_polled = false;
    for (uint32_t i = 0; i < c->config->group->member_count; i++) {
        uint64_t polls = node_group_contact(c->config->node, i)->polls;
        c->is_recipient[i] = polls != c->polls_answered[i];
        c->polls_answered[i] = polls;
        is_polled |= c->is_recipient[i];
    }
    if (is_polled)
        send_begin(c, PEER_JOIN_REPORT);
}

static void poll_begin(struct group_check *c)
{
    for (uint32_t i = 0; i < c->config->group->member_count; i++)
        c->is_recipient[i] = !is_self(c, i);
    send_begin(c, PEER_JOIN_POLL);
}

/* ---- the result ---- */

static bool has_reported(const struct group_check *c, uint32_t i)
{
    return node_group_contact(c->config->node, i)->reports != c->reports_before[i];
}

/* Returns why the standby at position i does not count toward the majority, or NULL. */
static const char *obstacle_of(const struct group_check *c, uint32_t i)
{
    const struct node_group_contact *contact = node_group_contact(c->config->node, i);
    if (is_self(c, i))
        return NULL;
    if (!has_reported(c, i))
        return c->is_reached[i] ? "cannot reach this standby, or is not a standby with the same "
                                  "--initial-cluster"
                                : "is unreachable";
    if (epoch_of(contact->applied.term) != epoch_of(c->wanted.term))
        return "follows another timeline";
    if (contact->capacity == READINESS_DISK)
        return "has a nearly full disk";
    return contact->applied.index < c->wanted.index ? "has not caught up" : NULL;
}

static void result_explain(struct group_check *c, uint32_t ready)
{
    const struct membership *group = c->config->group;
    error_set(&c->result, "it needs a majority of its group, but only %u of %u are ready", ready,
              group->member_count);
    for (uint32_t i = 0; i < group->member_count; i++)
        if (obstacle_of(c, i))
            error_set(&c->result, "%s; %.100s %s", c->result.message, group->members[i].name,
                      obstacle_of(c, i));
}

/* A member that is over its quota raises NOSPACE for the whole cluster, so a majority is not
 * enough. */
static bool quotas_check(struct group_check *c)
{
    const struct membership *group = c->config->group;
    for (uint32_t i = 0; i < group->member_count; i++)
        if (has_reported(c, i) &&
            node_group_contact(c->config->node, i)->capacity == READINESS_QUOTA)
            return error_set(&c->result,
                             "the data fills the quota of %.100s: raise its --quota-backend-bytes",
                             group->members[i].name);
    return true;
}

static void result_update(struct group_check *c, uint64_t now_ms)
{
    uint32_t count = c->config->group->member_count;
    uint32_t ready = 0;
    uint32_t reached = 0;
    bool awaits_report = false;
    for (uint32_t i = 0; i < count; i++) {
        ready += obstacle_of(c, i) == NULL;
        reached += is_self(c, i) || c->is_reached[i];
        awaits_report |= c->is_reached[i] && !has_reported(c, i);
    }
    c->exceeds_quota = !quotas_check(c);
    if (c->exceeds_quota) {
        c->is_checking = false;
        return;
    }
    if (awaits_report && now_ms < c->began_ms + POLL_MS)
        return;
    bool is_over = now_ms >= c->began_ms + (reached > count / 2 ? GROUP_CHECK_MS : UNREACHABLE_MS);
    bool passes = ready > count / 2;
    c->is_checking = !passes && !(is_over && c->poll_ms > c->began_ms);
    if (!passes && !c->is_checking)
        result_explain(c, ready);
}

/* Entries that only advance a replication slot are archived late, and a standby does without. */
void group_check_begin(struct group_check *c)
{
    const struct node *node = c->config->node;
    c->is_checking = true;
    c->began_ms = c->poll_ms = io_now_ms(c->config->io);
    c->wanted = (struct raft_pos){ .term = node_machine_state(node)->applied.term,
                                   .index = node_log_progress(node).index };
    c->exceeds_quota = false;
    error_clear(&c->result);
    for (uint32_t i = 0; i < c->config->group->member_count; i++)
        c->reports_before[i] = node_group_contact(node, i)->reports;
}

void group_check_turn_end(struct group_check *c, bool may_join)
{
    uint64_t now_ms = io_now_ms(c->config->io);
    if (c->is_sending)
        return;
    if (c->is_checking)
        result_update(c, now_ms);
    if (may_join)
        polls_answer(c);
    if (!c->is_checking || c->is_sending)
        return;
    if (now_ms >= c->poll_ms)
        poll_begin(c);
    else
        io_wake_at(c->config->io, c->poll_ms);
}
