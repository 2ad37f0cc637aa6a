/* anomaly.h: compares each base backup with the previous one, to detect disasters that raise no
 * error: a prefix deleted by mistake, values encrypted by ransomware, or a runaway writer.
 *
 * On a finding it creates a restore point at the previous base backup. That raises an alarm, which
 * blocks pruning until the operator accepts the change. The comparison uses a profile
 * (server/backup/format/profile.h) that is stored with each base backup.
 *
 * Owner:    the upload (embedded).
 * Thread:   one at a time; call anomaly_read and anomaly_end from jobs.
 * Bounds:   memory: two profiles, and one row that spans two chunks.
 * Errors:   a step that fails is skipped, except as described at anomaly_end. */
#ifndef SERVER_BACKUP_ARCHIVER_ANOMALY_H
#define SERVER_BACKUP_ARCHIVER_ANOMALY_H

#include "base/buffer.h"
#include "base/error.h"
#include "server/backup/format/profile.h"
#include "server/backup/format/restore_point.h"

struct anomaly {
    struct profile *profile; /* NULL: out of memory, so nothing is compared */
    struct buffer partial;   /* the start of a row that continues in the next chunk */
    bool has_ended;
    struct profile_finding finding; /* the worst */
    struct profile_findings others;
    int64_t restore_point_revision; /* of the previous base backup; 0: no finding */
};

void anomaly_begin(struct anomaly *anomaly);
void anomaly_done(struct anomaly *anomaly); /* safe without anomaly_begin */

/* Reads the next chunks of a base backup (see snapshot/format.h). */
void anomaly_read(struct anomaly *anomaly, struct slice chunks);

/* Call after the last chunk, before the base backup becomes valid. May be retried. Returns false if
 * the profile's name is occupied. The base backup must then be abandoned, because the next one
 * could not be compared with it. */
bool anomaly_end(struct anomaly *anomaly, struct repository *repository, const struct base *base,
                 struct error *error) MUST_USE;

/* Formats a one-line description for the operator, including the prefix. */
void anomaly_describe(const struct profile_finding *finding,
                      char ret_text[RESTORE_POINT_REASON_BYTES]);

struct anomaly_alarm {
    uint64_t revision;                  /* of the base backup with the anomaly; 0: no alarm */
    struct restore_point restore_point; /* at the previous base backup */
    uint32_t count;                     /* of open alarms; the fields above describe the newest */
};

/* Finds the newest anomaly that the operator has not accepted (server/backup/format/meta.h).
 * Blocks. */
bool anomaly_alarm_find(struct repository *repository, const struct timeline_id *timeline,
                        struct anomaly_alarm *ret_alarm, struct error *error) MUST_USE;

/* Returns the revision in the name of an anomaly's restore point, or 0 for any other name. */
uint64_t anomaly_restore_point_revision(const char *name);

#endif
