/* build.h: builds the store of a data directory from snapshot chunks, as a member does when it
 * receives a snapshot from the leader.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of a snapshot_sink.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_RESTORE_BUILD_H
#define BACKUP_RESTORE_BUILD_H

#include "base/error.h"
#include "base/slice.h"

struct cipher_keys;
struct loop;

struct build_options {
    struct loop *loop;    /* borrowed */
    const char *data_dir; /* exists, and has no store */
    uint64_t snapshot_id; /* must match the chunks, as must cluster_id */
    uint64_t cluster_id;
    const struct cipher_keys *keys; /* as in store_options */
    /* Yields the next chunk, which is valid until the next call. On failure it sets the error and
     * returns false. */
    bool (*next)(void *owner, struct slice *ret_chunk, bool *ret_last);
    /* Optional. Called before each step that writes, and fails in the same way. */
    bool (*has_space)(void *owner);
    void *owner;
};

bool build_store(const struct build_options *options, struct error *error) MUST_USE;

#endif
