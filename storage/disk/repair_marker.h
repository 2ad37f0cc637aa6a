/* repair_marker.h: a marker file recording that this node has lost durable data (I7).
 *
 * A repair passes through these states, in order (raft/repair.c has the reasons):
 *   DAMAGED     The store cannot be trusted, but nothing has been set aside for that. The node runs
 *               halted (raft_start.is_halted) until a leader allows the repair. If it cannot
 *               (repair_marker_may_halt), startup saves QUARANTINE with the journal's end.
 *   QUARANTINE  Startup calls store_quarantine, creates an empty store, salvages the journal if it
 *               does not continue that store, and then saves CATCH_UP.
 *   CATCH_UP    The store is correct but may be old, and the log may lack entries that the node
 *               has acknowledged (raft_start.awaits_repair). It votes by the marker's position, or
 *               not at all, until it has caught up, and then clears the marker. With
 *               REPAIR_CAUSE_UNVERIFIED it lacks nothing that it has acknowledged, so it may vote
 *               (server/cluster/force.c).
 *
 * The marker is saved before the damaged store or journal is quarantined (as store.lost or
 * journal.lost), and is cleared only after the repair is complete and those directories are
 * removed. Such a directory without a marker therefore means that the operator deleted the marker
 * (server/node/recover.c). With REPAIR_CAUSE_NO_SPACE, startup deletes them before it saves
 * CATCH_UP.
 *
 * The file `repair` is little-endian and replaced atomically:
 *   0 checksum of the rest (8) | 8 magic "HFREPAIR" (8) | 16 format, 1 (4) | 20 state (4) |
 *   24 cause (4) | 28 zero (4) | only if there is such a position: 32 term (8) | 40 index (8)
 * A file that fails verification is read as QUARANTINE.
 *
 * Thread: one at a time. Blocking: call before the loop starts, or from a job.
 * Errors: REPAIR_MARKER_ERRORS. */
#ifndef STORAGE_DISK_REPAIR_MARKER_H
#define STORAGE_DISK_REPAIR_MARKER_H

#include "base/assert.h"
#include "base/error.h"
#include "base/io.h"
#include "raft/types.h"

enum { REPAIR_MARKER_BYTES = 32, REPAIR_MARKER_BYTES_MAX = 48 }; /* without and with a position */

#define REPAIR_MARKER_NAME "repair"
#define REPAIR_MARKER_TEMP "repair.new"

#define REPAIR_MARKER_ERRORS(X)                                          \
    X(REPAIR_MARKER_OK, "ok")                                            \
    X(REPAIR_MARKER_E_IO, "the repair marker cannot be read or written") \
    X(REPAIR_MARKER_E_NOSPACE, "no disk space for the repair marker")    \
    X(REPAIR_MARKER_E_VERSION, "the repair marker was written by a newer version of this program")

enum repair_marker_err { REPAIR_MARKER_ERRORS(ERROR_CONSTANT) };

const char *repair_marker_strerror(enum repair_marker_err err);

enum repair_state {
    REPAIR_NONE = 0, /* no marker */
    REPAIR_QUARANTINE = 1,
    REPAIR_CATCH_UP = 2,
    REPAIR_DAMAGED = 3,
};

/* Causes are purely informational, except for OPEN, UNVERIFIED, NO_SPACE and WRITE
 * (server/node/replica/repair.h). */
#define REPAIR_CAUSES(X)                                                                         \
    X(REPAIR_CAUSE_UNKNOWN, 0, "unknown")                                                        \
    X(REPAIR_CAUSE_ROW, 1, "a row in the store has a bad checksum")                              \
    X(REPAIR_CAUSE_FAULT, 2, "the process crashed while reading the store")                      \
    X(REPAIR_CAUSE_OPEN, 3, "the store is damaged and could not be opened")                      \
    X(REPAIR_CAUSE_JOURNAL, 4, "durable journal entries are damaged")                            \
    X(REPAIR_CAUSE_DIVERGED, 5, "it has changes that its new cluster lacks")                     \
    X(REPAIR_CAUSE_UNVERIFIED, 6, "its data could not be verified against the promoted standby") \
    X(REPAIR_CAUSE_NO_SPACE, 7, "a snapshot did not fit next to its stale store")                \
    X(REPAIR_CAUSE_WRITE, 8, "a write on the only voter has met a damaged row")                  \
    X(REPAIR_CAUSE_OUTVOTED, 9, "its state differs from the majority's")

#define REPAIR_CAUSE_ENUM_ENTRY(name, number, text) name = number,
enum repair_cause { REPAIR_CAUSES(REPAIR_CAUSE_ENUM_ENTRY) };
#undef REPAIR_CAUSE_ENUM_ENTRY

const char *repair_cause_text(enum repair_cause cause);

struct repair_marker {
    enum repair_state state;
    enum repair_cause cause;
    struct raft_pos discarded; /* raft_start.discarded; {0, 0}: unknown, or nothing if DAMAGED */
};

/* The next four are pure and async-signal-safe. */

/* Returns the marker that replaces `m` when damage is found in the store. */
struct repair_marker repair_marker_on_damage(struct repair_marker m, enum repair_cause cause);

/* Whether the log is complete, and running halted has not failed before. */
bool repair_marker_may_halt(const struct repair_marker *m);

/* Encodes the file's contents, and returns their size. state must not be REPAIR_NONE. */
size_t repair_marker_encode(uint8_t *to, const struct repair_marker *marker);
enum repair_marker_err repair_marker_decode(struct slice in, struct repair_marker *ret) MUST_USE;

/* Loads the marker, syncing it before it is relied on (I6). The state is REPAIR_NONE if the file
 * does not exist. */
enum repair_marker_err repair_marker_load(struct io *io, int dir_fd, struct repair_marker *ret)
    MUST_USE;

/* The marker is durable when this returns REPAIR_MARKER_OK. state must not be REPAIR_NONE. */
enum repair_marker_err repair_marker_save(struct io *io, int dir_fd, const struct repair_marker *m)
    MUST_USE;

/* Durably removes the marker. Succeeds if there is none. */
enum repair_marker_err repair_marker_clear(struct io *io, int dir_fd) MUST_USE;

#endif
