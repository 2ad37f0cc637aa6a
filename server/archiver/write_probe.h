/* write_probe.h: tests whether this member could continue an archive, for handover.h.
 *
 * A probe reads the manifest of the newest base backup, because an unmounted directory accepts
 * writes too. It then creates an object whose name and content never change, because members may
 * not remove objects. A member without keys first checks that the timeline is not encrypted.
 * Each round of probes is identified by a number that the leader chooses.
 *
 * Owner:    the handover (embedded).
 * Lifetime: write_probe_init; write_probe_stop before the node closes; write_probe_close once
 *           job.is_running is false. The archive must outlive the probe.
 * Thread:   the loop's. The repository is used in a job, on a handle of its own.
 * Bounds:   one job. A new round cancels the job of the previous one.
 * Errors:   has_passed stays false, and `error` has the reason. */
#ifndef SERVER_ARCHIVER_WRITE_PROBE_H
#define SERVER_ARCHIVER_WRITE_PROBE_H

#include "backup/format/object_path.h"
#include "server/archiver/repository_job.h"

#define WRITE_PROBE_NAME "probe/write"

struct write_probe {
    struct repository_job job;
    bool has_passed;    /* in the latest round */
    struct error error; /* likewise; unset: it has passed, or is still running */
    /* Internal. */
    const struct archive *archive;
    uint64_t round;
    bool is_due;
    bool needs_new_handle;
    struct timeline_id timeline; /* the slot's; name "": none */
    struct object_path manifest; /* "": the archive has no base backup yet */
};

/* In any job: only the write. A repository checks permission before it finds that the object
 * exists. */
bool write_probe_put(struct repository_job *job) MUST_USE;

void write_probe_init(struct write_probe *p, const struct archive *archive);

/* Requests a probe, unless there has been one in this round. */
void write_probe_request(struct write_probe *p, uint64_t round);
void write_probe_turn(struct write_probe *p);

void write_probe_stop(struct write_probe *p);
void write_probe_close(struct write_probe *p);

#endif
