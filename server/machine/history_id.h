/* history_id.h: identifies and orders the histories of a cluster.
 *
 * Log positions cannot order histories: a restore that undoes a promotion has lower terms, and two
 * restores from the same point have equal ones. The replicated state therefore records when its
 * incarnation (server/backup/format/timelines.h) began, and every timeline record carries a signed
 * copy. The order depends only on the two IDs, never on what else a repository contains.
 *
 * Thread:   any; no state. */
#ifndef SERVER_MACHINE_HISTORY_ID_H
#define SERVER_MACHINE_HISTORY_ID_H

#include <stdbool.h>
#include <stdint.h>

#include "raft/types.h"

enum { HISTORY_ID_BYTES = 33 };

/* Times come from the leader's clock, but are forced to be strictly increasing. */
struct history_id {
    uint64_t began_ms;   /* of the incarnation; 0: there is none yet */
    uint64_t source_ms;  /* began_ms of the incarnation it was restored or promoted from */
    uint64_t first_term; /* of the incarnation */
    uint64_t forced_ms;  /* of its last --force-new-cluster; 0: none */
    bool is_promoted;
};

struct history_pos {
    struct history_id id;
    struct raft_pos pos;
};

enum history_order {
    HISTORY_SAME,
    HISTORY_LATER,
    HISTORY_NOT_LATER, /* earlier, or the order cannot be proven */
};

/* Raft's "more up-to-date" order (§5.4.1). Meaningful only within a history and its ancestors. */
static inline bool position_is_newer(struct raft_pos a, struct raft_pos b)
{
    return a.term != b.term ? a.term > b.term : a.index > b.index;
}

/* Returns when the history began: at the last forced restart, or else with its incarnation. */
uint64_t history_began_ms(const struct history_id *id);

/* Orders two histories. A standby follows, or resynchronises from, only its own history or a later
 * one. */
enum history_order history_compare(const struct history_id *other, const struct history_id *own);

/* Whether `other` is in a later history than `own`, or further ahead in the same one. */
bool history_pos_is_later(const struct history_pos *other, const struct history_pos *own);

void history_id_encode(const struct history_id *id, uint8_t bytes[HISTORY_ID_BYTES]);
struct history_id history_id_decode(const uint8_t bytes[HISTORY_ID_BYTES]);

#endif
