/* The memberships that the log contains, and the links that they need.
 *
 * A configuration is in force as soon as its entry is appended (Raft §6); the state machine has it
 * once it is applied (node->membership). Links follow the configuration in force; what is served
 * and stored follows the applied one. While the newest configuration is not committed, the one
 * before it still counts, too: its members keep their links, since it may come back. */
#include "server/node/replica/config.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/log_limit.h"
#include "proto/entry.h"
#include "server/members/membership_change.h"
#include "server/node/replica/state.h"

struct node_config {
    struct membership in_force;
    struct membership before; /* the one before in_force, until that is committed; else empty */
    struct {
        uint64_t id;
        bool is_stranger;          /* its URLs come from its own Hello, not from the log */
        struct log_limit refusals; /* times that this member refused us */
    } links[NODE_LINKS_MAX];       /* the members that peers knows, oldest first */
    uint32_t link_count;
};

/* ---- what is in force ---- */

/* The payload of the configuration at the index, if it is in memory. Empty: it is applied. */
static struct slice payload_at(const struct node *node, uint64_t index)
{
    const struct raft_entry *entry = index > 0 ? raft_entry_at(node->raft, index) : NULL;
    struct entry_header header;
    struct slice payload;
    size_t size;
    if (!entry || entry->type != RAFT_ENTRY_CONFIG ||
        entry_decode(entry->bytes, &header, &payload, &size) != ENTRY_OK)
        return (struct slice){ 0 };
    return payload;
}

/* A configuration that has left memory is applied, and so is one that is older than the log. */
static void config_load(struct node *node, uint64_t index, struct membership *ret_membership)
{
    struct membership made;
    membership_init(&made);
    struct slice payload = payload_at(node, index);
    enum membership_err err = membership_copy(&made, &node->membership);
    if (err == MEMBERSHIP_OK && payload.size > 0)
        err = membership_apply(&made, payload, index);
    if (err != MEMBERSHIP_OK) {
        /* A configuration that no state machine accepts stops every node, but only once it is
         * applied. */
        LOG_ERRORF("a configuration in the log cannot be read", log_number("index", index),
                   log_text("why", membership_strerror(err)));
        membership_done(&made);
        return;
    }
    membership_done(ret_membership);
    *ret_membership = made;
}

/* ---- links ---- */

bool node_config_is_member(const struct node *node, uint64_t id)
{
    return membership_by_id(&node->config->in_force, id) ||
           membership_by_id(&node->config->before, id);
}

static uint32_t link_find(const struct node *node, uint64_t id)
{
    uint32_t i = 0;
    while (i < node->config->link_count && node->config->links[i].id != id)
        i++;
    return i;
}

static void link_drop(struct node *node, uint32_t i)
{
    struct node_config *c = node->config;
    uint64_t id = c->links[i].id;
    c->link_count--;
    memmove(&c->links[i], &c->links[i + 1], (c->link_count - i) * sizeof c->links[0]);
    peer_net_remove(node->peers, id);
}

/* While --force-new-cluster is carried out there are no links, except between founders: members
 * that still run could depose this one. A standby is no member, and has none either. */
static bool link_add(struct node *node, uint64_t id, const char *const *urls, size_t url_count)
{
    struct node_config *c = node->config;
    uint32_t i = link_find(node, id);
    bool is_alone = node->is_forced && !node_promoted_group(node);
    if (is_alone || node_is_read_only(node) || i == NODE_LINKS_MAX)
        return false;
    enum peer_err err = peer_net_add(node->peers, id, urls, url_count);
    if (err != PEER_OK) {
        LOG_WARNF("a member cannot be dialled", log_id("member", id),
                  log_text("why", peer_strerror(err)));
        return false;
    }
    if (i == c->link_count) {
        c->link_count++;
        c->links[i].id = id;
        c->links[i].refusals = (struct log_limit){ 0 };
    }
    c->links[i].is_stranger = !node_config_is_member(node, id);
    return true;
}

static void links_add_all(struct node *node, const struct membership *m)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        const struct membership_member *member = &m->members[i];
        bool is_there =
            m != &node->config->in_force && membership_by_id(&node->config->in_force, member->id);
        if (member->id != node->identity.member_id && !is_there)
            IGNORE(!link_add(node, member->id, member->peer.urls, member->peer.count),
                   "said in the log; the others go on");
    }
}

