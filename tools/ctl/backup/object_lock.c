#include "tools/ctl/backup/object_lock.h"

#include <inttypes.h>

#include "server/backup/repository/repository.h"

void object_lock_print(struct repository *repository, FILE *out)
{
    uint32_t days;
    if (repository_lock_days(repository, &days) != REPOSITORY_OK)
        fprintf(out, "Locked    unknown: %s\n", repository_error(repository));
    else if (days > 0)
        fprintf(out,
                "Locked    object lock protects each new file from deletion for %" PRIu32 " days\n",
                days);
    else
        fputs("Locked    no: enable object lock, or deny the members permission to delete files\n",
              out);
}
