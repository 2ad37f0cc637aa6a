/* standby lost: lists the writes that superseded clusters committed and the current timeline lacks.
 *
 * Each epoch other than the current one is replayed from where it leaves the current timeline
 * (timeline_set.h). The list for an epoch is known to be complete if its log has no gap, and either
 * ends with the cluster fenced, or a quorum of its members has been demoted (demotion_record.h).
 * Otherwise the command prints what it has, says what is unknown, and fails. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "backup/format/demotion_record.h"
#include "backup/format/heartbeat.h"
#include "backup/format/tail.h"
#include "backup/format/timeline_set.h"
#include "backup/restore/prune_ended.h"
#include "base/buffer.h"
#include "base/number.h"
#include "state/members/epoch.h"
#include "storage/kv/changes.h"
#include "tools/ctl/backup/change.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static const struct flag uncommitted_flag =
    FLAG("uncommitted", FLAG_BOOL, "false",
         "list writes that are in doubt even if too few old members have been demoted");

enum {
    RECORD_BYTES_MAX = 64 << 20,
    ANCESTORS_MAX = 16, /* in a row without a usable base backup */
};

/* A superseded epoch. */
struct epoch {
    const struct timeline_record *timeline; /* being read */
    const char *cause;
    struct raft_pos listed;   /* the changes up to this entry are printed, or not lost */
    uint32_t number;          /* of its latest timeline record */
    bool is_fenced;           /* at `listed`, for good */
    bool is_rewound;          /* by listed_rewind */
    uint64_t inherited_index; /* entries of the parent's epoch are not lost up to this one */
    uint64_t committed_index; /* later entries come from a tail */
    struct demotion_records records;
    const struct timeline_record *tail_timeline; /* has the most up-to-date tail; NULL: none */
    struct raft_pos tail_last;
    size_t withheld; /* changes in doubt that were not printed */
};

struct lost {
    struct ctl *ctl;
    struct source source;
    struct timeline_set set;
    struct change_printer printer;
    struct epoch epoch;
    bool has_heading; /* for the timeline being read */
    bool is_incomplete;
};

__attribute__((format(printf, 2, 3))) static void unknown(struct lost *l, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fprintf(l->ctl->errors, "Unknown: timeline %s: ", l->epoch.timeline->id.name);
    vfprintf(l->ctl->errors, format, arguments);
    fputc('\n', l->ctl->errors);
    va_end(arguments);
    l->is_incomplete = true;
}

/* ---- printing ---- */

static void lost_print(struct lost *l, struct change change)
{
    change.timeline = l->epoch.timeline->id.name;
    change.cause = l->epoch.cause;
    if (!l->has_heading && l->ctl->format != CTL_JSON)
        fprintf(l->ctl->out, "Timeline %s (%s):\n", change.timeline, change.cause);
    l->has_heading = true;
    change_print(&l->printer, &change);
}

/* A forced restart may have kept entries that the old cluster replaced with those of a later
 * term. */
static bool is_after(struct raft_pos pos, struct raft_pos fork)
{
    return pos.index > fork.index || (fork.term != 0 && pos.term > fork.term);
}

/* Until a quorum has been demoted, the best tail so far may be that of a deposed leader. */
static bool on_change(void *owner, const struct kv_record *record, const struct entry_header *entry,
                      struct slice payload)
{
    (void)payload;
    struct lost *l = owner;
    struct epoch *e = &l->epoch;
    enum entry_fate fate = entry->pos.index > e->committed_index
                               ? demotion_records_fate(&e->records, entry->pos)
                               : ENTRY_FATE_COMMITTED;
    bool is_inherited =
        epoch_of(entry->pos.term) < e->timeline->epoch && entry->pos.index <= e->inherited_index;
    if (!is_after(entry->pos, e->listed) || is_inherited || fate == ENTRY_FATE_ABORTED)
        return true;
    if (fate == ENTRY_FATE_IN_DOUBT && !demotion_records_have_quorum(&e->records) &&
        !ctl_flag_bool(&l->ctl->args, &uncommitted_flag)) {
        e->withheld++;
        return true;
    }
    lost_print(l, (struct change){ .record = *record,
                                   .user = entry->user,
                                   .wall_ms = entry->wall_ms,
                                   .request_id = entry->request_id,
                                   .is_in_doubt = fate == ENTRY_FATE_IN_DOUBT });
    return true;
}

