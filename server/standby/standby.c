#include "server/standby/standby.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/block.h"
#include "base/log.h"
#include "proto/entry.h"
#include "server/archive/claim.h"
#include "server/archive/moment.h"
#include "server/node/follow.h"
#include "server/replica/era.h"
#include "server/standby/course.h"
#include "server/standby/leaving.h"

enum {
    POLL_MS = 200,
    RETRY_MS = 2000,
    ROOM_MS = 10,           /* while the log has no room for the rest of a segment */
    LOOK_AROUND_POLLS = 25, /* polls in vain, before the log is looked for under other names */
    LOOK_AROUND_MS = 10000, /* and never less often: another cluster may have taken over */
};

static const char text_of_difference[] =
    "its state differs from that of the cluster: stop it, delete its data directory, and start it "
    "again; please report this";

struct standby {
    struct standby_options options;
    struct timer timer;
    uint64_t not_before_ms;
    uint64_t opened_ms;
    uint64_t at_end_ms; /* when the archive was last read to its end; 0: not yet */
    uint64_t wall_ms;
    uint32_t polls_in_vain; /* in a row */
    uint32_t ends_seen;     /* polls in vain since the promotion */
    bool is_promoted;
    uint64_t promoted_index; /* what was applied then */
    char instead_of[CLAIM_NAME_BYTES];
    char refusal[BACKUP_DETAIL_BYTES];
    uint64_t answered_ms;  /* when the archive last did, or another one of the group has called */
    uint64_t patience_ms;  /* if it is silent for longer, a promotion goes on without it */
    struct role next_role; /* ROLE_MEMBER: none */
    struct founding founding; /* when it has become a founder */
    struct leaving leaving;   /* when it is a member */
    bool is_wrong;            /* its state is another one than the cluster's: it reads no more */
    bool has_followed;        /* since the start */
    atomic_bool is_stopped;
    void (*closed)(void *owner);
    void *closed_owner;
    /* Of the job while it runs. */
    struct io_job job;
    bool is_running;
    struct repository *_Atomic repository; /* NULL: not open. For the job, except for a cancel */
    uint64_t cluster_id;                   /* of the node, which the job must not touch */
    struct raft_pos at;                    /* the entry behind this one is wanted */
    struct course course;                  /* where that is */
    bool looks_around;                     /* that has to be found out again */
    uint64_t looked_ms;
    enum course_err course_err;
    enum stored_err err;
    char detail[BACKUP_DETAIL_BYTES];
    struct claim ours;               /* the one that is wanted, */
    char replaced[CLAIM_NAME_BYTES]; /* instead of that of this standby */
    struct claim claim;              /* the one that counts */
    bool finds_claim;                /* it only looks who has it */
    struct role new_role;            /* being saved: next_role may change meanwhile */
    int role_err;
    char trouble[BACKUP_DETAIL_BYTES];
    /* The segment that the node takes. */
    struct segment segment;
    struct block *block; /* NULL: there is none */
    struct raft_entry *entries;
    uint32_t entry_count;
};

/* ---- in the job: reading it ---- */

static bool entries_make(struct standby *s, const uint8_t *bytes, size_t size)
{
    size_t count_max = (size_t)(s->segment.last.index - s->segment.first_index) + 1;
    s->block = block_new(size);
    s->entries = calloc(count_max, sizeof *s->entries);
    if (!s->block || !s->entries)
        return false;
    memcpy(s->block->data, bytes, size);
    struct slice rest = slice_of(s->block->data, size);
    for (s->entry_count = 0; rest.size > 0; s->entry_count++) {
        struct entry_header header;
        struct slice payload;
        size_t entry_bytes;
        enum entry_err err = entry_decode(rest, &header, &payload, &entry_bytes);
        ASSERT(err == ENTRY_OK && s->entry_count < count_max); /* stored_segment has checked it */
        if (header.pos.index > s->course.last_index)
            break; /* the old cluster's alone */
        s->entries[s->entry_count] = (struct raft_entry){ .pos = header.pos,
                                                          .type = header.type,
                                                          .bytes = slice_of(rest.data, entry_bytes),
                                                          .block = s->block };
        rest = slice_of(rest.data + entry_bytes, rest.size - entry_bytes);
    }
    return true;
}

