/* profile.h: a statistical summary of a cluster's keys, small enough to store with each base
 * backup, and the comparison of two profiles for anomaly detection.
 *
 * A profile samples the PROFILE_SAMPLES keys with the smallest hashes. Successive profiles of a
 * cluster therefore sample the same keys for as long as those exist, and any proportion measured in
 * the sample estimates that of all keys.
 *
 * A small prefix may have no key in that sample, so a table holds a separate MinHash sketch for
 * each prefix up to the first and second slash. Its key and byte counts are exact up to
 * PROFILE_SKETCH_KEYS keys, and estimates beyond that: a base backup includes the history of each
 * key, so exact counts would need memory per key.
 *
 * Owner:    the caller (embedded) (about 500 KiB).
 * Thread:   any; no clock, no I/O.
 * Bounds:   PROFILE_SAMPLES and PROFILE_PREFIXES. When the table is full, the prefix with the most
 *           direct children absorbs them. */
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
    uint32_t bytes;  /* of key and value */
    uint8_t entropy; /* entropy of the value, in 1/32 bits per byte */
    bool is_leased;
};

struct profile_sample {
    struct profile_record record;
    bool is_deleted;                   /* only while the profile is being built */
    char prefix[PROFILE_PREFIX_BYTES]; /* of the key, up to its second slash */
};

/* The recent behaviour of a prefix. Each field has one bit for each of the last 16 comparisons. */
struct profile_baseline {
    uint16_t compared;
    uint16_t rewritten; /* many values had changed */
    uint16_t replaced;  /* nearly all keys had been replaced */
};

struct profile_prefix {
    char name[PROFILE_PREFIX_BYTES];
    bool is_collapsed; /* the table omits the prefixes below this one */
    struct profile_baseline baseline;
    struct profile_record records[PROFILE_SKETCH_KEYS]; /* ascending by key_hash */
    size_t count;
    uint64_t hash_end; /* as in struct profile */
};

struct profile {
    struct profile_sample samples[PROFILE_SAMPLES]; /* ascending by key_hash */
    size_t count;
    uint64_t hash_end; /* every existing key with a smaller hash is in the sample */
    struct profile_prefix prefixes[PROFILE_PREFIXES]; /* ascending by name, starting with "" */
    size_t prefix_count;
};

struct profile_change {
    struct slice key;
    struct slice value;
    bool is_deletion;
    bool is_leased;
};

void profile_init(struct profile *profile);

/* Adds one change. The changes of each key must be added in revision order. */
void profile_add(struct profile *profile, const struct profile_change *change);

/* Call after the last change. */
void profile_end(struct profile *profile);

/* ---- prefixes ---- */

/* Shortens "/a/b/" to "/a/", and "/a/" to "". Returns false if the prefix was already "". */
bool profile_prefix_shorten(char prefix[PROFILE_PREFIX_BYTES]);

/* Whether `parent` is the direct parent of `name`. */
bool profile_prefix_is_below(const char name[PROFILE_PREFIX_BYTES], const char *parent);

/* Returns an empty row for a prefix without keys, or NULL if the table does not cover the
 * prefix. */
const struct profile_prefix *profile_prefix_find(const struct profile *profile,
                                                 const char name[PROFILE_PREFIX_BYTES]);

double profile_prefix_keys(const struct profile_prefix *prefix);
double profile_prefix_bytes(const struct profile_prefix *prefix);

/* ---- encoding ---- */

/* Little-endian:
 *   format, 2 (4) | samples (4) | hash_end (8) | for each sample, a record and a name
 *   prefixes (2) | for each prefix:
 *     name | is_collapsed (1) | baseline (3 x 2) | hash_end (8) | record count (1) | records
 *   record: key_hash (8) | value_hash (8) | entropy (1) | is_leased (1) | bytes (4)
 *   name:   length (1) | prefix
 * profile_encode returns the size; `to` must have space for PROFILE_BYTES_MAX. */
enum {
    PROFILE_BYTES_MAX = 18 + PROFILE_SAMPLES * (22 + PROFILE_PREFIX_BYTES) +
                        PROFILE_PREFIXES * (PROFILE_PREFIX_BYTES + 16 + PROFILE_SKETCH_KEYS * 22)
};

size_t profile_encode(const struct profile *profile, uint8_t *to);
bool profile_decode(struct slice bytes, struct profile *ret_profile) MUST_USE;

/* ---- comparing (profile_compare.c) ---- */

enum profile_verdict {
    PROFILE_NORMAL,
    PROFILE_DELETED,   /* most keys under a prefix are gone, and were not replaced */
    PROFILE_ENCRYPTED, /* most values under a prefix now look encrypted */
    PROFILE_REWRITTEN, /* nearly all values have changed under a normally stable prefix */
    PROFILE_RUNAWAY,   /* a prefix has grown tenfold, and substantially for this cluster */
};

struct profile_finding {
    enum profile_verdict verdict;
    char prefix[PROFILE_PREFIX_BYTES];
    unsigned percent; /* of the keys with the prefix; for a runaway, its share of the cluster */
    unsigned others;  /* in the worst finding: the number of other findings */
};

/* Large enough for all findings of a comparison, so that decoys cannot displace one: two per prefix
 * in the table, and one per other prefix. Such a prefix needs 8 samples, and each sample has two
 * prefixes. */
enum { PROFILE_FINDINGS_MAX = 2 * PROFILE_PREFIXES + 2 * PROFILE_SAMPLES / 8 + 1 };

struct profile_findings {
    struct profile_finding items[PROFILE_FINDINGS_MAX];
    size_t count;
};

/* Returns the worst change between two finished profiles of a cluster. */
struct profile_finding profile_compare(const struct profile *before, const struct profile *after);

/* Also lists the other findings. Those of nested prefixes may overlap. */
struct profile_finding profile_compare_all(const struct profile *before,
                                           const struct profile *after,
                                           struct profile_findings *ret_others);

/* Copies the baselines of `before` to `after`, and updates them with this comparison. */
void profile_baseline_update(const struct profile *before, struct profile *after);

#endif
