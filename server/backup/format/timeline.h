/* timeline.h: a history of a cluster in the archive.
 *
 * Each line begins with a base and goes on with the log. A cluster that was restored goes on in a
 * line of its own, which names its parent, and so does a cluster whose log contradicts the line. So
 * two histories never mix.
 *
 * Thread:   any; no state.
 * Errors:   as in sealed.h. */
#ifndef SERVER_BACKUP_FORMAT_TIMELINE_H
#define SERVER_BACKUP_FORMAT_TIMELINE_H

#include "server/backup/format/object.h"
#include "server/backup/format/object_path.h"

struct timeline_record {
    struct timeline_id id;
    struct timeline_text parent; /* "": a new cluster */
    uint64_t parent_index;       /* up to this entry both are the same */
    uint64_t parent_term;        /* of that entry; 0: not known */
    uint64_t begin_index;        /* its own log begins after this entry */
    uint64_t began_ms;
    bool is_failover;     /* the cluster of the parent is to refuse writes */
    bool gives_way;       /* and this one, too: another one has taken over from the parent */
    bool continues;       /* begun by the parent's own cluster, not by a restore or a promotion */
    uint64_t first_term;  /* of the entry behind parent_index; 0: not known */
    uint64_t parent_hash; /* of the state at parent_index; 0: not known, or not readable */
    uint32_t archive;     /* the position of its repository among the cluster's, from 0 */
    struct history_id history;
};

/* The history that a reader would enter with this timeline. A cluster that gave way succeeds
 * nothing, so it has none. */
static inline struct history_id timeline_history(const struct timeline_record *timeline)
{
    return timeline->gives_way ? (struct history_id){ 0 } : timeline->history;
}

/* Begins a line at this time, as the successor of `parent`, which may be "". The name is unique and
 * sorts by time: "20261221T040102Z-1c5e9a07". It always sorts behind the parent's, since the newest
 * line counts, and the clocks of two regions may differ. */
struct timeline_record timeline_begin(uint64_t cluster_id, const char *parent, uint64_t began_ms,
                                      uint64_t random);

/* The caller frees *ret_bytes. False: no memory. */
bool timeline_pack(const struct backup_keys *keys, const struct timeline_record *timeline,
                   uint8_t **ret_bytes, size_t *ret_size) MUST_USE;
enum sealed_err timeline_unpack(const struct backup_keys *keys, struct slice bytes,
                                struct timeline_record *ret_timeline) MUST_USE;

#endif
