#include "server/standby/log_receiver.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/block.h"
#include "base/log.h"
#include "rpc/wire/addr.h"
#include "server/cluster/forming.h"
#include "server/node/follow.h"
#include "server/node/min_point.h"
#include "state/members/epoch.h"

enum {
    BATCH_MS = 50, /* pause after catching up, so that entries are batched */
    NEXT_MS = 20,  /* before trying the next member */
    RETRY_MS = 1000,
    FENCED_MS = 500,              /* between checks whether a fence was lifted */
    LOG_FULL_MS = 10,             /* while the log has no space for the rest of a segment */
    CONTENT_BYTES_MAX = 32 << 20, /* a larger entry arrives through the archive */
    RECENT_MS = 1500,             /* longer than an election */
};

static uint64_t now_ms(const struct log_receiver *t)
{
    return io_now_ms(t->options.io);
}

/* ---- choosing a member ---- */

static bool is_configured(const struct log_receiver *t, const char *url)
{
    for (size_t i = 0; i < t->options.url_count; i++)
        if (strcmp(t->options.urls[i], url) == 0)
            return true;
    return false;
}

static bool is_https(const char *text)
{
    struct addr_url url;
    const char *why;
    return addr_parse_url(slice_of_text(text), &url, &why) && url.tls;
}

/* A base backup may predate the cluster's switch to TLS. An attacker at one of its http URLs could
 * tell the standby that it has caught up, and so make it serve clients with outdated users and
 * roles. The log may therefore add a plaintext source only if the operator has named one. */
static bool may_add(const struct log_receiver *t, const char *url)
{
    bool allows_plaintext = false;
    for (size_t i = 0; i < t->options.url_count; i++)
        allows_plaintext |= !is_https(t->options.urls[i]);
    return !is_configured(t, url) && (allows_plaintext || is_https(url));
}

/* Returns NULL past the last candidate. */
static const char *url_at(const struct log_receiver *t, size_t candidate)
{
    const struct membership *m = node_membership(t->options.node);
    if (candidate < t->options.url_count)
        return t->options.urls[candidate];
    candidate -= t->options.url_count;
    for (uint32_t i = 0; i < m->member_count; i++) {
        const struct membership_urls *peer = &m->members[i].peer;
        if (peer->count > 0 && may_add(t, peer->urls[0]) && candidate-- == 0)
            return peer->urls[0];
    }
    return NULL;
}

static void candidate_select(struct log_receiver *t, uint32_t candidate)
{
    t->candidate = url_at(t, candidate) ? candidate : 0;
    snprintf(t->url, sizeof t->url, "%s", url_at(t, t->candidate));
}

/* One unreachable member is not an error. If all of them fail, reports the failure of the first,
 * which the operator named. */
static void fail(struct log_receiver *t, const char *why)
{
    bool tried_all = url_at(t, ++t->failures) == NULL;
    if (t->candidate == 0)
        error_set(&t->first_error, "%.200s: %.300s", t->url, why);
    if (tried_all && !error_is_set(&t->last_error))
        LOG_WARNF("cannot stream the log from any member; following the archive and retrying",
                  log_text("why", t->first_error.message));
    if (tried_all) {
        t->last_error = t->first_error;
        t->failures = 0;
        t->responded_ms = 0;
    }
    t->not_before_ms = now_ms(t) + (tried_all ? RETRY_MS : NEXT_MS);
    candidate_select(t, t->candidate + 1);
}

/* The standby's lineage is read again here, since the archive may have changed it. */
static bool shares_history(const struct log_receiver *t)
{
    return t->has_history &&
           lineage_compare(&t->history, node_lineage(t->options.node)) == LINEAGE_SAME;
}

static void succeed(struct log_receiver *t)
{
    if (t->responded_ms == 0)
        LOG_INFOF("streaming the log from a member", log_text("url", t->url));
    error_clear(&t->last_error);
    t->failures = 0;
    t->responded_ms = now_ms(t);
    t->not_before_ms = t->responded_ms + (t->is_caught_up ? BATCH_MS : 0);
    if (!t->is_caught_up || !shares_history(t))
        return;
    t->caught_up_ms = t->responded_ms;
    node_follow_on_caught_up(t->options.node);
}

