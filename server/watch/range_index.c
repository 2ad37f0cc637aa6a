#include "server/watch/range_index.h"

#include "base/assert.h"

void range_index_init(struct range_index *index, struct range_node **buckets, size_t bucket_count,
                      struct hash_seed seed)
{
    ASSERT(bucket_count > 0);
    *index = (struct range_index){
        .buckets = buckets, .bucket_count = bucket_count, .buckets_used = 1, .seed = seed
    };
}

/* ---- single keys ---- */

static struct range_node **bucket_of(const struct range_index *index, uint64_t hash)
{
    size_t i = hash & index->bucket_mask;
    return &index->buckets[i < index->buckets_used ? i : i & (index->bucket_mask >> 1)];
}

/* Adds one bucket by splitting the one that has held its nodes so far. */
static void bucket_add(struct range_index *index)
{
    size_t added = index->buckets_used++;
    if (added > index->bucket_mask)
        index->bucket_mask = 2 * index->bucket_mask + 1;
    struct range_node **to = &index->buckets[added];
    struct range_node **at = &index->buckets[added & (index->bucket_mask >> 1)];
    for (struct range_node *node; (node = *at);) {
        if ((node->hash & index->bucket_mask) != added) {
            at = &node->left;
            continue;
        }
        *at = node->left;
        node->left = *to;
        *to = node;
    }
}

/* Returns the link that points to the node, or the final NULL link if there is no such node. */
static struct range_node **point_link(const struct range_index *index, uint64_t hash,
                                      struct slice key, uint32_t kind)
{
    struct range_node **at = bucket_of(index, hash);
    while (*at &&
           ((*at)->hash != hash || (*at)->kind != kind || !slice_equal((*at)->range.start, key)))
        at = &(*at)->left;
    return at;
}

/* ---- ranges ---- */

static struct slice prefix_of(struct slice key)
{
    return slice_of(key.data,
                    key.size < RANGE_INDEX_PREFIX_BYTES ? key.size : RANGE_INDEX_PREFIX_BYTES);
}

static int prefix_compare(struct slice a, struct slice b)
{
    return slice_compare(prefix_of(a), prefix_of(b));
}

static int end_compare(const struct key_range *a, const struct key_range *b)
{
    if (a->is_open || b->is_open)
        return a->is_open - b->is_open;
    return prefix_compare(a->end, b->end);
}

static uint64_t tiebreak_of(const struct range_index *index, const struct key_range *range,
                            uint32_t kind)
{
    uint64_t hash = hash_u64(index->seed, hash_bytes(index->seed, range->start) + kind);
    return range->is_open ? hash
                          : hash_u64(index->seed, hash ^ hash_bytes(index->seed, range->end));
}

/* Whole keys are compared only if the hashes are equal, which a client can arrange only by watching
 * the same range. */
static int order(const struct range_node *a, const struct range_node *b)
{
    int by = prefix_compare(a->range.start, b->range.start);
    if (by == 0)
        by = end_compare(&a->range, &b->range);
    if (by == 0)
        by = (a->kind > b->kind) - (a->kind < b->kind);
    if (by == 0)
        by = (a->tiebreak > b->tiebreak) - (a->tiebreak < b->tiebreak);
    if (by == 0)
        by = slice_compare(a->range.start, b->range.start);
    return by != 0 || a->range.is_open ? by : slice_compare(a->range.end, b->range.end);
}

static void max_end_update(struct range_node *node)
{
    const struct range_node *sides[] = { node->left, node->right };
    node->max_end = node;
    for (size_t i = 0; i < 2; i++) {
        if (sides[i] && end_compare(&sides[i]->max_end->range, &node->max_end->range) > 0)
            node->max_end = sides[i]->max_end;
    }
}

/* Splits the tree into the nodes before `pivot` and those after it. */
static void split(struct range_node *tree, const struct range_node *pivot,
                  struct range_node **ret_before, struct range_node **ret_after)
{
    if (!tree) {
        *ret_before = NULL;
        *ret_after = NULL;
        return;
    }
    if (order(pivot, tree) < 0) {
        split(tree->left, pivot, ret_before, &tree->left);
        *ret_after = tree;
    } else {
        split(tree->right, pivot, &tree->right, ret_after);
        *ret_before = tree;
    }
    max_end_update(tree);
}

