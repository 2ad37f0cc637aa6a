/* import.h: turns a file in etcd's format into the chunks of a snapshot, for a snapshot_sink.
 *
 * So a new store is built from a file in the same way as a member builds one from its leader's
 * state, and with the same checks. Opening first reads and checks the whole file, so a damaged file
 * is refused before anything is written.
 *
 * The chunks depend only on the rows, the compact revisions and the options. So members start with
 * equal stores if they are restored from copies of one file, or from databases of one cluster at
 * the same revision.
 *
 * Owner:    the caller; the file outlives the import.
 * Thread:   one at a time; blocking.
 * Bounds:   memory: a row and a chunk.
 * Errors:   bolt_err; file->bolt.error says where the damage is. */
#ifndef STORAGE_SNAPSHOT_IMPORT_H
#define STORAGE_SNAPSHOT_IMPORT_H

#include "storage/memory/memtable.h"
#include "storage/snapshot/etcd_file.h"
#include "storage/snapshot/format.h"

struct snapshot_import;

struct snapshot_import_options {
    uint64_t id;             /* of the snapshot */
    uint64_t cluster_id;     /* of the new cluster */
    struct slice membership; /* holdfastpb.Membership; copied */
    struct raft_pos applied; /* the position where its log begins */
    uint32_t feature_level;
    /* The rows beside the keys, with the keys that they have in the `part` tree; NULL: none. The
     * table must outlive the import. */
    const struct memtable *rows;
    uint64_t bump_revisions; /* added to the file's revision; if above 0, all history counts as
                              * compacted */
    /* Called with the number of row bytes done, in each of the two passes. May be NULL. */
    void (*progress)(void *owner, uint64_t bytes);
    void *progress_owner;
};

enum bolt_err snapshot_import_open(struct snapshot_import **ret_import, struct etcd_file *file,
                                   const struct snapshot_import_options *options) MUST_USE;

void snapshot_import_close(struct snapshot_import *import); /* NULL is fine */

/* The state with which the new cluster begins. */
const struct store_state *snapshot_import_state(const struct snapshot_import *import);

/* Returns the next chunk, which is valid until the next call. Call it until *ret_last is true. */
enum bolt_err snapshot_import_next(struct snapshot_import *import, struct slice *ret_chunk,
                                   bool *ret_last) MUST_USE;

#endif
