/* switch.h: replaces the store with a complete snapshot.
 *
 * The data directory has up to three environments: the active `snap`, `store.new` as built by a
 * snapshot_sink, and the previous `store.old`, about to be removed. Each step of an install is
 * durable before the next starts:
 *   1. store.new is complete at pos (sink.h).
 *   2. The journal records JOURNAL_RESET_DROP or _KEEP at pos. This is the commit point.
 *   3. store_switch: snap -> store.old, store.new -> snap, and store.old is removed.
 * Startup calls store_switch_recover before store_open:
 *   crash            snap     store.new    store.old  journal       recovery
 *   before 1         old      incomplete   -          unchanged     removes store.new
 *   between 1 and 2  old      at pos       -          unchanged     removes store.new
 *   between 2 and 3  old      at pos       -          reset at pos  performs 3
 *   during 3         -        at pos       old        reset at pos  resumes 3
 *   during 3         at pos   -            old        reset at pos  removes store.old
 *   after 3          at pos   -            -          reset at pos  nothing
 * store.new can never match an older reset, because a snapshot is accepted only at a position past
 * everything committed locally.
 *
 * Thread: blocking; call before the loop starts, or from a job while no flush is running. Like
 *         LMDB, these functions access the filesystem directly. Readers of the previous store may
 *         continue, because its files stay open until it is closed, but it is never written again.
 * Errors: store_err; STORE_E_IO and _NOSPACE are final (I6). */
#ifndef STORAGE_SNAPSHOT_SWITCH_H
#define STORAGE_SNAPSHOT_SWITCH_H

#include "storage/disk/layout.h"
#include "storage/journal/journal.h"
#include "storage/store/store.h"

enum { STORE_PATH_BYTES_MAX = 4096 };

#define STORE_DIR     LAYOUT_STORE_DIR
#define STORE_DIR_NEW "store.new"
#define STORE_DIR_OLD "store.old"

/* A quarantined store, kept until its contents have been recovered from other nodes. If one fault
 * makes a majority quarantine their stores, these can be put back into use. */
#define STORE_DIR_QUARANTINE "store.lost"

/* Performs step 3, or resumes it after a crash. No store may be open. */
enum store_err store_switch(const char *data_dir) MUST_USE;

/* Like store_switch, while the previous store is still open. The caller removes store.old after
 * closing it, since NFS and FUSE cannot delete a directory that has an open file. */
enum store_err store_switch_keep_old(const char *data_dir) MUST_USE;

enum store_switch_outcome {
    STORE_SWITCH_NONE,      /* there was nothing to do */
    STORE_SWITCH_DISCARDED, /* an uncommitted snapshot was removed */
    STORE_SWITCH_FINISHED,  /* a committed snapshot is now the store */
};

/* The first step of startup. `store` and `journal` are the options with which both are opened
 * afterwards (store->path is data_dir/snap). Reads the journal without changing it. If it cannot
 * be read, this does nothing and journal_open reports the error. */
enum store_err store_switch_recover(const char *data_dir, const struct store_options *store,
                                    const struct journal_options *journal,
                                    enum store_switch_outcome *ret_outcome) MUST_USE;

/* Durably renames an untrusted store (repair_marker.h) to store.lost, unless that already exists,
 * and removes store.new and store.old. */
enum store_err store_quarantine(const char *data_dir) MUST_USE;

/* Durably removes store.lost. Succeeds if there is none. */
enum store_err store_quarantine_remove(const char *data_dir) MUST_USE;

/* Puts store.lost back in place of the store, which must be closed. Safe to repeat after a
 * crash. */
enum store_err store_quarantine_undo(const char *data_dir, bool *ret_restored) MUST_USE;

#endif
