/* lineage.h: says which history and epoch a copy of the data belongs to, and orders two copies.
 *
 * A history is everything that descends from one bootstrap, like PostgreSQL's system identifier.
 * Each restore, promotion or forced restart continues it in a new epoch (state/members/epoch.h).
 * Log positions cannot order epochs, since a restore that undoes a promotion may have lower terms.
 * Timeline numbers can (backup/format/timelines.h), and the replicated state has a copy of
 * the newest one. The order therefore depends neither on clocks nor on what a repository contains.
 *
 * Thread:   any; no state. */
#ifndef STATE_MACHINE_LINEAGE_H
#define STATE_MACHINE_LINEAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "raft/types.h"

enum { LINEAGE_BYTES = 24, EPOCH_SET_MAX = 16, EPOCH_SET_BYTES = 8 * EPOCH_SET_MAX };

struct lineage {
    uint64_t history; /* the history ID, which is random; 0: no entry has been applied yet */
    uint64_t epoch;
    uint32_t timeline;   /* number of the newest record of this epoch or an ancestor; 0: none */
    uint32_t unrecorded; /* epochs that have begun since that record */
};

struct lineage_pos {
    struct lineage id;
    struct raft_pos pos;
};

/* The epochs that were added last, each as a hash of its history ID and number. Zero is empty. */
struct epoch_set {
    uint64_t hashes[EPOCH_SET_MAX]; /* newest first; 0: unused */
};

/* Why an epoch began. The numbers are stored. */
enum epoch_reason {
    EPOCH_BOOTSTRAP,
    EPOCH_RESTORE,
    EPOCH_FORCE,
    EPOCH_PROMOTION,
    EPOCH_UNFENCE,    /* a fenced cluster, with the same members, has superseded its successor */
    EPOCH_DIVERGENCE, /* the cluster has found that another copy of it continued its timeline */
    EPOCH_REASON_COUNT
};

const char *epoch_reason_name(enum epoch_reason reason); /* "forced restart" */

enum lineage_order {
    LINEAGE_SAME,
    LINEAGE_LATER,
    LINEAGE_NOT_LATER, /* earlier, of another history, or the order cannot be proven */
};

/* Raft's "more up-to-date" order (§5.4.1). Meaningful only within an epoch and its ancestors. */
static inline bool position_is_newer(struct raft_pos a, struct raft_pos b)
{
    return a.term != b.term ? a.term > b.term : a.index > b.index;
}

/* Orders two epochs. A standby follows, or resynchronises from, only its own or a later one. */
enum lineage_order lineage_compare(const struct lineage *other, const struct lineage *own);

/* Whether `other` is in a later epoch than `own`, or further ahead in the same one. */
bool lineage_pos_is_later(const struct lineage_pos *other, const struct lineage_pos *own);

void lineage_encode(const struct lineage *id, uint8_t bytes[LINEAGE_BYTES]);
struct lineage lineage_decode(const uint8_t bytes[LINEAGE_BYTES]);

bool epoch_set_has(const struct epoch_set *set, uint64_t history, uint64_t epoch);
void epoch_set_add(struct epoch_set *set, uint64_t history, uint64_t epoch);
void epoch_set_merge(struct epoch_set *set, const struct epoch_set *other);

void epoch_set_encode(const struct epoch_set *set, uint8_t bytes[EPOCH_SET_BYTES]);
/* Input of another size gives the empty set. */
struct epoch_set epoch_set_decode(const uint8_t *bytes, size_t size);

#endif
