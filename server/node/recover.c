/* Recovers the durable state. The node serves nothing until all of it has been synced again (I6).
 * Damaged data (I7) is marked and set aside, and then restored from the other members
 * (storage/disk/repair_marker.h). Everything here blocks. */
#include "server/node/recover.h"

#include "base/log.h"
#include "server/node/convert.h"
#include "server/node/replica/apply.h"
#include "server/node/replica/core.h"
#include "server/node/replica/persist.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/state.h"
#include "server/node/replica/transition.h"
#include "state/members/bootstrap.h"
#include "storage/snapshot/switch.h"

enum { ENTRY_OVERHEAD_BYTES = 64 << 10 }; /* a request's envelope, user and command */

static enum exit_code exit_code_of_store(enum store_err err)
{
    switch (err) {
    case STORE_E_NOSPACE:
        return EXIT_CODE_NO_SPACE;
    case STORE_E_VERSION:
    case STORE_E_OLDER:
        return EXIT_CODE_VERSION;
    case STORE_E_FOREIGN:
        return EXIT_CODE_FOREIGN_DATA;
    case STORE_E_CORRUPT:
        return EXIT_CODE_CORRUPT;
    case STORE_E_IO:
        return EXIT_CODE_IO;
    case STORE_OK:
    case STORE_E_NOMEM:
    case STORE_E_INTERNAL:
    case STORE_E_GONE:
        break;
    }
    return EXIT_CODE_FAILURE;
}

static enum exit_code exit_code_of_journal(enum journal_err err)
{
    switch (err) {
    case JOURNAL_E_NOSPACE:
        return EXIT_CODE_NO_SPACE;
    case JOURNAL_E_VERSION:
    case JOURNAL_E_OLDER:
        return EXIT_CODE_VERSION;
    case JOURNAL_E_FOREIGN:
        return EXIT_CODE_FOREIGN_DATA;
    case JOURNAL_E_CORRUPT:
        return EXIT_CODE_CORRUPT;
    case JOURNAL_E_IO:
        return EXIT_CODE_IO;
    case JOURNAL_OK:
    case JOURNAL_E_NOMEM:
    case JOURNAL_E_FULL:
    case JOURNAL_E_TOO_LARGE:
        break;
    }
    return EXIT_CODE_FAILURE;
}

static struct journal_options journal_options_of(const struct node *node)
{
    return (struct journal_options){
        .io = node->io,
        .dir_fd = node->dir_fd,
        .segment_bytes = node->options.journal_segment_bytes,
        .batch_bytes_min = node->options.request_bytes_max + ENTRY_OVERHEAD_BYTES,
        .segment_count_max = node->options.journal_segment_count_max,
        .cluster_id = node->record.cluster_id,
        .incarnation = slice_of(node->record.incarnation, INCARNATION_BYTES),
        .keys = node_keys(node),
        /* A bootstrapped member may have voted, so its journal must exist. Otherwise:
         *   1. it votes in term 5, and then loses the whole journal;
         *   2. it restarts at term 0, and votes in term 5 again (I2). */
        .must_exist = record_is_formed(&node->record),
        .direct = true, /* half the CPU of buffered writes (docs/internals/decisions.md) */
    };
}

/* ---- damage ---- */

/* Whether this node is the only voter, so that nothing could restore its data; learners alone
 * cannot elect a leader. Uses the saved bootstrap record, which follows the log
 * (bootstrap_on_members) and is kept outside the store. */
static bool is_sole_member(const struct node *node)
{
    const struct membership *group = node->new_cluster_due ? node_promoted_group(node) : NULL;
    struct slice saved = slice_of(node->record.bootstrap, node->record.bootstrap_bytes);
    if (group)
        return group->member_count == 1;
    uint32_t count = bootstrap_voter_count(saved, node->record.member_id);
    if (count == 0 && !record_has_joined(&node->record))
        count = node->options.initial->member_count;
    return count == 1;
}

static enum exit_code marker_error(const struct node *node, enum repair_marker_err err,
                                   struct error *error)
{
    return node_error_set(error, node_marker_exit_code(err), "cannot use the data directory",
                          node->options.data_dir, repair_marker_strerror(err));
}

