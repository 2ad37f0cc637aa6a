/* How a standby follows the archive. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/catalog.h"
#include "backup/format/timelines.h"
#include "backup/restore/initial_copy.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/number.h"
#include "server/node/auth_state.h"
#include "server/node/follow.h"
#include "server/node/min_point.h"
#include "server/standby/internal.h"
#include "state/members/epoch.h"

enum {
    RESCAN_POLLS = 25, /* empty polls before the timelines and the log are listed again */
    FENCED_POLLS = 3,  /* the same while fenced, when a promotion is imminent */
    URGENT_POLLS = 2,  /* the most that a promotion needs */
    RESCAN_MS = 10000, /* the longest interval, since a promotion may happen at any time */
    STREAMING_RESCAN_MS = 90000, /* while streaming; only the records are read every RESCAN_MS */
    TRAILING_MS = 10000,         /* how far the archive may normally lag a member */
    FIRST_SCAN_MS = 5000, /* after this, follow members even if the archive has not responded */
    BATCH_STEP_MS = 500,  /* half the usual interval between segments */
    BATCH_SEGMENTS_MAX = 8,
    BATCH_BYTES = 4 << 20,
};

/* ---- in the job ---- */

/* Returns zero if no base backup can be read. */
static struct lineage_pos newest_base_find(const struct standby *s)
{
    struct catalog c;
    struct lineage_pos pos = { 0 };
    char cluster[17];
    struct error ignored;
    snprintf(cluster, sizeof cluster, "%016" PRIx64, s->cluster_id);
    if (catalog_open(&c, s->job.repository, cluster, "", &ignored))
        pos = initial_copy_newest_base(&c);
    catalog_done(&c);
    return pos;
}

/* Each read is synced before the next, so a standby with a slow disk would fall ever further behind
 * unless it took several segments at once. Any failure is left for the next read to report. */
static void batch_extend(struct standby *s, uint8_t **bytes, size_t *size)
{
    struct segment *last = &s->pending_segment.segment;
    uint64_t count = min_u64(1 + s->feed_ms / BATCH_STEP_MS, BATCH_SEGMENTS_MAX);
    s->batch_ends_log = false;
    while (--count > 0 && *size < BATCH_BYTES && last->last.index < s->cursor.last_index) {
        struct path_log file = archive_cursor_next(&s->cursor, last->last.index);
        if (file.last_index > 0)
            return;
        struct segment next;
        struct error ignored;
        uint8_t *more;
        size_t more_size;
        enum fetch_err err = fetch_log(s->job.repository, &s->cursor.timeline, file, &next, &more,
                                       &more_size, &ignored);
        s->batch_ends_log = err == FETCH_ABSENT;
        if (err != FETCH_OK)
            return;
        uint8_t *all = realloc(*bytes, *size + more_size);
        if (all) {
            memcpy(all + *size, more, more_size);
            *bytes = all;
            *size += more_size;
            next.first_index = last->first_index; /* as in a bundle */
            *last = next;
        }
        free(more);
    }
}

static bool segment_run(struct repository_job *job)
{
    struct standby *s = job->options.owner;
    uint8_t *bytes;
    size_t size;
    s->cursor_err = s->has_conflict ? ARCHIVE_CURSOR_DIVERGED : ARCHIVE_CURSOR_OK;
    s->cursor.trusts_bundles = !s->has_damaged_bundle;
    if (s->needs_rescan && !s->has_conflict)
        s->cursor_err = succeed_cursor_find(s, s->at, &s->cursor);
    if (s->cursor_err == ARCHIVE_CURSOR_DIVERGED || s->cursor_err == ARCHIVE_CURSOR_GONE ||
        s->seeks_base)
        s->newest_base = newest_base_find(s);
    if (s->cursor_err != ARCHIVE_CURSOR_OK)
        return false;
    s->err = fetch_log_from(s->job.repository, &s->cursor.timeline, s->cursor.file, s->at.index + 1,
                            &s->pending_segment.segment, &bytes, &size, &s->job.error);
    if (s->err == FETCH_ABSENT) /* so that no segment waits for it */
        silence_read(&s->silence, s->job.repository, &s->cursor.target.id);
    if (s->err == FETCH_DAMAGED && s->cursor.trusts_bundles && s->cursor.file.last_index > 0) {
        s->has_damaged_bundle = true;
        if (s->needs_rescan)
            return segment_run(job);
    }
    if (s->err == FETCH_DAMAGED)
        archive_cursor_on_damage(s->job.repository, &s->cursor);
    if (s->err != FETCH_OK)
        return false;
    batch_extend(s, &bytes, &size);
    if (!pending_segment_fill(&s->pending_segment, slice_of(bytes, size), s->cursor.last_index)) {
        s->err = FETCH_FAILED;
        error_set(&s->job.error, "out of memory");
    }
    free(bytes);
    return s->err == FETCH_OK;
}

