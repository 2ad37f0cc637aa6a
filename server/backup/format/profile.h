/* profile.h: what the keys of a cluster are like, small enough to be kept with each backup, and
 * what a comparison of two such profiles says: an ordinary day, or a disaster that no error
 * announces.
 *
 * A profile is a sample: the PROFILE_SAMPLES keys with the smallest hashes. Profiles of one cluster
 * therefore have the same keys in common, as long as these exist, and each share that is counted in
 * the samples is about that of all keys.
 *
 * A small prefix has no key in that sample. So a table has the prefixes up to the first and up to
 * the second slash, each with a sample of its own, a min-hash sketch. Its counts of keys and bytes
 * are exact up to PROFILE_SKETCH_KEYS keys, and estimates above: a state has the history of its
 * keys, so exact counts would need memory for each key.
 *
 * Owner:    the caller, in place (about 500 KiB).
 * Thread:   any; no clock, no I/O.
 * Bounds:   PROFILE_SAMPLES. PROFILE_PREFIXES: in a full table, the prefix with the most others
 *           directly below it stands for them. */
#ifndef SERVER_BACKUP_FORMAT_PROFILE_H
#define SERVER_BACKUP_FORMAT_PROFILE_H

#include "base/assert.h"
#include "base/slice.h"

enum {
    PROFILE_SAMPLES = 1024,
    PROFILE_PREFIX_BYTES = 40,
    PROFILE_PREFIXES = 256,
    PROFILE_SKETCH_KEYS = 64,
};

struct profile_record {
    uint64_t key_hash;
    uint64_t value_hash;
    uint32_t bytes; /* of key and value */
    uint8_t noise;  /* 32 times the bits of entropy in a byte of the value */
    bool is_leased;
};

struct profile_sample {
    struct profile_record record;
    bool is_deleted;                   /* only while the profile is made */
    char prefix[PROFILE_PREFIX_BYTES]; /* of the key, up to its second slash */
};

/* What is usual under a prefix. Each has a bit for each of the last 16 comparisons. */
struct profile_habits {
    uint16_t compared;
    uint16_t rewritten; /* many values had changed */
    uint16_t replaced;  /* nearly all keys were others */
};

struct profile_prefix {
    char name[PROFILE_PREFIX_BYTES];
    bool is_crowded; /* the table has none of the prefixes below it */
    struct profile_habits habits;
    struct profile_record records[PROFILE_SKETCH_KEYS]; /* ascending by key_hash */
    size_t count;
    uint64_t hash_end; /* as in the profile */
};

struct profile {
    struct profile_sample samples[PROFILE_SAMPLES]; /* ascending by key_hash */
    size_t count;
    uint64_t hash_end; /* of all keys with a smaller hash, those that exist are in the sample */
    struct profile_prefix prefixes[PROFILE_PREFIXES]; /* ascending by name, from "" on */
    size_t prefix_count;
};

struct profile_change {
    struct slice key;
    struct slice value;
    bool is_deletion;
    bool is_leased;
};

void profile_init(struct profile *profile);

/* Adds the changes of all keys, those of a key in their order. */
void profile_add(struct profile *profile, const struct profile_change *change);

/* Call it when all are added. */
void profile_end(struct profile *profile);

/* ---- prefixes ---- */

/* Shortens "/a/b/" to "/a/", and that to "". False: it was "". */
bool profile_prefix_shorten(char prefix[PROFILE_PREFIX_BYTES]);

/* Whether one shortening of `name` gives `parent`. */
bool profile_prefix_is_below(const char name[PROFILE_PREFIX_BYTES], const char *parent);

/* A prefix without keys has an empty row. NULL: the table does not know. */
const struct profile_prefix *profile_prefix_find(const struct profile *profile,
                                                 const char name[PROFILE_PREFIX_BYTES]);

double profile_prefix_keys(const struct profile_prefix *prefix);
double profile_prefix_bytes(const struct profile_prefix *prefix);

/* ---- as bytes ---- */

/* Little-endian:
 *   format, 2 (4) | samples (4) | hash_end (8) | for each sample a record and a name
 *   prefixes (2) | for each prefix:
 *     a name | is_crowded (1) | habits (3 times 2) | hash_end (8) | records (1) | the records
 *   a record: key_hash (8) | value_hash (8) | noise (1) | is_leased (1) | bytes (4)
 *   a name:   its bytes (1) | the prefix
 * Returns how many bytes there are; `to` has PROFILE_BYTES_MAX. */
enum {
    PROFILE_BYTES_MAX = 18 + PROFILE_SAMPLES * (22 + PROFILE_PREFIX_BYTES) +
                        PROFILE_PREFIXES * (PROFILE_PREFIX_BYTES + 16 + PROFILE_SKETCH_KEYS * 22)
};

size_t profile_encode(const struct profile *profile, uint8_t *to);
bool profile_decode(struct slice bytes, struct profile *ret_profile) MUST_USE;

/* ---- comparing (profile_compare.c) ---- */

enum profile_verdict {
    PROFILE_ORDINARY,
    PROFILE_DELETED,   /* most keys with a prefix are gone, and no others came */
    PROFILE_SCRAMBLED, /* most values under a prefix were replaced by what looks encrypted */
    PROFILE_REWRITTEN, /* nearly all values have changed under a prefix where few used to */
    PROFILE_RUNAWAY,   /* a prefix has grown tenfold, and by much for this cluster */
};

struct profile_finding {
    enum profile_verdict verdict;
    char prefix[PROFILE_PREFIX_BYTES];
    unsigned percent; /* of the keys with the prefix; for a runaway, its share of the cluster */
    unsigned others;  /* in the worst finding: how many more there are */
};

/* Holds all findings of a comparison, so that decoys cannot displace one: two for each prefix of
 * the table, and one for each other prefix. That needs 8 samples, each of which has two prefixes.
 */
enum { PROFILE_FINDINGS_MAX = 2 * PROFILE_PREFIXES + 2 * PROFILE_SAMPLES / 8 + 1 };

struct profile_findings {
    struct profile_finding items[PROFILE_FINDINGS_MAX];
    size_t count;
};

/* The worst change between two profiles of a cluster. Both have ended. */
struct profile_finding profile_compare(const struct profile *before, const struct profile *after);

/* The same, and lists the other findings. Those of a prefix and of a longer one may overlap. */
struct profile_finding profile_compare_all(const struct profile *before,
                                           const struct profile *after,
                                           struct profile_findings *ret_others);

/* Gives `after` the habits of `before`, and adds what has happened between the two. */
void profile_learn(const struct profile *before, struct profile *after);

#endif
