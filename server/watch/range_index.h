/* range_index.h: finds which of many key ranges contain a key, in time proportional to the number
 * of matches.
 *
 * Single keys are in a hash table that grows one bucket at a time (linear hashing, Litwin 1980), so
 * that no insertion is slow. Ranges are in an interval tree, balanced as a treap: it is sorted by
 * start key, and each node records the maximum end in its subtree.
 *
 * The tree orders ranges by the first RANGE_INDEX_PREFIX_BYTES of their bounds and then by a hash,
 * so the cost of adding or removing a range does not depend on the length of other ranges' keys.
 *
 * Owner:    the caller embeds the nodes and owns the bytes of their ranges. Neither may change
 *           while the node is in an index.
 * Thread:   one at a time. Nothing is allocated after initialisation, so nothing can fail. */
#ifndef SERVER_WATCH_RANGE_INDEX_H
#define SERVER_WATCH_RANGE_INDEX_H

#include "base/hash.h"
#include "state/keyspace/key_range.h"

enum { RANGE_INDEX_PREFIX_BYTES = 1024 };

struct range_node {
    struct key_range range; /* must not be empty */
    uint32_t kind;          /* distinguishes nodes with the same range */
    uint64_t hash;
    uint64_t tiebreak;       /* orders ranges whose bounds have the same prefixes */
    struct range_node *left; /* for a single key: the next node in its bucket */
    struct range_node *right;
    const struct range_node *max_end; /* the node in this subtree whose range ends last */
};

struct range_index {
    struct range_node **buckets; /* for single keys */
    size_t bucket_count;         /* capacity */
    size_t buckets_used;
    size_t bucket_mask; /* smallest mask that covers the buckets in use */
    size_t point_count; /* single keys */
    struct range_node *root;
    struct hash_seed seed; /* prevents clients from choosing colliding keys */
};

/* `buckets` is an array of bucket_count zeroed elements, owned by the caller. The number in use
 * follows the peak number of single keys. */
void range_index_init(struct range_index *index, struct range_node **buckets, size_t bucket_count,
                      struct hash_seed seed);

/* Returns the node with exactly this range and kind, or NULL. */
struct range_node *range_index_find(const struct range_index *index, const struct key_range *range,
                                    uint32_t kind);

/* The node's range and kind must be set, and that pair must not be in the index yet. */
void range_index_add(struct range_index *index, struct range_node *node);
void range_index_remove(struct range_index *index, struct range_node *node);

typedef bool range_match_fn(void *owner, struct range_node *node, bool has_key);

/* Runs fn for each node whose range contains the key: first single keys, then ranges in tree order.
 * fn must not change the index. If it returns false for a range, the search stops and returns that
 * node; otherwise the result is NULL. The few nodes for a single key never stop it.
 *
 * If the prefixes are inconclusive, the whole key is compared. fn then runs even if the range does
 * not contain the key, with has_key false, so that the caller can count the work and stop.
 *
 * `after` is NULL, or holds the range, kind and tiebreak of the node at which an earlier search
 * stopped. The search resumes after that position, even if the index has changed and the node is
 * gone. */
const struct range_node *range_index_match(const struct range_index *index, struct slice key,
                                           const struct range_node *after, range_match_fn *fn,
                                           void *owner);

#endif
