#include "server/standby/log_sender.h"

#include <stdio.h>
#include <stdlib.h>

#include "backup/format/segment.h"
#include "base/escape.h"
#include "server/archiver/archive.h"
#include "server/archiver/contact.h"
#include "server/cluster/conflict.h"
#include "server/node/auth_state.h"
#include "server/node/follow.h"
#include "server/node/log_reader.h"
#include "server/node/suspend.h"

struct query {
    struct log_sender *log_sender;
    uint64_t reader; /* 0: unused */
    char peer_url[PEER_URL_BYTES_MAX + 1];
    struct raft_pos after;
    uint64_t deadline_ms;
    uint64_t read_deadline_ms;
    struct read read_index;
    bool lacks_read_index;  /* the standby needs one, and none has completed */
    struct log_reader *log; /* NULL: no entry to send yet */
    /* Owned by the job while it runs. */
    struct io_job job;
    bool is_caught_up;
    struct log_reader_batch batch;
    struct segment segment;
    uint8_t *bytes; /* NULL: out of memory */
    size_t size;
};

struct log_sender {
    struct log_sender_options options;
    struct query queries[LOG_SENDER_QUERIES_MAX];
    struct query *packing; /* one job at a time, to leave threads for clients; NULL: none */
    size_t first;          /* the next query in round-robin order */
    struct log_sender_counters counters;
    struct log_sender_standby standbys[LOG_SENDER_STANDBYS_MAX];
    bool is_stopped;
};

/* ---- responses ---- */

static void read_index_cancel(struct query *q)
{
    if (q->read_index.is_waiting)
        node_cancel_read(q->log_sender->options.node, &q->read_index);
}

static void query_drop(struct query *q)
{
    read_index_cancel(q);
    log_reader_close(q->log);
    free(q->bytes);
    *q = (struct query){ .reader = 0 };
}

/* Returns why this member cannot confirm that a standby has caught up, or NULL if it can. */
static const char differs_text[] = "its state differs from another member's";

static const char *why_unconfirmed(const struct query *q)
{
    const struct node *node = q->log_sender->options.node;
    if (node_status(node).raft.leader == 0)
        return "it has no leader";
    if (!node_auth_is_known(node))
        return "it is still catching up";
    if (node_auth_refusal(node) != ETCD_OK)
        return differs_text;
    return q->lacks_read_index ? "it cannot confirm that it is up to date" : NULL;
}

/* An epoch that may yet be refused must not make a standby stop serving clients. A promoted or
 * forced cluster that serves clients without a record is real, however. */
static bool is_tentative(const struct node *node)
{
    const struct succession *own = node_succession(node);
    return own->lineage.unrecorded > 0 && own->reason != EPOCH_PROMOTION &&
           (own->reason != EPOCH_FORCE || own->fence.index != 0 ||
            node_status(node).new_cluster_due || node_suspension(node) != NULL);
}

/* Even a refusal names the history (the cluster's life from one bootstrap, restore, promotion or
 * forced restart to the next) and the auth epoch (probe.h). Applied state needs no leader. */
static void response_send(struct node *node, uint64_t reader,
                          const struct peer_log_response *response)
{
    struct peer_log_response sent = *response;
    uint8_t history[LINEAGE_BYTES];
    if (node_auth_refusal(node) != ETCD_E_CORRUPT && !is_tentative(node)) {
        lineage_encode(node_lineage(node), history);
        sent.history = slice_of(history, sizeof history);
        sent.applied = node_machine_state(node)->applied;
        sent.auth_epoch = node_auth_epoch(node);
    }
    node_log_respond(node, reader, &sent);
}

/* Returns the standby's own item, or else replaces the one that was seen longest ago. */
static struct log_sender_standby *standby_seen(struct log_sender *r, const char *peer_url)
{
    struct log_sender_standby seen = { .seen_ms = io_now_ms(r->options.io) };
    struct log_sender_standby *oldest = r->standbys;
    escape_terminal_copy(seen.peer_url, sizeof seen.peer_url, slice_of_text(peer_url));
    for (struct log_sender_standby *s = oldest; s < r->standbys + LOG_SENDER_STANDBYS_MAX; s++) {
        if (strcmp(s->peer_url, seen.peer_url) == 0) {
            s->seen_ms = seen.seen_ms;
            return s;
        }
        if (s->seen_ms < oldest->seen_ms || (s->peer_url[0] == '\0' && oldest->peer_url[0] != '\0'))
            oldest = s;
    }
    *oldest = seen;
    return oldest;
}