/* Prints the changes after a revision that the state still has. */
static void state_print(struct lost *l, struct replay *replay, int64_t revision)
{
    struct kv_changes changes;
    struct arena arena;
    struct kv_view *view = replay_view(replay);
    enum kv_err err = view ? KV_OK : KV_E_NOMEM;
    arena_init(&arena, RECORD_BYTES_MAX);
    if (view)
        kv_changes_begin(&changes, view, revision + 1, replay_state(replay)->revision);
    for (bool found = true; found && err == KV_OK;) {
        struct kv_record record;
        arena_reset(&arena);
        err = kv_changes_next(&changes, &arena, &record, &found);
        if (err == KV_OK && found)
            lost_print(l, (struct change){ .record = record });
    }
    if (err != KV_OK)
        unknown(l, "cannot read a base backup: %s", kv_strerror(err));
    arena_done(&arena);
    kv_view_close(view);
}

/* ---- replaying a timeline ---- */

static bool catalog_switch(struct source *s, const struct timeline_id *id)
{
    catalog_done(&s->catalog);
    return catalog_open_timeline(&s->catalog, s->repository, id, (struct catalog_window){ 0 },
                                 &s->error);
}

/* Returns NULL on failure. */
static struct replay *base_open(struct source *s, const struct base *base)
{
    const struct plan plan = {
        .recovery_target = { .kind = RECOVERY_TARGET_ENTRY, .index = base->pos.index },
        .base = base,
    };
    struct replay *replay;
    struct ctl_error error;
    if (source_replay(s, &plan, NULL, NULL, &replay, &error))
        return replay;
    error_set(&s->error, "%s", error.cause.message);
    return NULL;
}

/* A restore changes the state without an entry, so its log does not continue the parent's. */
static bool log_continues_parent(const struct timeline_record *timeline)
{
    return !timeline_begins_restore(timeline);
}

/* Whether the replay has to repeat the restore that began the catalog's timeline, because no base
 * backup has its result. 1.0.0-rc.2 recorded too little for that. */
static bool restore_is_next(const struct catalog *c, const struct timeline_record *timeline,
                            const struct replay *replay)
{
    return timeline_begins_restore(timeline) && c->segment_count > 0 &&
           timeline->begin_index == timeline->parent_index + 1 &&
           (c->base_count == 0 || c->bases[0].pos.index > timeline->begin_index) &&
           replay_state(replay)->applied.index == timeline->parent_index;
}

/* Continues a replay on the catalog's timeline. Only a catalog that includes the parent leads
 * across a restore. */
static bool log_replay(struct source *s, const struct timeline_record *timeline,
                       struct replay *replay, struct recovery_target target, redo_change_fn *listen,
                       void *owner)
{
    struct ctl_error ignored;
    if (!restore_is_next(&s->catalog, timeline, replay))
        return source_replay_continue(s, replay, &target, listen, owner, &ignored);
    struct catalog own = s->catalog;
    struct catalog_horizon fork = CATALOG_NEWEST;
    fork.index = timeline->parent_index;
    s->replayed = (struct redo_result){};
    bool ok = catalog_open_timeline(&s->catalog, s->repository, &timeline->id,
                                    catalog_window_from(UINT64_MAX), &s->error) &&
              catalog_extend(&s->catalog, fork) && catalog_inherit(&s->catalog) &&
              source_replay_continue(s, replay, &target, listen, owner, &ignored);
    catalog_done(&s->catalog);
    s->catalog = own;
    return ok;
}

static bool log_applies_to(const struct catalog *c, const struct timeline_record *timeline,
                           const struct replay *replay)
{
    return replay && (log_continues_parent(timeline) || restore_is_next(c, timeline, replay) ||
                      replay_state(replay)->applied.index > timeline->parent_index);
}

/* Returns a replay at or before `pos`, from a base backup of the timeline or of an ancestor, or
 * NULL if there is none. The caller switches the catalog afterwards. */
static struct replay *state_find(struct source *s, const struct timeline_record *timeline,
                                 struct raft_pos pos, uint32_t depth)
{
    struct timeline_id id;
    struct timeline_record parent;
    if (depth > ANCESTORS_MAX || !catalog_switch(s, &timeline->id))
        return NULL;
    for (size_t i = s->catalog.base_count; i-- > 0;)
        if (!is_after(s->catalog.bases[i].pos, pos))
            return base_open(s, &s->catalog.bases[i]);
    if (!timeline_id_parse(timeline->parent.text, &id) ||
        fetch_timeline(s->repository, &id, &parent, &s->error) != FETCH_OK)
        return NULL;
    const struct raft_pos fork = { .index = min_u64(pos.index, timeline->parent_index) };
    const struct recovery_target target = { .kind = RECOVERY_TARGET_ENTRY, .index = fork.index };
    struct replay *replay = state_find(s, &parent, fork, depth + 1);
    if (replay && catalog_switch(s, &parent.id) &&
        (log_continues_parent(&parent) || restore_is_next(&s->catalog, &parent, replay) ||
         replay_state(replay)->applied.index >= parent.begin_index))
        IGNORE(!log_replay(s, &parent, replay, target, NULL, NULL),
               "stopping short of the fork shows as a gap");
    return replay;
}