static bool repository_is_open(struct standby *s)
{
    struct repository *opened;
    if (!s->repository) {
        if (s->options.open(&opened, s->options.url, s->detail) != REPOSITORY_OK)
            return false;
        repository_keys_set(opened, s->options.keys);
        s->repository = opened; /* before is_stopped is read: one of the two sees the other */
    }
    return !s->is_stopped;
}

static void segment_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    uint8_t *bytes;
    size_t size;
    s->err = STORED_FAILED;
    s->course_err = COURSE_FAILED;
    if (!repository_is_open(s))
        return;
    s->course_err = COURSE_OK;
    if (s->looks_around)
        s->course_err = course_find(s->repository, s->cluster_id, s->at, &s->course, s->detail);
    if (s->course_err != COURSE_OK)
        return;
    s->err = stored_log(s->repository, &s->course.line, s->course.file, &s->segment, &bytes, &size,
                        s->detail);
    if (s->err != STORED_OK)
        return;
    if (!entries_make(s, bytes, size)) {
        s->err = STORED_FAILED;
        snprintf(s->detail, sizeof s->detail, "out of memory");
    }
    free(bytes);
}

/* ---- on the loop ---- */

static void segment_drop(struct standby *s)
{
    block_unref(s->block);
    free(s->entries);
    s->block = NULL;
    s->entries = NULL;
}

static void fail(struct standby *s, const char *why)
{
    s->not_before_ms = io_now_ms(s->options.io) + RETRY_MS;
    s->looks_around = true;
    if (strcmp(s->trouble, why) != 0)
        LOG_WARNF(s->options.is_member
                      ? "the archive does not say whether another cluster has taken over; it is "
                        "asked again"
                      : "this standby cannot follow the archive; it tries again",
                  log_text("why", why));
    snprintf(s->trouble, sizeof s->trouble, "%s", why);
}

static void close_if_quiet(struct standby *s)
{
    if (!s->closed || s->is_running)
        return;
    void (*fn)(void *owner) = s->closed;
    void *owner = s->closed_owner;
    segment_drop(s);
    repository_close(s->repository);
    free(s);
    fn(owner);
}

/* What others have, this standby can have, too. If it has followed the old cluster past the fork,
 * the entries since its last flush may be all that is wrong: a restart lets go of them. Otherwise
 * it needs a new copy. */
static void on_lost_course(struct standby *s)
{
    if (s->is_stopped)
        return;
    if (s->course_err == COURSE_STRAYED && s->has_followed)
        s->options.restart(
            s->options.owner, EXIT_CODE_REPAIR,
            "another cluster has taken over from the one that this standby followed: "
            "it restarts, and follows the new one");
    else
        s->options.restart(s->options.owner, EXIT_CODE_STRAYED,
                           s->course_err == COURSE_GONE
                               ? "the archive no longer has the log that this standby needs: it "
                                 "begins again with a new copy"
                               : "this standby has changes that the cluster does not have: it "
                                 "begins again with a new copy");
}

/* After a start, the log may have much that the archive has, too. */
static bool known_take(struct standby *s)
{
    for (uint32_t i = 0; i < s->course.known_count; i++)
        if (node_follow_known(s->options.node, s->course.known[i]))
            return true;
    return false;
}

/* Where a line forks off, the follower has to be as the new cluster was. */
static bool fork_check(struct standby *s)
{
    const struct machine_state *state = node_machine_state(s->options.node);
    const struct course *c = &s->course;
    s->is_wrong = state->applied.index == c->fork_index && c->fork_hash != 0 &&
                  machine_state_hash(state) != c->fork_hash;
    if (s->is_wrong)
        fail(s, text_of_difference);
    return !s->is_wrong;
}