/* ---- on the loop ---- */

/* Anyone who can write to the repository can damage or hide files, so only a signed base backup
 * that is later than the standby's data justifies replacing it. Called at each retry. Nothing
 * changes until the new copy is ready; standby_turn_end then restarts the process. */
static void copy_request(struct standby *s, const char *why)
{
    const struct lineage_pos own = node_lineage_received(s->config->node);
    const uint64_t index = node_status(s->config->node).last_index;
    const struct raft_pos last = { node_log_term(s->config->node, index), index };
    if (lineage_pos_is_later(&s->newest_base, &own) &&
        s->config->copy(s->config->owner, s->cluster_id, &own, last, &s->is_replaced_archived)) {
        s->state = STANDBY_REPLACING;
        s->replace_reason = why;
    }
}

static bool leads_to(const struct standby *s, enum lineage_order order)
{
    const struct lineage target = timeline_lineage(&s->cursor.target);
    return lineage_compare(&target, node_lineage(s->config->node)) == order;
}

/* Reports job.error, which only a new copy resolves. No log leads a standby across a restore, but
 * another restore can replay it, so the operator must not give that archive up. */
static void gap_fail(struct standby *s)
{
    if (s->cursor.target.reason == EPOCH_RESTORE && leads_to(s, LINEAGE_LATER))
        error_append(&s->job.error,
                     ". The cluster was restored, and a standby follows it only from a later base "
                     "backup. If it was lost before it had one, run `holdfastctl restore` again: a "
                     "promotion would lose the writes that it has archived");
    standby_fail_with(s, &s->job.error);
}

/* A member may still have the missing entries, so all of them are tried first. */
static void on_log_missing(struct standby *s)
{
    gap_fail(s);
    if (s->config->member_count == 0 || !standby_may_follow_members(s) || standby_is_fenced(s) ||
        error_is_set(&s->log_receiver.last_error))
        copy_request(s, "the archive no longer has the log that this standby needs; restarting "
                        "with a new copy");
}

/* Only a later epoch overrules the members. If the standby has followed the old cluster past the
 * fork, the entries since its last flush may be all that is wrong, and a restart discards them.
 * Otherwise it needs a new copy. */
static void on_diverged(struct standby *s, uint64_t now_ms)
{
    if (s->promotion.state == PROMOTION_BY_PEER) { /* the record is that of the other standby */
        s->promotion.archive_timeout_ms = 0;
        standby_fail(s, "this standby is ahead of the one that was promoted");
        return;
    }
    if (s->view.is_active && !succeed_check(&s->view, &s->cursor.target, &s->job.error)) {
        standby_refuse(s, s->job.error.message);
        return;
    }
    if (!leads_to(s, LINEAGE_LATER)) {
        error_set(&s->job.error,
                  "timeline %s does not continue this standby's data, and it needs a newer base "
                  "backup",
                  s->cursor.timeline.name);
        on_log_missing(s);
        return;
    }
    if (s->has_followed || s->log_receiver.wall_ms != 0) {
        s->config->restart(s->config->owner, EXIT_CODE_RESTART,
                           "the cluster that this standby followed has been superseded; restarting "
                           "to follow its successor");
        return;
    }
    s->scanned_ms = now_ms;
    s->epoch_min = UINT64_MAX; /* no member can continue this log */
    error_set(&s->job.error,
              "its log has diverged from the current timeline, and it needs a newer base backup");
    gap_fail(s);
    copy_request(
        s, "this standby has changes that the cluster does not have; restarting with a new copy");
}

