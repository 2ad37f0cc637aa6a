/* next_release.h: a stand-in for the next release, for tests of rolling upgrades.
 *
 * It supports one feature level more than the product, and pretends that Replay is a command that
 * needs this level. Programs that are linked with NEXT_WRAP (tools/make/test.mk) get it in place of
 * state/machine/level.c. Do not send Replay to a member of the current release in a mixed cluster:
 * unlike a real old release, it would accept the command. */
#ifndef TESTS_SUPPORT_NEXT_RELEASE_H
#define TESTS_SUPPORT_NEXT_RELEASE_H

#include <stdbool.h>

/* Defined by each such program: whether the calling code behaves as the next release. */
bool next_release_is_active(void);

#endif
