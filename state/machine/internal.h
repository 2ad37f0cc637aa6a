/* internal.h: the state machine's state, for state/machine and its tests. */
#ifndef STATE_MACHINE_INTERNAL_H
#define STATE_MACHINE_INTERNAL_H

#include "state/keyspace/apply.h"
#include "state/machine/machine.h"
#include "state/machine/repair.h"
#include "state/machine/witness_terms.h"

/* Cluster-wide tables. They share their numbers with enum keyspace_table. */
enum machine_table {
    MACHINE_TABLE_ALARMS = 1,
    MACHINE_TABLE_REPL_SLOTS = 4,
    MACHINE_TABLE_INCIDENTS = 13,
    MACHINE_TABLE_WITNESS_TERMS = 14,
    MACHINE_TABLE_REPAIRS = 15,
};

/* An entry that has spilled goes through SPILLED, COMPLETE and PUBLISHING. A background delete
 * starts as RUNNING, and then either does the same, or completes without spilling and becomes
 * UNFLUSHED. */
enum pending_phase {
    PENDING_NONE,
    PENDING_RUNNING,    /* incomplete; none of its changes have been flushed */
    PENDING_SPILLED,    /* incomplete; some of its changes have been flushed */
    PENDING_COMPLETE,   /* takes effect when the next flush has published it */
    PENDING_PUBLISHING, /* that flush has begun */
    PENDING_UNFLUSHED,  /* has taken effect, and must be flushed before later entries */
};

/* An entry that needs special handling by flushes, because it has spilled or is a background
 * delete. There is at most one: an entry that overtakes a background delete can neither spill nor
 * move to the background until that delete has been flushed. */
struct pending_entry {
    enum pending_phase phase;
    bool is_background;
    struct machine_state before;
    struct machine_state after; /* set once it is complete or in the background */
    struct slice membership;    /* encoded, as of its position; background deletes only */
    struct arena arena;         /* for the membership */
};

struct machine {
    struct kv *kv;
    struct keyspace *keyspace;
    struct membership *membership;
    uint64_t membership_changes;
    struct machine_state state; /* machine_newest; includes a copy of the keyspace's state */
    int64_t converted_revision; /* at the end of etcd's log; 0: unknown. Not stored */
    struct machine_alarms alarms;
    struct replication_slots repl_slots;
    struct succession succession;
    struct witness_terms witness_terms;
    /* The entry being applied. It is decoded once, however many slices it takes. */
    const Holdfastpb__Command *command;
    struct arena command_arena;
    struct raft_pos partial; /* its position if it continues in the next slice, else index 0 */
    struct pending_entry pending;
    struct incidents incidents;
    struct repairs repairs;
};

/* One slice of an entry. */
struct machine_write {
    struct machine *m;
    struct keyspace_write entry;
};

/* Like keyspace_row_put and keyspace_row_remove, but these update the cluster hash. */
enum machine_err machine_row_put(struct machine_write *w, enum machine_table table,
                                 struct slice key, struct slice row) MUST_USE;
enum machine_err machine_row_remove(struct machine_write *w, enum machine_table table,
                                    struct slice key) MUST_USE;

enum machine_err machine_scopes_clear(struct machine_write *w) MUST_USE; /* keyspace_scopes_clear */

/* Executes a cluster-wide command in a single slice, except for a repair; reply may be NULL. */
typedef enum machine_err machine_apply_fn(struct machine_write *w,
                                          const Holdfastpb__Command *command,
                                          struct command_reply *reply);

machine_apply_fn machine_apply_member_attributes; /* members.c */
machine_apply_fn machine_apply_feature_level;
machine_apply_fn machine_apply_alarm;          /* alarm.c */
machine_apply_fn machine_apply_repl_slot;      /* slot.c */
machine_apply_fn machine_apply_adopt_timeline; /* succession.c */
machine_apply_fn machine_apply_fence;
machine_apply_fn machine_apply_unfence;
machine_apply_fn machine_apply_incident; /* incident.c */

keyspace_load_fn machine_alarm_load;
keyspace_load_fn machine_incidents_load;
keyspace_load_fn machine_repair_load;
keyspace_load_fn machine_witness_terms_load;
keyspace_load_fn replication_slot_load;

/* Call with the first entry of each term. */
enum machine_err machine_witness_terms_on_term(struct machine_write *w) MUST_USE;

/* Marks the entry's revision as a repair. Call it once the entry has changed its keys. */
enum machine_err machine_repair_record(struct machine_write *w) MUST_USE;

/* Applies a RAFT_ENTRY_CONFIG. */
enum machine_err machine_apply_config(struct machine_write *w, uint64_t index) MUST_USE;

enum machine_err machine_alarms_clear(struct machine_write *w) MUST_USE;

/* The MOVED alarm mirrors the fence, so only succession.c changes it. */
enum machine_err machine_alarm_raise_moved(struct machine_write *w, uint64_t member) MUST_USE;
enum machine_err machine_alarm_clear_moved(struct machine_write *w) MUST_USE;

/* Marks the timelines of all slots as ended. `restored_index` is the entry up to which this cluster
 * was restored from them, or 0 if it was not. */
enum machine_err replication_slots_end(struct machine_write *w, uint64_t restored_index) MUST_USE;

/* Sets *ret_is_adopted if the slot names the timeline afterwards. */
enum machine_err replication_slot_adopt(struct machine_write *w, const Holdfastpb__AdoptTimeline *r,
                                        bool *ret_is_adopted) MUST_USE;

bool succession_is_row(struct slice key);
bool succession_load(struct succession *s, struct slice row) MUST_USE;

/* Call with the first entry of each term, which may begin an epoch. If there is no history yet,
 * `random` becomes its ID. */
enum machine_err succession_on_term(struct machine_write *w, uint64_t random) MUST_USE;
enum machine_err succession_on_bump(struct machine_write *w, const Holdfastpb__BumpRevision *bump)
    MUST_USE;
enum machine_err succession_on_restore(struct machine_write *w) MUST_USE;

/* Raises the fence at the operator's request. */
enum machine_err succession_fence_raise(struct machine_write *w, uint64_t member,
                                        bool is_switchover) MUST_USE;
enum machine_err succession_fence_lift(struct machine_write *w) MUST_USE;

/* Clears the alarms of removed members, or all but READONLY if this entry starts a new cluster. */
enum machine_err machine_alarms_prune(struct machine_write *w, bool is_new_cluster) MUST_USE;

/* Whether the payload of an entry holds this command, without decoding it. */
bool machine_payload_is(struct slice payload, Holdfastpb__Command__CommandCase command);

#endif
