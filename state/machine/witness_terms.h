/* witness_terms.h: the terms that were won with the witness's vote, since the members last elected
 * a leader without it. They are the evidence of a split brain (server/cluster/split_brain.h).
 *
 * The first entry of such a term names the witness and the leader, and that of any other term is
 * empty. The list is thus a function of the log. It is exactly as durable as the entries that it
 * describes, and the state machine keeps it after those are gone.
 *
 * The entry, the table row, the Hello and the node record share one encoding. Each item is
 * little-endian: 0 witness ID (8) | 8 term (8) | 16 leader's member ID (8).
 *
 * Owner:  the caller; plain data.
 * Thread: any; pure, except for machine_witness_terms.
 * Bounds: WITNESS_TERMS_MAX items. A full list keeps the oldest and the newest. */
#ifndef STATE_MACHINE_WITNESS_TERMS_H
#define STATE_MACHINE_WITNESS_TERMS_H

#include "base/assert.h"
#include "base/slice.h"

enum {
    WITNESS_TERMS_MAX = 16,
    WITNESS_TERM_BYTES = 24,
    WITNESS_TERMS_BYTES_MAX = WITNESS_TERMS_MAX * WITNESS_TERM_BYTES,
};

struct witness_term {
    uint64_t witness;
    uint64_t term;
    uint64_t leader;
};

struct witness_terms {
    uint32_t count;
    struct witness_term items[WITNESS_TERMS_MAX]; /* oldest first */
};

/* Returns a view into `bytes`. */
struct slice witness_terms_encode(const struct witness_terms *list,
                                  uint8_t bytes[WITNESS_TERMS_BYTES_MAX]);

/* Returns false, and an empty list, if `in` is malformed. */
bool witness_terms_decode(struct slice in, struct witness_terms *ret_list) MUST_USE;

/* Advances the list past the first entry of a term, which has this payload. */
void witness_terms_advance(struct witness_terms *list, struct slice payload);

/* Returns the two items, ours first, in which one witness has elected different leaders in the same
 * term. Returns an empty list if there are none. */
struct witness_terms witness_terms_conflict(const struct witness_terms *ours,
                                            const struct witness_terms *theirs);

/* Returns the list as of machine_newest. It is borrowed, and changes with the machine. */
struct machine;
const struct witness_terms *machine_witness_terms(const struct machine *m);

#endif
