/* walk.h: models that read a history once, from its first event to its last, and remember what it
 * promised: sets, queues, watches, locks, leases, unique numbers. Each is linear in the history.
 *
 * They take the same EDN as load.h. Which :f with which :value each model knows stands at the top
 * of its file, walk_NAME.c. Errors: a value that a model cannot read ends the walk; nothing is
 * guessed. Thread: one at a time. */
#ifndef TOOLS_CHECK_WALK_H
#define TOOLS_CHECK_WALK_H

#include "base/arena.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/map.h"
#include "tools/check/edn.h"
#include "tools/check/history.h"
#include "tools/check/load.h"
#include "tools/check/report.h"

/* An invocation (end CHECK_OPEN) or a completion. */
struct check_event {
    enum check_end end;
    const struct edn *f;
    const struct edn *value; /* never NULL */
    uint64_t process;
    int64_t revision; /* of a completion; 0: none */
    uint64_t i;       /* position in the history */
    uint64_t ns;
    uint64_t invoke_i; /* of the operation */
    uint64_t invoke_ns;
    size_t line;
};

struct check_walk {
    struct arena arena; /* all that a model remembers */
    struct map known;   /* by the model's own ids */
    void *state;        /* the model's; NULL at first */
    const struct check_event *event;
    struct check_report *report;
    struct error *error;
};

/* take and finish: false ends the walk; one of the functions below has said why. */
struct check_walk_model {
    const char *name;
    bool (*take)(struct check_walk *w, const struct check_event *e);
    bool (*finish)(struct check_walk *w); /* NULL: nothing is left to judge */
};

extern const struct check_walk_model check_walk_set, check_walk_queue, check_walk_watch,
    check_walk_lock, check_walk_lease, check_walk_permission, check_walk_unique;

/* False: the text cannot be read, *error says why. *ret_count: completed operations. */
bool check_walk(const struct check_walk_model *model, struct slice text,
                struct check_report *ret_report, size_t *ret_count, struct error *error);

/* ---- for the models ---- */

/* Always false. The report names the line of the event that is being taken. */
bool walk_refuse(struct check_walk *w, const char *rule, const char *format, ...)
    PRINTF_FORMAT(3, 4);
bool walk_malformed(struct check_walk *w, const char *what); /* always false */
/* Always false: the history does not show whether the promise was kept. */
bool walk_undecided(struct check_walk *w, const char *why);

/* Zeroed; NULL: out of memory, which ends the walk without a verdict. */
void *walk_alloc(struct check_walk *w, size_t size);
/* What is known by this id; when new it is zeroed, and *ret_is_new (if given) set. NULL as above.
 */
void *walk_known(struct check_walk *w, uint64_t id, size_t size, bool *ret_is_new);

/* The numbers of [a b ...]. False: there are not just `count` of them, and the walk ends. */
bool walk_numbers(struct check_walk *w, const struct edn *row, uint32_t count, int64_t *ret);

#endif
