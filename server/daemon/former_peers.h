/* former_peers.h: what a member leaves in its data directory when it sets its data aside in order
 * to rejoin.
 *
 * Its flags may name it as an initial member, or even the only one, and the cluster that has
 * removed it no longer dials it. It would thus bootstrap a second cluster. The file "former-peers"
 * prevents that, and has the peer URLs at which to ask for a new ID (join.h), one per line. After a
 * removal, a last line has "removed=" and the old member ID in hexadecimal (auto_restore.h).
 *
 * Thread: any. Blocks, so use it before the loop runs or after it has stopped. */
#ifndef SERVER_DAEMON_FORMER_PEERS_H
#define SERVER_DAEMON_FORMER_PEERS_H

#include "base/io.h"
#include "rpc/peer/peer.h"
#include "server/members/membership.h"

struct former_peers {
    bool exists;         /* even without URLs */
    uint64_t removed_id; /* 0: it has yielded, and was not removed */
    uint32_t count;
    char urls[RAFT_MEMBERS_MAX][PEER_URL_BYTES_MAX + 1];
};

/* Copies the URL, unless it is empty or there is no room. */
void former_peers_add(struct former_peers *peers, const char *url);

/* Sets the data directory aside (old_data_keep), and puts one with only this file in its place. An
 * empty file named `marker` is included, unless that is NULL. Logs why if it fails. */
bool former_peers_leave(struct io *io, const char *member_dir, const char *kind,
                        const struct former_peers *peers, const char *marker) MUST_USE;

/* Completes or undoes a former_peers_leave that a crash has interrupted. Returns 0, or -errno if
 * the member must not start. */
int former_peers_recover(struct io *io, const char *member_dir) MUST_USE;

/* A file that cannot be read exists, but has no URLs. */
void former_peers_load(struct io *io, const char *member_dir, struct former_peers *ret_peers);

#endif
