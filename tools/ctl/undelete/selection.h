/* selection.h: decides which Kubernetes objects an undelete writes, and in which order.
 *
 * The candidates are a namespace with its objects, or one object, with their dependents and the
 * volumes that their claims were bound to. docs/undo.md#undelete-a-kubernetes-namespace explains
 * the rules.
 *
 * Owner:    the caller (embedded), who calls selection_done even after a failure.
 * Thread:   one; blocking.
 * Bounds:   the namespace's objects and the cluster-scoped ones may take SELECTION_BYTES_MAX.
 * Errors:   struct ctl_error. Nothing is written to the cluster. */
#ifndef TOOLS_CTL_UNDELETE_SELECTION_H
#define TOOLS_CTL_UNDELETE_SELECTION_H

#include "storage/kv/kv.h"
#include "tools/ctl/cli/run.h"
#include "tools/ctl/kubernetes/object.h"

enum { SELECTION_BYTES_MAX = 1 << 30 }; /* an eighth of the largest database that etcd advises */

enum verdict {
    VERDICT_RESTORE,
    VERDICT_EXISTS,
    VERDICT_REPLACED,         /* by an object with another UID */
    VERDICT_TERMINATING,      /* at the recovery target */
    VERDICT_LIVE_TERMINATING, /* now */
    VERDICT_EXPIRES,
    VERDICT_CONTROLLED,
    VERDICT_NO_DEFINITION,
    VERDICT_NO_OWNER,
    VERDICT_VOLUME_REPLACED, /* a claim that would bind to another disk */
    VERDICT_OTHER_NAMESPACE, /* owned by this one; it would come back empty */
    VERDICT_ADDRESS_TAKEN,   /* a Service whose cluster IP or node port another one has */
    VERDICT_COUNT,
};

/* An object at the recovery target. */
struct candidate {
    struct slice key;
    struct slice value;
    struct object_key place;
    struct object object;
    struct candidate *claim; /* the one that a volume was bound to, or NULL */
    bool has_known_owner;    /* one of its ownerReferences names a candidate */
    bool has_lease;
    bool is_selected;
    enum verdict verdict;
    bool is_intermediate; /* it has an owner, and dependents that are restored with it */
    unsigned rank;        /* lower ranks are written first */
    /* Its state in the running cluster. */
    bool is_read;
    int64_t live_revision; /* 0: missing */
    bool is_live_terminating;
    bool is_live_unreadable;
    bool is_live_identical;
    bool is_live_rebound; /* a volume that now belongs to another claim */
    bool has_surviving_owner;
    struct slice taken_address; /* with VERDICT_ADDRESS_TAKEN */
    struct slice taken_by;      /* "namespace/name" */
    int64_t put_revision;       /* set by the caller when it has written the object */
};

/* An ownerReference. A volume likewise depends on its claim, without which it is reclaimed. */
struct dependency {
    struct candidate *dependent;
    struct candidate *owner;
};

struct selection {
    /* Set by the caller. */
    struct client *client;
    struct slice root; /* "/registry/" */
    struct slice namespace_name;
    struct slice namespace_key;
    struct slice subject_key; /* the namespace's key, or that of the one object */

    int64_t revision; /* of the recovery target */
    struct arena arena;
    struct candidate *candidates; /* sorted by name; includes unselected ones */
    size_t count;
    size_t capacity;
    struct candidate *namespace;
    struct candidate *subject;
    struct dependency *dependencies;
    size_t dependency_count;
    size_t dependency_capacity;
    bool has_unreadable_service; /* in the cluster, so its addresses were not compared */
};

/* Reads the objects at `revision`, and compares them with the cluster. The view may be closed
 * afterwards. */
bool selection_make(struct selection *s, struct kv_view *view, int64_t revision,
                    struct ctl_error *ret_error) MUST_USE;

/* After a write of `batch` has been refused, reads those candidates from the cluster again and
 * updates all verdicts. */
bool selection_refresh(struct selection *s, struct candidate *const *batch, size_t count,
                       struct ctl_error *ret_error) MUST_USE;

/* Checks whether a candidate that was written has been deleted since, or is being deleted. */
bool selection_is_deleted(struct selection *s, const struct candidate *c, bool *ret_is_deleted,
                          struct ctl_error *ret_error) MUST_USE;

void selection_done(struct selection *s);

#endif
