/* invariants.h: the invariants of the roles in role_manager.h, which the simulator checks. They
 * must hold whatever the repository contains, and whatever other nodes send.
 *
 * Thread:   the loop's, between turns, until the role is stopped.
 * Errors:   a violation fails an assertion. */
#ifndef SERVER_STANDBY_INVARIANTS_H
#define SERVER_STANDBY_INVARIANTS_H

struct demotion;
struct initial_member;
struct standby;

void standby_check_invariants(const struct standby *s);
void initial_member_check_invariants(const struct initial_member *m);
void demotion_check_invariants(const struct demotion *d);

#endif
