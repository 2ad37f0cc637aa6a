/* probe.h: tests a repository against the contract in repository.h.
 *
 * Some servers ignore the condition of a write, or evaluate it before they store the object, so
 * that two writers of one name both succeed. Such a repository is *faulty*. It can hold backups,
 * but cannot decide between two candidates for a witness's vote or a timeline record.
 *
 * A race may go unnoticed, so a pass says less than a fault, and never overrules one. A fault is
 * recorded in the repository, where every member and tool finds it, and only the operator removes
 * that record. It is not signed, since whoever can forge it can also obstruct what it forbids.
 *
 * Thread:   that of the repository handle; blocking.
 * Bounds:   about 25 requests. A probe leaves 1 + PROBE_RACES small objects if it may not remove
 *           them.
 * Errors:   `error` explains every verdict but PROBE_PASSED. */
#ifndef BACKUP_REPOSITORY_PROBE_H
#define BACKUP_REPOSITORY_PROBE_H

#include "backup/repository/repository.h"
#include "base/assert.h"
#include "base/error.h"

/* This sorts after the clusters' directories, so a listing of those can end here. */
#define PROBE_DIR        "probe/"
#define PROBE_FAULT_NAME PROBE_DIR "faulty"

constexpr int PROBE_RACES = 6;

enum probe_verdict {
    PROBE_UNKNOWN, /* a request has failed, or its result was wrong in some other way */
    PROBE_PASSED,
    PROBE_FAULTY, /* two conditional writes of one name have succeeded, now or earlier */
};

/* Makes the name of a probe's object unique, and tells its age. */
struct probe_id {
    uint64_t wall_ms;
    uint64_t random;
};

struct probe_id probe_id_new(void); /* for tools; a node has struct io */

/* The name of a probe's object. As a directory, it may hold names of up to 28 bytes, which
 * probe_prune removes too. */
struct probe_name {
    char text[64];
};
struct probe_name probe_name_of(struct probe_id id);

/* Unless a fault is on record, overlaps two conditional writes, and then reads, lists and removes
 * the object. It then races two writes PROBE_RACES times. */
enum probe_verdict probe_run(struct repository *r, struct probe_id id, struct error *error)
    MUST_USE;

/* Only looks for the record of a fault, with one read. Passes if there is none. */
enum probe_verdict probe_recall(struct repository *r, struct error *error) MUST_USE;

/* Removes what probes have left until a few days ago, unless it is locked. */
bool probe_prune(struct repository *r, uint64_t wall_ms, struct error *error) MUST_USE;

#endif
