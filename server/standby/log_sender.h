/* log_sender.h: serves a member's committed log to standbys (log_receiver.h).
 *
 * A response carries a segment in the archive's format: compressed, and encrypted and signed with
 * the backup keys. Any member can respond, from memory or from its log store. It retains no log for
 * standbys, since anything it has trimmed is in the archive.
 *
 * "You have caught up" lets a standby start serving clients, but a member's own progress says
 * nothing about the cluster's. A standby that is not serving yet therefore requests a ReadIndex;
 * later queries need none. A position does not identify a history, so responses also carry the
 * member's history ID. A probe (probe.h) gets only that and the auth epoch, and does not count as a
 * query.
 *
 * Owner:    the daemon. It may be NULL.
 * Lifetime: from log_sender_open until its component is freed. Stop it before the node closes.
 * Thread:   the loop's. Segments are packed in jobs.
 * Bounds:   LOG_SENDER_QUERIES_MAX concurrent queries, each for LOG_SENDER_SEGMENT_BYTES_MAX or a
 *           single entry. Further queries are refused and counted. It remembers the
 *           LOG_SENDER_STANDBYS_MAX standbys that it has seen most recently.
 * Errors:   the reason is sent to the standby. */
#ifndef SERVER_STANDBY_LOG_SENDER_H
#define SERVER_STANDBY_LOG_SENDER_H

#include "backup/format/keys.h"
#include "base/component.h"
#include "proto/readiness.h"
#include "rpc/peer/peer.h"
#include "server/node/node.h"

enum {
    LOG_SENDER_QUERIES_MAX = 8,
    LOG_SENDER_STANDBYS_MAX = 2 * LOG_SENDER_QUERIES_MAX,
    LOG_SENDER_SEGMENT_BYTES_MAX = 2 << 20,
    LOG_SENDER_WAIT_MS = 250,        /* for a new entry, before sending an empty response */
    LOG_SENDER_READ_INDEX_MS = 1500, /* after this, the standby gets entries but no confirmation */
};

struct contact;

struct log_sender_options {
    struct io *io;
    struct node *node;
    const struct backup_keys *keys; /* borrowed; NULL: nothing is encrypted or signed */
    struct contact *contact;        /* borrowed; gets the queries of other clusters' members */
};

struct log_sender_counters {
    uint64_t sent_bytes; /* of segments */
    uint64_t refused;    /* queries beyond the cap */
};

/* A standby that has polled this member or streamed from it. For monitoring only. */
struct log_sender_standby {
    char peer_url[PEER_URL_BYTES_MAX + 1]; /* as it reports it, in printable ASCII; "": unused */
    uint64_t index;                        /* of its last entry */
    uint64_t served_ms; /* io_now_ms of its last query that was not refused; 0: none */
    uint64_t seen_ms;   /* of that query or its last probe; 0: none */
    uint64_t probed_ms; /* of that probe; 0: none */
    struct readiness_report readiness; /* as of then */
    bool is_promoting;                 /* likewise, and so is the next */
    uint32_t timeline_in_doubt;
};

struct log_sender;

/* Returns NULL if out of memory. */
struct log_sender *log_sender_open(const struct log_sender_options *options);
extern const struct component_ops log_sender_component; /* after the node's */

struct log_sender_counters log_sender_counters(const struct log_sender *r);

/* Returns LOG_SENDER_STANDBYS_MAX items in no particular order, valid until control returns to the
 * loop. */
const struct log_sender_standby *log_sender_standbys(const struct log_sender *r);

/* Lists a standby before it has been seen. */
void log_sender_expect(struct log_sender *r, const char *peer_url);

/* Clears item i of those. */
void log_sender_forget(struct log_sender *r, size_t i);

#endif