/* Prints the changes in the log, as far as it continues the state. Returns false with the reason in
 * source.error if the log or a tail has more. */
static bool log_print(struct lost *l, struct replay *replay)
{
    struct source *s = &l->source;
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    bool ok = log_replay(s, l->epoch.timeline, replay, latest, on_change, l);
    if (s->replayed.auth_index > l->epoch.listed.index)
        unknown(l, "users, roles or authentication were changed, but only keys are listed");
    if (s->replayed.lease_index > l->epoch.listed.index)
        fprintf(l->ctl->errors,
                "Warning: timeline %s: leases were granted or revoked; only keys are listed\n",
                l->epoch.timeline->id.name);
    return ok;
}

/* A timeline record that the state has not adopted may have lifted its fence. */
static void listed_advance(struct epoch *e, const struct replay *replay)
{
    const struct machine_state *state = replay_state(replay);
    if (state->applied.index < e->listed.index)
        return;
    e->listed = state->applied;
    e->is_fenced = replay_succession(replay)->fence.index != 0 &&
                   replay_succession(replay)->lineage.timeline >= e->number;
}

/* Prints what a base backup shows of the entries since `before`, which the log lacks. */
static void gap_print(struct lost *l, const struct machine_state *before, struct replay *replay)
{
    const struct machine_state *state = replay_state(replay);
    const struct epoch *e = &l->epoch;
    const struct timeline_record *timeline = e->timeline;
    bool begins_epoch = !timeline->continues && e->listed.index <= timeline->parent_index;
    int64_t revision = before->revision;
    /* A forced member or a promoted standby may have had entries that its parent never archived. */
    bool inherits = revision > 0 && log_continues_parent(timeline) &&
                    before->applied.index < timeline->parent_index;
    /* A record that was stored late has a first revision above the writes that preceded it. */
    bool has_early_writes =
        (timeline->continues || timeline->reason != EPOCH_RESTORE) &&
        (revision != 0
             ? (timeline->first_revision - revision) % (int64_t)SUCCESSION_REVISION_BUMP != 0
             : (timeline->begin_index > timeline->parent_index && timeline->parent_index > 0) ||
                   timeline->first_revision != replay_succession(replay)->first_revision);
    if (begins_epoch && !inherits && !has_early_writes && timeline->first_revision > revision)
        revision = timeline->first_revision;
    if (revision == 0) {
        state_print(l, replay, replay_succession(replay)->first_revision);
        unknown(l,
                "the log and base backups before revision %" PRId64 " are missing. Every key that "
                "its cluster changed is listed from a base backup, so some may not be lost",
                state->revision);
        return;
    }
    /* A restored cluster takes its first base backup as it starts, right after its revision bump.
     */
    if (begins_epoch && state->revision == revision &&
        (state->applied.index == timeline->begin_index || !log_continues_parent(timeline)))
        return;
    state_print(l, replay, revision);
    unknown(l,
            "the log lacks entries %" PRIu64 " to %" PRIu64 ". Their keys are listed from a base "
            "backup, which does not show changes to users and roles%s%s",
            max_u64(before->applied.index, e->listed.index) + 1, state->applied.index,
            state->compact_revision > revision ? ", or compacted revisions" : "",
            revision == before->revision && before->applied.index < e->listed.index
                ? ". The first of them may not be lost"
                : "");
}

static const struct base *base_after(const struct catalog *c, uint64_t index)
{
    for (size_t i = 0; i < c->base_count; i++)
        if (c->bases[i].pos.index > index)
            return &c->bases[i];
    return NULL;
}

/* Returns the last entry of a timeline's epoch that is not lost. */
static uint64_t kept_index(const struct timeline_set *set, const struct timeline_record *timeline)
{
    return timeline_has_same_epoch(timeline, &set->current)
               ? UINT64_MAX
               : timeline_set_fork(set, timeline).pos.index;
}