static void segment_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    uint64_t now_ms = io_now_ms(s->options.io);
    s->is_running = false;
    if (s->is_stopped) { /* the node may be gone */
        close_if_quiet(s);
        return;
    }
    if (s->looks_around && s->course_err == COURSE_OK)
        s->looked_ms = now_ms;
    if (s->err == STORED_OK || s->err == STORED_ABSENT)
        s->answered_ms = now_ms;
    if (s->looks_around && s->course_err != COURSE_FAILED && known_take(s)) {
        segment_drop(s); /* the next one comes from behind that */
    } else if (s->course_err == COURSE_STRAYED || s->course_err == COURSE_GONE) {
        on_lost_course(s);
    } else if (s->err == STORED_OK && !fork_check(s)) {
        segment_drop(s);
    } else if (s->err == STORED_ABSENT) { /* the end of the archive */
        s->polls_in_vain++;
        s->ends_seen++;
        s->looks_around = s->is_promoted || s->polls_in_vain % LOOK_AROUND_POLLS == 0;
        s->not_before_ms = now_ms + POLL_MS;
        s->at_end_ms = now_ms;
        s->trouble[0] = '\0';
    } else if (s->err != STORED_OK) {
        segment_drop(s);
        fail(s, s->detail);
    } else {
        s->looks_around = s->course.file.last_index > 0; /* there may be another file of many */
        s->polls_in_vain = 0;
        s->trouble[0] = '\0';
    }
    close_if_quiet(s);
}

static void job_begin(struct standby *s, void (*run)(struct io_job *),
                      void (*done)(struct io_job *))
{
    s->is_running = true;
    s->job = (struct io_job){ .run = run, .done = done, .lane = IO_LANE_AWAY };
    list_init(&s->job.link);
    io_offload(s->options.io, &s->job);
}

static void read_begin(struct standby *s, uint64_t now_ms)
{
    s->cluster_id = node_status(s->options.node).cluster_id;
    s->at = node_machine_state(s->options.node)->applied;
    s->looks_around |=
        s->at.index >= s->course.last_index || now_ms >= s->looked_ms + LOOK_AROUND_MS;
    if (!s->looks_around)
        s->course.file = (struct place_log){ .first_index = s->at.index + 1 };
    job_begin(s, segment_run, segment_done);
}

/* After the whole segment is applied: the state has to be the one that the cluster had. */
static bool segment_check(struct standby *s)
{
    const struct machine_state *state = node_machine_state(s->options.node);
    bool is_equal = s->segment.state_hash == 0 || state->applied.index != s->segment.last.index ||
                    machine_state_hash(state) == s->segment.state_hash;
    s->wall_ms = s->segment.wall_max_ms;
    segment_drop(s);
    s->is_wrong = !is_equal;
    if (!is_equal)
        fail(s, text_of_difference);
    return is_equal;
}

static void segment_feed(struct standby *s)
{
    if (!node_follow(s->options.node, s->entries, s->entry_count)) {
        segment_drop(s);
        s->course_err = COURSE_STRAYED;
        on_lost_course(s);
        return;
    }
    s->has_followed = true;
    if (node_machine_state(s->options.node)->applied.index >=
        s->entries[s->entry_count - 1].pos.index)
        IGNORE(!segment_check(s), "standby_status says so");
}

static void on_timer(void *owner)
{
    (void)owner; /* the end of this turn does the work */
}

/* ---- to another role ---- */

static void role_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->role_err = role_save(s->options.io, s->options.data_dir, &s->new_role);
}

static const char *text_of_role(enum role_kind kind)
{
    switch (kind) {
    case ROLE_FOUNDER:
        return "this standby becomes a cluster: it restarts";
    case ROLE_JOINER:
        return "this standby's group has become a cluster: it restarts as a member";
    case ROLE_STANDBY:
        return "another cluster has taken over: this member restarts as its standby";
    case ROLE_MEMBER:
        break;
    }
    return "";
}

static void role_fail(struct standby *s)
{
    char why[BACKUP_DETAIL_BYTES];
    snprintf(why, sizeof why, "cannot write %.300s/role: %s", s->options.data_dir,
             strerror(-s->role_err));
    if (strcmp(s->trouble, why) != 0)
        LOG_WARNF("this node cannot change its role; it tries again", log_text("why", why));
    memcpy(s->trouble, why, sizeof s->trouble);
    s->not_before_ms = io_now_ms(s->options.io) + RETRY_MS;
}

