/* prober.h: the leader's daily probe (backup/repository/probe.h) of the repositories that the
 * cluster uses, for its archives and its witness.
 *
 * A member probes a repository when it first leads a cluster that uses it, and daily after that. In
 * between, it looks every minute, and after an election, for a fault that another has recorded.
 * Once the operator has removed that record, the repository stays faulty until it passes a probe.
 *
 * Owner:    the daemon (embedded), which registers it as a component.
 * Thread:   the event loop. Each repository has a job and a handle of its own, so that no other
 *           work waits for a probe.
 * Errors:   a probe without a verdict changes nothing. It is logged, and repeated an hour later. */
#ifndef SERVER_ARCHIVER_PROBER_H
#define SERVER_ARCHIVER_PROBER_H

#include "backup/repository/probe.h"
#include "server/archiver/archives.h"
#include "server/archiver/repository_job.h"

struct prober_target {
    enum probe_verdict verdict; /* PROBE_FAULTY only on the leader */
    struct error why;           /* unless it has passed */
    /* Internal. */
    struct repository_job job; /* its URL is NULL if there is no such repository */
    const char *slot;          /* of its archive; NULL: it is the witness's */
    uint64_t probe_ms;         /* the time of the next probe */
    uint64_t job_ms;           /* that of the next job, which is a probe if one is due */
    /* Owned by the job while it runs. */
    bool is_probing;
    struct probe_id id;
    enum probe_verdict found;
};

enum { PROBER_WITNESS = ARCHIVES_MAX, PROBER_TARGETS };

struct prober {
    struct prober_target targets[PROBER_TARGETS]; /* the archives in flag order, then the witness */
    bool has_targets;
};

/* Sets options->url for each repository. The URLs are borrowed; witness_url may be NULL. */
void prober_open(struct prober *p, const struct repository_job_options *options,
                 const char *const *archive_urls, size_t archive_count, const char *witness_url);

/* Requests a probe without the usual delay. */
void prober_hurry(struct prober_target *t);

extern const struct component_ops prober_component;

#endif
