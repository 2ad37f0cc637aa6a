/* log_receiver.h: a standby reads the log from a member of the cluster (log_sender.h), ahead of the
 * archive.
 *
 * It asks one member for as long as that answers, and otherwise the next one: first those that the
 * operator has named, then those that the log names, except for http URLs if the operator has named
 * only https ones. Entries of another era (server/members/era.h) are not taken: only the archive
 * says which cluster has taken over. Only a member of the standby's own history confirms that it
 * has caught up. Every response is also passed to the probe (probe.h).
 *
 * Owner:    the standby, in place.
 * Lifetime: log_receiver_init; log_receiver_stop before the node closes; it may be freed once
 *           is_running is false.
 * Thread:   the loop's. Segments are opened in jobs.
 * Bounds:   memory: one segment, twice while it is opened.
 * Errors:   the next member is asked. `trouble` says why when none of them gives its log. */
#ifndef SERVER_BACKUP_STANDBY_LOG_RECEIVER_H
#define SERVER_BACKUP_STANDBY_LOG_RECEIVER_H

#include "base/error.h"
#include "rpc/peer/log.h"
#include "server/backup/standby/pending_segment.h"
#include "server/backup/standby/probe.h"
#include "server/machine/history_id.h"

struct log_receiver_options {
    struct io *io;
    struct node *node;
    struct probe *probe;
    const char *const *urls;        /* peer URLs of members; borrowed */
    size_t url_count;               /* 0: it does nothing */
    const struct backup_keys *keys; /* borrowed; NULL: the archive is not encrypted */
};

struct log_receiver {
    struct log_receiver_options options;
    /* For the owner to read. */
    char url[PEER_URL_BYTES_MAX + 1]; /* of the member that is asked */
    struct error trouble;             /* unset: none */
    uint64_t level_ms;   /* when the standby last had all that a member had; 0: not yet */
    uint64_t wall_ms;    /* when the newest entry that it took was proposed; 0: it took none */
    uint32_t failures;   /* in a row */
    uint64_t state_hash; /* at the position in the last query */
    bool differs;        /* the standby's state is another one than the member's */
    bool is_running;     /* a job */
    /* Internal. */
    uint64_t not_before_ms;
    uint64_t answered_ms; /* when a member last did; 0: none does */
    uint32_t place;       /* of `url` among those that may be asked */
    struct error why_not_first;
    bool is_fenced; /* by a MOVED alarm: it applies only segments that may lift or renew that */
    bool is_asking;
    bool is_caught_up; /* says the answer that is being taken */
    bool has_history;
    struct history_id history; /* the member's, according to that answer */
    bool is_stopped;
    struct peer_log_request ask;
    /* Of the job while it runs. */
    struct io_job job;
    struct block *block;
    struct slice sealed;
    enum sealed_err err;
    struct pending_segment pending_segment;
};

void log_receiver_init(struct log_receiver *t, const struct log_receiver_options *options);

/* After node_turn_end. Without may_follow it appends nothing more, and lets go of what it holds. */
void log_receiver_turn_end(struct log_receiver *t, bool may_follow, bool is_fenced);

void log_receiver_stop(struct log_receiver *t);

/* Whether a member has answered a moment ago; and whether it had nothing more then. */
bool log_receiver_follows(const struct log_receiver *t);
bool log_receiver_is_level(const struct log_receiver *t);

#endif
