/* key_range.h: etcd's notation for a set of keys: key and range_end.
 *
 * An empty range_end means the single key, "\0" means all keys >= `key`, and anything else means
 * [key, range_end).
 *
 * Thread:   any; no state. */
#ifndef STATE_KEYSPACE_KEY_RANGE_H
#define STATE_KEYSPACE_KEY_RANGE_H

#include <protobuf-c/protobuf-c.h>

#include "base/slice.h"
#include "proto/pb_value.h"

struct key_range {
    struct slice start;
    struct slice end;
    bool is_point; /* only the key `start` */
    bool is_open;  /* no upper bound */
};

struct key_range key_range_point(struct slice key);
struct key_range key_range_of(ProtobufCBinaryData key, ProtobufCBinaryData range_end);

/* A watch with an empty key starts at the lowest possible key. */
struct key_range key_range_of_watch(ProtobufCBinaryData key, ProtobufCBinaryData range_end);

bool key_range_is_empty(const struct key_range *r);

bool key_range_has(const struct key_range *r, struct slice key);

/* Whether the ranges overlap, regardless of which keys exist. */
bool key_ranges_overlap(const struct key_range *a, const struct key_range *b);

#endif
