/* repository.h: converts the archives and witnesses of 1.0.0-rc.1 into another repository.
 * repository.c lists the steps.
 *
 * Thread:   main; blocking. Runs the loop, which must have no other work, and needs an
 *           IO_POOL_REMOTE thread for each of WORKER_POOL_HANDLES_MAX handles.
 * Bounds:   memory: a few copies of one object for each handle, up to about 32 MiB as stored,
 *           and a few bytes for each
 *           timeline and witness.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef TOOLS_CTL_CONVERT_REPOSITORY_H
#define TOOLS_CTL_CONVERT_REPOSITORY_H

#include <stdio.h>

#include "backup/format/keys.h"
#include "base/error.h"

struct loop;

/* All pointers are borrowed. */
struct rc1_repository_options {
    struct loop *loop;
    const char *old_url;
    const char *new_url;
    const struct backup_keys *keys; /* to read the old objects, and to write the new ones */
    const char *only;               /* the prefix of the names to convert; "": all */
    bool allows_unverified;         /* accept any signature or none */
    bool skips_damaged;             /* leave out log files and base backups that cannot be read */
    FILE *warnings;
};

struct rc1_repository_result {
    uint64_t timelines;
    uint64_t files; /* log files, base backups and records */
    uint64_t skipped;
    uint64_t witnesses;
};

bool rc1_repository_convert(const struct rc1_repository_options *options,
                            struct rc1_repository_result *ret_result, struct error *error) MUST_USE;

#endif
