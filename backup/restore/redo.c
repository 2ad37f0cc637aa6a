#include "backup/restore/redo.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/tail.h"
#include "backup/format/timelines.h"
#include "backup/restore/timestamps.h"
#include "backup/restore/wait.h"
#include "base/assert.h"
#include "command.pb-c.h"
#include "rpc/loop/loop.h"
#include "storage/kv/changes.h"

enum { CHANGES_ARENA_BYTES_MAX = 64 << 20 };

/* ---- the plan ---- */

enum { EXTENT_TEXT_BYTES = 320 };

/* Promises nothing about the points in between, since only verify.h looks for gaps. */
static const char *extent_text(const struct catalog *c, char text[EXTENT_TEXT_BYTES])
{
    const struct catalog_end end = catalog_end(c);
    char from[TIME_SPEC_TEXT_BYTES];
    char to[TIME_SPEC_TEXT_BYTES];
    char revision[32] = "";
    if (end.revision > 0)
        snprintf(revision, sizeof revision, " to %" PRId64, end.revision);
    snprintf(text, EXTENT_TEXT_BYTES,
             "it spans %s%s to %s, revisions %" PRId64
             "%s (`backup status` shows the recovery window)",
             c->is_partial ? "at least " : "", time_spec_format(c->bases[0].wall_ms, from),
             time_spec_format(end.wall_ms, to), c->bases[0].revision, revision);
    return text;
}

static bool is_after_end(const struct recovery_target *target, const struct catalog_end *end)
{
    if (target->kind == RECOVERY_TARGET_RESTORE_POINT)
        return target->index > end->index;
    return target->kind == RECOVERY_TARGET_REVISION && end->revision > 0 &&
           target->revision > end->revision;
}

bool plan_make(const struct catalog *c, const struct recovery_target *target, struct plan *ret_plan,
               struct error *error)
{
    char extent[EXTENT_TEXT_BYTES];
    struct plan plan = { .recovery_target = *target, .end = catalog_end(c) };
    for (size_t i = 0; i < c->base_count && recovery_target_follows(target, &c->bases[i]); i++)
        plan.base = &c->bases[i];
    if (plan.base == NULL && target->kind == RECOVERY_TARGET_TIME &&
        timestamps_timeline_has(c, target->wall_ms))
        plan.base = &c->bases[0];
    if (plan.base == NULL && error_is_set(&c->damaged))
        return error_set(error, "no readable base backup precedes the recovery target: %.600s",
                         c->damaged.message);
    if (plan.base == NULL || is_after_end(target, &plan.end))
        return error_set(error, "the recovery target is outside the archive: %s",
                         extent_text(c, extent));
    size_t i = catalog_find(c, plan.base->pos.index + 1);
    for (i = i < c->segment_count ? i : 0; i < c->segment_count; i++)
        plan.log_bytes += c->segments[i].bytes;
    *ret_plan = plan;
    return true;
}

bool plan_check_repeatable(const struct catalog *c, const struct plan *plan, struct error *error)
{
    for (size_t i = 0; i < c->ancestor_count && plan->end.index <= c->ancestors[i].last.index;
         i++) {
        const struct timeline_record *child = &c->ancestors[i].child;
        if (child->parent_index != plan->end.index ||
            !(child->continues || child->reason == EPOCH_RESTORE))
            return error_set(error,
                             "%s has archived nothing yet. If its cluster is gone for good, run "
                             "`holdfastctl restore` for each member",
                             timeline_summarize(child).text);
    }
    return true;
}

/* The record of a promotion may arrive long after it was sent, while the old cluster goes on
 * archiving. Its first revision is the one at the fork, plus any bumps. */
