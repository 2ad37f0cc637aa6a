/* harness.h: runs a single-member cluster with an audit log, encryption at rest, and a signed,
 * encrypted archive.
 *
 * Each input gets a fresh member, so a failure can be reproduced from that input alone. Time, files
 * and connections are faked; LMDB and the archive use a real directory in memory. Host names are
 * not resolved, and a checksum stands in for bcrypt.
 * Lifetime: from harness_open to harness_close; one member at a time. Thread: one.
 * Errors: aborts if the member fails to start or close, or stops without harness_allow_stop. */
#ifndef TESTS_FUZZ_MEMBER_HARNESS_H
#define TESTS_FUZZ_MEMBER_HARNESS_H

#include "server/daemon/daemon.h"
#include "tests/support/fake_net.h"

/* The only address that accepts a connection from the member. */
#define HARNESS_LEARNER_URL "http://127.0.0.1:2"

/* --max-request-bytes plus the member's allowance for gRPC overhead. */
enum { HARNESS_MESSAGE_BYTES_MAX = 24000 + (512 << 10) };

enum harness_side { HARNESS_CLIENTS, HARNESS_PEERS, HARNESS_DIALLED, HARNESS_SIDES };

/* Returns once the member is serving at the highest feature level. */
void harness_open(void);
/* Shuts the member down and passes its audit log to `check`. */
void harness_close(void (*check)(struct slice audit_log));

/* Allows the member to stop in an orderly way from now on. */
void harness_allow_stop(void);
bool harness_has_stopped(void);
struct node *harness_node(void);

/* Connects from 10.0.0.host. Returns -1 if the connection is refused; all functions below accept
 * that value. Descriptors of closed connections are reused, which discards their output. */
int harness_connect(enum harness_side side, uint8_t host);
bool harness_is_connected(enum harness_side side, int fd);
/* Copies the bytes. Like a socket, the harness buffers them while the member is not reading. */
void harness_send(enum harness_side side, int fd, struct slice bytes);
/* Returns everything that the member has sent on a connection, valid until the next turn or
 * harness_connect. */
struct slice harness_output(enum harness_side side, int fd);
void harness_hang_up(enum harness_side side, int fd);
/* While clients are stalled, the member's sends to them do not complete. */
void harness_stall_clients(bool is_stalled);

void harness_turn(void);
void harness_settle(void); /* runs turns until the member is idle */
void harness_advance(uint64_t ms);

#endif
