/* archives.h: a member's archives, one per --backup-repository. Each has its own replication slot,
 * so an unreachable repository does not delay the others.
 *
 * Owner, lifetime and thread: as in archive.h. NULL means that there are no archives. */
#ifndef SERVER_ARCHIVER_ARCHIVES_H
#define SERVER_ARCHIVER_ARCHIVES_H

#include "base/component.h"
#include "server/archiver/archive.h"

enum { ARCHIVES_MAX = 4 };

/* The names of the replication slots, in flag order. */
extern const char *const archives_slots[ARCHIVES_MAX];

struct archives;
struct inventory;

/* Sets options->url and options->slot for each archive. Returns NULL if out of memory. */
struct archives *archives_open(const struct archive_options *options, const char *const *urls,
                               size_t count);

/* Register both. The first keeps the node open while the archives drain, and then stops them. */
extern const struct component_ops archives_drain_component; /* before the node's */
extern const struct component_ops archives_component;       /* after the node's */

/* Stops archiving without a drain. The node must still be open. */
void archives_stop(struct archives *all);

/* Returns the status of the archive that lags most, with the counters summed over all archives. */
struct archive_status archives_status(const struct archives *all);

/* Whether every repository is on a disk of this machine. Only a member that has led can tell. */
bool archives_are_local(const struct archives *all);

/* Returns the first repository's URL, or "" if that may hold a password. */
const char *archives_public_url(const struct archives *all);

/* Returns the first repository's inventory (inventory.h), and starts to refresh it if that is due.
 * Its listing is valid until control returns to the loop. */
const struct inventory *archives_inventory(struct archives *all);

#endif
