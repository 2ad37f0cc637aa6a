/* kv_model.h: a reference model of a kv, which computes expected results from an array of all
 * changes. */
#ifndef TESTS_SUPPORT_KV_MODEL_H
#define TESTS_SUPPORT_KV_MODEL_H

#include "base/prng.h"
#include "storage/kv/kv.h"

enum { KV_MODEL_KEYS = 48, KV_MODEL_CHANGES_MAX = 8000 };

struct kv_model {
    struct slice keys[KV_MODEL_KEYS];               /* ascending */
    struct kv_record changes[KV_MODEL_CHANGES_MAX]; /* by ascending revision; values are owned */
    size_t change_count;
    bool revision_is_complete;
    struct prng prng;
};

/* Creates a model with a mix of short keys, long keys (which need child layers), and keys that are
 * prefixes of others. */
struct kv_model *kv_model_new(uint64_t seed);
void kv_model_free(struct kv_model *m);

struct slice kv_model_key(struct kv_model *m); /* a random key */

/* Generates and records a random put or delete, either as the next sub-revision of the last
 * revision or in a new one. The caller inserts it into the kv. */
struct kv_record *kv_model_change(struct kv_model *m);

/* Closes the last revision to further changes. Required before a freeze or a view. */
void kv_model_end_revision(struct kv_model *m);

int64_t kv_model_revision(const struct kv_model *m);

/* Returns the newest change of `key` with mod.main <= revision, or NULL. */
const struct kv_record *kv_model_get(const struct kv_model *m, struct slice key, int64_t revision);

/* Computes the same hash as kv_view_hash. */
uint64_t kv_model_hash(const struct kv_model *m, int64_t compact_revision, int64_t revision);

#endif
