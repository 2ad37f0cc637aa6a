/* Detects anomalies by comparing two profiles (profile.h). */
#include <math.h>

#include "server/backup/format/profile.h"

enum {
    GROUP_SAMPLES_MIN = 8,
    ENTROPY_STEP = 24, /* 3/4 bit per byte: from text to ciphertext, even in base64 */
    RUNAWAY_FACTOR = 10,
    RUNAWAY_KEYS_MIN = 10000,
    RUNAWAY_BYTES_MIN = 64 << 20,
    RUNAWAY_CLUSTER_KEYS_MIN = 64, /* a smaller cluster is being loaded for the first time */
};

#define JACCARD_LOW  0.1
#define JACCARD_HIGH 0.7
#define COSINE_HIGH  0.9

struct comparison {
    const struct profile *before, *after;
    struct profile_findings *found;
    size_t worst; /* in `found` */
    double worst_weight;
};

static bool is_found(const struct comparison *c, enum profile_verdict verdict, const char *name)
{
    for (size_t i = 0; i < c->found->count; i++)
        if (c->found->items[i].verdict == verdict && strcmp(c->found->items[i].prefix, name) == 0)
            return true;
    return false;
}

/* A shorter prefix includes all keys of a longer one, so it ranks as worse only if clearly more
 * keys are affected. */
static void finding_add(struct comparison *c, enum profile_verdict verdict, const char *name,
                        double weight, double fraction)
{
    struct profile_findings *found = c->found;
    if (found->count == PROFILE_FINDINGS_MAX || is_found(c, verdict, name))
        return;
    struct profile_finding *finding = &found->items[found->count++];
    *finding = (struct profile_finding){ .verdict = verdict,
                                         .percent = (unsigned)lround(100 * fmin(fraction, 1)) };
    memcpy(finding->prefix, name, strlen(name) + 1);
    double factor = strlen(name) > strlen(found->items[c->worst].prefix) ? 0.7 : 1 / 0.7;
    if (weight <= factor * c->worst_weight)
        return;
    c->worst_weight = weight;
    c->worst = found->count - 1;
}

/* ---- the sketches of one prefix ---- */

/* The keys under a prefix, within the hash range that both sketches cover. Keys with a lease are
 * excluded, since they are expected to disappear. */
struct group {
    size_t before;         /* keys in the earlier profile */
    size_t after;          /* keys in the later profile, including new ones */
    size_t kept;           /* keys in both */
    size_t same;           /* of those, keys with an unchanged value */
    size_t higher_entropy; /* of those, keys whose entropy has risen */
    double scale;          /* how many keys each sample represents */
};

static struct group group_count(const struct profile_prefix *before,
                                const struct profile_prefix *after)
{
    uint64_t end = before->hash_end < after->hash_end ? before->hash_end : after->hash_end;
    struct group group = { .scale = 0x1p64 / ((double)end + 1) };
    size_t i = 0;
    for (size_t k = 0; k < after->count && after->records[k].key_hash < end; k++)
        group.after += !after->records[k].is_leased;
    for (size_t k = 0; k < before->count && before->records[k].key_hash < end; k++) {
        const struct profile_record *old = &before->records[k];
        if (old->is_leased)
            continue;
        group.before++;
        while (i < after->count && after->records[i].key_hash < old->key_hash)
            i++;
        if (i == after->count || after->records[i].key_hash != old->key_hash)
            continue;
        group.kept++;
        group.after += after->records[i].is_leased; /* it had no lease before */
        group.same += after->records[i].value_hash == old->value_hash;
        group.higher_entropy += after->records[i].entropy >= old->entropy + ENTROPY_STEP;
    }
    return group;
}

static double jaccard(size_t common, size_t a, size_t b)
{
    return a + b > common ? (double)common / (double)(a + b - common) : 1;
}

/* The similarity of the records of the keys in both profiles. */
static double records_jaccard(const struct group *g)
{
    return jaccard(g->same, g->kept, g->kept);
}

