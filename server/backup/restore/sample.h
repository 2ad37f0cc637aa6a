/* sample.h: how much of each file a check of the backup reads.
 *
 * A complete state and the log that follows it are read together, since a restore needs both. They
 * are read on the day after the state was made, and then every `days` days. So a check that runs
 * each day reads a share, and everything within `days` days. What it does not read may still be
 * incomplete, which the names of the files show, and the heads of the newest ones.
 *
 * Thread: any; pure functions. */
#ifndef SERVER_BACKUP_RESTORE_SAMPLE_H
#define SERVER_BACKUP_RESTORE_SAMPLE_H

#include "server/backup/format/catalog.h"

enum {
    SAMPLE_HEADS_MAX = 8192, /* more than two hours: the members put a file each second at most */
};

struct sample {
    uint32_t days;    /* 1: everything is read; 0: nothing, only names and heads */
    uint64_t wall_ms; /* now */
};

enum sample_depth {
    SAMPLE_NAME,
    SAMPLE_HEAD, /* what a single segment says about itself */
    SAMPLE_WHOLE,
};

bool sample_has_state(const struct sample *sample, const struct base *base);

/* `number`: of a file of the log in the catalog. */
enum sample_depth sample_of_log(const struct sample *sample, const struct catalog *c,
                                size_t number);

/* The newest complete state before a file of the log; the oldest one, if there is none. */
const struct base *sample_state_of(const struct catalog *c, size_t number);

#endif
