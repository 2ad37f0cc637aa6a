/* sample.h: decides how much of each file a verification reads.
 *
 * A base backup and the log after it are read together, since a restore needs both. They are read
 * on the day after the base backup was taken, and then every `days` days. A daily verification thus
 * reads a sample, and covers everything within `days` days. The remaining files are checked for
 * gaps: bundles by name, and segments by header, since their names do not say where they end.
 *
 * The newest base backup is in every sample, so that none is empty, and the keys are always tested
 * against what a restore would read.
 *
 * Thread: any; pure functions. */
#ifndef BACKUP_RESTORE_SAMPLE_H
#define BACKUP_RESTORE_SAMPLE_H

#include "backup/format/catalog.h"

struct sample {
    uint32_t days;    /* 1: read everything; 0: only names and headers */
    uint64_t wall_ms; /* now */
};

enum sample_depth {
    SAMPLE_NAME,   /* the name of a bundle */
    SAMPLE_HEADER, /* the header of a segment */
    SAMPLE_WHOLE,
};

/* `base` points into the catalog. */
bool sample_has_base(const struct sample *sample, const struct catalog *c, const struct base *base);

/* `number` is the position of a log file in the catalog. */
enum sample_depth sample_of_log(const struct sample *sample, const struct catalog *c,
                                size_t number);

/* Returns the newest base backup before a log file, or the oldest one if there is none. */
const struct base *sample_base_of(const struct catalog *c, size_t number);

#endif
