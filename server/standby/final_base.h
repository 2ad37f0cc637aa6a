/* final_base.h: the base backup of a member that is being demoted (final_upload.h).
 *
 * Unlike the leader's (server/archiver/upload.c), it needs no quorum, and is not
 * throttled.
 *
 * Owner:    the caller (embedded).
 * Lifetime: final_base_begin .. final_base_end, with no job running and is_reading false.
 * Thread:   the loop's, except for final_base_put, which blocks.
 * Bounds:   memory: one file of the base backup, twice during compression.
 * Errors:   after any failure, end the base backup and begin another. */
#ifndef SERVER_STANDBY_FINAL_BASE_H
#define SERVER_STANDBY_FINAL_BASE_H

#include "backup/format/base.h"
#include "base/buffer.h"
#include "server/node/node.h"

enum final_base_step {
    FINAL_BASE_WAITING, /* a turn follows when that changes */
    FINAL_BASE_READY,   /* call final_base_put */
    FINAL_BASE_DONE,    /* `base` is in the repository */
    FINAL_BASE_FAILED,
};

struct final_base {
    struct io *io; /* NULL: not begun */
    struct base base;
    bool is_reading;
    /* Internal. */
    struct node_export export;
    struct snapshot_read read;
    struct buffer chunks; /* of the next file */
    uint64_t next_seq;
    enum snapshot_err err;
    bool has_last;
    bool is_stored;
};

void final_base_begin(struct final_base *b, struct io *io, struct node *node,
                      const struct timeline_id *timeline);
enum final_base_step final_base_turn(struct final_base *b, struct error *error);

/* Stores the next file, and after the last one the manifest. */
bool final_base_put(struct final_base *b, struct repository *r, struct error *error) MUST_USE;

/* Releases the node's store, which must happen before the node can close. If a read is running, it
 * happens when that completes. A job may be running. */
void final_base_stop(struct final_base *b);
void final_base_end(struct final_base *b); /* also if it has not begun */

#endif