static void late_promotions_warn(const struct catalog *c, const struct plan *plan,
                                 void (*warn)(void *owner, const char *text), void *owner)
{
    for (size_t i = 0; i < c->ancestor_count && plan->end.index <= c->ancestors[i].last.index;
         i++) {
        const struct timeline_record *child = &c->ancestors[i].child;
        const struct timeline_record parent = { .id = c->ancestors[i].id };
        struct timeline_end end;
        struct error text;
        if (child->continues || child->reason != EPOCH_PROMOTION)
            continue;
        if (!timelines_end_find(c->repository, &parent, &end, &text)) {
            error_append(&text, "; timeline %s may have later writes", parent.id.name);
            warn(owner, text.message);
        } else if (end.pos.index > child->parent_index &&
                   (child->first_revision - end.revision) % (int64_t)SUCCESSION_REVISION_BUMP !=
                       0) {
            error_set(&text,
                      "%s has archived nothing, and the cluster that it superseded has archived "
                      "later writes; to restore those too, add --timeline %s",
                      timeline_summarize(child).text, parent.id.name);
            warn(owner, text.message);
        }
    }
}

void plan_warn(const struct catalog *c, const struct plan *plan,
               void (*warn)(void *owner, const char *text), void *owner)
{
    char extent[EXTENT_TEXT_BYTES];
    struct error text;
    if (error_is_set(&c->damaged)) {
        error_set(&text, "%.600s; skipping this base backup", c->damaged.message);
        warn(owner, text.message);
    }
    if (plan->recovery_target.kind == RECOVERY_TARGET_LATEST)
        late_promotions_warn(c, plan, warn, owner);
    if (plan->recovery_target.kind != RECOVERY_TARGET_TIME ||
        plan->recovery_target.wall_ms <= plan->end.wall_ms)
        return;
    error_set(&text,
              "the archive ends before this time: %s. Either nothing was written later, or it "
              "was not archived",
              extent_text(c, extent));
    warn(owner, text.message);
}

/* ---- read-ahead ---- */

/* Reads one log file at a time, using its own handle. */
struct reader {
    const struct redo_options *options;
    struct repository *repository;
    struct path_log file;
    uint64_t from_index; /* earlier entries have been applied */
    bool is_used;
    struct wait wait;
    struct io_job job;
    /* Filled by the job. */
    enum fetch_err err;
    struct segment segment;
    uint8_t *entries;
    size_t size;
    struct error error;
};

static void reader_run(struct io_job *job)
{
    struct reader *r = LIST_ENTRY(job, struct reader, job);
    const struct timeline_id *id = catalog_timeline_of(r->options->catalog, r->file);
    r->err = FETCH_DAMAGED;
    if (r->options->recovery_target.kind == RECOVERY_TARGET_TIME) /* for time_track_applied */
        r->err =
            fetch_log(r->repository, id, r->file, &r->segment, &r->entries, &r->size, &r->error);
    if (r->err == FETCH_DAMAGED)
        r->err = fetch_log_from(r->repository, id, r->file, r->from_index, &r->segment, &r->entries,
                                &r->size, &r->error);
}

static void reader_done(struct io_job *job)
{
    wait_end(&LIST_ENTRY(job, struct reader, job)->wait);
}

static void reader_begin(struct reader *r, size_t at)
{
    r->is_used = at < r->options->catalog->segment_count;
    if (!r->is_used)
        return;
    r->file = r->options->catalog->segments[at].file;
    r->entries = NULL;
    r->wait = (struct wait){ .loop = r->options->loop };
    io_job_start(loop_io(r->options->loop), &r->job, IO_POOL_REMOTE, reader_run, reader_done);
}

/* Discards a read-ahead that was not needed. */
static void reader_end(struct reader *r)
{
    if (!r->is_used)
        return;
    IGNORE(!wait_for(&r->wait), "the result is discarded");
    if (r->err == FETCH_OK)
        free(r->entries);
}

static size_t readers_init(struct reader readers[REDO_HANDLES_MAX],
                           const struct redo_options *options)
{
    size_t count = options->handle_count > 0 ? options->handle_count : 1;
    ASSERT(count <= REDO_HANDLES_MAX);
    for (size_t i = 0; i < count; i++)
        readers[i] = (struct reader){ .options = options,
                                      .repository = options->handle_count > 0
                                                        ? options->handles[i]
                                                        : options->catalog->repository };
    return count;
}

