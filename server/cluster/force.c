/* From startup, Raft treats this node as the only member, regardless of the configurations in the
 * log. It therefore wins the election and commits its whole log. It then records the result in two
 * places: a configuration entry that removes the other members, and the file `forced`, which makes
 * later starts ignore the flag, until one has been made without it. After a crash before that
 * point, the flag is still set and the next start repeats the procedure.
 *
 * With an archive, the node first replays what it lacks, and only then leaves its epoch and
 * campaigns (server/backup/standby/roll_forward.h). Entries that a majority acknowledged but that
 * are in neither place are lost. The operator has accepted that. Clients may have seen their
 * revisions, so the revision is bumped.
 *
 * Promoted standbys do the same as a group: Raft treats the initial members as the only members. A
 * majority of them elects a leader, whose log is authoritative and which records all of them. Only
 * one cluster forms, however many of them are promoted. Only nodes that have the promoted standby's
 * log may campaign (server/backup/standby/promotion.h).
 *
 * Both cases start a new history, so the leader first moves the auth revision to a new range
 * (server/keyspace/auth.h). That is the only step that the leader of a restored cluster takes. */
#include "server/cluster/force.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "rpc/peer/join.h"
#include "server/cluster/join.h"
#include "server/keyspace/auth.h"
#include "server/keyspace/users.h"
#include "server/members/bootstrap.h"
#include "server/members/epoch.h"
#include "server/node/auth_state.h"
#include "server/node/replica/config.h"
#include "server/node/replica/core.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/state.h"
#include "storage/disk/role.h"
#include "storage/disk/whole_file.h"

enum { PROBE_TIMEOUT_MS = 1000 };

/* The contents of the file. A promotion does not use up --force-new-cluster. */
enum { BY_FLAG = '1', BY_PROMOTION = 'p' };

static const char file_name[] = "forced";
static const char temp_name[] = "forced.new";

struct node_force {
    struct node *node;
    uint64_t bumped_term; /* last term in which we proposed to raise the revisions */
    bool is_proposed;
    uint64_t config_index; /* of the membership before our proposal */
    struct io_job job;
    int err;
};

/* ---- startup ---- */

/* Marks the data for recovery to discard. The request is cleared from the role file before this
 * node can acknowledge anything. */
static enum exit_code mark_unverified_data(struct node *node, struct error *error)
{
    const struct repair_marker marker = { .state = REPAIR_QUARANTINE,
                                          .cause = REPAIR_CAUSE_UNVERIFIED };
    struct role role = role_load_at(node->io, node->dir_fd);
    if (role.kind != ROLE_INITIAL_MEMBER)
        return node_error_set(error, EXIT_CODE_IO, "cannot read the file \"role\" in",
                              node->options.data_dir, "restart this node");
    if (!role.discards)
        return EXIT_CODE_OK;
    role.discards = false;
    enum repair_marker_err marked = repair_marker_save(node->io, node->dir_fd, &marker);
    int err = marked == REPAIR_MARKER_OK ? role_save_at(node->io, node->dir_fd, &role) : 0;
    if (marked == REPAIR_MARKER_OK && err == 0)
        return EXIT_CODE_OK;
    bool is_full = marked == REPAIR_MARKER_E_NOSPACE || err == -ENOSPC;
    return node_error_set(error, is_full ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                          "cannot set aside the data in", node->options.data_dir,
                          err != 0 ? strerror(-err) : repair_marker_strerror(marked));
}

/* A blank or restored directory has no lost quorum to recover from, so the flag was left in the
 * service file. It must not take effect at a later start either. */
static enum exit_code flag_use_up(struct node *node, struct error *error)
{
    const uint8_t byte = BY_FLAG;
    LOG_WARNF("ignoring --force-new-cluster: this data directory is blank or has just been "
              "restored. Remove the flag. To run a restored member alone, restore again with only "
              "that member in --initial-cluster");
    int err = whole_file_replace(node->io, node->dir_fd, file_name, temp_name,
                                 slice_of(&byte, sizeof byte));
    if (err == 0)
        return EXIT_CODE_OK;
    return node_error_set(error, err == -ENOSPC ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                          "cannot use the data directory", node->options.data_dir, strerror(-err));
}

/* The flag is not left in the service file, so its next use is deliberate. A standby may likewise
 * be promoted again. */
