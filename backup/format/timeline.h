/* timeline.h: the timeline record, which says where a timeline comes from and who started it.
 *
 * A timeline is a directory of the archive with one uninterrupted log and its base backups. Each
 * epoch starts one (state/machine/lineage.h), and so does a cluster that cannot continue its
 * present one, for example because a segment's name is occupied. Two logs therefore never mix.
 *
 * Records are signed, but not encrypted: members, which cannot decrypt, have to read them.
 *
 * Thread:   any; no state.
 * Errors:   as in container.h. */
#ifndef BACKUP_FORMAT_TIMELINE_H
#define BACKUP_FORMAT_TIMELINE_H

#include "backup/format/object.h"
#include "backup/format/object_path.h"
#include "state/machine/lineage.h"

enum { TIMELINE_WRITER_BYTES = 64, TIMELINE_WRITER_URL_BYTES = 160 };

/* Successors add to these numbers, so larger ones count as damage. */
#define TIMELINE_REVISION_MAX (INT64_MAX / 4)
#define TIMELINE_EPOCH_MAX    ((uint64_t)1 << 42)

struct timeline_record {
    struct timeline_id id;
    /* Its position in the chain (timelines.h), or 0 if it is not part of it. This is the number in
     * the timeline's name, unless the record confirms a timeline that an earlier one started. */
    uint32_t number;
    uint64_t history;
    uint64_t epoch;
    enum epoch_reason reason;
    bool continues;              /* the epoch began on an earlier timeline */
    struct timeline_text parent; /* "": none */
    uint64_t parent_index;       /* the last entry that it shares with the parent */
    uint64_t parent_term;        /* of that entry; 0: unknown */
    uint64_t parent_hash;        /* of the state at parent_index; 0: unknown or unreadable */
    uint64_t begin_index;        /* its own log starts after this entry */
    int64_t first_revision;      /* the cluster raises its revision to this before it serves */
    uint64_t began_ms;
    uint64_t lease_ms;      /* of its cluster, or an earlier one, before its first heartbeat */
    uint64_t applied_index; /* of the writer, when it made the record */
    uint64_t writer_id;     /* a member or standby */
    /* The last entry before the epoch, if that belongs to an epoch which had no timeline and so
     * could not be the parent; otherwise zero. */
    struct raft_pos fork;
    /* If a restore took begin_index, at the start of this epoch or of such an earlier one: the
     * revision after it. Otherwise, or if the writer does not know it, 0. */
    int64_t restore_revision;
    /* The epochs of this record and of those before it in this repository, superseded or not.
     * Numbers cannot tell these from others, because a rollback or a clone reuses them. */
    struct epoch_set chain;
    char writer[TIMELINE_WRITER_BYTES];
    char writer_url[TIMELINE_WRITER_URL_BYTES];
    /* In a cluster's first record: retention covers its ended timelines (prune_ended.h). */
    bool expires_timelines;
    bool needs_keys; /* not stored: it is signed, and was read without keys */
};

static inline struct lineage timeline_lineage(const struct timeline_record *timeline)
{
    return (struct lineage){ timeline->history, timeline->epoch, timeline->number, 0 };
}

/* Gives the record its number, and the timeline a name: the number, the history ID and a random
 * suffix, as in "00000003-1c5e9a07d3b2f481-0badcafe". Every object of the archive is signed with
 * that name. The suffix separates timelines that competed for a number. */
void timeline_name(struct timeline_record *timeline, uint32_t number, uint32_t random);

/* Returns the history ID in a timeline's name, or 0. */
uint64_t timeline_history(const struct timeline_id *timeline);

/* For messages: "timeline 3 (promotion by s1, http://s1:2380, at 2026-12-21T04:01:02.345Z)". */
struct timeline_summary {
    char text[TIMELINE_WRITER_BYTES + TIMELINE_WRITER_URL_BYTES + 96];
};
struct timeline_summary timeline_summarize(const struct timeline_record *timeline);

/* Fails if the record needs_keys. A node calls this before it writes to a timeline or appends a
 * record after it, so that plaintext never follows encrypted files. */
bool timeline_keys_check(const struct timeline_record *timeline, struct error *error) MUST_USE;

/* The caller frees *ret_bytes. Returns false if out of memory. */
bool timeline_pack(const struct backup_keys *keys, const struct timeline_record *timeline,
                   uint8_t **ret_bytes, size_t *ret_size) MUST_USE;
enum container_err timeline_unpack(const struct backup_keys *keys, struct slice bytes,
                                   struct timeline_record *ret_timeline) MUST_USE;

#endif