/* ---- applying ---- */

/* An entry that created a revision. */
struct revision_source {
    int64_t revision;
    struct entry_header header;
    struct slice payload;
};

struct redo {
    const struct redo_options *options;
    struct replay *replay;
    struct error *error;
    struct redo_result result;
    uint64_t checksum; /* of the log so far; 0: unknown */
    bool has_checksum;
    const struct catalog_ancestor *ancestor; /* that the current log file belongs to; NULL: none */
    bool is_over;
    uint64_t done_bytes;
    size_t state;            /* the next base backup in the catalog */
    uint64_t relisted_index; /* the applied index at which the log was last relisted */
    bool is_stale;           /* the log must be listed again */
    /* For a target that is a time (timestamps.h). */
    uint64_t newest_ms;       /* the highest timestamp up to the applied entry */
    int64_t ordered_revision; /* at the last entry whose timestamp was in order */
    bool is_out_of_order;     /* the applied entry's timestamp is not */
    int64_t revision_before;  /* of the current log file */
    uint64_t next_ms;         /* of the entry at which the replay stopped; 0: none */
    /* For on_change: the entries of the current segment. */
    struct revision_source *sources;
    size_t source_count;
    struct arena arena;
};

/* Fails because the log is broken, and tells the operator what can still be restored. */
static bool fail_broken_log(struct redo *p, const char *what)
{
    char time[TIME_SPEC_TEXT_BYTES];
    const struct machine_state *state = replay_state(p->replay);
    uint64_t wall_ms = p->result.wall_ms;
    p->result.is_broken = true;
    return error_set(p->error,
                     "%.600s; everything before that can be restored: --revision %" PRId64 "%s%s",
                     what, state->revision, wall_ms > 0 ? ", written at " : "",
                     wall_ms > 0 ? time_spec_format(wall_ms, time) : "");
}

static bool is_past_recovery_target(const struct redo *p, const struct entry_header *header)
{
    const struct recovery_target *target = &p->options->recovery_target;
    switch (target->kind) {
    case RECOVERY_TARGET_LATEST:
        return false;
    case RECOVERY_TARGET_TIME:
        return header->wall_ms > target->wall_ms;
    case RECOVERY_TARGET_REVISION:
        return replay_state(p->replay)->revision >= target->revision;
    case RECOVERY_TARGET_ENTRY:
    case RECOVERY_TARGET_RESTORE_POINT:
        return header->pos.index > target->index;
    }
    return true;
}

/* Compares the state with the base backup that was taken at this entry, if any. */
static bool state_check(struct redo *p)
{
    const struct catalog *c = p->options->catalog;
    uint64_t index = replay_state(p->replay)->applied.index;
    while (p->state < c->base_count && c->bases[p->state].pos.index < index)
        p->state++;
    if (p->state == c->base_count || c->bases[p->state].pos.index > index ||
        c->bases[p->state].state_hash == 0)
        return true;
    p->result.bases_verified++;
    return replay_check(p->replay, c->bases[p->state].state_hash);
}

static bool is_expiry(struct slice payload)
{
    Holdfastpb__Command *command = holdfastpb__command__unpack(NULL, payload.size, payload.data);
    bool is = command && command->command_case == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE &&
              command->lease_revoke->expired_in_term != 0;
    holdfastpb__command__free_unpacked(command, NULL);
    return is;
}

/* Call for a command that has changed the state. */
static void change_track(struct redo *p, uint64_t index, struct slice payload)
{
    uint64_t kind = machine_command_case(payload);
    if (kind == HOLDFASTPB__COMMAND__COMMAND_AUTH)
        p->result.auth_index = index;
    else if (kind == HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT ||
             (kind == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE && !is_expiry(payload)))
        p->result.lease_index = index;
}

