/* change.h: prints the changes of keys that `history`, `blame` and `standby lost` find in the
 * archive.
 *
 * Owner:    the caller owns the printer; it holds no resources.
 * Thread:   one. */
#ifndef TOOLS_CTL_BACKUP_CHANGE_H
#define TOOLS_CTL_BACKUP_CHANGE_H

#include "storage/kv/kv.h"
#include "tools/ctl/cli/run.h"

extern const struct flag change_values_flag, change_secrets_flag;

struct change {
    struct kv_record record; /* the value's bytes are needed only with --values */
    struct slice previous;   /* the value that it replaced; empty: unknown or none */
    struct slice user;
    uint64_t wall_ms; /* 0: unknown, as are the user and the request */
    uint64_t request_id;
    bool is_repair; /* by `undo` or `restore` */
    /* For `standby lost`. */
    const char *timeline; /* that has the change; NULL in other commands */
    const char *cause;    /* why the current timeline lacks it */
    bool is_in_doubt;     /* it may never have been committed */
};

struct change_printer {
    struct ctl *ctl;
    bool shows_keys;
    size_t count; /* printed so far */
};

void change_print(struct change_printer *printer, const struct change *change);
void change_print_end(const struct change_printer *printer); /* completes the JSON array */

#endif