static bool is_emptied(const struct group *g)
{
    return jaccard(g->kept, g->before, g->after) <= JACCARD_LOW && g->after * 5 <= g->before;
}

/* Returns the table's row for the prefix, or else builds one from the global sample. */
static struct profile_prefix sketch_of(const struct profile *p, const char *name)
{
    const struct profile_prefix *row = profile_prefix_find(p, name);
    if (row != NULL)
        return *row;
    struct profile_prefix made = { .hash_end = p->hash_end };
    size_t size = strlen(name);
    for (size_t i = 0; i < p->count; i++) {
        if (strncmp(p->samples[i].prefix, name, size) != 0)
            continue;
        if (made.count == PROFILE_SKETCH_KEYS) {
            made.hash_end = p->samples[i].record.key_hash;
            break;
        }
        made.records[made.count++] = p->samples[i].record;
    }
    return made;
}

/* Counts the keys of the direct children of `parent` that are empty in `other`. */
static double keys_only_in(const struct profile *p, const struct profile *other, const char *parent)
{
    double keys = 0;
    for (size_t i = 0; i < p->prefix_count; i++) {
        const struct profile_prefix *there = profile_prefix_find(other, p->prefixes[i].name);
        if (there != NULL && there->count == 0 &&
            profile_prefix_is_below(p->prefixes[i].name, parent))
            keys += profile_prefix_keys(&p->prefixes[i]);
    }
    return keys;
}

/* Detects a rotation: "jobs/17/" is gone, and "jobs/18/" has appeared with about as many keys. */
static bool has_successor(const struct comparison *c, const char *name)
{
    char parent[PROFILE_PREFIX_BYTES];
    memcpy(parent, name, sizeof parent);
    if (!profile_prefix_shorten(parent) || parent[0] == '\0')
        return false;
    double removed = keys_only_in(c->before, c->after, parent);
    double added = keys_only_in(c->after, c->before, parent);
    return added * 3 > removed && removed * 3 > added;
}

static void prefix_check(struct comparison *c, const char *name)
{
    const struct profile_prefix before = sketch_of(c->before, name);
    if (before.count < GROUP_SAMPLES_MIN)
        return;
    const struct profile_prefix after = sketch_of(c->after, name);
    const struct group g = group_count(&before, &after);
    bool is_queue = before.baseline.replaced != 0 && name[0] != '\0';
    bool was_steady = before.baseline.compared != 0 && before.baseline.rewritten == 0;
    enum profile_verdict verdict;
    size_t count;
    if (g.before >= GROUP_SAMPLES_MIN && is_emptied(&g) && !is_queue && !has_successor(c, name)) {
        verdict = PROFILE_DELETED;
        count = g.before - g.kept;
    } else if (g.kept >= GROUP_SAMPLES_MIN && g.higher_entropy * 10 >= g.kept * 8) {
        verdict = PROFILE_ENCRYPTED;
        count = g.higher_entropy;
    } else if (g.kept >= GROUP_SAMPLES_MIN && records_jaccard(&g) <= JACCARD_LOW && was_steady) {
        verdict = PROFILE_REWRITTEN;
        count = g.kept - g.same;
    } else {
        return;
    }
    finding_add(c, verdict, name, (double)count * g.scale, (double)count / (double)g.before);
}

void profile_baseline_update(const struct profile *before, struct profile *after)
{
    for (size_t i = 0; i < after->prefix_count; i++) {
        struct profile_prefix *row = &after->prefixes[i];
        const struct profile_prefix old = sketch_of(before, row->name);
        const struct group g = group_count(&old, row);
        bool is_replaced =
            g.before >= GROUP_SAMPLES_MIN && g.kept * 10 <= g.before && !is_emptied(&g);
        row->baseline = (struct profile_baseline){
            .compared = (uint16_t)(old.baseline.compared << 1 | (g.kept >= GROUP_SAMPLES_MIN)),
            .rewritten =
                (uint16_t)(old.baseline.rewritten << 1 | (records_jaccard(&g) < JACCARD_HIGH)),
            .replaced = (uint16_t)(old.baseline.replaced << 1 | is_replaced),
        };
    }
}