/* A fenced cluster is about to be superseded, and its further entries would take the standby past
 * the fork. Nor can it confirm that the standby has caught up. The standby still polls each member
 * in turn, because the fence may be lifted. */
static void stay_at_fence(struct log_receiver *t)
{
    pending_segment_drop(&t->pending_segment);
    error_clear(&t->last_error);
    t->failures = 0;
    t->responded_ms = 0;
    t->not_before_ms = now_ms(t) + FENCED_MS;
    candidate_select(t, t->candidate + 1);
}

/* ---- segments ---- */

static void open_run(struct io_job *job)
{
    struct log_receiver *t = LIST_ENTRY(job, struct log_receiver, job);
    uint8_t *content;
    size_t size;
    t->err = segment_unpack(t->options.keys, t->encoded, CONTENT_BYTES_MAX,
                            &t->pending_segment.segment, &content, &size);
    if (t->err != CONTAINER_OK)
        return;
    if (!pending_segment_fill(&t->pending_segment, slice_of(content, size), UINT64_MAX))
        t->err = CONTAINER_E_NOMEM;
    free(content);
}

/* A member remembers only recent state hashes. Further back, it must belong to the standby's own
 * epoch, or the standby has to read the archive. */
static bool continues_state(const struct log_receiver *t)
{
    const struct segment *segment = &t->pending_segment.segment;
    if (segment->state_hash_before != 0)
        return segment->state_hash_before == t->state_hash;
    return shares_history(t);
}

/* Returns why the segment must be rejected, or NULL. */
static const char *why_rejected(const struct log_receiver *t)
{
    const struct segment *segment = &t->pending_segment.segment;
    const struct peer_log_query *query = &t->request.query;
    if (t->err != CONTAINER_OK)
        return container_strerror(t->err);
    if (segment->timeline.cluster_id != query->cluster_id ||
        segment->first_index != query->after.index + 1)
        return "it sent entries that were not requested";
    if (epoch_of(segment->last.term) != epoch_of(query->after.term))
        return "it belongs to a promoted cluster, which the archive has yet to confirm";
    if (!continues_state(t))
        return "its log is not known to continue this standby's data";
    const struct lineage floor = node_lineage_required(t->options.node).id;
    if (t->has_history && lineage_compare(&t->history, &floor) == LINEAGE_NOT_LATER)
        return "its cluster has been superseded";
    return NULL;
}

static void open_done(struct io_job *job)
{
    struct log_receiver *t = LIST_ENTRY(job, struct log_receiver, job);
    const char *why = t->is_stopped ? NULL : why_rejected(t); /* the node may be gone */
    t->step = LOG_RECEIVER_IDLE;
    block_unref(t->block);
    t->block = NULL;
    if (why || t->is_stopped)
        pending_segment_drop(&t->pending_segment);
    if (why)
        fail(t, why);
    else if (!t->is_stopped && t->is_fenced && t->is_caught_up &&
             !pending_segment_may_change_fence(&t->pending_segment))
        stay_at_fence(t);
}

static void feed(struct log_receiver *t)
{
    switch (pending_segment_feed(&t->pending_segment, t->options.node)) {
    case PENDING_SEGMENT_AGAIN:
        t->wall_ms = t->pending_segment.segment.wall_min_ms;
        break;
    case PENDING_SEGMENT_APPLIED:
        t->wall_ms = t->pending_segment.segment.wall_max_ms;
        succeed(t);
        break;
    case PENDING_SEGMENT_CONFLICT:
        fail(t, "its log has diverged from the archive's");
        break;
    case PENDING_SEGMENT_BAD_HASH:
        t->hash_differs = true;
        break;
    }
}

/* ---- queries ---- */