/* Commits the local log up to a match point: after a restart, it may have archived entries. */
static bool match_commit(struct standby *s)
{
    for (uint32_t i = 0; i < s->cursor.match_count; i++)
        if (node_follow_commit_to(s->config->node, s->cursor.matches[i]))
            return true;
    return false;
}

void standby_on_hash_mismatch(struct standby *s)
{
    s->state = STANDBY_INCONSISTENT;
    node_min_point_invalidate(s->config->node);
    standby_fail(s, HASH_MISMATCH_TEXT);
}

/* At a fork, the standby's state must match the one that the new cluster started from. */
static bool fork_check(struct standby *s)
{
    const struct machine_state *state = node_machine_state(s->config->node);
    const struct archive_cursor *c = &s->cursor;
    if (state->applied.index == c->fork_index && c->fork_hash != 0 &&
        machine_state_hash(state) != c->fork_hash)
        standby_on_hash_mismatch(s);
    return s->state != STANDBY_INCONSISTENT;
}

/* Whether entries were applied since the job started. */
static bool has_advanced(const struct standby *s)
{
    return node_machine_state(s->config->node)->applied.index != s->at.index;
}

bool standby_is_fenced(const struct standby *s)
{
    return machine_alarm_is_on(node_alarms(s->config->node), 0, MACHINE_ALARM_MOVED);
}

bool standby_awaits_fence(const struct standby *s)
{
    return node_machine_state(s->config->node)->applied.index < s->promotion.fence.index;
}

/* An initial copy has no minimum recovery point (a log position to reach before serving clients)
 * to expose a rolled-back repository, so it waits for a configured member (log_receiver.c). A
 * rebuilt copy keeps that point, and must not wait: the members may have been lost. */
static bool awaits_member(const struct standby *s)
{
    return s->config->member_count > 0 && !node_auth_state_has_ever_caught_up(s->config->node);
}

/* A demoted member may find the successor's timeline before its first segment. It serves no clients
 * yet, but that is no sign of a rollback. Nor does a promotion wait for entries that change no
 * users. */
static bool is_rolled_back(const struct standby *s)
{
    const struct node *node = s->config->node;
    struct raft_pos timeline_start = { .term = epoch_first_term(s->cursor.epoch) };
    return node_auth_refusal(node) == ETCD_E_AUTH_UNKNOWN && !node_min_point_is_reached(node) &&
           position_is_newer(node_min_point(node), timeline_start) &&
           !(standby_is_promoting(s) && probe_has_overshot(&s->probe));
}

/* A member has just raised the minimum recovery point, and the archive always trails members. */
static bool trails_member(const struct standby *s, uint64_t now_ms)
{
    return s->probe.raised.at_ms != 0 && now_ms < s->probe.raised.at_ms + TRAILING_MS;
}

/* A promotion reads the archive between its attempts to store a record, and keeps reporting why
 * those fail. */
static void read_error_clear(struct standby *s)
{
    if (!s->cannot_record || !standby_is_promoting(s))
        error_clear(&s->job.last_error);
}

static bool has_whole_history(const struct standby *s)
{
    return s->cursor.last_index == UINT64_MAX && node_min_point_is_reached(s->config->node);
}

/* The standby has everything that a complete listing showed. If a later timeline forks off beyond
 * that, the standby has not caught up, but it may be promoted, since the archive has nothing more
 * that it could use. */
