/* cluster.h: the initial cluster state for each input, and the oracles that check it.
 *
 * Authentication is enabled. The limited user "app" may read and write the prefix "app/". Lease 1
 * holds keys outside that prefix, including the leader key of the election "secret"; lease 2 holds
 * the lock "app/l". Some values and names are secrets that no recipe generates.
 *
 * The oracles abort unless all of the following hold:
 * 1. Anonymous callers have changed nothing. This is checked before any user acts.
 * 2. The limited user has changed no key outside its prefix, and no user, role, member or alarm.
 *    This is checked before root or a peer acts, since they may change anything.
 * 3. At that point root can log in, write and watch. At the end it still gets a response.
 * 4. No secret reaches a principal that may not read it, as long as permissions are unchanged.
 * 5. Each line of the audit log is a JSON object in UTF-8, and contains no key's value.
 *
 * Lifetime: from cluster_open to cluster_close; one at a time. Thread: one. */
#ifndef TESTS_FUZZ_MEMBER_CLUSTER_H
#define TESTS_FUZZ_MEMBER_CLUSTER_H

#include "tests/fuzz/member/clients.h"

#define CLUSTER_PASSWORD "pw" /* for both users */

/* Starts the member and its clients. */
void cluster_open(struct slice input);
/* Call this before a principal acts. Peers count as root. */
void cluster_before(enum principal principal);
void cluster_close(void);

#endif