static enum exit_code flag_rearm(struct node *node, struct error *error)
{
    int err = node->io->ops->file_remove(node->io, node->dir_fd, file_name);
    if (err == 0)
        err = node->io->ops->dir_sync(node->io, node->dir_fd);
    if (err == 0 || err == -ENOENT)
        return EXIT_CODE_OK;
    return node_error_set(error, err == -ENOSPC ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                          "cannot remove the file \"forced\" in", node->options.data_dir,
                          strerror(-err));
}

/* Decides whether to force a new cluster, at most once in consecutive starts with the flag. Runs
 * before Raft is opened. */
static enum exit_code force_begin(struct node *node, struct error *error)
{
    uint8_t byte = BY_FLAG;
    if (!start_forces_new_cluster(&node->options.start))
        return flag_rearm(node, error);
    enum start_kind kind = node->options.start.kind;
    if (!node->identity.formed && (kind == START_MEMBER || kind == START_JOIN))
        return flag_use_up(node, error);
    int64_t got = whole_file_load(node->io, node->dir_fd, file_name, &byte, sizeof byte);
    if (got < 0 && got != -ENOENT)
        return node_error_set(error, EXIT_CODE_IO, "cannot use the data directory",
                              node->options.data_dir, strerror((int)-got));
    node->new_cluster_due = got == -ENOENT || (byte == BY_PROMOTION && kind != START_PROMOTED);
    if (!node->new_cluster_due && kind != START_PROMOTED)
        LOG_WARNF("ignoring --force-new-cluster: it was already applied to this data directory. "
                  "Remove the flag. To apply it again, first start once without it, or delete the "
                  "file \"forced\"");
    return node_promoted_group(node) ? mark_unverified_data(node, error) : EXIT_CODE_OK;
}

/* The users and roles are not enforced until the archive has brought them up to date. */
static enum exit_code force_after_recovery(struct node *node, struct error *error)
{
    (void)error;
    if (node->new_cluster_due && node->options.start.rolls_forward) {
        raft_set_passive(node->raft, true);
        node_auth_state_hold(node, true);
    }
    return EXIT_CODE_OK;
}

/* Probes a peer URL. We cannot prove that we own the URL in the request, so a member that uses TLS
 * rejects it without revealing its cluster ID. Such a member is assumed to belong to our
 * cluster. */
static bool is_reachable(const struct node *node, const char *url)
{
    struct peer_join_query query = { .name = node->options.name, .zone = "" };
    struct peer_join_response response;
    struct error error;
    query.peer_urls[query.peer_url_count++] = url;
    return peer_join_request(url, node->options.peer_filter, &query, PROBE_TIMEOUT_MS, &response,
                             &error) &&
           (response.cluster_id == node->identity.cluster_id || response.cluster_id == 0);
}

/* Refuses to start while another member is reachable. Blocks; called before the event loop runs. */
static enum exit_code force_check(struct node *node, struct error *error)
{
    const struct membership *m = node_config_current(node);
    bool must_probe = node->new_cluster_due && node->options.start.kind != START_PROMOTED;
    for (uint32_t i = 0; must_probe && i < m->member_count; i++) {
        const struct membership_member *member = &m->members[i];
        for (uint32_t k = 0; member->id != node->identity.member_id && k < member->peer.count;
             k++) {
            if (!is_reachable(node, member->peer.urls[k]))
                continue;
            error_set(error,
                      "--force-new-cluster: member %.100s is still running at %.150s; stop it "
                      "first, even if it has lost its data, or start without the flag",
                      member->name, member->peer.urls[k]);
            return EXIT_CODE_USAGE;
        }
    }
    return EXIT_CODE_OK;
}

/* ---- after the archive has been replayed ---- */

void node_force_proceed(struct node *node)
{
    node_raise_term(node, epoch_after(node->status.term, node->io->ops->random(node->io)));
    node_auth_state_hold(node, false);
    raft_set_passive(node->raft, false);
    node_step(node, &(struct raft_event){ .type = RAFT_EV_TICK });
}

void node_force_refuse(struct node *node, const char *why)
{
    node_fail(node, EXIT_CODE_USAGE, "--force-new-cluster", why);
}