/* Whether this start has to delete the data, instead of keeping it (replica/discard.h). */
static bool is_discarding(const struct node *node)
{
    return node->repair.state == REPAIR_QUARANTINE && node->repair.cause == REPAIR_CAUSE_NO_SPACE;
}

static bool has_lost_log(const struct node *node)
{
    return node_repair_is_needed(node) && !node_is_halted(node);
}

/* Whether other members rely on this one's votes and acknowledgements. A standby has made none, and
 * those of an old cluster mean nothing in a new one. */
static bool has_made_promises(const struct node *node)
{
    return !node_is_read_only(node) && !node->new_cluster_due && !is_sole_member(node);
}

static enum exit_code journal_error(const struct node *node, enum journal_err err, const char *what,
                                    struct error *error)
{
    return node_error_set(error, exit_code_of_journal(err), what, node->options.data_dir,
                          journal_strerror(err));
}

static enum exit_code marker_save(struct node *node, struct repair_marker marker,
                                  struct error *error)
{
    enum repair_marker_err err = repair_marker_save(node->io, node->dir_fd, &marker);
    node->repair = marker;
    return err == REPAIR_MARKER_OK ? EXIT_CODE_OK : marker_error(node, err, error);
}

/* Saves a marker with the position to vote by (raft_vote_pos), before the log is set aside. If the
 * journal itself is damaged, `flushed` is the store's position. Its end must then be beyond doubt:
 * what looks like a torn write may be part of the damage. */
static enum exit_code position_save(struct node *node, struct repair_marker marker,
                                    const struct raft_pos *flushed, struct error *error)
{
    struct journal_options options = journal_options_of(node);
    struct raft_pos earlier = node->repair.discarded;
    struct journal_end end;
    if (!has_made_promises(node) ||
        repair_marker_on_damage(node->repair, marker.cause).state != REPAIR_DAMAGED)
        return marker_save(node, marker, error);
    enum journal_err err = journal_find_end(&options, false, &end);
    if (err != JOURNAL_OK && err != JOURNAL_E_CORRUPT)
        return journal_error(node, err, "cannot read the journal in", error);
    if (err != JOURNAL_OK ||
        (flushed && (end.is_torn || !raft_pos_is_up_to_date(*flushed, end.pos))))
        return marker_save(node, marker, error);
    marker.discarded = raft_pos_is_up_to_date(earlier, end.pos) ? end.pos : earlier;
    /* What an earlier repair set aside is older than this log, so it must never be reinstated. */
    if (earlier.index > 0 && !raft_pos_is_up_to_date(end.pos, earlier))
        err = journal_quarantine_remove(node->io, node->dir_fd);
    return err == JOURNAL_OK ? marker_save(node, marker, error)
                             : journal_error(node, err, "cannot delete the old journal in", error);
}

/* Saves the repair marker, then quarantines the store. */
static enum exit_code quarantine_store(struct node *node, enum repair_cause cause,
                                       struct error *error)
{
    if (is_sole_member(node))
        return node_error_set(
            error, EXIT_CODE_CORRUPT, "cannot use the store in", node->options.data_dir,
            "it is damaged, and there is no other voter to repair it from; restore a backup, or "
            "delete the file \"repair\" to start with the damaged data");
    struct repair_marker marker = { .state = REPAIR_QUARANTINE, .cause = cause };
    enum exit_code code = node->repair.state == REPAIR_QUARANTINE
                              ? EXIT_CODE_OK
                              : position_save(node, marker, NULL, error);
    if (code != EXIT_CODE_OK)
        return code;
    enum store_err err = store_quarantine(node->store_parent);
    if (err == STORE_OK && is_discarding(node))
        err = store_quarantine_remove(node->store_parent);
    return err == STORE_OK ? EXIT_CODE_OK
                           : node_error_set(error, exit_code_of_store(err),
                                            "cannot discard the damaged store in",
                                            node->options.data_dir, store_strerror(err));
}

/* Checks that journal.lost has all that this member has promised since it was set aside. Otherwise:
 *   1. the member sets its journal aside in term 5, and votes or acknowledges entries in term 6;
 *   2. the operator deletes the marker, and the old journal returns;
 *   3. the member votes in term 6 again, or for a log that lacks those entries. */
