/* repair.h: which of the recent revisions are repairs.
 *
 * A repair is a transaction with which `undo` or `restore` puts old values back. It has the effect
 * of any other transaction, but must not be taken for an accident itself. The log marks it by its
 * command. The history of the keys cannot, so the machine keeps a row for each run of consecutive
 * repairs.
 *
 * Owner:    the machine; the struct is a value, and may be copied.
 * Thread:   any, for a copy.
 * Bounds:   the newest REPAIR_RUNS_MAX runs. */
#ifndef STATE_MACHINE_REPAIR_H
#define STATE_MACHINE_REPAIR_H

#include <stddef.h>
#include <stdint.h>

constexpr size_t REPAIR_RUNS_MAX = 4096;

struct repair_run {
    int64_t first_revision, last_revision; /* inclusive */
};

struct repairs {
    size_t count;
    struct repair_run runs[REPAIR_RUNS_MAX]; /* oldest first */
};

struct machine;
const struct repairs *machine_repairs(const struct machine *m);

/* Returns the index of the first run that ends at or after the revision, or the count. */
size_t repairs_find_from(const struct repairs *r, int64_t revision);

bool repairs_have(const struct repairs *r, int64_t revision);

/* Returns the revision from which on no repair has been forgotten. */
int64_t repairs_known_since(const struct repairs *r);

#endif
