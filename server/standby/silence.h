/* silence.h: notices that the cluster has stopped writing to a standby's repository.
 *
 * The end of the archive looks the same whether the cluster is idle, is lost, or has moved to
 * another repository. Only an idle cluster still writes heartbeats (format/heartbeat.h). The
 * standby reads the newest one once per heartbeat timeout, so it notices silence after one to two
 * timeouts, or after one while a failover waits for that (liveness.h).
 *
 * Owner:    the standby (embedded, initially zero).
 * Thread:   the loop's, except for silence_read.
 * Errors:   a failed read is logged, changes nothing, and is repeated after the usual interval. */
#ifndef SERVER_STANDBY_SILENCE_H
#define SERVER_STANDBY_SILENCE_H

#include "backup/format/heartbeat.h"

struct silence {
    uint64_t written_ms;           /* when the standby last saw a new heartbeat or segment */
    uint64_t alive_ms;             /* the cluster is known to have written after this; 0: never */
    uint64_t read_ms;              /* when the last successful read began */
    uint64_t failed_ms;            /* when the repository last failed to respond */
    uint64_t due_ms;               /* of the next read */
    uint32_t timeout_ms;           /* of the last heartbeat that was found; 0: none yet */
    struct timeline_text timeline; /* of the last successful read */
    uint64_t number;               /* likewise */
    bool is_silent;
    bool is_failing;
    /* Owned by the repository job while it runs. */
    struct {
        bool is_due;
        bool has_run;
        bool ok;
        struct timeline_text timeline;
        struct heartbeat heartbeat;
        struct error error;
    } read;
};

/* Call these before, in and after a repository job. silence_read blocks, but does nothing unless a
 * read is due, and the job may skip it. */
void silence_read_prepare(struct silence *s, bool may_read, uint64_t now_ms);
void silence_read(struct silence *s, struct repository *r, const struct timeline_id *timeline);
void silence_read_done(struct silence *s, uint64_t began_ms, uint64_t now_ms);

/* The standby has found something new in the repository. */
void silence_on_write(struct silence *s, uint64_t now_ms);

/* Likewise, for a segment that did not exist yet at `absent_ms`, which is 0 if that is unknown. */
void silence_on_segment(struct silence *s, uint64_t absent_ms, uint64_t now_ms);

/* A request to the repository has failed, so those of the cluster may be failing too. */
void silence_on_failure(struct silence *s, uint64_t now_ms);

/* Whether the cluster is silent although the repository has been working. */
bool silence_is_conclusive(const struct silence *s);

uint32_t silence_timeout_ms(const struct silence *s);

/* The time since the standby last saw a write; 0 unless a read has confirmed the silence. */
uint64_t silence_duration_ms(const struct silence *s, uint64_t now_ms);

#endif