static enum journal_err undo_check(const struct node *node, bool *ret_is_safe)
{
    struct journal_options options = journal_options_of(node);
    struct journal_end lost, now = { 0 };
    options.must_exist = false; /* an interrupted undo has removed it */
    enum journal_err err = journal_find_end(&options, true, &lost);
    if (err == JOURNAL_OK && lost.hard.term > 0)
        err = journal_find_end(&options, false, &now);
    bool has_same_vote = now.hard.term == lost.hard.term && now.hard.vote == lost.hard.vote;
    *ret_is_safe = err == JOURNAL_OK && (now.hard.term < lost.hard.term || has_same_vote) &&
                   raft_pos_is_up_to_date(now.pos, lost.pos);
    return err == JOURNAL_E_CORRUPT ? JOURNAL_OK : err;
}

/* Reinstates data that was set aside. Such data exists without a marker only if an operator deleted
 * the marker, typically because a majority had set its data aside and no member was left to repair
 * from. */
static enum exit_code undo_quarantine(struct node *node, struct error *error)
{
    bool has_store = false;
    bool has_journal = false;
    bool is_safe = true;
    enum journal_err checked = has_made_promises(node) ? undo_check(node, &is_safe) : JOURNAL_OK;
    if (checked != JOURNAL_OK)
        return journal_error(node, checked, "cannot read the journal in", error);
    if (!is_safe) {
        LOG_WARNF(
            "the file \"repair\" was deleted, but the data from before the repair lacks later "
            "votes or entries, so the repair continues");
        return marker_save(node, (struct repair_marker){ .state = REPAIR_CATCH_UP }, error);
    }
    enum store_err err = store_quarantine_undo(node->store_parent, &has_store);
    if (err != STORE_OK)
        return node_error_set(error, exit_code_of_store(err), "cannot reinstate the store in",
                              node->options.data_dir, store_strerror(err));
    enum journal_err journal_err = journal_quarantine_undo(node->io, node->dir_fd, &has_journal);
    if (journal_err != JOURNAL_OK)
        return journal_error(node, journal_err, "cannot reinstate the journal in", error);
    if (has_store || has_journal)
        LOG_WARNF("the file \"repair\" was deleted: using the data from before the repair again");
    return EXIT_CODE_OK;
}

/* Finishes any repair step or snapshot installation that an earlier process left incomplete. */
static enum exit_code finish_interrupted(struct node *node, struct error *error)
{
    enum repair_marker_err err = repair_marker_load(node->io, node->dir_fd, &node->repair);
    if (err == REPAIR_MARKER_OK && node->repair.cause == REPAIR_CAUSE_WRITE) {
        node->repair.state = REPAIR_NONE; /* open_store acts on the cause */
        err = repair_marker_clear(node->io, node->dir_fd);
    }
    if (err != REPAIR_MARKER_OK)
        return marker_error(node, err, error);
    enum exit_code code =
        node->repair.state == REPAIR_NONE ? undo_quarantine(node, error) : EXIT_CODE_OK;
    if (code != EXIT_CODE_OK)
        return code;
    bool may_halt = repair_marker_may_halt(&node->repair) && has_made_promises(node);
    if (node->repair.state == REPAIR_QUARANTINE || (node_is_halted(node) && !may_halt))
        return quarantine_store(node, node->repair.cause, error);
    struct store_options store = node_store_options(node);
    struct journal_options journal = journal_options_of(node);
    enum store_switch_outcome outcome = STORE_SWITCH_NONE;
    enum store_err switched = store_switch_recover(node->store_parent, &store, &journal, &outcome);
    if (switched != STORE_OK)
        return node_error_set(error, exit_code_of_store(switched),
                              "cannot finish installing a snapshot in", node->options.data_dir,
                              store_strerror(switched));
    if (outcome == STORE_SWITCH_FINISHED)
        LOG_INFOF("finished installing a snapshot");
    return EXIT_CODE_OK;
}

