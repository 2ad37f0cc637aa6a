/* rule.h: the transition table of a node (docs/internals/lifecycle.md).
 *
 * Peers, the repository and the operator only supply events. This table alone decides what state
 * follows, and what becomes of the directory. Fencing is a state of the cluster, and is not here
 * (state/machine/succession.h).
 *
 * Pure: no clock, no I/O, no allocation. */
#ifndef STATE_LIFECYCLE_RULE_H
#define STATE_LIFECYCLE_RULE_H

#include "state/lifecycle/record.h"

/* --if-empty. Each value includes the earlier ones. */
enum if_empty { IF_EMPTY_WAIT, IF_EMPTY_REPLACE, IF_EMPTY_JOIN, IF_EMPTY_RESTORE };

/* The flags that the table and its events depend on. */
struct lifecycle_flags {
    enum if_empty if_empty;
    bool has_spare;    /* --spare */
    bool has_join;     /* --join */
    uint64_t added_ms; /* --added-at */
};

enum lifecycle_event_kind {
    EVENT_NONE,
    EVENT_OFFERED,    /* the initial members are blank, and no earlier history is known */
    EVENT_FORMED,     /* the cluster has accepted this incarnation */
    EVENT_ASSIGNED,   /* a cluster has an ID for this node */
    EVENT_STARTED,    /* under that ID */
    EVENT_RESTORED,   /* member.next has the archive's latest state, and no member has data */
    EVENT_COPIED,     /* member.next has a copy for a standby */
    EVENT_CONVERTED,  /* member.next has what was in etcd's files */
    EVENT_REFUSED,    /* the cluster has formed with another directory for this member */
    EVENT_YIELDED,    /* the data is an old copy, or belongs to a rival of the real cluster */
    EVENT_REMOVED,    /* from the membership */
    EVENT_EXCLUDED,   /* by a later epoch, which may lack some of this member's writes */
    EVENT_SUPERSEDED, /* another cluster has taken over, and --standby-of is set */
    EVENT_PROMOTED,
    EVENT_INVITED, /* this standby's group has formed a cluster without it */
    EVENT_FORCED,  /* the membership of a promotion or of --force-new-cluster is committed */
    EVENT_COUNT
};

struct lifecycle_event {
    enum lifecycle_event_kind kind;
    struct assignment assigned;      /* EVENT_ASSIGNED and EVENT_INVITED */
    struct promotion_plan promotion; /* EVENT_PROMOTED */
    struct former_cluster former;    /* EVENT_YIELDED, EVENT_REMOVED and EVENT_EXCLUDED */
    bool was_joining; /* EVENT_REMOVED: the leader gave up on this node while it was down */
    bool is_archived; /* EVENT_COPIED: the archive has all writes of the old directory */
    bool is_prefix; /* EVENT_ASSIGNED: that cluster has all of a standby's log, so it is deleted */
};

enum lifecycle_action {
    ACTION_CONTINUE,  /* save the record, and keep running */
    ACTION_RESTART,   /* save the record, and restart */
    ACTION_SET_ASIDE, /* restart with a blank directory */
    ACTION_INSTALL,   /* restart with member.next */
};

struct transition {
    enum node_state next;
    enum lifecycle_action action;
};

/* Returns a static transition, or NULL if the node cannot continue after this event. */
const struct transition *lifecycle_rule(const struct node_record *r, struct lifecycle_flags flags,
                                        const struct lifecycle_event *event);

/* Applies a transition to the record of the node's next directory, and to that of its old one. They
 * are the same object unless the directory is replaced. */
void lifecycle_apply(const struct transition *t, const struct lifecycle_event *event,
                     struct node_record *old, struct node_record *next);

#endif