static void on_end(struct standby *s, uint64_t now_ms)
{
    bool is_complete = has_whole_history(s);
    if (awaits_member(s) && is_complete && s->at_end_ms == 0)
        LOG_INFOF("this standby has read the archive, and will serve clients once a member "
                  "confirms that it has caught up");
    if (!awaits_member(s) && is_complete)
        node_follow_on_caught_up(s->config->node);
    /* a successor may be lost between its base backup and its first segment */
    if (s->seeks_base && !node_min_point_is_reached(s->config->node))
        copy_request(s, "the log ends before changes that this standby knows of; restarting "
                        "with a new copy");
    if (is_rolled_back(s) && trails_member(s, now_ms)) {
        s->job.not_before_ms = now_ms + ROLE_POLL_MS;
        return;
    }
    if (is_rolled_back(s)) {
        standby_fail(s, "the archive ends before changes that this standby knows of, and may "
                        "have been rolled back: clients are not served");
        return;
    }
    uint32_t polls = standby_is_fenced(s) ? FENCED_POLLS : RESCAN_POLLS;
    s->empty_polls++;
    s->promotion_empty_polls++;
    /* A promotion takes its next step at once, and polls as usual only if it has to wait. */
    bool is_urgent = standby_is_promoting(s) && s->empty_polls <= URGENT_POLLS;
    s->needs_rescan = is_urgent ? !standby_has_scanned(s)
                                : standby_is_promoting(s) || s->empty_polls % polls == 0;
    s->job.not_before_ms = now_ms + (is_urgent ? 0 : ROLE_POLL_MS);
    if (is_complete)
        s->at_end_ms = now_ms;
    read_error_clear(s);
}

static bool ends_before_base(const struct standby *s)
{
    return s->cursor.base_index > node_machine_state(s->config->node)->applied.index;
}

/* The log may trail a new base backup briefly. If it never gets there, segments have been lost, and
 * a promotion at the end of the log would give up changes that the archive still has. */
static void on_end_before_base(struct standby *s, uint64_t now_ms)
{
    s->empty_polls = 0;
    s->gap_polls++;
    s->needs_rescan = true;
    s->job.not_before_ms = now_ms + ROLE_POLL_MS;
    if (!s->seeks_base)
        return;
    error_set(&s->job.error, LOG_ENDS_EARLY_TEXT);
    on_log_missing(s);
}

static void on_absent(struct standby *s, uint64_t now_ms)
{
    if (node_log_contradicts(s->config->node, s->cursor.end.last)) {
        standby_fail(s,
                     "its log has diverged from the archive's, so it has followed an old copy of "
                     "the cluster. Stop this standby, and move its data directory away");
        return;
    }
    switch (archive_cursor_check_end(&s->cursor, s->at.index, &s->job.error)) {
    case ARCHIVE_CURSOR_END_REACHED:
        if (ends_before_base(s))
            on_end_before_base(s, now_ms);
        else
            on_end(s, now_ms);
        break;
    case ARCHIVE_CURSOR_END_AHEAD:
        if (s->needs_rescan) /* the file was only just listed */
            standby_fail_with(s, &s->job.error);
        s->needs_rescan = true;
        break;
    case ARCHIVE_CURSOR_END_UNKNOWN:
        standby_fail_with(s, &s->job.error);
        break;
    }
}

/* A retry that fails in the same way must not restart a promotion's timeout. */
static bool has_progressed(const struct standby *s)
{
    struct error error;
    return s->err == FETCH_OK ||
           (s->err == FETCH_ABSENT && !ends_before_base(s) && !is_rolled_back(s) &&
            archive_cursor_check_end(&s->cursor, s->at.index, &error) ==
                ARCHIVE_CURSOR_END_REACHED);
}

/* A timeline that merely continues the standby's epoch is no reason to stop following members. */
static bool precedes_later_epoch(const struct standby *s)
{
    return s->cursor.last_index != UINT64_MAX && !leads_to(s, LINEAGE_SAME);
}