static void repair_log(const struct node *node)
{
    if (!node_repair_is_needed(node)) {
        LOG_WARNF("this member has set its data aside and will copy the new cluster's data. Until "
                  "it has caught up, it cannot become the leader and the old data is kept");
        return;
    }
    if (node->repair.cause == REPAIR_CAUSE_NO_SPACE) {
        LOG_WARNF("this member has deleted its stale store to make space for a snapshot. Do not "
                  "delete the file \"repair\": there is no data to go back to",
                  log_number("last-index", node->repair.discarded.index));
        return;
    }
    LOG_WARNF(
        "this member's data is damaged and will be repaired from the leader. Until then, it "
        "serves no clients, and the damaged data is kept. If no intact member can become the "
        "leader, see HoldfastDataRepaired in the runbook",
        log_text("cause", repair_cause_text(node->repair.cause)),
        log_text("votes", node_is_halted(node) || node->repair.discarded.index > 0 ? "yes" : "no"));
}

/* A member that has lost data serves no clients until it has reached a leader (auth_state.h). The
 * repair may end before that, so the record has to carry this across a restart. */
static enum exit_code caught_up_forget(struct node *node, struct error *error)
{
    if (node->repair.state == REPAIR_NONE || node_is_halted(node) ||
        node->record.caught_up != CAUGHT_UP_AS_MEMBER)
        return EXIT_CODE_OK;
    node->record.caught_up = CAUGHT_UP_NEVER;
    return node_record_save(node, error);
}

/* The journal has dropped the entries of the quarantined store, so the node now only has to
 * catch up. */
static enum exit_code marker_advance(struct node *node, struct error *error)
{
    if (node->repair.state == REPAIR_NONE)
        return EXIT_CODE_OK;
    enum journal_err removed =
        is_discarding(node) ? journal_quarantine_remove(node->io, node->dir_fd) : JOURNAL_OK;
    if (removed != JOURNAL_OK)
        return journal_error(node, removed, "cannot delete the old journal in", error);
    repair_log(node);
    node->counters.repairs_started += !node_is_halted(node);
    if (node->repair.state != REPAIR_QUARANTINE)
        return EXIT_CODE_OK;
    node->repair.state = REPAIR_CATCH_UP;
    return marker_save(node, node->repair, error);
}

/* ---- opening the components ---- */

/* Says how to go on after a failed conversion. A member may give up its data only while the others
 * have it (I7), which it cannot find out before it runs. */
static enum exit_code conversion_error(const struct node *node, enum store_err err,
                                       const struct error *cause, struct error *error)
{
    const char *copy = node_is_read_only(node)
                           ? ", or move the data directory away so that a standby takes a new copy"
                       : is_sole_member(node)
                           ? ""
                           : ". Or, only if the other voters are a healthy quorum, delete this "
                             "member's data directory, so that it gets a copy from the leader";
    error_set(error,
              "cannot convert the store %.150s to the new format: %.250s. Nothing was changed, so "
              "the previous version still starts. %s%s; see "
              "docs/operations.md#the-conversion-of-the-store",
              node->options.store_path, cause->message,
              err == STORE_E_NOSPACE ? "Free up space or enlarge the disk"
                                     : "Restore a backup with this version",
              copy);
    return exit_code_of_store(err);
}

static enum exit_code open_store(struct node *node, struct store_state *state, struct error *error)
{
    const char *path = node->options.store_path;
    struct store_options options = node_store_options(node);
    struct error cause = { 0 };
    enum store_err err = store_open(&node->store, &options, state, &cause);
    if (err == STORE_E_OLDER) {
        err = node_store_convert(node, &cause);
        if (err == STORE_E_NOSPACE || (err == STORE_E_CORRUPT && is_sole_member(node)))
            return conversion_error(node, err, &cause, error);
        if (err == STORE_OK)
            err = store_open(&node->store, &options, state, &cause);
    }
    if (err == STORE_E_CORRUPT && node->repair.state != REPAIR_QUARANTINE) {
        LOG_WARNF("the store is damaged", log_text("path", path), log_text("why", cause.message));
        enum exit_code code = quarantine_store(node, REPAIR_CAUSE_OPEN, error);
        return code == EXIT_CODE_OK ? open_store(node, state, error) : code;
    }
    if (err != STORE_OK)
        return node_error_set(error, exit_code_of_store(err), "cannot open the store", path,
                              error_is_set(&cause) ? cause.message : store_strerror(err));
    if (node->repair.cause == REPAIR_CAUSE_WRITE) {
        store_set_damaged(node->store);
        store_set_append_only(node->store);
        IGNORE(store_counts_rebuild(node->store), "the damage is then in the keys");
    }
    if (kv_open(&node->kv, node->store, node->options.views_max) != KV_OK)
        return node_error_set(error, EXIT_CODE_FAILURE, "cannot open the store", path,
                              "out of memory");
    return EXIT_CODE_OK;
}

