/* scrub.h: verifies the history beyond the horizon of recurring checks (verify.h), a fixed amount
 * per run, so that the cost does not depend on the archive's age (A1).
 *
 * A step reads one base backup and the log up to the next, and checks the restore points between
 * them. The steps go backward through the catalog's timeline and then through all earlier ones, and
 * start over at the end. The position is kept in the repository (meta.h), where all verifiers share
 * it. It does not advance after a problem, so every run reports that until it is resolved.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   SCRUB_STEPS steps. Skipping a base backup or leaving a timeline also takes one.
 * Errors:   as in verify.h. */
#ifndef BACKUP_RESTORE_SCRUB_H
#define BACKUP_RESTORE_SCRUB_H

#include "backup/restore/verify.h"

enum { SCRUB_STEPS = 8 };

struct scrub_result {
    struct verify_result read; /* only its counts and cold_index are meaningful */
    size_t bases;
    size_t timelines_skipped; /* their records are missing, cold, or signed with other keys */
    bool is_complete;         /* this run has reached the oldest history */
    struct error unsaved;     /* why the position could not be stored; unset: it was */
};

/* `options` are those of the verify_run that has covered the catalog. */
bool scrub_run(const struct verify_options *options, struct scrub_result *ret_result,
               struct error *error) MUST_USE;

#endif
