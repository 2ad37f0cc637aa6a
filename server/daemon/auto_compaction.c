/* As in etcd, history is retained for a given time or a given number of revisions.
 *
 * In periodic mode, each member samples the revision ten times an hour, or ten times per retention
 * period if that is shorter. The leader compacts to the sample taken one retention period ago. */
#include "server/daemon/auto_compaction.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "command.pb-c.h"
#include "proto/pb_value.h"

enum {
    BY_REVISION_MS = 5 * 60 * 1000,
    PERIOD_MS_MAX = 60 * 60 * 1000,
    SAMPLES_PER_PERIOD = 10,
    REPLY_BYTES_MAX = 1 << 16,
};

static uint64_t interval_ms(const struct auto_compaction *c)
{
    if (c->by_revision)
        return BY_REVISION_MS;
    uint64_t period_ms = c->retention < PERIOD_MS_MAX ? c->retention : PERIOD_MS_MAX;
    return period_ms / SAMPLES_PER_PERIOD > 0 ? period_ms / SAMPLES_PER_PERIOD : 1;
}

/* Returns the number of samples per retention period, plus one so that the oldest spans it. */
static size_t samples_max(const struct auto_compaction *c)
{
    return (size_t)(c->retention / interval_ms(c)) + 1;
}

static void on_compacted(struct request *request)
{
    struct auto_compaction *c = LIST_ENTRY(request, struct auto_compaction, request);
    enum etcd_error error = request->reply.error;
    c->is_pending = false;
    if (error == ETCD_OK || error == ETCD_E_COMPACTED)
        c->compacted_revision = c->requested_revision;
    arena_done(&c->arena);
}

/* Keeps what `undo` needs for a recent incident, while less than half of the quota is in use. */
static int64_t revision_held(const struct auto_compaction *c, int64_t revision)
{
    struct incidents_open open = incidents_open(node_incidents(c->node), c->io->ops->wall_ms(c->io),
                                                INCIDENT_COMPACTION_HOLD_MS);
    bool has_space = node_used_bytes(c->node) < node_status(c->node).quota_bytes / 2 &&
                     node_alarms(c->node)->count == 0;
    bool is_intact = open.first_revision > keyspace_state(c->keyspace)->compact_revision;
    return has_space && is_intact && open.first_revision <= revision ? open.first_revision - 1
                                                                     : revision;
}

static void compact(struct auto_compaction *c, int64_t revision)
{
    revision = revision_held(c, revision);
    if (revision <= 0 || revision == c->compacted_revision || c->is_pending ||
        node_status(c->node).raft.role != RAFT_LEADER || node_is_fenced(c->node))
        return;
    Etcdserverpb__CompactionRequest compaction = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    compaction.revision = revision;
    Holdfastpb__Command command = PB_COMMAND(COMPACTION, compaction, &compaction);
    ASSERT(holdfastpb__command__get_packed_size(&command) <= sizeof c->command);
    size_t size = holdfastpb__command__pack(&command, c->command);
    arena_init(&c->arena, REPLY_BYTES_MAX);
    c->request = (struct request){ .command = slice_of(c->command, size),
                                   .reply.arena = &c->arena,
                                   .done = on_compacted };
    c->is_pending = true;
    c->requested_revision = revision;
    LOG_INFOF("automatic compaction", log_number("revision", (uint64_t)revision));
    node_submit(c->node, &c->request);
}

/* Records the revision and returns the oldest sample, or 0 until a retention period has passed. */
static int64_t sample_take(struct auto_compaction *c, int64_t revision)
{
    size_t max = samples_max(c);
    if (!c->samples)
        c->samples = calloc(max, sizeof *c->samples);
    if (!c->samples)
        return 0;
    int64_t oldest = c->samples[c->sample_count % max];
    c->samples[c->sample_count++ % max] = revision;
    return oldest;
}

static void timer_renew(struct auto_compaction *c)
{
    io_timer_set(c->io, &c->timer, io_now_ms(c->io) + interval_ms(c));
}

static void on_timer(void *owner)
{
    struct auto_compaction *c = owner;
    int64_t revision = keyspace_gapless(c->keyspace)->revision;
    if (c->by_revision)
        compact(c, revision - (int64_t)c->retention);
    else
        compact(c, sample_take(c, revision));
    timer_renew(c);
}

void auto_compaction_open(struct auto_compaction *c, struct io *io, struct node *node,
                          const struct keyspace *keyspace, bool by_revision, uint64_t retention)
{
    *c = (struct auto_compaction){ .io = io,
                                   .node = node,
                                   .keyspace = keyspace,
                                   .by_revision = by_revision,
                                   .retention = retention };
    timer_init(&c->timer, on_timer, c);
    if (retention != 0)
        timer_renew(c);
}

static void auto_compaction_stop(void *self)
{
    struct auto_compaction *c = self;
    io_timer_cancel(c->io, &c->timer);
}

static void auto_compaction_free(void *self)
{
    struct auto_compaction *c = self;
    free(c->samples);
}

const struct component_ops auto_compaction_component = {
    .stop = auto_compaction_stop,
    .free = auto_compaction_free,
};