/* Only the leader's link is of use among those to strangers. */
static void strangers_drop(struct node *node)
{
    struct node_config *c = node->config;
    uint64_t leader = raft_status(node->raft).leader;
    for (uint32_t i = c->link_count; i-- > 0;) {
        if (c->links[i].is_stranger && c->links[i].id != leader)
            link_drop(node, i);
    }
}

/* A stranger that the log now names has to connect again, and prove the host that the log gives. */
static void links_refresh(struct node *node)
{
    struct node_config *c = node->config;
    strangers_drop(node);
    for (uint32_t i = c->link_count; i-- > 0;) {
        if (!node_config_is_member(node, c->links[i].id))
            link_drop(node, i);
    }
    links_add_all(node, &c->in_force);
    links_add_all(node, &c->before);
    const struct membership_member *own = membership_by_id(&c->in_force, node->identity.member_id);
    if (own && own->peer.count > 0)
        peer_net_set_own_urls(node->peers, own->peer.urls, own->peer.count);
}

/* The founders of a cluster are its members before the log says so. */
static void initial_members_load(struct node *node)
{
    struct node_config *c = node->config;
    membership_done(&c->before);
    if (membership_copy(&c->in_force, node_promoted_group(node)) != MEMBERSHIP_OK)
        LOG_ERRORF("out of memory: the founders of the cluster cannot be dialled");
}

void node_config_refresh(struct node *node)
{
    if (node->is_forced && node_promoted_group(node)) {
        initial_members_load(node);
        links_refresh(node);
        return;
    }
    struct raft_config_at in_force = raft_config_in_force(node->raft);
    struct raft_config_at committed = raft_config_committed(node->raft);
    config_load(node, in_force.index, &node->config->in_force);
    membership_done(&node->config->before);
    if (committed.index != in_force.index)
        config_load(node, committed.index, &node->config->before);
    links_refresh(node);
}

const struct membership *node_config_in_force(const struct node *node)
{
    return &node->config->in_force;
}

bool node_config_is_linked(const struct node *node, uint64_t id)
{
    return link_find(node, id) < node->config->link_count;
}

void node_config_announce(struct node *node, struct slice formation)
{
    for (uint32_t i = 0; i < node->config->link_count; i++)
        peer_net_send_formation(node->peers, node->config->links[i].id, formation);
}

bool node_config_refusal_is_news(struct node *node, uint64_t id, struct slice text)
{
    uint32_t i = link_find(node, id);
    return i == node->config->link_count ||
           log_limit_passes(&node->config->links[i].refusals, text, io_now_ms(node->io));
}

/* ---- members that we do not know yet ---- */

/* Our log may lag, and the entry that names this member may come from a leader that we do not know
 * either. That is the only reason to listen to a stranger, so none is admitted while another member
 * leads. The next configuration drops the link if it does not name the member. When there is no
 * room, the oldest such link is dropped. */
bool node_config_admit_stranger(struct node *node, const struct peer_hello *hello)
{
    struct node_config *c = node->config;
    bool has_other_leader = node->status.leader != 0 && node->status.leader != hello->member_id;
    if (has_other_leader || node_config_is_member(node, hello->member_id) ||
        hello->peer_url_count == 0)
        return false;
    for (uint32_t i = 0; i < c->link_count && c->link_count == NODE_LINKS_MAX; i++) {
        if (c->links[i].is_stranger)
            link_drop(node, i);
    }
    return link_add(node, hello->member_id, hello->peer_urls, hello->peer_url_count);
}

/* ---- the part ---- */

static void config_on_config(struct node *node, struct raft_pos pos)
{
    node_config_refresh(node);
    node->counters.configs_applied++;
    LOG_INFOF("the membership has changed", log_number("index", pos.index),
              log_number("members", node->membership.member_count),
              log_number("joint", membership_is_joint(&node->membership)));
}

static void config_on_status(struct node *node, const struct raft_status *before)
{
    if (node->status.leader != 0 && node->status.leader != before->leader)
        strangers_drop(node);
}

static bool config_open(struct node *node)
{
    node->config = calloc(1, sizeof *node->config);
    if (!node->config)
        return false;
    membership_init(&node->config->in_force);
    membership_init(&node->config->before);
    return true;
}

static void config_done(struct node *node)
{
    if (!node->config)
        return;
    membership_done(&node->config->in_force);
    membership_done(&node->config->before);
    free(node->config);
}

const struct node_module node_config_module = {
    .open = config_open,
    .on_status = config_on_status,
    .on_config = config_on_config,
    .done = config_done,
};
