/* transition.h: how a running node changes its record (state/lifecycle/record.h).
 *
 * Updates are written one at a time, in order, and node->record changes only once they are
 * durable. The first transition that needs a restart is final.
 *
 * Thread: the event loop; each write is a job.
 * Bounds: each owner embeds its update, so the queue needs no limit.
 * Errors: -errno, for record_strerror. */
#ifndef SERVER_NODE_REPLICA_TRANSITION_H
#define SERVER_NODE_REPLICA_TRANSITION_H

#include "server/node/replica/module.h"
#include "state/lifecycle/rule.h"

/* It must stay valid, along with its event, until `done` is called. */
struct record_update {
    const struct lifecycle_event *event; /* NULL: the state does not change */
    /* Optional. Sets other fields, just before the write begins. */
    void (*edit)(struct record_update *update, struct node_record *next);
    /* `err` is -EPERM if the table has no transition for the event, and -ECANCELED after a final
     * transition. In those cases, this may be called from within node_record_update. */
    void (*done)(struct record_update *update, int err);
    struct list link;
};

void node_record_update(struct node *node, struct record_update *update);

/* Borrowed until the node is freed. */
const struct node_record *node_record_of(const struct node *node);

/* For the steps of node_open up to after_recovery, which change node->record directly. Blocks. */
enum exit_code node_record_save(struct node *node, struct error *error) MUST_USE;

/* Describes an error of state/lifecycle, and returns its exit code. */
enum exit_code node_directory_error(const char *member_dir, int err, struct error *error);

/* Halts the node at once, commits the event's transition, and reports EXIT_CODE_RESTART to
 * on_fatal. If there is no transition, or it fails, reports `otherwise`. The arguments are
 * copied. */
void node_leave(struct node *node, const struct lifecycle_event *event, enum exit_code otherwise,
                const char *why);

/* Whether node_leave has halted the node. */
bool node_is_leaving(const struct node *node);

/* Returns the event of the final transition, or EVENT_NONE. */
enum lifecycle_event_kind node_final_event(const struct node *node);

/* Returns an event with the other members' URLs, for a member that is no longer one. */
struct lifecycle_event node_removal_event(const struct node *node, enum lifecycle_event_kind kind);

/* For node_open: like node_leave, but blocks and returns the code. `error` has the reason. */
enum exit_code node_leave_now(struct node *node, const struct lifecycle_event *event,
                              enum exit_code otherwise, struct error *error) MUST_USE;

extern const struct node_module node_transition_module;

#endif
