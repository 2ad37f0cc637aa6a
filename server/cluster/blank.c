#include "server/cluster/blank.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/log.h"
#include "server/cluster/forming.h"
#include "server/node/replica/state.h"

struct node_blank {
    bool awaits_repository;
    struct peer_history archived; /* the repository's answer */
    uint64_t listening_ms;        /* since when peers can reach this node */
    struct timer timer;
};

static bool must_refuse(const struct node *node)
{
    const struct peer_history *archived = &node->blank->archived;
    bool is_given_up =
        start_over_covers(node->options.start_over, archived->id, archived->timeline);
    return archived->id != 0 && !is_given_up;
}

static uint64_t listen_ms(const struct node *node)
{
    /* If the cluster is alive, the remedy is to replace this member, so let its peers say so. */
    if (must_refuse(node))
        return PEER_REFUSED_BACKOFF_MS + node->options.election_timeout_ms;
    if (node->options.initial->member_count > 1)
        return 0;
    /* One redial and a handshake. A heartbeat interval is at least a round trip. */
    return PEER_REFUSED_BACKOFF_MS + 2 * (uint64_t)node->options.heartbeat_ms;
}

static void refuse(struct node *node)
{
    const struct peer_history *archived = &node->blank->archived;
    struct error why;
    error_set(&why,
              "the data directory is blank, but the backup repository holds history %016" PRIx64
              " (timeline %" PRIu32 ") of this cluster. If other members still have their data, "
              "replace this one with `holdfastctl member replace NAME`. Otherwise run `holdfastctl "
              "restore` for each member or, to give up that data, start each with %s",
              archived->id, archived->timeline,
              start_over_format(archived->id, archived->timeline).text);
    node_fail(node, EXIT_CODE_BLANK_DISK, "refusing to bootstrap an empty cluster", why.message);
}

static void decide(void *owner)
{
    struct node *node = owner;
    struct node_blank *b = node->blank;
    if (b->awaits_repository || node->is_draining || node->has_failed)
        return;
    uint64_t due_ms = b->listening_ms + listen_ms(node);
    if (io_now_ms(node->io) < due_ms) {
        if (!io_timer_set(node->io, &b->timer, due_ms))
            node_fail(node, EXIT_CODE_FAILURE, "cannot bootstrap", "no timer is available");
        return;
    }
    if (must_refuse(node)) {
        refuse(node);
        return;
    }
    if (b->archived.id != 0)
        LOG_WARNF("--start-over: bootstrapping an empty cluster in place of the archived one",
                  log_id("history", b->archived.id));
    node_bootstrap_release(node);
}

bool node_blank_awaits_repository(const struct node *node)
{
    return node->blank->awaits_repository;
}

void node_blank_on_repository(struct node *node, struct peer_history current)
{
    node->blank->awaits_repository = false;
    node->blank->archived = current;
    decide(node);
}

/* ---- module hooks ---- */

static void blank_on_peers_open(struct node *node)
{
    if (!node_bootstrap(node)->is_held)
        return;
    node->blank->awaits_repository = node->options.has_repository;
    node->blank->listening_ms = io_now_ms(node->io);
    decide(node);
}

static bool blank_open(struct node *node)
{
    node->blank = calloc(1, sizeof *node->blank);
    if (!node->blank)
        return false;
    timer_init(&node->blank->timer, decide, node);
    return true;
}

static void blank_stop(struct node *node)
{
    io_timer_cancel(node->io, &node->blank->timer);
}

static void blank_done(struct node *node)
{
    if (node->blank)
        blank_stop(node);
    free(node->blank);
}

const struct node_module node_blank_module = {
    .open = blank_open,
    .on_peers_open = blank_on_peers_open,
    .stop = blank_stop,
    .done = blank_done,
};