static void time_track(struct redo *p, uint64_t wall_ms)
{
    if (wall_ms > p->newest_ms)
        p->newest_ms = wall_ms;
    p->is_out_of_order = p->newest_ms > p->options->recovery_target.wall_ms ||
                         timestamps_go_back(p->newest_ms, wall_ms);
    if (!p->is_out_of_order)
        p->ordered_revision = replay_state(p->replay)->revision;
}

/* For an entry that the base backup contains, whose own revision is unknown. */
static void time_track_applied(struct redo *p, uint64_t wall_ms)
{
    uint64_t target_ms = p->options->recovery_target.wall_ms;
    const struct catalog *c = p->options->catalog;
    int64_t oldest = c->base_count > 0 ? c->bases[0].revision : 0;
    if (wall_ms > target_ms && p->newest_ms <= target_ms)
        p->ordered_revision = p->revision_before > oldest ? p->revision_before : oldest;
    time_track(p, wall_ms);
}

/* Call before each entry. If that is the first after a fork, the state must be the one that the
 * child began with. */
static bool fork_cross(struct redo *p, const struct entry_header *header)
{
    struct error what;
    const struct raft_pos at = replay_state(p->replay)->applied;
    const struct catalog_ancestor *parent = catalog_ancestor_at(p->options->catalog, at.index);
    if (!parent || parent->child.parent_index != at.index)
        return true;
    const struct timeline_record *child = &parent->child;
    if (child->parent_term != 0 && child->parent_term != at.term) {
        error_set(&what, "timeline %s does not continue entry %" PRIu64 " of timeline %s",
                  child->id.name, at.index, parent->id.name);
        return fail_broken_log(p, what.message);
    }
    if (child->parent_hash != 0 && !replay_check(p->replay, child->parent_hash))
        return false;
    /* Older records have only the first revision, which may include a later bump in the log. */
    int64_t revision = child->restore_revision > 0 ? child->restore_revision
                       : p->revision_before > 0    ? p->revision_before
                                                   : child->first_revision;
    return header->pos.index == at.index + 1 || replay_restore(p->replay, revision);
}

static bool entry_redo(struct redo *p, const struct entry_header *header, struct slice payload)
{
    if (p->ancestor && !catalog_is_inherited(p->ancestor, header->pos))
        return true;
    if (header->pos.index <= replay_state(p->replay)->applied.index) {
        time_track_applied(p, header->wall_ms);
        return true; /* already in the base backup */
    }
    p->is_over = is_past_recovery_target(p, header);
    if (p->is_over) {
        p->next_ms = header->wall_ms;
        return true;
    }
    if (!fork_cross(p, header))
        return false;
    if (p->sources != NULL && p->source_count == 0)
        replay_keep_history(p->replay); /* until changes_report has read it */
    int64_t before = replay_state(p->replay)->revision;
    uint64_t hash_before = replay_state(p->replay)->state_hash;
    if (!replay_apply(p->replay, header, payload) || !state_check(p))
        return false;
    if (replay_state(p->replay)->state_hash != hash_before)
        change_track(p, header->pos.index, payload);
    p->result.entries++;
    p->result.wall_ms = header->wall_ms;
    time_track(p, header->wall_ms);
    if (p->sources != NULL && replay_state(p->replay)->revision > before)
        p->sources[p->source_count++] = (struct revision_source){ before + 1, *header, payload };
    return true;
}

/* Applies entries in small batches, whose keys are prefetched together. */
static bool entries_redo(struct redo *p, struct slice entries)
{
    while (entries.size > 0 && !p->is_over) {
        struct entry_header headers[KV_PREFETCH_MAX];
        struct slice payloads[KV_PREFETCH_MAX];
        size_t count = 0;
        for (; count < KV_PREFETCH_MAX && entries.size > 0; count++) {
            size_t size;
            enum entry_err err = entry_decode(entries, &headers[count], &payloads[count], &size);
            ASSERT(err == ENTRY_OK); /* fetch_segment has checked it */
            entries = slice_of(entries.data + size, entries.size - size);
        }
        replay_prefetch(p->replay, payloads, count);
        for (size_t i = 0; i < count && !p->is_over; i++)
            if (!entry_redo(p, &headers[i], payloads[i]))
                return false;
    }
    return true;
}

