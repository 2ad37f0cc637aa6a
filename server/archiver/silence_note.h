/* silence_note.h: carries an automatic restore's observation of the old timeline across the restart
 * into the restored directory, so that the leader need not wait for the heartbeat timeout again.
 *
 * The note says that a heartbeat stayed the newest for its whole timeout. If the leader finds the
 * same one, the timeline has been silent for even longer, which is all that its own wait would show
 * (chain.h). If it finds another, or the note is lost or has expired, it waits as usual.
 *
 * The file is read once, by the program that wrote it, so it has no version.
 *
 * Thread:   blocking: call before the loop starts, or from a job.
 * Errors:   none; a failure only loses the note. */
#ifndef SERVER_ARCHIVER_SILENCE_NOTE_H
#define SERVER_ARCHIVER_SILENCE_NOTE_H

#include "base/io.h"

struct silence_note {
    uint32_t record;     /* the number of the current timeline record; 0: there is no note */
    uint64_t heartbeat;  /* the number of its last heartbeat */
    uint64_t expires_ms; /* wall clock; later, the old cluster may be starting again */
};

void silence_note_save(struct io *io, const char *member_dir, const struct silence_note *note);

/* Reads the note and removes it. */
struct silence_note silence_note_take(struct io *io, const char *member_dir);

#endif
