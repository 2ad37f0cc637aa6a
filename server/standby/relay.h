/* relay.h: a member gives its committed log to standbys that ask for it (tap.h).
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
 * Lifetime: relay_open, relay_stop before the node closes, relay_close after that. NULL is fine.
 * Thread:   the loop's. Segments are made in jobs.
 * Bounds:   RELAY_QUERIES_MAX at a time, each for RELAY_SEGMENT_BYTES_MAX or a single entry. Others
 *           are refused, and counted.
 * Errors:   the standby gets the reason. */
#ifndef SERVER_STANDBY_RELAY_H
#define SERVER_STANDBY_RELAY_H

#include "server/backup/keys.h"
#include "server/node/node.h"

enum {
    RELAY_QUERIES_MAX = 8,
    RELAY_SEGMENT_BYTES_MAX = 2 << 20,
    RELAY_WAIT_MS = 250,        /* for a new entry; then the answer is that there is none */
    RELAY_READ_INDEX_MS = 1500, /* then the standby gets entries, but no confirmation */
};

struct relay_options {
    struct io *io;
    struct node *node;
    const struct backup_keys *keys; /* borrowed; NULL: nothing is encrypted or signed */
};

struct relay_counters {
    uint64_t sent_bytes; /* of segments */
    uint64_t refused;    /* queries beyond the cap */
};

struct relay;

/* NULL: no memory. */
struct relay *relay_open(const struct relay_options *options);
void relay_turn_end(struct relay *r); /* after node_turn_end */
void relay_stop(struct relay *r);
/* `fn` runs when no job is under way, perhaps at once. */
void relay_close(struct relay *r, void (*fn)(void *owner), void *owner);

struct relay_counters relay_counters(const struct relay *r);

#endif
