/* chain_rule.h: what a cluster may do, given the end of its chain of timeline records
 * (backup/format/timelines.h). This is the rule that prevents split brain.
 *
 * A cluster may serve clients while the current record is of its own epoch. A new epoch has to
 * append one first, and superseding another cluster in that way is always deliberate:
 *
 *   the current record is              a promotion    a restore or forced restart   a bootstrap
 *   absent                             appends        appends                       appends
 *   of the epoch that it forked from   appends        appends if that is not live
 *   any other                          is fenced, unless the operator has named what to supersede
 *
 * A cluster that is already serving is fenced only on proof of succession. A timeline of another
 * history is such proof only if it came after this cluster's in the same repository, which takes
 * an operator's command. Otherwise it is unrelated, and stops only the archive.
 *
 * An automatic restore also supersedes an earlier restore of the same state, if that is not live
 * and has archived nothing.
 *
 * A current record with a lower number than the cluster has seen means that the repository was
 * rolled back. That must not stop the cluster, which appends a record again, unless the current one
 * is new to it: then another cluster has started since the rollback. A repository with neither
 * records nor a marker is not rolled back but missing, like a directory that is not mounted.
 * A later timeline whose record is lost, but whose files are not, supersedes the cluster as the
 * record would have.
 *
 * A record of the cluster's own epoch that was made after the end of its log is the work of another
 * copy of the cluster (state/machine/succession.h). So is such an entry in its timeline, which is
 * therefore read before the cluster adopts or replaces it. Log shipping reads the slot's (ship.c).
 *
 * A cluster that another timeline has fenced remembers its number. Only that number lifts the
 * fence, even if the record has been lost or its cluster has died since.
 *
 * Only the first repository decides. In the others, the cluster supersedes the epochs that it has
 * superseded in the first. Any other may be that of a clone or of its original, so the cluster
 * supersedes only its parent, and only if it has been promoted or that timeline has ended with it.
 * The operator can name any that is not live.
 *
 * Thread:   any; no state, and no I/O. */
#ifndef SERVER_ARCHIVER_CHAIN_RULE_H
#define SERVER_ARCHIVER_CHAIN_RULE_H

#include "backup/format/heartbeat.h"
#include "backup/format/timelines.h"
#include "state/machine/succession.h"
#include "state/members/start_over.h"

/* A copy of the leader's state and flags. */
struct chain_view {
    struct succession own;
    uint32_t compared;             /* the record for which CHAIN_COMPARE has succeeded; 0: none */
    uint64_t last_index;           /* of the log */
    struct timeline_text timeline; /* the slot's; "": there is no slot */
    bool has_timeline;             /* that timeline belongs to this epoch */
    bool has_writes;               /* succession_has_writes */
    bool needs_timeline;           /* it cannot be continued */
    bool was_restored_to_latest;   /* the leader's data directory */
    bool restores_itself;          /* node_restores_itself */
    bool decides;                  /* this is the first repository */
    bool is_confirmed;             /* otherwise: this epoch is current in the first one */
    /* --supersede-timeline is a number or a name. Each repository numbers its own chain, so a
     * number refers to the first one only, and is 0 for the others. */
    uint32_t supersedes;
    const char *supersedes_name; /* NULL: none; borrowed from the flags */
    struct start_over start_over;
};

enum chain_verdict {
    CHAIN_CURRENT,       /* the slot names the current timeline */
    CHAIN_ADOPT,         /* the current record is this cluster's, but its state lacks it */
    CHAIN_START,         /* append a new timeline */
    CHAIN_START_IF_DEAD, /* likewise, unless the current one is live */
    CHAIN_CONFIRM,       /* append the current timeline again */
    CHAIN_COMPARE,       /* check that the log has the end of the current timeline */
    CHAIN_NEW_EPOCH,     /* begin an epoch, which will supersede the current timeline */
    CHAIN_SUPERSEDED,    /* raise the fence */
    CHAIN_DIVERGED,      /* likewise, and leave the epoch to the copy that wrote the record */
    CHAIN_REFUSED,       /* refuse the request to lift the fence, for the reason that raised it */
    CHAIN_FENCED,        /* leave the fence as it is */
    CHAIN_UNRELATED,     /* the repository is another cluster's: leave it alone */
    CHAIN_UNKNOWN,       /* the repository needs the operator's attention */
};

/* What a verdict may need besides the records. Each costs a request, so it is read only then. */
struct chain_evidence {
    bool has_marker;            /* needed if there is no record */
    struct heartbeat heartbeat; /* of the current timeline; see chain_rule_needs_heartbeat */
    uint32_t lost_number;       /* of a later timeline without a record; 0: none, or not sought */
    uint64_t lost_history;
    bool was_here_first; /* the cluster's own archive is there too; see chain_rule_is_unrelated */
};

enum chain_verdict chain_rule(const struct chain_view *view, const struct timeline_head *head,
                              const struct chain_evidence *evidence);

bool chain_rule_needs_heartbeat(const struct chain_view *view, const struct timeline_head *head);

/* Whether the cluster is serving, and the evidence so far does not relate the newest timeline to
 * it. */
bool chain_rule_is_unrelated(const struct chain_view *view, const struct timeline_head *head,
                             const struct chain_evidence *evidence);

/* Replaces CHAIN_START_IF_DEAD, once the current timeline is known not to be live. */
enum chain_verdict chain_rule_if_dead(const struct chain_view *view,
                                      const struct timeline_record *current,
                                      const struct timeline_end *end);

/* Explains CHAIN_SUPERSEDED for a timeline whose record is lost. */
void chain_rule_explain_lost(uint32_t number, struct error *text);

/* Explains CHAIN_SUPERSEDED, _UNRELATED, _UNKNOWN, or _START_IF_DEAD for a live timeline, and
 * says what the operator can do. `revision` is the newest that the current timeline has used. */
void chain_rule_explain(const struct chain_view *view, const struct timeline_head *head,
                        enum chain_verdict verdict, int64_t revision, struct error *text);

#endif