static void segment_done(struct repository_job *job, bool ok)
{
    struct standby *s = job->options.owner;
    uint64_t now_ms = io_now_ms(s->config->io);
    s->has_conflict = false;
    if (s->needs_rescan && s->cursor_err == ARCHIVE_CURSOR_OK) {
        s->scanned_ms = now_ms;
        s->epoch_min = precedes_later_epoch(s) ? UINT64_MAX : s->cursor.epoch;
    }
    if (s->err == FETCH_OK || s->err == FETCH_ABSENT)
        s->responded_ms = now_ms;
    if (has_progressed(s))
        s->progress_ms = now_ms;
    if (s->cursor_err == ARCHIVE_CURSOR_FAILED ||
        (s->cursor_err == ARCHIVE_CURSOR_OK && s->err == FETCH_FAILED))
        silence_on_failure(&s->silence, now_ms);
    silence_read_done(&s->silence, job->began_ms, now_ms);
    if (s->needs_rescan && s->cursor_err != ARCHIVE_CURSOR_FAILED && match_commit(s)) {
        pending_segment_drop(&s->pending_segment); /* the next read starts after the match */
    } else if (s->cursor_err == ARCHIVE_CURSOR_GONE && has_advanced(s)) {
        s->job.not_before_ms = now_ms + ROLE_POLL_MS; /* a member may have bridged the gap */
    } else if (s->cursor_err == ARCHIVE_CURSOR_GONE) {
        on_log_missing(s);
    } else if (s->cursor_err == ARCHIVE_CURSOR_DIVERGED) {
        on_diverged(s, now_ms);
    } else if (s->err == FETCH_OK && !fork_check(s)) {
        pending_segment_drop(&s->pending_segment);
    } else if (s->err == FETCH_ABSENT) {
        on_absent(s, now_ms);
    } else if (!ok) {
        pending_segment_drop(&s->pending_segment);
        standby_fail_with(s, &s->job.error);
    } else {
        s->needs_rescan = false;
        s->cursor.end = s->pending_segment.segment; /* until a later one is found */
        s->cursor.file = archive_cursor_next(&s->cursor, s->cursor.end.last.index);
        s->empty_polls = 0;
        silence_on_segment(&s->silence, s->at_end_ms, now_ms);
        read_error_clear(s);
    }
}

void standby_read_begin(struct standby *s, uint64_t now_ms)
{
    struct raft_pos at = node_machine_state(s->config->node)->applied;
    /* Entries from a member may have advanced the standby into the middle of a file. */
    bool has_jumped = has_advanced(s) && at.index + 1 != s->cursor.file.first_index;
    s->cluster_id = node_status(s->config->node).cluster_id;
    s->own = node_lineage_required(s->config->node).id;
    s->at = at;
    succeed_view_update(s, s->promotion.instead_of);
    s->needs_rescan |=
        has_jumped || at.index >= s->cursor.last_index || now_ms >= s->scanned_ms + RESCAN_MS;
    s->seeks_base = s->needs_rescan && !standby_is_promoting(s) &&
                    !log_receiver_follows(&s->log_receiver) && s->empty_polls >= RESCAN_POLLS &&
                    !node_min_point_is_reached(s->config->node);
    if (!ends_before_base(s))
        s->gap_polls = 0;
    s->seeks_base |= s->gap_polls >= TRAILING_MS / ROLE_POLL_MS;
    silence_read_prepare(&s->silence, !standby_is_promoting(s), now_ms);
    s->err = FETCH_FAILED; /* unless the job gets far enough to say otherwise */
    s->cursor_err = ARCHIVE_CURSOR_FAILED;
    repository_job_begin(&s->job, segment_run, segment_done);
}

/* Terms never decrease within a log. A superseded timeline may extend beyond what a member sent. */
static void on_outdated_segment(struct standby *s)
{
    pending_segment_drop(&s->pending_segment);
    standby_fail(s, "the archive continues a timeline that is older than this standby's data");
}

/* With a slow disk, the next segment may always arrive before a poll has come back empty. */
static bool batch_has_caught_up(const struct standby *s)
{
    struct error ignored;
    return s->batch_ends_log && has_whole_history(s) && !awaits_member(s) && !ends_before_base(s) &&
           archive_cursor_check_end(&s->cursor, s->cursor.end.last.index, &ignored) ==
               ARCHIVE_CURSOR_END_REACHED;
}

