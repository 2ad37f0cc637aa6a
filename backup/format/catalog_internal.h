/* catalog_internal.h: shared by catalog.c, which chooses a timeline and lists its base backups, and
 * catalog_log.c, which lists its log. */
#ifndef BACKUP_FORMAT_CATALOG_INTERNAL_H
#define BACKUP_FORMAT_CATALOG_INTERNAL_H

#include <stdlib.h>

#include "backup/format/catalog.h"

static inline bool repository_failed(const struct catalog *c)
{
    return error_set(c->error, "%s", repository_error(c->repository));
}

/* Makes space for one more item by doubling the array whenever `count` is a power of two. */
static inline bool array_reserve_one(void **items, size_t count, size_t item_bytes)
{
    if ((count & (count - 1)) != 0)
        return true;
    void *larger = realloc(*items, (count == 0 ? 1 : 2 * count) * item_bytes);
    if (larger != NULL)
        *items = larger;
    return larger != NULL;
}

#endif
