/* merge.h: packs the log into segment bundles (backup/format/bundle.h) while it is being written.
 *
 * There are two levels, as in Litestream's compaction: `fanout` consecutive segments make a bundle,
 * and `fanout` of those make a larger one. A day of one segment per second is thus read from some
 * 20 large bundles, and about a hundred recent files. Files that are, on average, already worth a
 * request are left as they are.
 *
 * Some rounds later, if the repository allows it, the smaller copies are removed. That requires
 * every segment of the bundle, as read back, to equal the stored segment byte for byte. No reader
 * can then tell the difference, so this needs no decryption key, and no trust in whoever wrote the
 * bundle. Whatever an interruption leaves stays until it is pruned.
 *
 * Nothing here affects correctness: several writers may run at once, and bundles may overlap.
 *
 * Owner:    the caller (embedded). Nothing needs to be freed.
 * Thread:   that of the repository handle; blocking.
 * Bounds:   memory: three bundles, and a catalog of the log since the newest base backup.
 * Errors:   false if the repository fails, with a message in `error`. Damaged files are skipped. */
#ifndef BACKUP_RESTORE_MERGE_H
#define BACKUP_RESTORE_MERGE_H

#include "backup/format/object_path.h"
#include "base/error.h"

enum { MERGE_FANOUT = 64, MERGE_LEVELS = 2 };

struct merge {
    struct timeline_id timeline;
    size_t fanout;
    bool keeps_copies; /* the caller sets this if it knows that a removal would be refused */
    uint64_t next_index[MERGE_LEVELS]; /* each level is finished before this entry */
    uint64_t removed_index;            /* so is the removal of copies */
    uint64_t removable_index;          /* where the next removal ends */
    uint64_t rounds;
};

/* The log before from_index is left alone. `fanout` is a multiple of 4. */
struct merge merge_begin(const struct timeline_id *timeline, uint64_t from_index, size_t fanout);

/* Runs one round; call it after every `fanout` new segments. The segments from bundle_before on are
 * not bundled, and those from remove_before on are not removed. */
bool merge_run(struct merge *m, struct repository *r, uint64_t bundle_before,
               uint64_t remove_before, struct error *error) MUST_USE;

#endif
