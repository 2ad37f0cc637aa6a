/* timeline.h: the timeline record, which describes one uninterrupted history in the archive.
 *
 * A timeline starts with a base backup and continues with the log. A restored or promoted cluster
 * starts a new timeline that names its parent, as does a cluster whose log has diverged from its
 * timeline. Two histories therefore never mix.
 *
 * Thread:   any; no state.
 * Errors:   as in container.h. */
#ifndef SERVER_BACKUP_FORMAT_TIMELINE_H
#define SERVER_BACKUP_FORMAT_TIMELINE_H

#include "server/backup/format/object.h"
#include "server/backup/format/object_path.h"

struct timeline_record {
    struct timeline_id id;
    struct timeline_text parent; /* "": a new cluster */
    uint64_t parent_index;       /* the last entry that it shares with the parent */
    uint64_t parent_term;        /* of that entry; 0: unknown */
    uint64_t begin_index;        /* its own log starts after this entry */
    uint64_t began_ms;
    bool is_failover;     /* a promotion: the parent's cluster must refuse writes */
    bool is_preempted;    /* another promotion won, so this cluster must refuse writes too */
    bool continues;       /* started by the parent's own cluster, not by a restore or promotion */
    uint64_t first_term;  /* of the entry after parent_index; 0: unknown */
    uint64_t parent_hash; /* of the state at parent_index; 0: unknown or unreadable */
    uint32_t archive;     /* the position of its repository among the cluster's, from 0 */
    struct history_id history;
};

/* Returns the history that a reader would enter with this timeline. A preempted cluster succeeds
 * nothing, so it has none. */
static inline struct history_id timeline_history_id(const struct timeline_record *timeline)
{
    return timeline->is_preempted ? (struct history_id){ 0 } : timeline->history;
}

/* Creates the record of a child of `parent`, which may be "". The name is unique and sorts by time:
 * "20261221T040102Z-1c5e9a07". It always sorts after the parent's, even if the clocks of two
 * regions differ, because the newest timeline wins. */
struct timeline_record timeline_begin(uint64_t cluster_id, const char *parent, uint64_t began_ms,
                                      uint64_t random);

/* The caller frees *ret_bytes. Returns false if out of memory. */
bool timeline_pack(const struct backup_keys *keys, const struct timeline_record *timeline,
                   uint8_t **ret_bytes, size_t *ret_size) MUST_USE;
enum container_err timeline_unpack(const struct backup_keys *keys, struct slice bytes,
                                   struct timeline_record *ret_timeline) MUST_USE;

#endif
