#include "tools/ctl/backup/time_note.h"

#include "backup/restore/recovery_target.h"
#include "base/escape.h"

void time_note_print(const struct ctl *ctl, const char *text, uint64_t wall_ms)
{
    char time[TIME_SPEC_TEXT_BYTES];
    if (wall_ms != 0)
        fprintf(ctl->errors, "Time      \"%s\" is %s\n", TERMINAL_TEXT(text),
                time_spec_format(wall_ms, time));
}