void standby_read_feed(struct standby *s)
{
    struct raft_pos applied = node_machine_state(s->config->node)->applied;
    struct raft_pos last = s->pending_segment.segment.last;
    if (last.term < applied.term && last.index > applied.index) {
        on_outdated_segment(s);
        return;
    }
    enum pending_segment_outcome outcome =
        pending_segment_feed(&s->pending_segment, s->config->node);
    if (outcome == PENDING_SEGMENT_CONFLICT) {
        if (position_is_newer(last, applied))
            s->has_conflict = true;
        else
            on_outdated_segment(s);
        return;
    }
    s->has_followed = true;
    s->feed_ms = io_now_ms(s->config->io) - s->progress_ms;
    if (outcome != PENDING_SEGMENT_AGAIN)
        s->wall_ms = s->pending_segment.segment.wall_max_ms;
    if (outcome == PENDING_SEGMENT_APPLIED && batch_has_caught_up(s)) {
        s->has_read_to_end = true;
        node_follow_on_caught_up(s->config->node);
    }
    if (outcome == PENDING_SEGMENT_BAD_HASH)
        standby_on_hash_mismatch(s);
}

/* ---- ahead of the archive ---- */

/* A standby that cannot store the record of a switchover must not fall behind once that has been
 * aborted. */
static bool switchover_needs_members(const struct standby *s)
{
    return standby_awaits_fence(s) ||
           (s->promotion.fence.index > 0 && s->next_role.promotion.first_term == 0 &&
            error_is_set(&s->job.last_error));
}

/* Members do not know whether their cluster is superseded, but the archive does. They are therefore
 * not followed near the start of a later epoch, nor before the archive has had time to respond.
 * This only decides whose entries are applied: members are probed regardless (probe.h). */
bool standby_may_follow_members(const struct standby *s)
{
    const struct node *node = s->config->node;
    bool changes_role = standby_is_promoting(s) || s->next_role.kind != EVENT_NONE;
    if (s->state != STANDBY_FOLLOWING || (changes_role && !switchover_needs_members(s)))
        return false;
    if (s->scanned_ms == 0)
        return error_is_set(&s->job.last_error) ||
               io_now_ms(s->config->io) >= s->opened_ms + FIRST_SCAN_MS;
    return epoch_of(node_machine_state(node)->applied.term) >= s->epoch_min;
}

static bool head_run(struct repository_job *job)
{
    struct standby *s = job->options.owner;
    struct timeline_head head;
    const struct timeline_record *known = &s->cursor.target;
    if (!timelines_head(job->repository, s->cluster_id, &head, &job->error) ||
        head.number_max != known->number || head.current.number != known->number ||
        strcmp(head.current.id.name, known->id.name) != 0)
        return false;
    silence_read(&s->silence, job->repository, &known->id);
    return true;
}

/* After a change or a failure, a full scan follows at once. */
static void head_done(struct repository_job *job, bool ok)
{
    struct standby *s = job->options.owner;
    uint64_t now_ms = io_now_ms(s->config->io);
    silence_read_done(&s->silence, job->began_ms, now_ms);
    if (ok)
        s->head_checked_ms = s->responded_ms = now_ms;
    else
        s->empty_polls = 0;
}

bool standby_read_idle_turn(struct standby *s, uint64_t now_ms)
{
    if (!log_receiver_is_caught_up(&s->log_receiver) || standby_is_fenced(s) ||
        s->empty_polls == 0 || error_is_set(&s->job.last_error) ||
        now_ms >= s->scanned_ms + (s->cursor.last_index == UINT64_MAX && !standby_is_promoting(s)
                                       ? STREAMING_RESCAN_MS
                                       : RESCAN_MS))
        return false;
    if (now_ms < max_u64(s->scanned_ms, s->head_checked_ms) + RESCAN_MS) {
        s->job.not_before_ms = now_ms + ROLE_POLL_MS;
        return true;
    }
    silence_read_prepare(&s->silence, true, now_ms);
    repository_job_begin(&s->job, head_run, head_done);
    return true;
}
