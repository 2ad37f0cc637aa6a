/* base_writer.h: writes one base backup of this node's state, in the format of a Raft snapshot.
 *
 * Rows are read one chunk at a time and uploaded in files of BASE_FILE_BYTES. The manifest comes
 * last. The leader (upload.c) and a demoted member decide when each step runs, and when to give up.
 *
 * Owner:    the caller (embedded); zeroed initially.
 * Lifetime: base_writer_begin .. base_writer_end, with no job running and is_reading false.
 * Thread:   the loop's, except for base_writer_put, which blocks.
 * Bounds:   memory: one file of the base backup, twice during compression.
 * Errors:   see BASE_FAILED. */
#ifndef SERVER_ARCHIVER_BASE_WRITER_H
#define SERVER_ARCHIVER_BASE_WRITER_H

#include "backup/format/base.h"
#include "base/buffer.h"
#include "server/node/node.h"

enum base_step {
    BASE_IDLE,
    BASE_FAILED,   /* see `error`; end this base backup, and begin another */
    BASE_EXPORT,   /* waiting for the snapshot; in all later steps, base.pos is known */
    BASE_READ,     /* call base_writer_read, unless is_reading */
    BASE_FILE,     /* call base_writer_put in a job, and then base_writer_put_done */
    BASE_MANIFEST, /* likewise */
    BASE_STORED,
};

struct base_writer {
    enum base_step step;
    struct base base;
    struct error error;
    struct node_export export; /* pins the store until the last row is read */
    uint64_t exported_ms;
    bool is_reading;
    bool has_last;        /* all rows have been read */
    struct buffer chunks; /* of the next file */
    /* Owned by the job while it runs. */
    uint8_t *object; /* packed, and not yet known to be stored; owned */
    size_t object_bytes;
    enum { BASE_NO_OBSTACLE, BASE_NAME_TAKEN, BASE_FILES_LOST } obstacle;
    /* Internal. */
    struct io *io;
    struct node *node;
    struct snapshot_read read;
    uint64_t next_seq;
    bool is_released;
};

void base_writer_begin(struct base_writer *w, struct io *io, struct node *node,
                       const struct timeline_id *timeline);
void base_writer_end(struct base_writer *w); /* accepts an idle one */

/* Keeps the snapshot until then. Returns false if rows remain that can no longer be read. */
bool base_writer_renew(struct base_writer *w, uint64_t until_ms) MUST_USE;
void base_writer_read(struct base_writer *w);

/* Stores the next object. After a failure of the repository, the step can be repeated. */
bool base_writer_put(struct base_writer *w, struct repository *r, struct error *error) MUST_USE;
void base_writer_put_done(struct base_writer *w, bool ok, const struct error *error);

/* Releases the node's store, which must happen before the node can close. If a read is running, it
 * happens when that completes. A job may be running, since it uses only rows that were read. */
void base_writer_release(struct base_writer *w);

#endif
