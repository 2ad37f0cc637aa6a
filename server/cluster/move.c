#include "server/cluster/move.h"

#include <errno.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/log.h"
#include "server/node/replica/config.h"
#include "server/node/replica/state.h"
#include "storage/disk/whole_file.h"

enum { FILE_BYTES_MAX = MEMBERSHIP_NAME_BYTES_MAX + 2 + PEER_URLS_MAX * (PEER_URL_BYTES_MAX + 1) };

struct node_move {
    struct node *node;
    const char *objection;         /* NULL: the member has not moved, or that is confirmed */
    bool is_reached;               /* a member has dialled this process */
    bool is_saved;                 /* the file has `location`, or is being written */
    char location[FILE_BYTES_MAX]; /* according to the flags */
    struct io_job job;
    int err;
};

const char *node_move_objection(const struct node *node)
{
    return node->move->objection;
}

bool node_move_is_unreached(const struct node *node)
{
    return node->move->objection && !node->move->is_reached;
}

/* ---- the file ---- */

static int location_save(struct node *node)
{
    return whole_file_replace(node->io, node->dir_fd, MOVE_LOCATION_FILE, MOVE_LOCATION_FILE ".new",
                              slice_of_text(node->move->location));
}

static void save_run(struct io_job *job)
{
    struct node_move *m = LIST_ENTRY(job, struct node_move, job);
    m->err = location_save(m->node);
}

static void save_done(struct io_job *job)
{
    struct node_move *m = LIST_ENTRY(job, struct node_move, job);
    work_end(&m->node->work, WORK_JOB);
    if (m->err != 0) /* the next start merely needs another confirmation */
        LOG_WARNF("cannot record the member's new location", log_text("why", strerror(-m->err)));
}

/* ---- module hooks ---- */

/* The volumes of two members were probably exchanged, and neither would ever be reached. */
static enum exit_code owner_check(const struct node *node, struct error *error)
{
    const struct node_options *o = &node->options;
    const struct membership_member *named = membership_by_name(&node->membership, o->name);
    if (!named || named->id == node->identity.member_id || named->peer.count == 0 ||
        o->peer_url_count == 0 || strcmp(named->peer.urls[0], o->peer_urls[0]) != 0)
        return EXIT_CODE_OK;
    return FAIL(error, EXIT_CODE_FOREIGN_DATA,
                "the data directory %s belongs to member %llx, but the flags describe member %llx "
                "of the same cluster; correct --data-dir, or --name and the peer URLs",
                o->data_dir, (unsigned long long)node->identity.member_id,
                (unsigned long long)named->id);
}

static bool has_other_voter(const struct node *node, const struct membership *m)
{
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].id != node->identity.member_id && (m->members[i].roles & RAFT_VOTER))
            return true;
    return false;
}

void node_move_on_join_request(struct node *node)
{
    node->move->is_reached |= !has_other_voter(node, node_config_current(node));
}

/* This is what the original looks like after `member update` has made way for its copy. */
static bool is_registered_elsewhere(const struct node *node)
{
    const struct membership *m = node_config_current(node);
    const struct membership_member *own = membership_by_id(m, node->identity.member_id);
    for (uint32_t i = 0; own && i < own->peer.count; i++)
        for (size_t k = 0; k < node->options.peer_url_count; k++)
            if (membership_url_is_same(own->peer.urls[i], node->options.peer_urls[k]))
                return false;
    return own && has_other_voter(node, m);
}

static const char *objection_of(const struct node *node, bool has_moved)
{
    if (!node->identity.formed || node_is_read_only(node) || node->new_cluster_due)
        return NULL;
    if (is_registered_elsewhere(node))
        return "the cluster has another peer URL for this member, so a copy of its data directory "
               "may be running there; correct --initial-advertise-peer-urls, or run `holdfastctl "
               "member update`";
    return has_moved ? "this member's name or peer URL has changed, so its data directory may be a "
                       "copy; if the original is stopped for good, delete "
                       "DATA_DIR/member/" MOVE_LOCATION_FILE " and restart"
                     : NULL;
}

/* --force-new-cluster may yet be refused, so it confirms a move only once it has taken effect. */
static enum exit_code move_begin(struct node *node, struct error *error)
{
    const struct node_options *o = &node->options;
    struct node_move *m = node->move;
    char saved[FILE_BYTES_MAX] = "";
    struct buffer text = buffer_text(m->location, sizeof m->location);
    buffer_add_format(&text, "%s\n", o->name);
    for (size_t i = 0; i < o->peer_url_count; i++)
        buffer_add_format(&text, "%s\n", o->peer_urls[i]);
    int64_t got =
        whole_file_load(node->io, node->dir_fd, MOVE_LOCATION_FILE, saved, sizeof saved - 1);
    m->is_saved = strcmp(saved, m->location) == 0;
    m->objection = objection_of(node, got >= 0 && !m->is_saved);
    if (m->objection)
        LOG_WARNF(
            "this member will not use a witness or a backup repository until another voter or "
            "the operator confirms its move",
            log_text("why", m->objection));
    bool is_unformed = !node->identity.formed && !node->identity.joined;
    enum exit_code code = m->objection || is_unformed ? owner_check(node, error) : EXIT_CODE_OK;
    if (code != EXIT_CODE_OK || m->objection || m->is_saved || node->new_cluster_due)
        return code;
    m->is_saved = true;
    int err = got >= 0 || got == -ENOENT ? location_save(node) : (int)got;
    return err == 0 ? EXIT_CODE_OK
                    : node_error_set(error, err == -ENOSPC ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                                     "cannot use the data directory", o->data_dir, strerror(-err));
}

/* A refused Hello also counts as being reached, or two members that have both moved would refuse
 * each other forever. */
static const char *move_check_hello(struct node *node, const struct peer_hello *hello,
                                    enum peer_rejection *ret_why)
{
    node->move->is_reached = true;
    if (!hello->may_be_copy)
        return NULL;
    *ret_why = PEER_REJECTION_TEMPORARY;
    return "the member has moved, and has not been reached at the peer URL that the cluster has "
           "for it; if it is not a copy, run `holdfastctl member update`";
}

/* A leader's membership is only known to be current once it has applied an entry of its term. */
static bool is_confirmed_by_voter(const struct node *node)
{
    if (node->status.leader != node->identity.member_id)
        return node->status.leader != 0;
    return node_leads(node) && has_other_voter(node, &node->membership);
}

static void move_on_turn(struct node *node)
{
    struct node_move *m = node->move;
    if (m->objection && is_confirmed_by_voter(node)) {
        m->objection = NULL;
        LOG_INFOF("another voter has confirmed this member's move");
    }
    if (m->objection || m->is_saved || node->new_cluster_due || node->is_draining)
        return;
    m->is_saved = true;
    node_job_begin(node, &m->job, save_run, save_done);
}

static bool move_open(struct node *node)
{
    node->move = calloc(1, sizeof *node->move);
    if (!node->move)
        return false;
    node->move->node = node;
    return true;
}

static void move_done(struct node *node)
{
    free(node->move);
}

const struct node_module node_move_module = {
    .open = move_open,
    .check_start = move_begin,
    .check_hello = move_check_hello,
    .on_turn = move_on_turn,
    .done = move_done,
};
