/* compare.h: evaluates one compare of a transaction against the current state of a key.
 *
 * Pure functions; any thread. */
#ifndef STATE_KEYSPACE_COMPARE_H
#define STATE_KEYSPACE_COMPARE_H

#include "rpc.pb-c.h"
#include "storage/memory/record.h"

/* Whether the compare needs record->value. */
bool compare_is_on_value(const Etcdserverpb__Compare *c);

bool compare_holds(const Etcdserverpb__Compare *c, const struct kv_record *record);

/* Evaluates the compare for an absent key, whose version, revisions and lease are 0. It has no
 * value, so a value compare is false. */
bool compare_absent(const Etcdserverpb__Compare *c);

#endif
