/* log_sender.h: a member gives its committed log to standbys that ask for it (log_receiver.h).
 *
 * It answers with a segment as the archive would have it: compressed, and encrypted and signed with
 * the keys of the backup. Any member
 * answers, from memory or from its log store. It keeps no log for standbys: what it has let
 * go of is in the archive.
 *
 * "You have caught up" opens a closed standby to clients, and a member's own progress says nothing
 * about the cluster's. Such a standby therefore asks for a ReadIndex; later queries cost none.
 * A position does not identify a history, so responses also carry the member's history ID.
 * A probe (probe.h) gets only that and the auth epoch, and does not count as a query.
 *
 * Owner:    the daemon.
 * Lifetime: from log_sender_open until its component is freed. Stop it before the node closes.
 * NULL is fine. Thread:   the loop's. Segments are made in jobs. Bounds:   LOG_SENDER_QUERIES_MAX
 * at a time, each for LOG_SENDER_SEGMENT_BYTES_MAX or a single entry. Others are refused, and
 * counted. Errors:   the standby gets the reason. */
#ifndef SERVER_BACKUP_STANDBY_LOG_SENDER_H
#define SERVER_BACKUP_STANDBY_LOG_SENDER_H

#include "base/component.h"
#include "server/backup/format/keys.h"
#include "server/node/node.h"

enum {
    LOG_SENDER_QUERIES_MAX = 8,
    LOG_SENDER_SEGMENT_BYTES_MAX = 2 << 20,
    LOG_SENDER_WAIT_MS = 250,        /* for a new entry; then the answer is that there is none */
    LOG_SENDER_READ_INDEX_MS = 1500, /* then the standby gets entries, but no confirmation */
};

struct log_sender_options {
    struct io *io;
    struct node *node;
    const struct backup_keys *keys; /* borrowed; NULL: nothing is encrypted or signed */
};

struct log_sender_counters {
    uint64_t sent_bytes; /* of segments */
    uint64_t refused;    /* queries beyond the cap */
};

struct log_sender;

/* NULL: no memory. */
struct log_sender *log_sender_open(const struct log_sender_options *options);
extern const struct component_ops log_sender_component; /* after the node's */

struct log_sender_counters log_sender_counters(const struct log_sender *r);

#endif
