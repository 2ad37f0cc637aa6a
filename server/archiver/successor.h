/* successor.h: makes the record of a new timeline, for a leader (chain.h) or a promoted standby.
 *
 * Thread:   successor_prepare needs the loop's; the rest block, and run in a job.
 * Errors:   false, with a message in `error`. */
#ifndef SERVER_ARCHIVER_SUCCESSOR_H
#define SERVER_ARCHIVER_SUCCESSOR_H

#include "backup/format/heartbeat.h"
#include "backup/format/timelines.h"
#include "server/node/node.h"

struct successor {
    struct timeline_record record; /* without a name until successor_complete */
    uint32_t known;                /* the highest timeline number that the writer has seen */
    uint32_t gives_up; /* the timeline that the operator has named to lift a fence; 0: none */
    uint32_t random;   /* for the name */
    struct heartbeat heartbeat; /* of the current timeline, if the caller has it; number 0: no */
    uint64_t wait_ms;  /* result: for the lease of the superseded cluster to expire */
};

/* Describes a timeline of the node's epoch that forks off `parent` after the entry at `fork`, whose
 * term may be 0 if it is unknown. `writer` may be NULL. */
void successor_prepare(struct successor *s, struct io *io, const struct node *node,
                       const struct membership_member *writer, const char *parent,
                       struct raft_pos fork);

/* For the first timeline of the node's epoch. If the epochs before it have no timeline either, the
 * parent's log ended earlier than this epoch began, and the record has to say where. */
void successor_depart(struct successor *s, const struct succession *own);

/* Names the record as the next after `head`, which must be readable. For a new epoch, it also finds
 * the parent in this repository, raises the first revision above those of a timeline that it gives
 * up, and looks for a lease. */
bool successor_complete(struct successor *s, struct repository *r, const struct timeline_head *head,
                        struct error *error) MUST_USE;

#endif
