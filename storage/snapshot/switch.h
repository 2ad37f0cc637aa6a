/* switch.h: puts a complete snapshot in the place of the store.
 *
 * There are three directories below the data directory: `store` is the environment in use,
 * `store.new` is one that a snapshot_sink builds, and `store.old` is the previous one, about to be
 * removed. An install has these steps, each of them durable before the next:
 *   1. store.new is complete at pos (sink.h);
 *   2. the journal has a batch with JOURNAL_RESET_DROP or _KEEP at pos: the commit point;
 *   3. store_switch: store -> store.old, store.new -> store, store.old is removed.
 * A start calls store_switch_recover before store_open:
 *   the node dies          store    store.new    store.old  journal      the start does
 *   before 1               before   incomplete   -          as it was    removes store.new
 *   between 1 and 2        before   at pos       -          as it was    removes store.new
 *   between 2 and 3        before   at pos       -          reset at pos goes on with 3
 *   within 3               -        at pos       before     reset at pos goes on with 3
 *   within 3               at pos   -            before     reset at pos removes store.old
 *   after 3                at pos   -            -          reset at pos nothing
 * store.new can never be at the position of an older reset, because a snapshot is accepted only at
 * a position past everything that is committed here.
 *
 * Thread: blocking; before the loop runs, or in a job while nothing is flushed. Like LMDB, these
 * functions access the file system directly.
 * Readers of the previous store may continue, because it keeps its files until it is closed. But it
 * is never written again.
 * Errors: store_err; STORE_E_IO, _NOSPACE are final (I6).
 */
#ifndef STORAGE_SNAPSHOT_SWITCH_H
#define STORAGE_SNAPSHOT_SWITCH_H

#include "storage/journal/journal.h"
#include "storage/store/store.h"

enum { STORE_PATH_BYTES_MAX = 4096 };

#define STORE_DIR     "store"
#define STORE_DIR_NEW "store.new"
#define STORE_DIR_OLD "store.old"

/* A store that was given up. It is kept until other nodes have sent back what it contained. If one
 * fault made a majority give up their stores, these can be used again. */
#define STORE_DIR_LOST "store.lost"

/* Step 3. Also continues a switch that was interrupted. store.new must not be open. */
enum store_err store_switch(const char *data_dir) MUST_USE;

enum store_switch_outcome {
    STORE_SWITCH_NONE,      /* there was nothing to do */
    STORE_SWITCH_DISCARDED, /* a snapshot that was not installed was removed */
    STORE_SWITCH_FINISHED,  /* one that was installed is now the store */
};

/* The first step of a start. `store` and `journal` are the options with which both are opened
 * afterwards (store->path is data_dir/store). Reads the journal without changing it. If the journal
 * cannot be read, nothing is done here: opening it will report the error. */
enum store_err store_switch_recover(const char *data_dir, const struct store_options *store,
                                    const struct journal_options *journal,
                                    enum store_switch_outcome *ret_outcome) MUST_USE;

/* The store is lost (repair_mark.h): sets it aside as store.lost, unless there is one already, and
 * removes store.new and store.old. Durable. */
enum store_err store_discard(const char *data_dir) MUST_USE;

/* Removes store.lost, durably. Succeeds if there is none. */
enum store_err store_lost_remove(const char *data_dir) MUST_USE;

/* Puts store.lost in the place of the store, which must be closed. May be called again after a
 * crash. */
enum store_err store_lost_restore(const char *data_dir, bool *ret_restored) MUST_USE;

#endif
