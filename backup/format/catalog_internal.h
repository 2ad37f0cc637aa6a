/* catalog_internal.h: shared by catalog.c, which chooses a timeline and lists its base backups,
 * catalog_log.c, which lists its log, and catalog_history.c, which adds that of its ancestors. */
#ifndef BACKUP_FORMAT_CATALOG_INTERNAL_H
#define BACKUP_FORMAT_CATALOG_INTERNAL_H

#include <stdlib.h>

#include "backup/format/catalog.h"

static inline bool repository_failed(const struct catalog *c)
{
    return repository_explain(c->repository, c->error);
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

static inline const struct catalog_ancestor *catalog_oldest_ancestor(const struct catalog *c)
{
    return c->ancestor_count > 0 ? &c->ancestors[c->ancestor_count - 1] : nullptr;
}

/* Adds the next older ancestor. Returns FETCH_ABSENT if no readable record names one. */
enum fetch_err catalog_ancestor_add(struct catalog *c) MUST_USE;

/* The two halves of catalog_log_list. The second needs at least one ancestor. */
bool catalog_timeline_list(struct catalog *c, bool reads_last) MUST_USE;
bool catalog_ancestors_list(struct catalog *c) MUST_USE;

#endif
