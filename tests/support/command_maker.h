/* command_maker.h: builds the commands of log entries in an arena, for tests. */
#ifndef TESTS_SUPPORT_COMMAND_MAKER_H
#define TESTS_SUPPORT_COMMAND_MAKER_H

#include "command.pb-c.h"
#include "tests/support/request_maker.h"

Holdfastpb__Command *command_new(struct arena *a);
Holdfastpb__Command *put_of(struct arena *a, const char *key, int64_t lease);
Holdfastpb__Command *delete_of(struct arena *a, const char *key, const char *end);
Holdfastpb__Command *txn_of(struct arena *a, make_op *then, make_op *or_else);
Holdfastpb__Command *compaction_of(struct arena *a, int64_t revision);
Holdfastpb__Command *grant_of(struct arena *a, int64_t id);
Holdfastpb__Command *revoke_of(struct arena *a, int64_t id);

/* Adds a lease to a command from revoke_of, and returns the command. */
enum { REVOKE_IDS_MAX = 8 };
Holdfastpb__Command *revoke_also(Holdfastpb__Command *revoke, int64_t id);

#endif
