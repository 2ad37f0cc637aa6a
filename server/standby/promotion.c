/* Promotion: how a group of standbys becomes the primary cluster.
 *
 * A standby replays another cluster's log, and has no vote. Its group is the standbys in its
 * --initial-cluster; the operator promotes one of them, which brings in the rest. The old cluster
 * may be dead or merely cut off, so the decision is made in the one place that both sides share,
 * the backup repository. standby.c drives steps 2 to 4, and this file has the group's requests and
 * checks. (Making a learner a voter is unrelated: see server/cluster/promote.c.)
 *
 *   1. For a failover, holdfastctl looks for signs of life (liveness.h), and unless the old cluster
 *      has a fence or a lease, the operator confirms that it serves no clients (tools/ctl/cluster/
 *      promote.c). Writes that neither the standby nor the archive has are lost. For a switchover,
 *      which loses none, it stops the old cluster's writes with a fence, and waits until the
 *      standby has that entry (switch.c). Its request then reaches standby_promote.
 *   2. The standby applies the rest of the archive (read.c), and uploads any entries that it has
 *      streamed from a member and the archive lacks (backfill.c).
 *   3. It appends the next timeline record with a conditional write, which only one contender can
 *      win (succeed.c). The old leader fences its cluster when it reads that record, and may accept
 *      writes until then. If it runs with --backup-lease, it serves only while it renews a lease in
 *      the repository, and a failover waits for that to expire.
 *   4. It saves its new role and the promotion point (its last log position, with recent state
 *      hashes) in its node record, and restarts.
 *   5. It sends PROMOTE requests to its group until a majority is up (initial_member.c). Each
 *      recipient reads the rest of the archive, and restarts likewise: with its data if the hashes
 *      match (promotion.h), and otherwise empty. One that stays down joins later.
 *   6. A majority of the group elects a leader, which commits the group as the new membership
 *      (server/cluster/force.c). After a failover it first bumps the revision, by default, since
 *      clients may have seen revisions that are now lost. The cluster then serves, and archives to
 *      the new timeline. The old members can become its standbys (demotion.c).
 *
 * The point of no return is the record of step 3, which supersedes the old cluster whether or not
 * the new one ever forms. With --without-archive, a standby whose repository fails goes on without
 * a record. Step 4 is then the point of no return, and unless --force reaches the old cluster,
 * nothing fences that until the new leader can append one.
 *
 * Before that point, the promotion exists only in the standby's memory, and lapses unless its
 * command renews it (server/archiver/order.h). The old cluster rolls an abandoned switchover back
 * automatically. A record that was sent without a response is in doubt, even after a crash
 * (doubt.c): the standby does not send it again, but completes the promotion if it appears, and
 * `unfence` on the old cluster cancels it by taking its number. If the standby is lost after step
 * 3, the operator promotes another with --instead-of, or stops the standbys and runs `unfence
 * --supersede-timeline`. After step 4, a restart continues with step 5. */
#include "server/standby/promotion.h"

#include "base/log.h"
#include "server/cluster/admit.h"
#include "server/cluster/forming.h"
#include "state/members/epoch.h"

enum {
    CONFIRM_AGAIN_MS = 2000, /* the standby cannot read the archive during a request */
    TIMEOUT_MS = 1000,
};

bool promotion_request(const struct role_config *config, const char *url,
                       struct peer_join_query *query, struct peer_join_response *ret_response)
{
    const struct membership_member *self = membership_by_name(config->group, config->name);
    struct error error;
    query->name = config->name;
    query->zone = "";
    query->group_hash = node_group_hash(config->group);
    for (; query->peer_url_count < self->peer.count; query->peer_url_count++)
        query->peer_urls[query->peer_url_count] = self->peer.urls[query->peer_url_count];
    return config->send_request(url, config->filter, query, TIMEOUT_MS, ret_response, &error);
}