/* ---- changes ---- */

static bool changes_walk(struct redo *p, struct kv_view *view)
{
    struct kv_changes changes;
    size_t at = 0;
    bool found = true;
    kv_changes_begin(&changes, view, p->sources[0].revision,
                     p->sources[p->source_count - 1].revision);
    while (found && !p->is_over) {
        struct kv_record record;
        arena_reset(&p->arena);
        if (kv_changes_next(&changes, &p->arena, &record, &found) != KV_OK)
            return error_set(p->error, "the replayed state cannot be read");
        while (found && p->sources[at].revision < record.mod.main)
            at++;
        if (found && !p->options->on_change(p->options->owner, &record, &p->sources[at].header,
                                            p->sources[at].payload))
            p->is_over = true;
    }
    return true;
}

static bool changes_report(struct redo *p)
{
    if (p->source_count == 0)
        return true;
    struct kv_view *view = replay_view(p->replay);
    bool ok = view != NULL && changes_walk(p, view);
    kv_view_close(view);
    p->source_count = 0;
    return ok;
}

/* ---- segments ---- */

/* Only a replaced or lost segment breaks the chain of checksums. */
static bool chain_check(struct redo *p, const struct segment *segment, struct slice entries)
{
    char what[REPOSITORY_NAME_BYTES_MAX + 64];
    uint64_t index = replay_state(p->replay)->applied.index;
    bool holds = !p->has_checksum || segment_extends(segment, entries, index, p->checksum);
    p->checksum = segment->checksum;
    p->has_checksum = true;
    snprintf(what, sizeof what, "%s: the file does not continue the preceding log",
             path_segment(&segment->timeline, segment->first_index).text);
    return holds || fail_broken_log(p, what);
}

/* Once the target is reached, the rest of the log may be damaged or missing. */
static bool recovery_target_is_reached(const struct redo *p)
{
    const struct recovery_target *target = &p->options->recovery_target;
    const struct machine_state *state = replay_state(p->replay);
    return (target->kind == RECOVERY_TARGET_REVISION && state->revision >= target->revision) ||
           ((target->kind == RECOVERY_TARGET_ENTRY ||
             target->kind == RECOVERY_TARGET_RESTORE_POINT) &&
            state->applied.index >= target->index);
}

static bool segment_redo(struct redo *p, const struct segment *segment, struct slice entries)
{
    char what[REPOSITORY_NAME_BYTES_MAX + 64];
    const struct catalog *c = p->options->catalog;
    uint64_t next = replay_state(p->replay)->applied.index + 1;
    if (segment->last.index < next || (p->ancestor && p->ancestor->last.index < next))
        return true; /* covered by the base backup or an earlier, larger file */
    next += catalog_has_restore_at(c, next);
    if (segment->first_index > next) {
        const struct catalog_ancestor *owner = catalog_ancestor_at(c, next);
        snprintf(what, sizeof what, "%s: the file is missing",
                 path_segment(owner ? &owner->id : &c->timeline.id, next).text);
        return fail_broken_log(p, what);
    }
    if (!chain_check(p, segment, entries))
        return false;
    if (p->options->on_change != NULL) {
        p->sources =
            calloc((size_t)(segment->last.index - segment->first_index) + 1, sizeof *p->sources);
        if (p->sources == NULL)
            return error_set(p->error, "out of memory");
    }
    p->revision_before = segment->revision_before;
    bool ok = entries_redo(p, entries) && changes_report(p);
    free(p->sources);
    p->sources = NULL;
    if (!ok || p->is_over || segment->state_hash == 0 ||
        replay_state(p->replay)->applied.index != segment->last.index)
        return ok;
    return replay_check(p->replay, segment->state_hash);
}