/* ---- an initial member that is ahead of the others ----
 *
 * 1. s1 is promoted at entry 100 of the archive, while the old cluster is still writing;
 * 2. it invites s2 and s3, and by then s3 has entry 105 on disk;
 * 3. s1 and s2 elect a leader before s3 connects, so the new cluster has a different entry 101.
 * s3 considers its own entry 101 committed, so Raft rejects the leader's. Since s3 has acknowledged
 * nothing in the new cluster, it can safely discard all its data. */

static bool conflicts(const struct node *node, struct raft_pos pos)
{
    uint64_t term = raft_term_at(node->raft, pos.index);
    return pos.index <= raft_commit_index(node->raft) && term != 0 && term != pos.term;
}

/* Called when Raft rejects a message. An initial member that followed the old cluster further than
 * the others cannot accept the new cluster's log, so it restarts without its data. */
static void force_on_refused(struct node *node, const struct raft_msg *msg)
{
    const struct raft_msg_append *a = &msg->append;
    if (!node->new_cluster_due || !node_promoted_group(node) || msg->type != RAFT_MSG_APPEND ||
        !node_config_is_member(node, msg->from))
        return;
    bool has_diverged = conflicts(node, a->prev);
    for (uint32_t i = 0; i < a->entry_count && !has_diverged; i++)
        has_diverged = conflicts(node, a->entries[i].pos);
    if (has_diverged)
        node_fail_diverged(node);
}

bool node_force_withdraw(struct node *node)
{
    const struct start_mode *start = &node->options.start;
    if (!node->new_cluster_due || start->kind != START_PROMOTED ||
        raft_last_pos(node->raft).term >= start->promoted.first_term)
        return false;
    raft_set_may_vote(node->raft, false);
    return true;
}

/* ---- replacing the membership ---- */

/* A former standby is not in the membership yet, and a removed member no longer is. */
static enum membership_err self_add(const struct node *node, struct membership *next)
{
    struct membership_member self = {
        .id = node->identity.member_id,
        .name = node->options.name,
        .zone = "",
        .roles = RAFT_VOTER,
        .has_incarnation = true,
    };
    memcpy(self.incarnation, node->identity.incarnation, sizeof self.incarnation);
    for (; self.peer.count < node->options.peer_url_count && self.peer.count < MEMBERSHIP_URLS_MAX;)
        self.peer.urls[self.peer.count] = node->options.peer_urls[self.peer.count],
        self.peer.count++;
    return membership_put(next, &self);
}

static bool sole_member_of(const struct node *node, struct membership *next)
{
    const struct membership *m = &node->membership;
    enum membership_err err = membership_copy(next, m);
    for (uint32_t i = 0; err == MEMBERSHIP_OK && i < m->member_count; i++) {
        struct membership_member member = m->members[i];
        member.roles = RAFT_VOTER;
        member.auto_promote = AUTO_PROMOTE_NO;
        member.replaces = 0;
        member.is_self_joined = false;
        if (member.id == node->identity.member_id)
            err = membership_put(next, &member);
        else
            membership_remove(next, member.id);
    }
    bool is_listed = membership_by_id(m, node->identity.member_id) != NULL;
    if (err == MEMBERSHIP_OK && !is_listed)
        err = self_add(node, next);
    next->begins_cluster = !is_listed && !membership_is_removed(m, node->identity.member_id);
    membership_forget_removed(next, node->identity.member_id);
    membership_inherit_witness(next, m);
    return err == MEMBERSHIP_OK && next->member_count == 1;
}

static bool initial_members_of(const struct node *node, struct membership *next)
{
    const struct membership *initial_members = node_promoted_group(node);
    enum membership_err err = membership_copy(next, &node->membership);
    while (err == MEMBERSHIP_OK && next->member_count > 0)
        membership_remove(next, next->members[0].id);
    for (uint32_t i = 0; err == MEMBERSHIP_OK && i < initial_members->member_count; i++) {
        struct membership_member member = initial_members->members[i];
        member.has_incarnation = member.id == node->identity.member_id;
        memcpy(member.incarnation, node->identity.incarnation, sizeof member.incarnation);
        node_join_set_incarnation(node, &member);
        err = membership_put(next, &member);
    }
    next->begins_cluster = true;
    membership_inherit_witness(next, &node->membership);
    return err == MEMBERSHIP_OK;
}

