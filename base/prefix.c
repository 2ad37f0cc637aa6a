#include "base/prefix.h"

static bool is_below(struct slice key, struct slice parent)
{
    return key.size > parent.size && slice_has_prefix(key, parent);
}

/* Returns the only child that can have a majority (Boyer and Moore's vote, 1981), with its
 * weight. */
static struct weighted_key heaviest_child(const struct weighted_key *keys, size_t count,
                                          struct slice parent)
{
    struct weighted_key best = {};
    uint64_t lead = 0;
    for (const struct weighted_key *k = keys; k < keys + count; k++) {
        if (!is_below(k->key, parent))
            continue;
        struct slice child = prefix_child(k->key, parent.size);
        if (slice_equal(child, best.key)) {
            lead += k->weight;
        } else if (k->weight > lead) {
            lead = k->weight - lead;
            best.key = child;
        } else {
            lead -= k->weight;
        }
    }
    for (const struct weighted_key *k = keys; k < keys + count; k++)
        if (is_below(k->key, parent) && slice_equal(prefix_child(k->key, parent.size), best.key))
            best.weight += k->weight;
    return best;
}

struct slice prefix_dominant(const struct weighted_key *keys, size_t count, bool may_be_key)
{
    uint64_t total = 0;
    for (size_t i = 0; i < count; i++)
        total += keys[i].weight;
    for (struct slice prefix = {};;) {
        struct weighted_key child = heaviest_child(keys, count, prefix);
        if (child.key.size == 0 || 3 * child.weight <= 2 * total)
            return prefix;
        if (!prefix_is_separator(child.key.data[child.key.size - 1]))
            return may_be_key ? child.key : prefix;
        prefix = child.key;
    }
}