/* Applies the intact start of a damaged bundle. The log has a gap after that. */
static bool damaged_redo(struct redo *p, const struct reader *got)
{
    const struct timeline_id *timeline = catalog_timeline_of(p->options->catalog, got->file);
    struct segment segment;
    uint8_t *entries;
    size_t size;
    if (fetch_log_salvage(got->repository, timeline, got->file, got->from_index, &segment, &entries,
                          &size)) {
        bool ok = segment_redo(p, &segment, slice_of(entries, size));
        free(entries);
        if (!ok || p->is_over || recovery_target_is_reached(p))
            return ok;
    }
    if (p->ancestor && replay_state(p->replay)->applied.index >= p->ancestor->last.index)
        return true; /* the damage is after the fork */
    return fail_broken_log(p, got->error.message);
}

/* A missing segment may have been merged into a bundle (merge.h), so the log is listed again once
 * before it is reported. */
static bool file_redo(struct redo *p, const struct reader *got)
{
    uint64_t index = replay_state(p->replay)->applied.index;
    const struct catalog_ancestor *ancestor = catalog_ancestor_of(p->options->catalog, got->file);
    p->has_checksum &= ancestor == p->ancestor; /* each timeline has a chain of its own */
    p->ancestor = ancestor;
    switch (got->err) {
    case FETCH_OK:
        return segment_redo(p, &got->segment, slice_of(got->entries, got->size));
    case FETCH_FAILED:
        return error_copy(p->error, &got->error);
    case FETCH_ABSENT:
        p->is_stale = p->relisted_index != index;
        p->relisted_index = index;
        return p->is_stale || fail_broken_log(p, got->error.message);
    case FETCH_DAMAGED:
        p->is_stale = catalog_mark_bad(p->options->catalog, got->file);
        return p->is_stale || damaged_redo(p, got);
    }
    return false;
}

static bool files_redo(struct redo *p, struct reader *readers, size_t reader_count)
{
    const struct catalog *c = p->options->catalog;
    size_t first = catalog_find(c, replay_state(p->replay)->applied.index + 1);
    bool ok = true;
    first = first < c->segment_count ? first : 0;
    for (size_t i = 0; i < reader_count; i++) {
        readers[i].from_index = replay_state(p->replay)->applied.index + 1;
        reader_begin(&readers[i], first + i);
    }
    for (size_t at = first; at < c->segment_count && ok && !p->is_over && !p->is_stale &&
                            !recovery_target_is_reached(p);
         at++) {
        struct reader *reader = &readers[(at - first) % reader_count];
        if (!wait_for(&reader->wait))
            return error_set(p->error, "the event loop failed");
        struct reader got = *reader;
        if (got.err == FETCH_OK) /* after a failure, the handle may be needed for salvaging */
            reader_begin(reader, at + reader_count);
        ok = file_redo(p, &got);
        if (got.err == FETCH_OK)
            free(got.entries);
        else if (ok && !p->is_stale)
            reader_begin(reader, at + reader_count);
        p->done_bytes += c->segments[at].bytes;
        if (p->options->progress != NULL)
            p->options->progress(p->options->owner, p->done_bytes);
    }
    for (size_t i = 0; i < reader_count; i++)
        reader_end(&readers[i]);
    return ok;
}

static bool log_redo(struct redo *p, struct reader *readers, size_t reader_count)
{
    struct catalog *c = p->options->catalog;
    bool ok = files_redo(p, readers, reader_count);
    while (ok && p->is_stale) {
        p->is_stale = false;
        ok = catalog_log_list(c) ? files_redo(p, readers, reader_count)
                                 : error_copy(p->error, c->error);
    }
    return ok;
}