static bool is_idle_leader(struct node *node)
{
    return node->status.role == RAFT_LEADER && node_propose_has_noop(node) &&
           machine_state(node->machine)->applied.index == raft_last_pos(node->raft).index;
}

static bool needs_auth_range(struct node *node)
{
    return (users_auth(keyspace_users(node->keyspace))->revision & AUTH_RANGE_ENDED) != 0;
}

static void propose(struct node *node)
{
    struct node_force *f = node->force;
    if (f->is_proposed || !is_idle_leader(node))
        return;
    /* A proposal from an earlier term may have been lost. */
    if (f->bumped_term != node->status.term) {
        const struct start_mode *start = &node->options.start;
        uint64_t bump =
            node_promoted_group(node) ? start->promoted.revision_bump : SUCCESSION_REVISION_BUMP;
        if (node_propose_bump(node, bump, start->kind == START_PROMOTED))
            f->bumped_term = node->status.term;
        return;
    }
    struct membership next;
    membership_init(&next);
    f->config_index = node->membership.config_index;
    if ((node_promoted_group(node) ? initial_members_of : sole_member_of)(node, &next))
        f->is_proposed = node_propose_config(node, &next);
    else
        node_fail(node, EXIT_CODE_FAILURE, "cannot apply --force-new-cluster",
                  "this data directory's member is not in the member list");
    membership_done(&next);
}

static void save_run(struct io_job *job)
{
    struct node_force *f = LIST_ENTRY(job, struct node_force, job);
    const struct role role = { .kind = ROLE_MEMBER };
    const uint8_t byte = node_promoted_group(f->node) ? BY_PROMOTION : BY_FLAG;
    f->err = role_save_at(f->node->io, f->node->dir_fd, &role);
    if (f->err == 0)
        f->err = whole_file_replace(f->node->io, f->node->dir_fd, file_name, temp_name,
                                    slice_of(&byte, sizeof byte));
}

static void save_done(struct io_job *job)
{
    struct node_force *f = LIST_ENTRY(job, struct node_force, job);
    work_end(&f->node->work, WORK_JOB);
    if (f->err < 0)
        LOG_WARNF("cannot write the file \"forced\"; remove --force-new-cluster before restarting, "
                  "or the other members will be removed again",
                  log_text("why", strerror(-f->err)));
}

/* A promoted standby's member ID is new, so only the new configuration contains it. */
static bool is_recorded(const struct node *node)
{
    if (node_promoted_group(node))
        return membership_by_id(&node->membership, node->identity.member_id) != NULL;
    return node->force->is_proposed && node->membership.config_index > node->force->config_index;
}

static void force_on_turn(struct node *node)
{
    struct node_force *f = node->force;
    if (!node->new_cluster_due) {
        if (needs_auth_range(node) && is_idle_leader(node))
            IGNORE(!node_propose_bump(node, 0, false), "retried in the next turn");
        return;
    }
    if (!is_recorded(node)) {
        propose(node);
        return;
    }
    node->new_cluster_due = false;
    f->is_proposed = false;
    node_config_refresh(node);
    if (node->membership.member_count == 1)
        LOG_WARNF("this member is now the only member: add new members with blank data directories",
                  log_number("index", node->membership.config_index));
    else
        LOG_WARNF("this standby is now a member of a new cluster",
                  log_number("members", node->membership.member_count));
    node_job_begin(node, &f->job, save_run, save_done);
}

/* Holds client writes until the new cluster is recorded. */
static bool force_blocks_writes(struct node *node)
{
    return (node->new_cluster_due || needs_auth_range(node)) && node->status.role == RAFT_LEADER &&
           node_propose_has_noop(node);
}

static bool force_open(struct node *node)
{
    node->force = calloc(1, sizeof *node->force);
    if (!node->force)
        return false;
    node->force->node = node;
    return true;
}

static void force_done(struct node *node)
{
    free(node->force);
}

const struct node_module node_force_module = {
    .open = force_open,
    .on_turn = force_on_turn,
    .before_recovery = force_begin,
    .after_recovery = force_after_recovery,
    .check_start = force_check,
    .on_raft_refused = force_on_refused,
    .done = force_done,
};

const struct node_module node_force_block_module = { .before_proposals = force_blocks_writes };
