/* whole.h: a whole member, alone in its cluster, for the targets that send to its ports.
 *
 * Each input gets a new member. Its time, files and connections are fakes; only LMDB has a real
 * directory. Names are not resolved, and only cheap hashes of passwords are computed.
 * Owner: whole_open .. whole_close; one at a time. Thread: one. */
#ifndef TESTS_FUZZ_WHOLE_H
#define TESTS_FUZZ_WHOLE_H

#include "server/daemon/daemon.h"
#include "tests/support/fake_net.h"

/* The one address that answers when the member dials it. */
#define WHOLE_OTHER_URL "http://127.0.0.1:2"

enum whole_side { WHOLE_CLIENTS, WHOLE_PEERS, WHOLE_DIALLED, WHOLE_SIDES };

/* Returns when the member serves, at the highest feature level. */
void whole_open(void);
void whole_close(void);

/* From now on it is no failure if the member stops in good order. */
void whole_allow_stop(void);

struct node *whole_node(void);
struct fake_net *whole_net(enum whole_side side);
bool whole_has_stopped(void);

/* Whether the member has a connection of this number, which may be -1. */
bool whole_is_connected(enum whole_side side, int fd);
/* Bytes that the member does not read now are lost. */
void whole_send(enum whole_side side, int fd, struct slice bytes);
void whole_hang_up(enum whole_side side, int fd);

void whole_turn(void);
void whole_settle(void); /* turns, until no job and no write waits */
void whole_pass(uint64_t ms);

#endif