static void role_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->is_running = false;
    if (s->role_err < 0)
        role_fail(s);
    else if (!s->is_stopped)
        s->options.restart(s->options.owner, EXIT_CODE_REPAIR, text_of_role(s->new_role.kind));
    close_if_quiet(s);
}

static void role_begin(struct standby *s)
{
    s->new_role = s->next_role;
    job_begin(s, role_run, role_done);
}

static void call_take(struct standby *s)
{
    struct node_call call = node_call(s->options.node);
    if (call.first_term == 0 || s->next_role.first_term != 0)
        return;
    LOG_INFOF("another standby founds a cluster, and this one joins in");
    if (!s->is_promoted)
        standby_promote(
            s, &(struct standby_promotion){ .keeps_revisions = !call.raises, .instead_of = "" });
    s->next_role.first_term = call.first_term;
    s->answered_ms = io_now_ms(s->options.io);
    if (s->patience_ms > founding_patience_ms(&s->founding))
        s->patience_ms = founding_patience_ms(&s->founding);
}

/* The poll after the first one in vain has looked around. New segments may come between the two:
 * the old cluster may still write, and never pause. */
static bool promotion_is_due(const struct standby *s, uint64_t now_ms)
{
    return s->is_promoted && ((s->ends_seen > 1 && s->polls_in_vain > 0) ||
                              (s->trouble[0] != '\0' && now_ms - s->answered_ms >= s->patience_ms));
}

/* The group became a cluster while this standby was away: the log has its place, which nobody has
 * taken. Before the fork, the log has the members of the old cluster. A standby that is called to
 * found another one does not go there; one that is only promoted does, or it would wait for the
 * others for ever. */
static bool place_find(struct standby *s)
{
    const struct membership *m = node_membership(s->options.node);
    if (s->next_role.first_term != 0 || s->course.fork_index == 0 ||
        m->config_index <= s->course.fork_index)
        return false;
    uint64_t id = founding_place(&s->founding, m);
    if (id != 0)
        s->next_role = (struct role){ .kind = ROLE_JOINER, .member_id = id };
    return id != 0;
}

/* Otherwise the next entries would be asked for that are already here. */
static bool has_applied_all(const struct standby *s)
{
    struct node_status status = node_status(s->options.node);
    return status.applied_index == status.commit_index;
}

/* ---- only one may take over (claim.h) ---- */

/* Another standby has taken over since this one was promoted, and the archive leads to its cluster.
 * Nobody meant to take over from that. */
static bool is_overtaken(const struct standby *s)
{
    return s->instead_of[0] == '\0' && s->course.takes_over &&
           s->course.fork_index >= s->promoted_index;
}

static void claim_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    struct place_line parent;
    s->err = STORED_FAILED;
    if (!repository_is_open(s))
        return;
    bool ok = s->finds_claim ? place_parse_line(s->course.parent.text, &parent) &&
                                   claim_find(s->repository, &parent, &s->claim, s->detail)
                             : claim_take(s->repository, &s->course.line, &s->ours, s->replaced,
                                          &s->claim, s->detail);
    s->err = ok ? STORED_OK : STORED_FAILED;
}

/* If the other one is of this group, it calls this one soon. */
static void refuse(struct standby *s)
{
    claim_explain(&s->claim, s->finds_claim, s->refusal);
    LOG_WARNF("this standby is not promoted: another one was before it",
              log_text("other", s->claim.name), log_text("peer-url", s->claim.peer_url));
    s->is_promoted = false;
    s->next_role = (struct role){ .kind = ROLE_MEMBER };
}

static void claim_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->is_running = false;
    if (s->err != STORED_OK)
        fail(s, s->detail);
    else if (s->finds_claim || s->claim.standby_id != s->ours.standby_id)
        refuse(s);
    else
        s->next_role.first_term = s->claim.first_term;
    close_if_quiet(s);
}

