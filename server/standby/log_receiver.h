/* log_receiver.h: streams the log from a member (log_sender.h) to a standby, ahead of the archive.
 *
 * It queries one member for as long as that member responds, and then moves on to the next: first
 * those that the operator named, then those in the log, excluding http URLs if the operator named
 * only https ones. It rejects entries of another epoch (state/members/epoch.h), because only the
 * archive can confirm a promotion. Only a member of the standby's own history can confirm that it
 * has caught up. Every response is also passed to the probe (probe.h).
 *
 * Owner:    the standby (embedded).
 * Lifetime: log_receiver_init; log_receiver_stop before the node closes; it may be freed once
 *           its step is LOG_RECEIVER_IDLE.
 * Thread:   the loop's. Segments are unpacked in jobs.
 * Bounds:   memory: one segment, twice while it is unpacked.
 * Errors:   it tries the next member. If all of them fail, last_error has the reason. */
#ifndef SERVER_STANDBY_LOG_RECEIVER_H
#define SERVER_STANDBY_LOG_RECEIVER_H

#include "base/error.h"
#include "rpc/peer/log.h"
#include "server/standby/pending_segment.h"
#include "server/standby/probe.h"
#include "state/machine/lineage.h"

struct log_receiver_options {
    struct io *io;
    struct node *node;
    struct probe *probe;
    const char *const *urls;        /* peer URLs of members; borrowed */
    size_t url_count;               /* 0: the receiver is disabled */
    const struct backup_keys *keys; /* borrowed; NULL: the archive is not encrypted */
};

enum log_receiver_step {
    LOG_RECEIVER_IDLE, /* pausing, or appending pending_segment */
    LOG_RECEIVER_QUERYING,
    LOG_RECEIVER_UNPACKING, /* in a job */
};

struct log_receiver {
    struct log_receiver_options options;
    /* The owner may read these. */
    char url[PEER_URL_BYTES_MAX + 1]; /* of the member being queried */
    struct error last_error;          /* unset: none */
    uint64_t caught_up_ms;            /* when the standby last caught up with a member; 0: never */
    uint64_t wall_ms;                 /* when the newest received entry was proposed; 0: none */
    uint32_t failures;                /* consecutive */
    uint64_t state_hash;              /* at the position in the last query */
    bool hash_differs;                /* the standby's state differs from the member's */
    enum log_receiver_step step;
    /* Internal. */
    uint64_t not_before_ms;
    uint64_t responded_ms; /* time of the last response; 0: no member responds */
    uint32_t candidate;    /* position of `url` among the candidates */
    struct error first_error;
    bool is_fenced;    /* by a MOVED alarm: apply only segments that may lift or renew it */
    bool is_caught_up; /* according to the response being processed */
    bool has_history;
    struct lineage history; /* the member's, according to that response */
    bool is_stopped;
    struct peer_log_request request;
    /* Owned by the job while it runs. */
    struct io_job job;
    struct block *block;
    struct slice encoded;
    enum container_err err;
    struct pending_segment pending_segment;
};

void log_receiver_init(struct log_receiver *t, const struct log_receiver_options *options);

/* Call after node_turn_end. Unless may_follow is set, it stops appending and drops its segment. */
void log_receiver_turn_end(struct log_receiver *t, bool may_follow, bool is_fenced);

void log_receiver_stop(struct log_receiver *t);

/* Whether a member has responded recently, and whether the standby had then caught up with it. */
bool log_receiver_follows(const struct log_receiver *t);
bool log_receiver_is_caught_up(const struct log_receiver *t);

#endif
