/* archive.h: keeps the log of the cluster in a repository, about a second behind.
 *
 * The leader ships what was committed, in segments of a second or a MiB (ship.c), and a complete
 * state now and then, with which a restore begins (upload.c). A log slot
 * (server/machine/log_slot.h) says how far the repository is. Until then the members keep the log;
 * clients never wait.
 *
 * Owner:    the daemon.
 * Lifetime: archive_open, archive_stop before the node closes, archive_free after that.
 * Thread:   the loop's. The repository is used in jobs only, on a lane of their own.
 * Bounds:   memory: a segment, and a file of a base, each twice while it is compressed.
 * Errors:   nothing here ends the member. What fails is tried again; archive_status shows it. */
#ifndef SERVER_BACKUP_ARCHIVER_ARCHIVE_H
#define SERVER_BACKUP_ARCHIVER_ARCHIVE_H

#include "base/error.h"
#include "server/backup/repository/repository.h"
#include "server/node/node.h"

#define ARCHIVE_SLOT "archive"

typedef enum repository_err archive_open_fn(struct repository **ret_repository, const char *url,
                                            struct error *error);

struct archive_options {
    struct io *io;
    struct node *node;
    const char *url;                /* borrowed */
    const char *slot;               /* in the log; borrowed */
    uint32_t position;              /* among the cluster's archives, from 0 */
    const struct backup_keys *keys; /* borrowed; NULL: nothing is encrypted or signed */
    uint64_t base_interval_ms;      /* between complete states */
    bool begins_timeline;           /* the cluster it was may go on with the present one */
    archive_open_fn *open;          /* repository_open, or the simulator's */
};

struct archive_counters {
    uint64_t segments;
    uint64_t segment_bytes; /* as they are stored */
    uint64_t bases;
    uint64_t base_bytes;
    uint64_t bases_abandoned; /* to release the store */
    uint64_t conflicts;       /* segments that another leader had put */
    uint64_t gaps;            /* times that the log was trimmed before it was archived */
    uint64_t suspicions;      /* complete states that look like after a disaster (anomaly.h) */
    uint64_t failures;        /* of calls of the repository */
};

struct archive_status {
    struct archive_counters counters; /* of this member */
    uint64_t index;                   /* the repository has the log up to this entry */
    uint64_t waiting_bytes;           /* on the leader: committed, and not in the repository */
    uint64_t restorable_ms; /* everything up to this time can be restored; 0: nothing yet */
    uint64_t behind_ms;     /* since then, or since the start if there is nothing yet */
    uint64_t seen_ms;       /* on the leader: restorable_ms by its last look at the repository */
    uint64_t base_age_ms;   /* of the newest complete state; 0: there is none */
    uint64_t verification_age_ms; /* on the leader: since somebody last opened the backup */
    const char *trouble; /* why the last call failed; "": it did not, or another member leads */
    uint64_t failing_fence_checks; /* on the leader: at most one per repository */
    const char *fence_trouble;     /* why the first of them fails; "": none does */
    bool has_alarm; /* on the leader (anomaly.h). No reason: it names keys, and probes are public */
};

struct archive;

/* NULL: no memory. The repository need not be there yet. */
struct archive *archive_open(const struct archive_options *options);

void archive_turn_end(struct archive *a); /* after node_turn_end */

void archive_stop(struct archive *a);
bool archive_is_idle(const struct archive *a); /* no job is running */
void archive_free(struct archive *a);          /* it must be stopped and idle */

struct archive_status archive_status(const struct archive *a);

#endif