/* A forced member's log begins with entries that its parent never archived, and so cannot list. */
static void listed_rewind(struct lost *l, const struct replay *replay)
{
    struct epoch *e = &l->epoch;
    const struct timeline_record *parent = timeline_set_parent(&l->set, e->timeline);
    if (e->is_rewound || !parent || e->timeline->begin_index >= e->timeline->parent_index ||
        e->listed.index != e->timeline->parent_index)
        return;
    e->is_rewound = true;
    e->listed.index = min_u64(
        e->listed.index, max_u64(replay_state(replay)->applied.index, kept_index(&l->set, parent)));
}

/* Starts reading a timeline. Returns a state at or before epoch.listed, or NULL. */
static struct replay *timeline_begin(struct lost *l, const struct timeline_record *timeline)
{
    l->epoch.timeline = timeline;
    l->has_heading = false;
    struct replay *replay = state_find(&l->source, timeline, l->epoch.listed, 0);
    if (replay)
        listed_rewind(l, replay);
    return replay;
}

/* Prints the timeline's changes after epoch.listed, up to the first gap. */
static void timeline_log_print(struct lost *l, const struct timeline_record *timeline)
{
    struct replay *replay = timeline_begin(l, timeline);
    if (replay && catalog_switch(&l->source, &timeline->id) &&
        log_applies_to(&l->source.catalog, timeline, replay)) {
        IGNORE(!log_print(l, replay), "timeline_print reports it");
        listed_advance(&l->epoch, replay);
    }
    replay_close(replay);
}

/* Prints the timeline's changes after epoch.listed. After a gap in the log, resumes at the next
 * base backup. Returns the final state, or NULL. */
static struct replay *timeline_print(struct lost *l, const struct timeline_record *timeline)
{
    struct source *s = &l->source;
    struct epoch *e = &l->epoch;
    struct machine_state before = { .revision = 0 }; /* unknown */
    struct replay *replay = timeline_begin(l, timeline);
    bool ok = catalog_switch(s, &timeline->id);
    for (bool is_open = ok; is_open;) {
        if (log_applies_to(&s->catalog, timeline, replay) ||
            (replay && !base_after(&s->catalog, timeline->parent_index)))
            ok = log_print(l, replay);
        if (replay) {
            before = *replay_state(replay);
            listed_advance(e, replay);
        }
        const struct base *next =
            base_after(&s->catalog, max_u64(before.applied.index, e->listed.index));
        if (!next)
            break;
        replay_close(replay);
        replay = base_open(s, next);
        ok = is_open = replay != NULL;
        /* A fenced cluster does not archive its last slot updates. */
        if (replay && next->pos.index - next->slot_entries > before.applied.index)
            gap_print(l, &before, replay);
        if (replay)
            listed_advance(e, replay);
    }
    if (!ok)
        unknown(l, "%s", s->error.message);
    else if (!replay && s->catalog.max_index > e->listed.index)
        unknown(l, "its log cannot be replayed, because no base backup precedes it");
    else if (error_is_set(&s->catalog.damaged))
        unknown(l, "%s", s->catalog.damaged.message);
    return replay;
}

/* ---- an epoch ---- */

/* Reads what demoted members have left in a timeline. */
static void demotions_read(struct lost *l, const struct timeline_record *timeline)
{
    struct source *s = &l->source;
    struct epoch *e = &l->epoch;
    struct tails tails;
    e->timeline = timeline;
    e->number = timeline->number > e->number ? timeline->number : e->number;
    if (!demotion_records_read(&e->records, s->repository, &timeline->id, &s->error) ||
        !tails_list(s->repository, &timeline->id, &tails, &s->error)) {
        unknown(l, "%s", s->error.message);
        return;
    }
    if (error_is_set(&tails.damaged))
        unknown(l, "%s", tails.damaged.message);
    if (tails.count > 0 && position_is_newer(tails.items[0].last, e->tail_last)) {
        e->tail_timeline = timeline;
        e->tail_last = tails.items[0].last;
    }
}

/* `replay` is at the end of epoch.timeline, and is closed here. */
static void tail_print(struct lost *l, struct replay *replay)
{
    struct epoch *e = &l->epoch;
    if (e->tail_timeline && e->tail_last.index > e->listed.index &&
        position_is_newer(e->tail_last, e->listed)) {
        if (e->tail_timeline != e->timeline) {
            replay_close(replay);
            replay = timeline_print(l, e->tail_timeline);
        }
        e->committed_index = e->listed.index;
        l->source.with_uncommitted = true;
        if (!replay || !log_print(l, replay))
            unknown(l, "%s", replay ? l->source.error.message : "its log tail cannot be replayed");
        else
            e->listed = replay_state(replay)->applied;
        l->source.with_uncommitted = false;
    }
    replay_close(replay);
}

