/* prefix.h: brings the keys of one prefix back into a running cluster.
 *
 * Keys that are missing there are put again, each only if it is still missing at that moment. So
 * what clients write meanwhile is never lost. Keys that have another value now stay as they are,
 * unless
 * --overwrite is given; then they are replaced if nobody has changed them since they were compared.
 * Keys that are new since then always stay.
 *
 * A key that had a lease would live for ever without it. Such keys are skipped unless --with-leased
 * is given. */
#ifndef TOOLS_CTL_BACKUP_PREFIX_H
#define TOOLS_CTL_BACKUP_PREFIX_H

#include "tools/ctl/backup/source.h"

extern const struct flag restore_prefix_flag, restore_into_flag, restore_dry_run_flag,
    restore_overwrite_flag, restore_with_leased_flag;

bool prefix_restore(struct source *s, const struct plan *plan, struct ctl_error *ret_error)
    MUST_USE;

#endif
