/* repair_mark.h: a small file that says that this node has lost part of what was durable (I7).
 *
 * States, in the order in which a repair goes through them:
 *   STORE_LOST  the environment cannot be trusted. The start discards it (store_discard), makes a
 *               blank one, opens the journal with `salvage` and then saves CATCH_UP.
 *   CATCH_UP    the store is correct but may be old, and the log may lack entries that the node
 *               once confirmed. The node votes for nobody and confirms nothing
 *               (raft_start.awaits_repair) until it has caught up (ready.repaired). Then the mark
 *               is cleared.
 *               With REPAIR_CAUSE_UNPROVEN the node has confirmed nothing that it lacks, and votes
 *               (server/cluster/force.c).
 * The mark is saved before the damaged store or journal is set aside (store.lost, journal.lost). It
 * is cleared when the node has everything again and those directories were removed. So if there is
 * such a directory but no mark, people have removed the mark: the start then takes the directory
 * back into use.
 *
 * The file `repair`, little-endian, replaced as a whole (write, sync, rename, directory sync):
 *   0 checksum of the rest (8) | 8 magic "HFREPAIR" (8) | 16 format, 1 (4) | 20 state (4) |
 *   24 cause (4) | 28 zero (4)
 * A file that does not verify still counts as a mark: it is read as STORE_LOST.
 * Thread: one at a time; blocking: before the loop runs, or in a job. Errors: as listed.
 */
#ifndef STORAGE_DISK_REPAIR_MARK_H
#define STORAGE_DISK_REPAIR_MARK_H

#include "base/assert.h"
#include "base/io.h"

enum { REPAIR_MARK_BYTES = 32 };

#define REPAIR_MARK_NAME      "repair"
#define REPAIR_MARK_NAME_NEXT "repair.new"

#define REPAIR_MARK_ERRORS(X)                                           \
    X(REPAIR_MARK_OK, "ok")                                             \
    X(REPAIR_MARK_E_IO, "the repair mark cannot be read or written")    \
    X(REPAIR_MARK_E_NOSPACE, "no room on the disk for the repair mark") \
    X(REPAIR_MARK_E_VERSION, "the repair mark was written by a newer version of this program")

#define REPAIR_MARK_ENUM_ENTRY(name, text) name,
enum repair_mark_err { REPAIR_MARK_ERRORS(REPAIR_MARK_ENUM_ENTRY) };
#undef REPAIR_MARK_ENUM_ENTRY

const char *repair_mark_strerror(enum repair_mark_err err);

enum repair_state {
    REPAIR_NONE = 0, /* no mark */
    REPAIR_STORE_LOST = 1,
    REPAIR_CATCH_UP = 2,
};

/* Causes. Except for the last one, they only inform the operator. */
#define REPAIR_CAUSES(X)                                                     \
    X(REPAIR_CAUSE_UNKNOWN, 0, "unknown")                                    \
    X(REPAIR_CAUSE_ROW, 1, "a row of the store fails its checksum")          \
    X(REPAIR_CAUSE_FAULT, 2, "the process crashed while it read the store")  \
    X(REPAIR_CAUSE_OPEN, 3, "the store could not be opened: it is damaged")  \
    X(REPAIR_CAUSE_JOURNAL, 4, "durable entries of the journal are damaged") \
    X(REPAIR_CAUSE_STRAYED, 5, "it has changes that its new cluster lacks")  \
    X(REPAIR_CAUSE_UNPROVEN, 6, "its data was not known to be that of the promoted standby")

#define REPAIR_CAUSE_ENUM_ENTRY(name, number, text) name = number,
enum repair_cause { REPAIR_CAUSES(REPAIR_CAUSE_ENUM_ENTRY) };
#undef REPAIR_CAUSE_ENUM_ENTRY

const char *repair_cause_text(enum repair_cause cause);

struct repair_mark {
    enum repair_state state;
    enum repair_cause cause;
};

/* Encodes the file's contents. state must not be REPAIR_NONE. */
void repair_mark_encode(uint8_t to[REPAIR_MARK_BYTES], const struct repair_mark *mark);

/* Returns REPAIR_NONE when there is no file. What was read is synced before it is relied on
 * (I6). */
enum repair_mark_err repair_mark_load(struct io *io, int dir_fd, struct repair_mark *ret_mark)
    MUST_USE;

/* The mark is durable when this returns REPAIR_MARK_OK. state must not be REPAIR_NONE. */
enum repair_mark_err repair_mark_save(struct io *io, int dir_fd, const struct repair_mark *mark)
    MUST_USE;

/* Removes the mark, durably. Succeeds if there is none. */
enum repair_mark_err repair_mark_clear(struct io *io, int dir_fd) MUST_USE;

#endif
