/* guard.h: compares each complete state in the archive with the one before, and finds disasters
 * that no error announces: a prefix that was deleted by mistake, values that an intruder has
 * encrypted, a writer that does not stop.
 *
 * It then marks the state before, which raises an alarm: nothing is pruned until somebody accepts
 * the change. What is compared is a sample (server/backup/profile.h) that is put beside the state.
 *
 * Owner:    the upload, in place.
 * Thread:   one at a time; guard_read and guard_end are for jobs.
 * Bounds:   memory: two profiles, and a row that two chunks share.
 * Errors:   what fails is left out; but see guard_end. */
#ifndef SERVER_ARCHIVE_GUARD_H
#define SERVER_ARCHIVE_GUARD_H

#include "base/buffer.h"
#include "server/backup/mark.h"
#include "server/backup/profile.h"
#include "server/backup/stored.h"

struct guard {
    struct profile *profile; /* NULL: no memory, so nothing is compared */
    struct buffer rest;      /* the beginning of a row that goes on in the next chunk */
    bool has_ended;
    struct profile_finding finding; /* the worst */
    struct profile_findings others;
    int64_t marked_revision; /* of the state before; 0: nothing was found */
};

void guard_begin(struct guard *guard);
void guard_done(struct guard *guard); /* also without a begin */

/* Reads the next chunks of a state, as snapshot/format.h has them. */
void guard_read(struct guard *guard, struct slice chunks);

/* Call it when all chunks were read, before the state becomes valid. It may be repeated. False:
 * the profile's name is occupied. The base backup must then be abandoned, because the next one
 * could not be compared with it. */
bool guard_end(struct guard *guard, struct repository *repository, const struct base *base,
               char detail[STORED_DETAIL_BYTES]) __attribute__((warn_unused_result));

/* One line for the operator, which names the prefix. */
void guard_describe(const struct profile_finding *finding, char ret_text[MARK_REASON_BYTES]);

struct guard_alarm {
    uint64_t revision; /* of the state in which it was found; 0: there is no alarm */
    struct mark mark;  /* of the state before */
    uint32_t count;    /* of open alarms; the fields above describe the newest */
};

/* Finds the newest mark of the guard that nobody has accepted (server/backup/note.h). Blocks. */
bool guard_alarm_find(struct repository *repository, const struct place_line *line,
                      struct guard_alarm *ret_alarm, char detail[STORED_DETAIL_BYTES])
    __attribute__((warn_unused_result));

/* The revision in the name of a mark of the guard; 0: it is no such name. */
uint64_t guard_mark_revision(const char *name);

#endif