static void claim_begin(struct standby *s)
{
    const struct membership_member *self = membership_by_name(s->options.group, s->options.name);
    struct io *io = s->options.io;
    uint64_t term = node_machine_state(s->options.node)->applied.term;
    s->ours = (struct claim){ .standby_id = node_status(s->options.node).member_id,
                              .first_term = era_agreed(term),
                              .claimed_ms = io->ops->wall_ms(io) };
    claim_sign(&s->ours, s->options.name, self && self->peer.count > 0 ? self->peer.urls[0] : "");
    memcpy(s->replaced, s->instead_of, sizeof s->replaced);
    s->finds_claim = is_overtaken(s);
    job_begin(s, claim_run, claim_done);
}

/* All of the group choose the same one. */
static uint64_t term_without_claim(const struct standby *s)
{
    const struct membership *group = s->options.group;
    uint64_t founder = group->member_count > 0 ? group->members[0].id : 0;
    return era_alone(node_machine_state(s->options.node)->applied.term, founder);
}

static void role_take(struct standby *s, uint64_t now_ms)
{
    struct role *next = &s->next_role;
    bool is_silent = s->trouble[0] != '\0' && now_ms - s->answered_ms >= s->patience_ms;
    if (next->kind == ROLE_FOUNDER && next->first_term == 0 && !is_silent) {
        claim_begin(s);
        return;
    }
    if (next->kind == ROLE_FOUNDER && next->first_term == 0)
        next->first_term = term_without_claim(s);
    role_begin(s);
}

/* What it shows never changes, so its source is always there. */
static void fork_turn_end(struct standby *s, uint64_t now_ms)
{
    if (now_ms < s->not_before_ms)
        return;
    s->not_before_ms = now_ms + POLL_MS;
    IGNORE(!node_follow(s->options.node, NULL, 0), "there is nothing to refuse");
    IGNORE(!io_timer_set(s->options.io, &s->timer, s->not_before_ms), "any other turn will do");
}

static void founder_turn_end(struct standby *s, uint64_t now_ms)
{
    if (!node_status(s->options.node).is_forced) {
        s->options.is_member = true;
        return;
    }
    if (s->founding.is_late) { /* it follows that cluster until it is in it (place_find) */
        s->next_role = (struct role){ .kind = ROLE_STANDBY };
        role_begin(s);
        return;
    }
    uint64_t wake_ms = founding_turn(&s->founding, now_ms);
    s->is_running = s->founding.is_running;
    if (wake_ms != UINT64_MAX)
        IGNORE(!io_timer_set(s->options.io, &s->timer, wake_ms), "any other turn will do");
}

static void on_called(void *owner)
{
    struct standby *s = owner;
    s->is_running = false;
    close_if_quiet(s);
}

/* ---- a member, which may have to leave its cluster ---- */

static void leaving_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->err = STORED_FAILED;
    if (repository_is_open(s) && leaving_look(&s->leaving, s->repository, s->detail))
        s->err = STORED_OK;
}

static void leaving_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->is_running = false;
    bool leaves = leaving_end(&s->leaving, io_now_ms(s->options.io));
    if (s->err != STORED_OK)
        fail(s, s->detail);
    else if (leaves && !s->is_stopped)
        s->next_role = (struct role){ .kind = ROLE_STANDBY };
    close_if_quiet(s);
}

static void member_turn_end(struct standby *s, uint64_t now_ms)
{
    uint64_t wake_ms = now_ms;
    if (s->next_role.kind == ROLE_STANDBY)
        role_begin(s);
    else if (leaving_is_due(&s->leaving, now_ms, &wake_ms))
        job_begin(s, leaving_run, leaving_done);
    else
        IGNORE(!io_timer_set(s->options.io, &s->timer, wake_ms), "any other turn will do");
}