/* Saves the repair marker before anything is dropped. A member that keeps its vote keeps no
 * entries, since those that survive may have been overwritten (raft/repair.c). */
static enum journal_err salvage(struct node *node, struct journal_options *options,
                                struct raft_pos flushed, struct journal_recovery *recovery)
{
    struct repair_marker marker = { .state = REPAIR_CATCH_UP, .cause = REPAIR_CAUSE_JOURNAL };
    if (node->repair.state != REPAIR_QUARANTINE) {
        LOG_WARNF("the journal is damaged", log_text("why", recovery->error.message));
        if (position_save(node, marker, &flushed, &recovery->error) != EXIT_CODE_OK)
            return JOURNAL_E_IO;
    }
    options->salvage = true;
    options->drops_entries = node->repair.discarded.index > 0;
    journal_recovery_done(recovery);
    return journal_open(&node->journal, options, flushed, recovery);
}

static enum exit_code open_journal(struct node *node, struct raft_pos flushed,
                                   struct journal_recovery *recovery, struct error *error)
{
    struct journal_options options = journal_options_of(node);
    options.drops_entries = is_discarding(node) || (node->repair.state == REPAIR_QUARANTINE &&
                                                    node->repair.cause == REPAIR_CAUSE_UNVERIFIED);
    /* Unless the member abstains, a salvage must not drop entries unnoticed. */
    options.salvage =
        options.drops_entries || (has_lost_log(node) && node->repair.discarded.index == 0);
    enum journal_err err = journal_open(&node->journal, &options, flushed, recovery);
    if (err == JOURNAL_E_CORRUPT && !options.salvage && !is_sole_member(node) &&
        !node_is_halted(node))
        err = salvage(node, &options, flushed, recovery);
    if (err != JOURNAL_OK) {
        const char *why =
            error_is_set(&recovery->error) ? recovery->error.message : journal_strerror(err);
        return node_error_set(error, exit_code_of_journal(err), "cannot open the journal in",
                              node->options.data_dir, why);
    }
    if (recovery->salvaged && !options.drops_entries)
        LOG_WARNF("dropped a damaged part of the journal",
                  log_text("what", recovery->error.message));
    if (recovery->torn_bytes > 0)
        LOG_INFOF(
            "dropped an incomplete write at the end of the journal; it was never acknowledged",
            log_number("bytes", recovery->torn_bytes));
    return EXIT_CODE_OK;
}

/* Loads the membership from the store. Before the first flush, uses the initial membership, or an
 * empty one for a joining member. */
static enum exit_code open_membership(struct node *node, const struct store_state *state,
                                      struct error *error)
{
    enum membership_err err = MEMBERSHIP_OK;
    if (state->membership.size > 0)
        err = membership_decode(&node->membership, state->membership);
    else if (!record_has_joined(&node->record))
        err = membership_copy(&node->membership, node->options.initial);
    if (node->membership.member_count == 0 && !record_has_joined(&node->record))
        return node_error_set(
            error, EXIT_CODE_USAGE, "cannot use the data directory", node->options.data_dir,
            "it has no member list yet; start it with its original --initial-cluster");
    if (err == MEMBERSHIP_OK && node_is_removed(node))
        return node_error_set(error, EXIT_CODE_REMOVED, "cannot use the data directory",
                              node->options.data_dir,
                              NODE_REMOVED_TEXT "; a new member needs a blank data directory");
    if (err == MEMBERSHIP_OK)
        return EXIT_CODE_OK;
    return node_error_set(error, err == MEMBERSHIP_E_NOMEM ? EXIT_CODE_FAILURE : EXIT_CODE_CORRUPT,
                          "cannot load the membership in", node->options.data_dir,
                          membership_strerror(err));
}

