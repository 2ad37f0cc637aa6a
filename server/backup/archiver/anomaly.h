/* anomaly.h: compares each complete state in the archive with the one before, and finds disasters
 * that no error announces: a prefix that was deleted by mistake, values that an intruder has
 * encrypted, a writer that does not stop.
 *
 * It then marks the state before, which raises an alarm: nothing is pruned until somebody accepts
 * the change. What is compared is a sample (server/backup/format/profile.h) that is put beside the
 * state.
 *
 * Owner:    the upload, in place.
 * Thread:   one at a time; anomaly_read and anomaly_end are for jobs.
 * Bounds:   memory: two profiles, and a row that two chunks share.
 * Errors:   what fails is left out; but see anomaly_end. */
#ifndef SERVER_BACKUP_ARCHIVER_ANOMALY_H
#define SERVER_BACKUP_ARCHIVER_ANOMALY_H

#include "base/buffer.h"
#include "base/error.h"
#include "server/backup/format/profile.h"
#include "server/backup/format/restore_point.h"
#include "server/backup/format/stored.h"

struct anomaly {
    struct profile *profile; /* NULL: no memory, so nothing is compared */
    struct buffer rest;      /* the beginning of a row that goes on in the next chunk */
    bool has_ended;
    struct profile_finding finding; /* the worst */
    struct profile_findings others;
    int64_t marked_revision; /* of the state before; 0: nothing was found */
};

void anomaly_begin(struct anomaly *anomaly);
void anomaly_done(struct anomaly *anomaly); /* also without a begin */

/* Reads the next chunks of a state, as snapshot/format.h has them. */
void anomaly_read(struct anomaly *anomaly, struct slice chunks);

/* Call it when all chunks were read, before the state becomes valid. It may be repeated. False:
 * the profile's name is occupied. The base backup must then be abandoned, because the next one
 * could not be compared with it. */
bool anomaly_end(struct anomaly *anomaly, struct repository *repository, const struct base *base,
                 struct error *error) MUST_USE;

/* One line for the operator, which names the prefix. */
void anomaly_describe(const struct profile_finding *finding,
                      char ret_text[RESTORE_POINT_REASON_BYTES]);

struct anomaly_alarm {
    uint64_t revision; /* of the state in which it was found; 0: there is no alarm */
    struct restore_point restore_point; /* of the state before */
    uint32_t count;                     /* of open alarms; the fields above describe the newest */
};

/* Finds the newest mark of the guard that nobody has accepted (server/backup/format/note.h).
 * Blocks. */
bool anomaly_alarm_find(struct repository *repository, const struct timeline_id *timeline,
                        struct anomaly_alarm *ret_alarm, struct error *error) MUST_USE;

/* The revision in the name of a mark of the guard; 0: it is no such name. */
uint64_t anomaly_restore_point_revision(const char *name);

#endif