/* Applies the tail if it continues `*end`, and then advances `*end` to its last entry. */
static bool tail_redo(struct redo *p, const struct tail *tail, struct segment *end)
{
    const struct catalog *c = p->options->catalog;
    struct segment segment;
    uint8_t *bytes;
    size_t size;
    if (fetch_tail(c->repository, &c->timeline.id, tail->number, &segment, &bytes, &size,
                   p->error) != FETCH_OK)
        return false;
    struct slice entries = slice_of(bytes, size);
    bool ok = true;
    if (segment_extends(&segment, entries, end->last.index, end->checksum)) {
        *end = segment;
        p->has_checksum = false; /* already compared above */
        ok = segment_redo(p, &segment, entries);
    }
    free(bytes);
    return ok;
}

static bool tails_redo(struct redo *p)
{
    const struct catalog *c = p->options->catalog;
    struct segment end = c->last;
    struct tails tails;
    p->ancestor = nullptr;
    if (!tails_list(c->repository, &c->timeline.id, &tails, p->error))
        return false;
    if (!tails_next(&tails, end.last.index)) /* it may follow a base backup instead */
        end = (struct segment){ .last = replay_state(p->replay)->applied };
    for (const struct tail *tail; !p->is_over && (tail = tails_next(&tails, end.last.index));) {
        if (!tail_redo(p, tail, &end))
            return false;
        if (end.last.index != tail->last.index)
            break;
    }
    const char *why = tails.damaged.message;
    if (tails.count > 0 && !p->is_over &&
        position_is_newer(tails.items[0].last, replay_state(p->replay)->applied))
        why = "the log tail of a demoted member does not continue the archive";
    p->result.is_broken = why[0] != '\0';
    return !p->result.is_broken || error_set(p->error, "%s", why);
}

/* The last entry has bumped the revision past the target. */
static bool fail_skipped_revision(struct redo *p)
{
    const struct catalog *c = p->options->catalog;
    size_t i = 0;
    while (i < c->ancestor_count &&
           c->ancestors[i].last.index >= replay_state(p->replay)->applied.index)
        i++;
    error_set(p->error, "the history of timeline %s skips revision %" PRId64, c->timeline.id.name,
              p->options->recovery_target.revision);
    if (i < c->ancestor_count)
        error_append(p->error, "; if the superseded cluster wrote it, add --timeline %s",
                     c->ancestors[i].id.name);
    return false;
}

/* A replay that has run out of files has not necessarily reached its target. */
static bool end_check(struct redo *p)
{
    char what[128];
    const struct recovery_target *target = &p->options->recovery_target;
    const struct machine_state *state = replay_state(p->replay);
    uint64_t max_index = p->options->catalog->max_index;
    if (target->kind == RECOVERY_TARGET_REVISION && state->revision < target->revision)
        return error_set(p->error, "the archive ends at revision %" PRId64, state->revision);
    if (target->kind == RECOVERY_TARGET_REVISION && state->revision > target->revision &&
        p->result.entries > 0)
        return fail_skipped_revision(p);
    if (target->kind == RECOVERY_TARGET_RESTORE_POINT && !recovery_target_is_reached(p) &&
        !p->is_over)
        return fail_broken_log(p, "the log ends before the restore point");
    if (target->kind == RECOVERY_TARGET_RESTORE_POINT && recovery_target_is_reached(p) &&
        state->revision != target->revision)
        return error_set(
            p->error,
            "the restore point was created on another timeline: it has revision %" PRId64
            ", but the archive has revision %" PRId64 " at its entry",
            target->revision, state->revision);
    if (p->is_over || recovery_target_is_reached(p))
        return true;
    /* The newest base backup may have changes that precede the target, but are not in the log. */
    const struct catalog_end end = catalog_end(p->options->catalog);
    if (target->kind == RECOVERY_TARGET_TIME && end.revision > state->revision &&
        end.index > max_index)
        max_index = end.index;
    if (state->applied.index >= max_index)
        return true;
    snprintf(what, sizeof what,
             "the entries from %" PRIu64 " to %" PRIu64
             " were archived, but are missing or damaged",
             state->applied.index + 1, max_index);
    return fail_broken_log(p, what);
}