struct member_ids {
    char text[RAFT_MEMBERS_MAX * 17 + 32];
};

/* Returns "; missing:" and the voters that have not been demoted, or "". */
static struct member_ids missing_find(const struct epoch *e)
{
    const struct demotion_record *newest = demotion_records_newest(&e->records);
    struct member_ids ids;
    struct buffer missing = buffer_text(ids.text, sizeof ids.text);
    for (uint32_t i = 0; newest && i < newest->config.config.member_count; i++) {
        const struct raft_member *member = &newest->config.config.members[i];
        if (member->roles != RAFT_LEARNER && !demotion_records_find(&e->records, member->id))
            buffer_add_format(&missing, "%s %" PRIx64, missing.size == 0 ? "; missing:" : "",
                              member->id);
    }
    return ids;
}

static void quorum_report(struct lost *l)
{
    const struct epoch *e = &l->epoch;
    unknown(l,
            "its cluster may have acknowledged more writes, which only its members have. If they "
            "still have their data, keep it, and restart a majority of them with --standby-of "
            "(demoted so far: %zu%s)",
            e->records.count, missing_find(e).text);
    if (e->withheld > 0)
        unknown(l, "%zu more changes may never have been committed; --uncommitted lists them",
                e->withheld);
    if (error_is_set(&e->records.damaged))
        unknown(l, "%s", e->records.damaged.message);
}

static void completeness_check(struct lost *l)
{
    const struct epoch *e = &l->epoch;
    const struct demotion_record *newest = demotion_records_newest(&e->records);
    if (demotion_records_have_quorum(&e->records) && missing_find(e).text[0] != '\0')
        fprintf(l->ctl->errors,
                "Warning: timeline %s: not all of its members have been demoted%s. Keep their "
                "data: if one of them was forced while it could not reach the repository, its "
                "writes are not listed\n",
                e->timeline->id.name, missing_find(e).text);
    if (e->is_fenced)
        return;
    if (!demotion_records_have_quorum(&e->records))
        quorum_report(l);
    else if (is_after(newest->last, e->listed) && position_is_newer(newest->last, e->listed))
        unknown(l,
                "member %" PRIx64 " stored entries up to %" PRIu64 ", but those after %" PRIu64
                " are missing from the repository",
                newest->member_id, newest->last.index, e->listed.index);
}

/* A promoted standby's record names too early a fork if another one of its group was further ahead.
 * The entries in between are lost only if they are lost to the parent. */
static uint64_t inherited_index(const struct timeline_set *set,
                                const struct timeline_record *timeline)
{
    const struct timeline_record *parent = timeline_set_parent(set, timeline);
    if (!parent || timeline->reason != EPOCH_PROMOTION || timeline->continues)
        return 0;
    return kept_index(set, parent);
}

/* Pruning removes a timeline only if its epoch ended there, with a switchover. */
static bool has_expired(const struct lost *l, const struct timeline_record *timeline)
{
    for (const struct timeline_record *t = l->set.items; t < l->set.items + l->set.count; t++) {
        const struct timeline_record *parent = timeline_set_parent(&l->set, t);
        if (t->reason == EPOCH_PROMOTION && !t->continues && parent &&
            timeline_has_same_epoch(parent, timeline) &&
            prune_ended_has_expired(l->source.repository, &parent->id, t->parent_index))
            return true;
    }
    return false;
}

static void epoch_print(struct lost *l, const struct timeline_record *timeline)
{
    const struct timeline_set *set = &l->set;
    const struct timeline_fork fork = timeline_set_fork(set, timeline);
    struct replay *replay = NULL;
    if (fork.successor && fork.successor->reason == EPOCH_UNFENCE)
        return; /* the same cluster continued its log */
    if (has_expired(l, timeline))
        return;
    l->epoch = (struct epoch){
        .cause = fork.successor ? epoch_reason_name(fork.successor->reason) : "abandoned",
        .listed = fork.pos,
        .inherited_index = inherited_index(set, timeline),
        .committed_index = UINT64_MAX,
    };
    size_t timeline_count = 0;
    for (size_t i = 0; i < set->count; i++) {
        if (!timeline_has_same_epoch(&set->items[i], timeline))
            continue;
        demotions_read(l, &set->items[i]);
        timeline_count++;
    }
    /* The leader and a demoted member may each have started one, and only one has the log. */
    for (size_t i = 0; i < set->count && timeline_count > 1; i++)
        if (timeline_has_same_epoch(&set->items[i], timeline))
            timeline_log_print(l, &set->items[i]);
    for (size_t i = 0; i < set->count; i++) {
        if (!timeline_has_same_epoch(&set->items[i], timeline))
            continue;
        replay_close(replay);
        replay = timeline_print(l, &set->items[i]);
    }
    tail_print(l, replay);
    completeness_check(l);
}