static void standby_record(const struct query *q)
{
    struct log_sender_standby *item = standby_seen(q->log_sender, q->peer_url);
    item->index = q->after.index;
    item->served_ms = item->seen_ms;
}

static void query_end(struct query *q, const struct peer_log_response *response)
{
    if (response->refusal[0] == '\0')
        standby_record(q);
    response_send(q->log_sender->options.node, q->reader, response);
    query_drop(q);
}

static void query_refuse(struct query *q, const char *why)
{
    query_end(q, &(struct peer_log_response){ .refusal = why });
}

/* ---- segments ---- */

static void pack_run(struct io_job *job)
{
    struct query *q = LIST_ENTRY(job, struct query, job);
    if (!segment_pack(q->log_sender->options.keys, &q->segment, q->batch.entries, q->batch.count,
                      &q->bytes, &q->size))
        q->bytes = NULL;
}

static void pack_done(struct io_job *job)
{
    struct query *q = LIST_ENTRY(job, struct query, job);
    struct log_sender *r = q->log_sender;
    r->packing = NULL;
    r->first = (size_t)(q - r->queries) + 1;
    if (r->is_stopped) { /* the node may be gone */
        query_drop(q);
    } else if (!q->bytes) {
        query_refuse(q, "it is out of memory");
    } else {
        r->counters.sent_bytes += q->size;
        query_end(q, &(struct peer_log_response){ .refusal = "",
                                                  .is_caught_up = q->is_caught_up,
                                                  .segment = slice_of(q->bytes, q->size) });
    }
}

static void pack_begin(struct query *q)
{
    const struct log_sender_options *o = &q->log_sender->options;
    struct node_digest before;
    q->segment.state_hash_before =
        node_digest_at(o->node, q->after.index, &before) ? before.state_hash : 0;
    q->segment.revision = q->batch.digest.revision;
    q->segment.state_hash = q->batch.digest.state_hash;
    q->is_caught_up = !why_unconfirmed(q) &&
                      q->after.index + q->batch.count == node_machine_state(o->node)->applied.index;
    q->log_sender->packing = q;
    q->job = (struct io_job){
        .run = pack_run, .done = pack_done, .pool = IO_POOL_CHUNK, .is_urgent = true
    };
    list_init(&q->job.link);
    io_offload(o->io, &q->job);
}

/* ---- queries ---- */

static const char log_gone_text[] = "its log no longer has what this standby needs";

/* Returns NULL if the terms match. The standby checks the history itself (log_receiver.c). */
static const char *why_mismatched(const struct node *node, struct raft_pos pos)
{
    uint64_t term = node_log_term(node, pos.index);
    if (term == 0)
        return log_gone_text;
    return term == pos.term ? NULL : "its log has diverged from this standby's";
}

static void query_wait_end(struct query *q)
{
    const struct node *node = q->log_sender->options.node;
    if (q->after.index > node_machine_state(node)->applied.index)
        query_refuse(q, "its log is behind this standby's");
    else if (why_unconfirmed(q))
        query_refuse(q, why_unconfirmed(q));
    else if (!node_follow_is_applied(node))
        query_refuse(q, "it is behind its leader");
    else
        query_end(q, &(struct peer_log_response){ .refusal = "", .is_caught_up = true });
}

/* Opens the query's log reader. Returns NULL, or the reason for failure. */
static const char *log_open(struct query *q)
{
    struct node *node = q->log_sender->options.node;
    const struct replication_slot *slot =
        replication_slot_find(node_repl_slots(node), ARCHIVE_SLOT);
    if (!slot || !timeline_id_parse(slot->timeline, &q->segment.timeline))
        return "it has not started archiving yet";
    q->log = log_reader_open(node, q->after.index + 1);
    return q->log ? NULL : "it is out of memory";
}

static void query_turn(struct query *q, uint64_t now_ms)
{
    const struct node *node = q->log_sender->options.node;
    if (q->read_index.is_waiting && now_ms < q->read_deadline_ms)
        return;
    read_index_cancel(q);
    uint64_t applied = node_machine_state(node)->applied.index;
    const char *why = q->after.index <= applied ? why_mismatched(node, q->after) : NULL;
    if (node_trust(node) != NODE_TRUSTED) /* the standby would take our hash for the right one */
        why = differs_text;
    if (!why && !q->log && q->after.index < applied)
        why = log_open(q);
    if (why) {
        query_refuse(q, why);
        return;
    }
    if (q->log && q->log_sender->packing)
        return;
    switch (q->log ? log_reader_borrow(q->log, LOG_SENDER_SEGMENT_BYTES_MAX, &q->batch)
                   : LOG_READER_AGAIN) {
    case LOG_READER_BATCH:
        pack_begin(q);
        break;
    case LOG_READER_TRIMMED:
        query_refuse(q, log_gone_text);
        break;
    case LOG_READER_AGAIN:
        if (!q->log && now_ms >= q->deadline_ms)
            query_wait_end(q);
        break;
    }
}

