#include "tools/ctl/backup/object_lock.h"

#include <inttypes.h>

#include "server/backup/repository/repository.h"

void lock_print(struct repository *repository, FILE *out)
{
    uint32_t days;
    if (repository_lock_days(repository, &days) != REPOSITORY_OK)
        fprintf(out, "Locked    not known: %s\n", repository_error(repository));
    else if (days > 0)
        fprintf(out, "Locked    each new file for %" PRIu32 " days: nobody can remove it earlier\n",
                days);
    else
        fputs("Locked    no: do not allow members to remove files there, or turn on object lock\n",
              out);
}
