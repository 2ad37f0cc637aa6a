/* demotion_record.h: a demoted member's statement of where its log ended.
 *
 * A member writes the record once the repository has its whole log (tail.h) and it can no longer
 * vote or accept entries. The records then serve as votes in a final election (Raft §5.4.1): if
 * they come from a quorum, the most up-to-date of their logs has every entry that the cluster
 * committed, and the remaining members cannot commit another.
 *
 * Thread:   that of the repository handle; blocking.
 * Bounds:   DEMOTION_RECORDS_MAX per epoch.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_FORMAT_DEMOTION_RECORD_H
#define BACKUP_FORMAT_DEMOTION_RECORD_H

#include "backup/format/object_path.h"
#include "base/error.h"
#include "raft/types.h"

enum { DEMOTION_RECORDS_MAX = 2 * RAFT_MEMBERS_MAX };

struct demotion_record {
    uint64_t member_id;
    struct raft_pos last;         /* of its log */
    struct raft_config_at config; /* in force at that entry */
};

/* The records of one epoch, which may be spread over several timelines. Zeroed initially. */
struct demotion_records {
    struct demotion_record items[DEMOTION_RECORDS_MAX];
    size_t count;
    struct error damaged; /* why a file was skipped; unset: none was */
};

/* Fails if anything but a record of this member occupies the name. */
bool demotion_record_put(struct repository *r, const struct timeline_id *timeline,
                         const struct demotion_record *record, struct error *error) MUST_USE;

/* Adds the records of a timeline. */
bool demotion_records_read(struct demotion_records *records, struct repository *r,
                           const struct timeline_id *timeline, struct error *error) MUST_USE;

/* The results are borrowed from `records`, or NULL if there is no such record. */
const struct demotion_record *demotion_records_find(const struct demotion_records *records,
                                                    uint64_t member_id);
const struct demotion_record *demotion_records_newest(const struct demotion_records *records);

/* Whether they come from a quorum of the newest record's configuration. */
bool demotion_records_have_quorum(const struct demotion_records *records);

enum entry_fate {
    ENTRY_FATE_COMMITTED, /* a quorum had it */
    ENTRY_FATE_IN_DOUBT,  /* that depends on members without a record */
    ENTRY_FATE_ABORTED,   /* no quorum ever had it, so it was not acknowledged */
};

/* `pos` is an entry of the most up-to-date tail. */
enum entry_fate demotion_records_fate(const struct demotion_records *records, struct raft_pos pos);

#endif