static void on_read_index(struct read *read, enum etcd_error error)
{
    LIST_ENTRY(read, struct query, read_index)->lacks_read_index = error != ETCD_OK;
}

static void on_query(void *owner, uint64_t reader, const struct peer_log_query *query)
{
    struct log_sender *r = owner;
    if (query->cluster_id != node_status(r->options.node).cluster_id) { /* reveal no history ID */
        node_log_respond(r->options.node, reader,
                         &(struct peer_log_response){ .refusal = "it belongs to another cluster" });
        return;
    }
    const char *conflict = node_conflict_refusal(r->options.node, query->history);
    if (query->is_probe && !conflict) {
        struct log_sender_standby *item = standby_seen(r, query->peer_url);
        item->probed_ms = item->seen_ms;
        item->readiness = query->readiness;
        item->is_promoting = query->is_promoting;
        item->timeline_in_doubt = query->timeline_in_doubt;
    }
    if (conflict || query->is_probe || contact_on_query(r->options.contact, query)) {
        response_send(r->options.node, reader,
                      &(struct peer_log_response){ .refusal = conflict ? conflict : "" });
        return;
    }
    struct query *q = r->queries;
    while (q < r->queries + LOG_SENDER_QUERIES_MAX && q->reader != 0)
        q++;
    if (q == r->queries + LOG_SENDER_QUERIES_MAX) {
        r->counters.refused++;
        response_send(r->options.node, reader,
                      &(struct peer_log_response){ .refusal = "it is serving too many standbys" });
        return;
    }
    *q = (struct query){ .log_sender = r,
                         .reader = reader,
                         .after = query->after,
                         .deadline_ms = io_now_ms(r->options.io) + LOG_SENDER_WAIT_MS,
                         .read_deadline_ms = io_now_ms(r->options.io) + LOG_SENDER_READ_INDEX_MS,
                         .read_index = { .done = on_read_index, .ignores_suspension = true },
                         .lacks_read_index = query->needs_read_index };
    snprintf(q->peer_url, sizeof q->peer_url, "%s", query->peer_url);
    if (q->lacks_read_index && node_status(r->options.node).raft.leader != 0)
        node_read(r->options.node, &q->read_index);
}

static void log_sender_turn_end(void *self)
{
    struct log_sender *r = self;
    for (size_t i = 0; i < LOG_SENDER_QUERIES_MAX; i++) {
        struct query *q = &r->queries[(r->first + i) % LOG_SENDER_QUERIES_MAX];
        if (q->reader != 0 && q != r->packing)
            query_turn(q, io_now_ms(r->options.io));
        uint64_t due_ms = q->read_index.is_waiting ? q->read_deadline_ms : q->deadline_ms;
        if (q->reader != 0 && !q->log)
            io_wake_at(r->options.io, due_ms);
    }
}

/* ---- life cycle ---- */

struct log_sender *log_sender_open(const struct log_sender_options *options)
{
    struct log_sender *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    r->options = *options;
    node_log_serve(options->node, on_query, r);
    return r;
}

static void log_sender_stop(void *self)
{
    struct log_sender *r = self;
    r->is_stopped = true;
    node_log_serve(r->options.node, NULL, NULL);
    for (size_t i = 0; i < LOG_SENDER_QUERIES_MAX; i++)
        if (&r->queries[i] != r->packing)
            query_drop(&r->queries[i]);
}

static bool log_sender_is_idle(const void *self)
{
    const struct log_sender *r = self;
    return !r->packing;
}

const struct component_ops log_sender_component = {
    .turn_end = log_sender_turn_end,
    .stop = log_sender_stop,
    .is_idle = log_sender_is_idle,
    .free = free,
};

struct log_sender_counters log_sender_counters(const struct log_sender *r)
{
    return r ? r->counters : (struct log_sender_counters){ 0 };
}

const struct log_sender_standby *log_sender_standbys(const struct log_sender *r)
{
    return r->standbys;
}

void log_sender_expect(struct log_sender *r, const char *peer_url)
{
    standby_seen(r, peer_url)->seen_ms = 0;
}

void log_sender_forget(struct log_sender *r, size_t i)
{
    r->standbys[i] = (struct log_sender_standby){ .seen_ms = 0 };
}