/* ---- prefix sizes ---- */

typedef double size_fn(const struct profile_prefix *prefix);

/* Returns the size of a prefix, excluding its children in the table. */
static double own_size(const struct profile *p, const char *name, size_fn *size_of)
{
    const struct profile_prefix *row = profile_prefix_find(p, name);
    double size = row != NULL ? size_of(row) : 0;
    for (size_t i = 0; i < p->prefix_count; i++)
        if (profile_prefix_is_below(p->prefixes[i].name, name))
            size -= size_of(&p->prefixes[i]);
    return fmax(size, 0);
}

static double total_size(const struct profile *p, size_fn *size_of)
{
    double sum = 0;
    for (size_t i = 0; i < p->prefix_count; i++)
        sum += own_size(p, p->prefixes[i].name, size_of);
    return sum;
}

static double product(const struct profile *a, const struct profile *b, size_fn *size_of)
{
    double sum = 0;
    for (size_t i = 0; i < a->prefix_count; i++)
        sum +=
            own_size(a, a->prefixes[i].name, size_of) * own_size(b, a->prefixes[i].name, size_of);
    return sum;
}

/* Returns 1 if the prefixes have the same proportions in both profiles. */
static double cosine(const struct profile *a, const struct profile *b, size_fn *size_of)
{
    double lengths = sqrt(product(a, a, size_of) * product(b, b, size_of));
    return lengths > 0 ? product(a, b, size_of) / lengths : 1;
}

/* Requires that the cluster has grown by half and that its proportions have shifted. They do not
 * shift if the largest prefix runs away, but then the whole cluster has grown tenfold. */
static void runaway_find(struct comparison *c, size_fn *size_of, double growth_min)
{
    double before = total_size(c->before, size_of), after = total_size(c->after, size_of);
    if (after < 1.5 * before ||
        (after < RUNAWAY_FACTOR * before && cosine(c->before, c->after, size_of) >= COSINE_HIGH))
        return;
    for (size_t i = 0; i < c->after->prefix_count; i++) {
        const struct profile_prefix *row = &c->after->prefixes[i];
        const struct profile_prefix old = sketch_of(c->before, row->name);
        double was = size_of(&old), is = size_of(row);
        if (is >= RUNAWAY_FACTOR * was && is - was >= growth_min)
            finding_add(c, PROFILE_RUNAWAY, row->name, (is - was) / after, is / after);
    }
}

/* ---- entry points ---- */

struct profile_finding profile_compare_all(const struct profile *before,
                                           const struct profile *after,
                                           struct profile_findings *ret_others)
{
    struct comparison c = { .before = before, .after = after, .found = ret_others };
    ret_others->count = 0;
    for (size_t i = 0; i < before->prefix_count; i++)
        prefix_check(&c, before->prefixes[i].name);
    for (size_t i = 0; i < before->count; i++) { /* large prefixes that the table lacks */
        char name[PROFILE_PREFIX_BYTES];
        memcpy(name, before->samples[i].prefix, sizeof name);
        do {
            if (profile_prefix_find(before, name) == NULL)
                prefix_check(&c, name);
        } while (profile_prefix_shorten(name));
    }
    if (total_size(before, profile_prefix_keys) >= RUNAWAY_CLUSTER_KEYS_MIN) {
        runaway_find(&c, profile_prefix_keys, RUNAWAY_KEYS_MIN);
        runaway_find(&c, profile_prefix_bytes, RUNAWAY_BYTES_MIN);
    }
    if (ret_others->count == 0)
        return (struct profile_finding){ .verdict = PROFILE_NORMAL };
    struct profile_finding worst = ret_others->items[c.worst];
    ret_others->items[c.worst] = ret_others->items[--ret_others->count];
    worst.others = (unsigned)ret_others->count;
    return worst;
}

struct profile_finding profile_compare(const struct profile *before, const struct profile *after)
{
    struct profile_findings others;
    return profile_compare_all(before, after, &others);
}