static enum exit_code open_machine(struct node *node, const struct store_state *state,
                                   struct error *error)
{
    struct machine_state machine = machine_state_of(state);
    if (state->feature_level > machine_level_max())
        return node_error_set(error, EXIT_CODE_VERSION, "cannot use the data directory",
                              node->options.data_dir,
                              "it has a newer feature level; install the version that wrote it");
    node_apply_begin(node, &machine);
    enum machine_err err = (node_is_halted(node) ? machine_open_halted : machine_open)(
        &node->machine, node->kv, &node->membership, &machine);
    if (err != MACHINE_OK)
        return node_error_set(
            error, err == MACHINE_E_CORRUPT ? EXIT_CODE_CORRUPT : EXIT_CODE_FAILURE,
            "cannot load the tables in", node->options.data_dir, machine_strerror(err));
    node->keyspace = machine_keyspace(node->machine);
    keyspace_set_slices(node->keyspace, &node->options.slices);
    return EXIT_CODE_OK;
}

static enum exit_code reopen_state(struct node *node, struct store_state *state,
                                   struct error *error);

/* A store that opens may still have damage in the rows that are loaded from it. */
static enum exit_code open_state(struct node *node, struct store_state *state, struct error *error)
{
    enum exit_code code = open_store(node, state, error);
    if (code == EXIT_CODE_OK)
        code = open_membership(node, state, error);
    if (code != EXIT_CODE_OK)
        return code;
    code = open_machine(node, state, error);
    if (code != EXIT_CODE_CORRUPT || node->repair.state == REPAIR_QUARANTINE)
        return code;
    LOG_WARNF("the store is damaged", log_text("why", error->message));
    return reopen_state(node, state, error);
}

/* Starts over after damage: halted if possible, and otherwise with an empty store. */
static enum exit_code reopen_state(struct node *node, struct store_state *state,
                                   struct error *error)
{
    machine_close(node->machine);
    kv_close(node->kv);
    store_close(node->store);
    node->machine = NULL;
    node->keyspace = NULL;
    node->kv = NULL;
    node->store = NULL;
    membership_done(&node->membership);
    membership_init(&node->membership);
    struct repair_marker marker = repair_marker_on_damage(node->repair, REPAIR_CAUSE_ROW);
    enum exit_code code = repair_marker_may_halt(&marker) && has_made_promises(node)
                              ? marker_save(node, marker, error)
                              : quarantine_store(node, REPAIR_CAUSE_ROW, error);
    return code == EXIT_CODE_OK ? open_state(node, state, error) : code;
}

enum exit_code node_recover(struct node *node, struct error *error)
{
    struct store_state state;
    enum exit_code code = finish_interrupted(node, error);
    if (code == EXIT_CODE_OK)
        code = open_state(node, &state, error);
    if (code != EXIT_CODE_OK)
        return code;
    struct journal_recovery recovery = { 0 };
    code = open_journal(node, state.applied, &recovery, error);
    if (code == EXIT_CODE_CORRUPT && node_is_halted(node)) { /* its log is damaged too */
        code = position_save(
            node,
            (struct repair_marker){ .state = REPAIR_QUARANTINE, .cause = REPAIR_CAUSE_JOURNAL },
            &state.applied, error);
        if (code == EXIT_CODE_OK)
            code = reopen_state(node, &state, error);
        if (code == EXIT_CODE_OK)
            code = open_journal(node, state.applied, &recovery, error);
    }
    if (code == EXIT_CODE_OK)
        code = marker_advance(node, error);
    if (code == EXIT_CODE_OK)
        code = caught_up_forget(node, error);
    if (code == EXIT_CODE_OK)
        code = node_core_recover(node, &state, &recovery, has_lost_log(node), error);
    node_persist_begin(node, recovery.hard);
    if (code == EXIT_CODE_OK)
        LOG_INFOF("recovered", log_number("applied-index", state.applied.index),
                  log_number("journal-entries", recovery.entry_count),
                  log_number("revision", (uint64_t)state.revision),
                  log_number("term", recovery.hard.term));
    journal_recovery_done(&recovery);
    return code;
}