static void on_response(struct peer_log_request *request, const struct peer_log_response *response)
{
    struct log_receiver *t = LIST_ENTRY(request, struct log_receiver, request);
    t->step = LOG_RECEIVER_IDLE;
    t->is_caught_up = response->is_caught_up;
    t->has_history = response->history.size == LINEAGE_BYTES;
    if (t->has_history)
        t->history = lineage_decode(response->history.data);
    probe_record(t->options.probe, t->url, response);
    if (response->refusal[0] != '\0') {
        fail(t, response->refusal);
    } else if (response->segment.size == 0 && !response->is_caught_up) {
        fail(t, "its response is empty");
    } else if (response->segment.size == 0 && !shares_history(t)) {
        fail(t, "its log has diverged from this standby's");
    } else if (response->segment.size == 0 && t->is_fenced) {
        stay_at_fence(t);
    } else if (response->segment.size == 0) {
        succeed(t);
    } else {
        t->block = block_ref(response->block);
        t->encoded = response->segment;
        t->step = LOG_RECEIVER_UNPACKING;
        t->job = (struct io_job){
            .run = open_run, .done = open_done, .pool = IO_POOL_CHUNK, .is_urgent = true
        };
        list_init(&t->job.link);
        io_offload(t->options.io, &t->job);
    }
}

static void query_send(struct log_receiver *t)
{
    struct node *node = t->options.node;
    if (log_receiver_follows(t)) /* so that readiness depends on the source */
        IGNORE(!node_follow(node, NULL, 0), "an empty batch cannot be rejected");
    t->state_hash = machine_state_hash(node_machine_state(node));
    t->request = (struct peer_log_request){
        .url = t->url,
        .query = { .cluster_id = node_status(node).cluster_id,
                   .history = node_history(node),
                   .after = node_machine_state(node)->applied,
                   .needs_read_index = node_auth_refusal(node) == ETCD_E_AUTH_UNKNOWN },
        .done = on_response,
    };
    enum peer_err err = node_log_request(node, &t->request);
    if (err == PEER_OK)
        t->step = LOG_RECEIVER_QUERYING;
    else
        fail(t, err == PEER_E_ADDRESS ? "invalid peer URL, or --peer-cert-file is missing"
                                      : peer_strerror(err));
}

static void disconnect(struct log_receiver *t)
{
    node_log_close(t->options.node, t->request.channel);
    t->responded_ms = 0;
    if (t->step == LOG_RECEIVER_UNPACKING)
        return;
    t->step = LOG_RECEIVER_IDLE;
    pending_segment_drop(&t->pending_segment);
}

void log_receiver_turn_end(struct log_receiver *t, bool may_follow, bool is_fenced)
{
    t->is_fenced = is_fenced;
    if (t->options.url_count == 0 || t->is_stopped)
        return;
    if (!may_follow || t->hash_differs) {
        disconnect(t);
        return;
    }
    if (t->step != LOG_RECEIVER_IDLE)
        return;
    if (t->pending_segment.block)
        feed(t);
    uint64_t now = now_ms(t);
    if (!t->pending_segment.block && now >= t->not_before_ms &&
        node_follow_is_applied(t->options.node))
        query_send(t);
    uint64_t wake_ms = t->not_before_ms > now ? t->not_before_ms : now + LOG_FULL_MS;
    if (t->step == LOG_RECEIVER_IDLE)
        io_wake_at(t->options.io, wake_ms);
}

/* ---- life cycle ---- */

void log_receiver_init(struct log_receiver *t, const struct log_receiver_options *options)
{
    *t = (struct log_receiver){ .options = *options };
    if (options->url_count > 0) /* spread standbys across the members */
        candidate_select(t, (uint32_t)(options->io->ops->random(options->io) % options->url_count));
}

void log_receiver_stop(struct log_receiver *t)
{
    t->is_stopped = true;
    disconnect(t);
}

bool log_receiver_follows(const struct log_receiver *t)
{
    return t->responded_ms != 0 && now_ms(t) < t->responded_ms + RECENT_MS;
}

bool log_receiver_is_caught_up(const struct log_receiver *t)
{
    return log_receiver_follows(t) && t->caught_up_ms != 0 &&
           now_ms(t) < t->caught_up_ms + RECENT_MS;
}
