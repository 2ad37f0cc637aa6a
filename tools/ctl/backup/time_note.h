/* time_note.h: tells the operator how a time was understood.
 *
 * Thread: main. */
#ifndef TOOLS_CTL_BACKUP_TIME_NOTE_H
#define TOOLS_CTL_BACKUP_TIME_NOTE_H

#include "tools/ctl/cli/run.h"

/* Prints the operator's text and the absolute time to standard error. Does nothing if wall_ms is 0,
 * as it is in a recovery target that is not a time. */
void time_note_print(const struct ctl *ctl, const char *text, uint64_t wall_ms);

#endif
