/* compare.h: one compare of a transaction, against the newest state of a key.
 *
 * Pure functions. Any thread. */
#ifndef SERVER_KEYSPACE_COMPARE_H
#define SERVER_KEYSPACE_COMPARE_H

#include "rpc.pb-c.h"
#include "storage/memory/record.h"

/* Whether the compare needs record->value. */
bool compare_is_on_value(const Etcdserverpb__Compare *c);

bool compare_holds(const Etcdserverpb__Compare *c, const struct kv_record *record);

/* An absent key has version, revisions and lease 0. It has no value, so a compare of its value is
 * false. */
bool compare_absent(const Etcdserverpb__Compare *c);

#endif