/* ---- the command ---- */

static bool is_first_of_epoch(const struct timeline_set *set, size_t at)
{
    for (size_t i = 0; i < at; i++)
        if (timeline_has_same_epoch(&set->items[i], &set->items[at]))
            return false;
    return true;
}

/* A successor has to record itself only in the first repository. */
static bool authority_check(struct lost *l, struct ctl_error *ret_error)
{
    struct source *s = &l->source;
    struct heartbeat heartbeat;
    if (!heartbeat_find(s->repository, &l->set.current.id, &heartbeat, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "the list may be incomplete: %s",
                        s->error.message);
    return !heartbeat.is_secondary ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the list may be incomplete, because only the first --backup-repository knows "
                    "which cluster is current; run this command on that one, and do not delete "
                    "the data of the old members");
}

static bool lost_list(struct lost *l, struct ctl_error *ret_error)
{
    struct source *s = &l->source;
    const struct timeline_set *set = &l->set;
    const bool is_chosen = s->catalog.is_chosen;
    const struct timeline_id chosen = s->catalog.timeline.id;
    size_t epoch_count = 0;
    if (!timeline_set_read(&l->set, s->repository, chosen.cluster_id, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    if (set->current.number == 0)
        return ctl_fail(
            ret_error, CTL_EXIT_ERROR,
            "the current timeline is unknown: the repository has no valid timeline record");
    timeline_set_locate_divergences(&l->set, s->repository);
    for (size_t i = 0; i < set->count; i++) {
        bool is_wanted =
            is_chosen ? strcmp(chosen.name, set->items[i].id.name) == 0 : is_first_of_epoch(set, i);
        if (!is_wanted || timeline_has_same_epoch(&set->items[i], &set->current))
            continue;
        epoch_print(l, &set->items[i]);
        epoch_count++;
    }
    change_print_end(&l->printer);
    if (error_is_set(&set->damaged))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "the list may be incomplete: %s",
                        set->damaged.message);
    if (set->missing_number > 0 && !is_chosen)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the list may be incomplete: the record of timeline %" PRIu32
                        " is missing, because the repository was rolled back or added later. "
                        "--timeline lists the writes of a timeline that it has",
                        set->missing_number);
    if (l->is_incomplete)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the list may be incomplete; do not delete the data of the old members");
    if (!authority_check(l, ret_error))
        return false;
    if (epoch_count == 0)
        fputs("No superseded cluster was found, so no writes were lost to one\n", l->ctl->errors);
    else if (l->printer.count == 0)
        fputs("Nothing was written to the old cluster after the failover\n", l->ctl->errors);
    return true;
}

static enum ctl_exit lost_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct lost l = { .ctl = ctl, .printer = { .ctl = ctl, .shows_keys = true } };
    bool ok = (ctl->args.argument_count == 0 ||
               ctl_fail(&error, CTL_EXIT_BAD_ARGS, "standby lost takes no arguments")) &&
              (source_open(&l.source, ctl, &error) || l.source.catalog.has_no_base) &&
              lost_list(&l, &error);
    timeline_set_done(&l.set);
    source_close(&l.source);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_standby_lost_command = {
    .name = "standby lost",
    .arguments = "--repository <URL>",
    .summary = "Lists the writes of superseded clusters that the current cluster lacks",
    .details =
        "A partitioned region may keep accepting writes after a failover. Restart its members\n"
        "with --standby-of, and then save those writes to a file:\n"
        "    holdfastctl standby lost --repository URL --values -w json > lost.json\n"
        "Forced restarts and restores are covered too; --timeline selects one old cluster.\n"
        "Exits with status 1, and says what is unknown, if the list may be incomplete.",
    .has_json = true,
    .run = lost_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS, &change_values_flag, &change_secrets_flag,
                               &uncommitted_flag),
};
