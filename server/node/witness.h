/* witness.h: the node's side of the witness (raft/witness.c): its pending request, and what it
 * knows about the witness. server/witness does the I/O, and calls these functions.
 *
 * Owner:    the node (embedded). Returned pointers are valid until the node next runs.
 * Thread:   the event loop.
 * Bounds:   one pending request; a newer one replaces it. */
#ifndef SERVER_NODE_WITNESS_H
#define SERVER_NODE_WITNESS_H

#include "base/error.h"
#include "raft/raft.h"

struct node;

struct node_witness_counters {
    uint64_t votes;    /* won by this member */
    uint64_t refusals; /* including pre-votes */
    uint64_t failures; /* repository operations */
};

struct node_witness {
    bool has_ask;
    struct raft_witness_ask ask;
    uint64_t usable_id;  /* the witness with which the last operation succeeded; 0: it failed */
    uint64_t checked_ms; /* when that operation began */
    struct raft_witness_vote newest; /* the last that was read */
    uint64_t check_wanted_ms;
    bool is_new_wanted;
    uint64_t new_id; /* created for node_witness_take_new, and never proposed; 0: none */
    struct error problem;
    struct node_witness_counters counters;
};

/* For the Raft core's effects. */
void node_witness_ask(struct node *node, const struct raft_witness_ask *ask);

bool node_witness_has_ask(const struct node *node);

/* Takes the pending request, which the caller completes with node_witness_respond. Returns false if
 * there is none. */
bool node_witness_take_ask(struct node *node, struct raft_witness_ask *ret_ask) MUST_USE;

enum witness_verdict { WITNESS_GRANTED, WITNESS_REFUSED, WITNESS_UNKNOWN };
void node_witness_respond(struct node *node, const struct raft_witness_ask *ask,
                          enum witness_verdict verdict);

/* Records the outcome of an operation on this witness. `problem` is NULL after a success. */
void node_witness_report(struct node *node, uint64_t id, uint64_t began_ms,
                         const struct raft_witness_vote *newest, const char *problem);

/* Whether this member could read and write the records of the membership's witness, in an
 * operation that began no earlier than `since_ms`. If there has been none, it requests one. */
bool node_witness_check(struct node *node, uint64_t since_ms);

/* Requests an operation if the witness counts as usable, but the last one is over a second old. */
void node_witness_refresh(struct node *node);

/* Whether either of them is waiting for an operation. */
bool node_witness_wants_check(const struct node *node);

/* Returns the ID of a new witness for MEMBER_ADD_WITNESS, or else requests one and returns 0. Each
 * ID is returned once, because a change that seems to have failed may still take effect. */
uint64_t node_witness_take_new(struct node *node);

bool node_witness_wants_new(const struct node *node);

/* Completes that request, with 0 if no witness could be created. */
void node_witness_offer_new(struct node *node, uint64_t id);

/* Whether this member leads, and may now close a predecessor's witness or add its
 * own. A restored, promoted or forced cluster may not until it has superseded the old one. */
bool node_witness_may_replace(const struct node *node);

/* Whether it may add its own before that. A cluster that has restored itself is no clone, and
 * nobody would be there to help if it lost a member just after it began to serve. */
bool node_witness_may_add_early(const struct node *node);

/* Whether the predecessor's witness is this cluster's to close. A cluster that was restored without
 * superseding its predecessor in the first repository may be a clone of a running one. */
bool node_witness_may_close(const struct node *node);

struct node_witness_status {
    uint64_t id; /* 0: none */
    bool is_wanted;
    bool is_usable;
    bool is_probe_pending; /* is_usable is about to be confirmed */
    bool is_in_use;        /* raft_witness_is_in_use */
    bool is_excluded;      /* the newest vote leaves this member out, or has not been read yet */
    const struct raft_half *half; /* raft_witness_half */
    const char *problem;          /* why it is not usable, or cannot be added; "": none */
    struct node_witness_counters counters;
};
struct node_witness_status node_witness_status(const struct node *node);

#endif