void promotion_point_make(const struct node *node, struct promotion_point *ret_point)
{
    struct promotion_point *p = ret_point;
    struct node_digest digest;
    *p = (struct promotion_point){ .pos = node_machine_state(node)->applied };
    while (p->hash_count < PROMOTION_HASHES_MAX && p->hash_count < p->pos.index &&
           node_digest_at(node, p->pos.index - p->hash_count, &digest))
        p->hashes[p->hash_count++] = digest.state_hash;
}

/* A state hash vouches only for what precedes it. Entries beyond the point must also belong to its
 * epoch, or they could be those of a restore that started there and was abandoned. */
const char *promotion_compare(const struct promotion_point *point,
                              const struct promotion_point *own, uint64_t hash_at_point)
{
    static const char differs[] = "its log has diverged from the promoted standby's";
    if (point->hash_count == 0 || own->hash_count == 0)
        return "it has no state hash to compare";
    if (own->pos.index > point->pos.index) {
        if (epoch_of(own->pos.term) != epoch_of(point->pos.term))
            return differs;
        if (hash_at_point == 0)
            return "it is too far ahead of the promoted standby to compare their logs";
        return hash_at_point == point->hashes[0] ? NULL : differs;
    }
    uint64_t lag = point->pos.index - own->pos.index;
    if (lag >= point->hash_count)
        return "it is too far behind the promoted standby to compare their logs";
    return own->pos.term <= point->pos.term && own->hashes[0] == point->hashes[lag] ? NULL
                                                                                    : differs;
}

/* ---- joining late ---- */

static bool has_url_of(const struct membership_member *member, const struct membership_member *self)
{
    for (uint32_t i = 0; i < member->peer.count; i++)
        for (uint32_t k = 0; k < self->peer.count; k++)
            if (strcmp(member->peer.urls[i], self->peer.urls[k]) == 0)
                return true;
    return false;
}

uint64_t late_join_member_id(const struct role_config *config, const struct membership *m)
{
    const struct membership_member *self = membership_by_name(config->group, config->name);
    for (uint32_t i = 0; self && i < m->member_count; i++)
        if (!m->members[i].has_incarnation && has_url_of(&m->members[i], self))
            return m->members[i].id;
    return 0;
}

static bool confirms(const struct late_join *j, const char *url)
{
    struct peer_join_query query = { .kind = PEER_JOIN_EXISTING, .history = j->history };
    struct peer_join_response response;
    return promotion_request(j->config, url, &query, &response) &&
           response.cluster_id == j->cluster_id && response.member_id == j->member_id;
}

static void confirm_run(struct io_job *job)
{
    struct late_join *j = LIST_ENTRY(job, struct late_join, job);
    const struct role_config *config = j->config;
    const struct membership_member *self = membership_by_name(config->group, config->name);
    bool is_confirmed = false;
    for (uint32_t i = 0; i < config->group->member_count && !is_confirmed; i++) {
        const struct membership_member *other = &config->group->members[i];
        is_confirmed = other != self && confirms(j, other->peer.urls[0]);
    }
    for (size_t i = 0; i < config->member_count && !is_confirmed; i++)
        is_confirmed = confirms(j, config->members[i]);
    j->confirmed_id = is_confirmed ? j->member_id : 0;
}

static void confirm_done(struct io_job *job)
{
    struct late_join *j = LIST_ENTRY(job, struct late_join, job);
    if (j->confirmed_id == 0 && !j->has_warned) {
        LOG_WARNF("the log lists this standby as a member, but no running member confirms that; "
                  "remaining a standby and retrying");
        j->has_warned = true;
    }
    j->is_running = false;
    j->not_before_ms = io_now_ms(j->config->io) + CONFIRM_AGAIN_MS;
}

bool late_join_confirm_begin(struct late_join *j, uint64_t id, uint64_t now_ms)
{
    if (now_ms < j->not_before_ms)
        return false;
    j->member_id = id;
    j->cluster_id = node_status(j->config->node).cluster_id;
    j->history = node_history(j->config->node);
    j->is_running = true;
    io_job_start(j->config->io, &j->job, IO_POOL_REMOTE, confirm_run, confirm_done);
    return true;
}