void standby_turn_end(struct standby *s)
{
    uint64_t now_ms = io_now_ms(s->options.io);
    if (s->is_stopped || s->is_running || s->is_wrong)
        return;
    if (s->role_err < 0 && now_ms < s->not_before_ms) {
        IGNORE(!io_timer_set(s->options.io, &s->timer, s->not_before_ms), "any other turn will do");
        return;
    }
    if (s->options.is_member) { /* one that is told to go on alone does that first */
        if (s->options.url[0] != '\0' && !node_status(s->options.node).is_forced)
            member_turn_end(s, now_ms);
        return;
    }
    if (s->options.role.kind == ROLE_FOUNDER) {
        founder_turn_end(s, now_ms);
        return;
    }
    if (s->options.url[0] == '\0') {
        fork_turn_end(s, now_ms);
        return;
    }
    call_take(s);
    if (s->block) {
        segment_feed(s);
    } else if (now_ms >= s->not_before_ms && has_applied_all(s)) {
        if (s->trouble[0] == '\0') /* so that readiness depends on the source */
            IGNORE(!node_follow(s->options.node, NULL, 0), "there is nothing to refuse");
        if ((s->polls_in_vain > 0 && place_find(s)) || promotion_is_due(s, now_ms))
            role_take(s, now_ms);
        else
            read_begin(s, now_ms);
    }
    uint64_t wake_ms = s->block || s->not_before_ms < now_ms ? now_ms + ROOM_MS : s->not_before_ms;
    if (!s->is_running)
        IGNORE(!io_timer_set(s->options.io, &s->timer, wake_ms), "any other turn will do");
}

/* ---- life ---- */

struct standby *standby_open(const struct standby_options *options)
{
    struct standby *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->options = *options;
    s->looks_around = true;
    s->opened_ms = s->answered_ms = io_now_ms(options->io);
    s->founding =
        (struct founding){ .options = { .io = options->io,
                                        .node = options->node,
                                        .name = options->name,
                                        .founders = options->group,
                                        .first_term = options->role.first_term,
                                        .raises = options->role.raises,
                                        .election_timeout_ms = options->election_timeout_ms,
                                        .filter = options->filter,
                                        .ask = options->ask },
                           .done = on_called,
                           .owner = s };
    s->leaving.options =
        (struct leaving_options){ options->io, options->node, options->election_timeout_ms };
    timer_init(&s->timer, on_timer, s);
    if (io_timer_set(options->io, &s->timer, io_now_ms(options->io)))
        return s;
    free(s);
    return NULL;
}

void standby_stop(struct standby *s)
{
    if (!s)
        return;
    s->is_stopped = true;
    io_timer_cancel(s->options.io, &s->timer);
    struct repository *repository = s->repository;
    if (s->is_running && repository)
        repository_cancel(repository);
}

void standby_close(struct standby *s, void (*fn)(void *owner), void *owner)
{
    if (!s) {
        fn(owner);
        return;
    }
    ASSERT(s->is_stopped);
    s->closed = fn;
    s->closed_owner = owner;
    close_if_quiet(s);
}

/* ---- for the operator ---- */

struct standby_status standby_status(const struct standby *s)
{
    uint64_t now_ms = io_now_ms(s->options.io);
    return (struct standby_status){
        .index = node_machine_state(s->options.node)->applied.index,
        .wall_ms = s->wall_ms,
        .quiet_ms = s->at_end_ms == 0 ? UINT64_MAX : now_ms - s->at_end_ms,
        .behind_ms = now_ms - (s->at_end_ms == 0 ? s->opened_ms : s->at_end_ms),
        .is_promoted = s->is_promoted && !s->is_wrong,
        .trouble = s->trouble,
        .refusal = s->is_promoted && s->is_wrong ? text_of_difference : s->refusal,
    };
}

void standby_promote(struct standby *s, const struct standby_promotion *promotion)
{
    if (!s->is_promoted) {
        s->polls_in_vain = s->ends_seen = 0; /* from now on, the end has to be seen again */
        s->promoted_index = node_machine_state(s->options.node)->applied.index;
    }
    s->is_promoted = true;
    s->refusal[0] = '\0';
    snprintf(s->instead_of, sizeof s->instead_of, "%s", promotion->instead_of);
    s->patience_ms = promotion->without_archive ? 0 : UINT64_MAX;
    s->next_role.kind = ROLE_FOUNDER; /* others may have called: then it has their first term */
    s->next_role.raises = !promotion->keeps_revisions;
}