/* ---- times ---- */

static struct worker_pool worker_pool_of(const struct redo_options *o)
{
    return o->handle_count > 0 ? (struct worker_pool){ o->loop, o->handles, o->handle_count }
                               : (struct worker_pool){ o->loop, &o->catalog->repository, 1 };
}

/* A base backup that was stamped by a slow clock may already contain changes after the target. */
static bool time_begin(struct redo *p)
{
    const struct catalog *c = p->options->catalog;
    const struct worker_pool worker_pool = worker_pool_of(p->options);
    const struct machine_state *state = replay_state(p->replay);
    uint64_t wall_ms = p->options->recovery_target.wall_ms;
    struct timestamps_before before;
    if (!timestamps_scan_before(c, &worker_pool, state->applied.index, wall_ms, &before, p->error))
        return false;
    bool is_restorable = before.is_in_ancestor || before.revision > c->bases[0].revision;
    p->ordered_revision = is_restorable                ? before.revision
                          : before.newest_ms > wall_ms ? c->bases[0].revision
                                                       : state->revision;
    p->newest_ms = before.newest_ms;
    if (state->applied.index == c->bases[0].pos.index && c->bases[0].wall_ms > wall_ms)
        p->newest_ms = c->bases[0].wall_ms;
    p->is_out_of_order = p->newest_ms > wall_ms;
    return true;
}

/* Replays up to the last entry that may precede the target, to learn its revision. */
static bool fail_ambiguous_time(struct redo *p, uint64_t last_index)
{
    char time[TIME_SPEC_TEXT_BYTES];
    struct redo_result replayed;
    struct redo_options options = *p->options;
    time_spec_format(options.recovery_target.wall_ms, time);
    options.recovery_target =
        (struct recovery_target){ .kind = RECOVERY_TARGET_ENTRY, .index = last_index };
    options.progress = NULL;
    options.on_change = NULL;
    if (!redo_run(p->replay, &options, &replayed, p->error) && !replayed.is_broken)
        return false;
    return error_set(p->error,
                     "the time %s is ambiguous, because a leader's clock was wrong and the log's "
                     "timestamps are out of order: use --revision %" PRId64 " to exclude every "
                     "change that may be later, or --revision %" PRId64 " to include every change "
                     "that may be earlier; `holdfastctl blame` and `history` show those in between",
                     time, p->ordered_revision, replay_state(p->replay)->revision);
}

static bool time_check(struct redo *p)
{
    const struct catalog *c = p->options->catalog;
    const struct recovery_target *target = &p->options->recovery_target;
    const struct worker_pool worker_pool = worker_pool_of(p->options);
    uint64_t last_index = 0;
    if (p->next_ms > 0 &&
        !timestamps_scan_after(c, &worker_pool, replay_state(p->replay)->applied.index + 1,
                               p->next_ms, target->wall_ms, &last_index, p->error))
        return false;
    if (last_index == 0 && target->now_ms > 0 && timestamps_go_back(p->next_ms, target->now_ms))
        last_index = c->max_index;
    return (last_index == 0 && !p->is_out_of_order) || fail_ambiguous_time(p, last_index);
}

bool redo_run(struct replay *replay, const struct redo_options *options,
              struct redo_result *ret_result, struct error *error)
{
    struct redo p = {
        .options = options, .replay = replay, .error = error, .relisted_index = UINT64_MAX
    };
    struct reader readers[REDO_HANDLES_MAX];
    size_t reader_count = readers_init(readers, options);
    arena_init(&p.arena, CHANGES_ARENA_BYTES_MAX);
    bool is_time = options->recovery_target.kind == RECOVERY_TARGET_TIME;
    bool ok = (!is_time || time_begin(&p)) && log_redo(&p, readers, reader_count) &&
              end_check(&p) && (!is_time || time_check(&p)) &&
              (!options->with_uncommitted || tails_redo(&p));
    arena_done(&p.arena);
    *ret_result = p.result;
    return ok;
}
