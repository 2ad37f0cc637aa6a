/* contact.h: fences a superseded cluster as soon as it is in contact with its successor, without
 * the repository.
 *
 * Clients may have the endpoints of both regions, so an old region that returns and cannot read the
 * chain of timeline records (chain.h) would take their writes. Every member therefore keeps asking
 * the peers in --standby-of for their lineage, and tells them its own. A member that learns of a
 * later one in its history proposes the fence, and as a leader makes clients wait until then. One
 * working direction between any two members is enough.
 *
 * Only a cluster that was promoted, or has lifted its fence, tells its lineage unasked. A test
 * restore may have been started with a copy of the configuration, and must not stop the original.
 * An epoch without a record cannot be ordered against the later timelines of its parent, so only
 * the repository fences it, unless it is a promotion and a third epoch has stored a record since.
 *
 * The question is a log query (rpc/peer/log.h) for the entries after index 0. No standby sends
 * that, and a member of 1.0.0-rc.2 refuses it with its lineage, which is all that is needed.
 *
 * Owner:    the daemon (embedded), on a member with a repository.
 * Lifetime: from contact_open until the node is gone. Stop it before the node closes.
 * Thread:   the loop's.
 * Bounds:   one query per peer and second, and one proposal at a time.
 * Errors:   a peer that fails is asked again, and a proposal that fails is repeated. */
#ifndef SERVER_ARCHIVER_CONTACT_H
#define SERVER_ARCHIVER_CONTACT_H

#include "base/component.h"
#include "rpc/peer/log.h"
#include "server/node/node.h"

struct contact_peer {
    struct contact *contact;
    struct peer_log_request request;
    uint64_t not_before_ms;
    bool is_querying;
    bool is_asked; /* it has responded or failed since contact_refresh */
};

struct contact {
    struct io *io;
    struct node *node;
    size_t peer_count;
    struct contact_peer peers[PEER_LOG_CHANNELS];
    bool is_established;  /* a peer has responded since startup; others may read this */
    struct lineage later; /* the last one heard that superseded this cluster; history 0: none */
    char later_url[PEER_URL_BYTES_MAX + 1];
    struct request request;
    uint8_t command[SUCCESSION_COMMAND_BYTES_MAX];
    uint64_t submit_ms; /* earliest time of the next proposal */
    bool is_submitting;
    bool is_stopped;
};

/* `urls` are borrowed, and at most PEER_LOG_CHANNELS. With none, the member only listens. */
void contact_open(struct contact *c, struct io *io, struct node *node, const char *const *urls,
                  size_t url_count);
extern const struct component_ops contact_component; /* after the node's */

/* Returns whether the query is another cluster's question, and if so takes note of its lineage. The
 * caller has checked the cluster ID, and responds. */
bool contact_on_query(struct contact *c, const struct peer_log_query *query) MUST_USE;

/* Whether this cluster has a successor, as far as this member's applied state tells. */
bool contact_is_superseded(const struct contact *c);

/* Asks every peer again now. contact_has_asked_all says when each has responded or failed. */
void contact_refresh(struct contact *c);
bool contact_has_asked_all(const struct contact *c);

#endif