/* Merges two trees; all nodes of `before` must precede all nodes of `after`. */
static struct range_node *merge(struct range_node *before, struct range_node *after)
{
    if (!before || !after)
        return before ? before : after;
    struct range_node *top = before->hash > after->hash ? before : after;
    if (top == before)
        before->right = merge(before->right, after);
    else
        after->left = merge(before, after->left);
    max_end_update(top);
    return top;
}

static struct range_node *tree_add(struct range_node *tree, struct range_node *node)
{
    if (!tree || node->hash > tree->hash) {
        split(tree, node, &node->left, &node->right);
        max_end_update(node);
        return node;
    }
    if (order(node, tree) < 0)
        tree->left = tree_add(tree->left, node);
    else
        tree->right = tree_add(tree->right, node);
    max_end_update(tree);
    return tree;
}

static struct range_node *tree_remove(struct range_node *tree, const struct range_node *node)
{
    ASSERT(tree);
    if (tree == node)
        return merge(tree->left, tree->right);
    if (order(node, tree) < 0)
        tree->left = tree_remove(tree->left, node);
    else
        tree->right = tree_remove(tree->right, node);
    max_end_update(tree);
    return tree;
}

/* Returns false only if the range ends at or before the key. */
static bool may_end_after(const struct range_node *node, struct slice key)
{
    int by = node->range.is_open ? -1 : prefix_compare(key, node->range.end);
    return by < 0 || (by == 0 && key.size >= RANGE_INDEX_PREFIX_BYTES);
}

/* Confirms a match of the prefixes, which is already exact for a short key. */
static bool candidate_has(const struct range_node *node, struct slice key)
{
    return key.size < RANGE_INDEX_PREFIX_BYTES || key_range_has(&node->range, key);
}

struct search {
    struct slice key;
    range_match_fn *fn;
    void *owner;
};

static const struct range_node *tree_match(const struct search *s, struct range_node *node,
                                           const struct range_node *after)
{
    for (; node && may_end_after(node->max_end, s->key); node = node->right) {
        if (after && order(after, node) >= 0)
            continue;
        const struct range_node *stop = tree_match(s, node->left, after);
        if (stop || prefix_compare(s->key, node->range.start) < 0)
            return stop;
        if (may_end_after(node, s->key) && !s->fn(s->owner, node, candidate_has(node, s->key)))
            return node;
        after = NULL;
    }
    return NULL;
}

/* ---- public interface ---- */

struct range_node *range_index_find(const struct range_index *index, const struct key_range *range,
                                    uint32_t kind)
{
    if (range->is_point)
        return *point_link(index, hash_bytes(index->seed, range->start), range->start, kind);
    const struct range_node wanted = { .range = *range,
                                       .kind = kind,
                                       .tiebreak = tiebreak_of(index, range, kind) };
    struct range_node *node = index->root;
    for (int by; node && (by = order(&wanted, node)) != 0;)
        node = by < 0 ? node->left : node->right;
    return node;
}

void range_index_add(struct range_index *index, struct range_node *node)
{
    ASSERT(!key_range_is_empty(&node->range));
    if (node->range.is_point) {
        node->hash = hash_bytes(index->seed, node->range.start);
        struct range_node **bucket = bucket_of(index, node->hash);
        node->left = *bucket;
        *bucket = node;
        if (++index->point_count > index->buckets_used && index->buckets_used < index->bucket_count)
            bucket_add(index);
        return;
    }
    /* A treap is balanced only if its priorities are independent of its order. */
    node->tiebreak = tiebreak_of(index, &node->range, node->kind);
    node->hash = hash_u64(index->seed, node->tiebreak);
    index->root = tree_add(index->root, node);
}

void range_index_remove(struct range_index *index, struct range_node *node)
{
    if (node->range.is_point) {
        struct range_node **link = point_link(index, node->hash, node->range.start, node->kind);
        ASSERT(*link == node);
        *link = node->left;
        index->point_count--;
        return;
    }
    index->root = tree_remove(index->root, node);
}

const struct range_node *range_index_match(const struct range_index *index, struct slice key,
                                           const struct range_node *after, range_match_fn *fn,
                                           void *owner)
{
    if (!after) {
        uint64_t hash = hash_bytes(index->seed, key);
        for (struct range_node *n = *bucket_of(index, hash); n; n = n->left) {
            if (n->hash == hash && slice_equal(n->range.start, key))
                fn(owner, n, true);
        }
    }
    return tree_match(&(struct search){ key, fn, owner }, index->root, after);
}
