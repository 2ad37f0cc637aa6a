#include "tools/ctl/backup/object_lock.h"

#include <inttypes.h>

#include "backup/repository/repository.h"
#include "tools/ctl/cli/output.h"

void object_lock_print(struct repository *repository, struct output *o)
{
    uint32_t days;
    if (repository_lock_days(repository, &days) != REPOSITORY_OK) {
        output_line(o, "Locked    unknown: %s\n", repository_error(repository));
        output_null(o, "object_lock_days");
        return;
    }
    output_uint(o, "object_lock_days", days);
    if (days > 0)
        output_line(o,
                    "Locked    object lock keeps each new version of a file for %" PRIu32 " days\n",
                    days);
    else
        output_line(o,
                    "Locked    no: whoever may write to the repository may be able to destroy the "
                    "backup;\n"
                    "          see docs/backup.md#protect-the-backup\n");
}
