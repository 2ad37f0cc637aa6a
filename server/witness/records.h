/* records.h: a witness's state, as numbered records in a repository (docs/internals/formats.md).
 *
 * Record 0 creates the witness, each later one is a vote or repeats its predecessor, and a closing
 * record ends it. A record is stored only if its number is free, which makes reading the newest and
 * appending the next one atomic. Records are signed with the repository's keys, if any, and are
 * never removed. Without keys, only a closing record is appended to a signed one.
 *
 * Owner:    the caller, which keeps a `struct witness_record` between calls as a cache. Zero it,
 * and set `witness`, before the first call. Thread:   that of the repository handle; blocking.
 * Bounds:   a call makes a few requests, and lists only the records since the cached one.
 * Errors:   false, with a message in `error`. A vote or a closing record may still be stored. */
#ifndef SERVER_WITNESS_RECORDS_H
#define SERVER_WITNESS_RECORDS_H

#include "backup/repository/repository.h"
#include "raft/raft.h"

struct witness_record {
    uint64_t witness; /* its ID */
    uint64_t number;
    struct raft_witness_vote vote;
    bool is_closing;
    bool is_obstructed; /* the next record could be neither stored nor read */
    bool is_lost;       /* the repository has confirmed that a record is missing */
    bool is_loaded;     /* false: nothing has been read yet */
    bool needs_keys;    /* it is signed, and was read without keys */
};

/* Decodes and verifies a stored record. `keys` may be NULL. */
bool witness_record_unpack(const struct backup_keys *keys, struct slice bytes,
                           struct witness_record *ret_record, struct error *error) MUST_USE;

/* Stores record 0, unless the repository is known to be faulty (backup/repository/probe.h). */
bool witness_records_create(struct repository *r, struct witness_record *newest,
                            struct error *error) MUST_USE;

/* Updates *newest, and checks that a vote could be stored. Fails if the witness is closed, or lacks
 * record 0, which expires first and which a member needs after a restart. */
bool witness_records_probe(struct repository *r, struct witness_record *newest, struct error *error)
    MUST_USE;

/* Appends a record that repeats the newest. This changes nothing, but it is the only way to find
 * out whether a candidate's interrupted put has left the next record obstructed. */
bool witness_records_repeat(struct repository *r, struct witness_record *newest,
                            struct error *error) MUST_USE;

/* Carries out the request, and updates *newest. Fails if the witness is closed, or if its records
 * are missing: like a blank disk, a witness that has lost its votes must not vote (I7a). */
bool witness_records_vote(struct repository *r, struct witness_record *newest,
                          const struct raft_witness_ask *ask, bool *ret_is_granted,
                          struct error *error) MUST_USE;

/* Stores a closing record unless there is one. Succeeds without doing so, and leaves
 * newest->is_closing false, if this repository does not hold the witness. */
bool witness_records_close(struct repository *r, struct witness_record *newest, struct error *error)
    MUST_USE;

#endif
