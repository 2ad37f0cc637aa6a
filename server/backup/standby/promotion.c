#include "server/backup/standby/promotion.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/log.h"
#include "server/members/era.h"

enum {
    AGAIN_MS = 500,
    CONFIRM_AGAIN_MS = 2000, /* the standby cannot read the archive while it asks */
    TIMEOUT_MS = 1000,
};

static bool ask(const struct promotion_options *o, const char *url, struct peer_join_query *query,
                struct peer_join_answer *ret_answer)
{
    const struct membership_member *self = membership_by_name(o->initial_members, o->name);
    struct error why;
    query->name = o->name;
    query->zone = "";
    for (; query->peer_url_count < self->peer.count; query->peer_url_count++)
        query->peer_urls[query->peer_url_count] = self->peer.urls[query->peer_url_count];
    return o->ask(url, o->filter, query, TIMEOUT_MS, ret_answer, &why);
}

static void job_begin(struct promotion *f, void (*run)(struct io_job *),
                      void (*done)(struct io_job *))
{
    f->is_running = true;
    f->job = (struct io_job){ .run = run, .done = done, .lane = IO_LANE_REMOTE };
    list_init(&f->job.link);
    io_offload(f->options.io, &f->job);
}

static void job_end(struct io_job *job, uint64_t again_ms)
{
    struct promotion *f = LIST_ENTRY(job, struct promotion, job);
    f->is_running = false;
    f->not_before_ms = io_now_ms(f->options.io) + again_ms;
    f->done(f->owner);
}

static void call(struct promotion *f, const struct membership_member *other)
{
    const struct promotion_options *o = &f->options;
    struct peer_join_query query = {
        .wish = o->raises ? PEER_WISH_FOUND_HIGHER : PEER_WISH_FOUND,
        .first_term = o->first_term,
        .point = *o->point,
    };
    struct peer_join_answer answer;
    if (ask(o, other->peer.urls[0], &query, &answer))
        f->is_late |= answer.member_id != 0 && answer.member_id != f->own_id;
}

static void call_run(struct io_job *job)
{
    struct promotion *f = LIST_ENTRY(job, struct promotion, job);
    const struct promotion_options *o = &f->options;
    const struct membership_member *self = membership_by_name(o->initial_members, o->name);
    for (uint32_t i = 0; i < o->initial_members->member_count; i++)
        if (&o->initial_members->members[i] != self)
            call(f, &o->initial_members->members[i]);
}

static void call_done(struct io_job *job)
{
    job_end(job, AGAIN_MS);
}

uint64_t promotion_turn(struct promotion *f, uint64_t now_ms)
{
    if (f->is_running || !node_status(f->options.node).is_forced)
        return UINT64_MAX;
    if (now_ms < f->not_before_ms)
        return f->not_before_ms;
    f->own_id = node_status(f->options.node).member_id;
    job_begin(f, call_run, call_done);
    return UINT64_MAX;
}

static bool confirms(const struct promotion *f, const char *url)
{
    struct peer_join_query query = { .wish = PEER_WISH_KNOWN };
    struct peer_join_answer answer;
    return ask(&f->options, url, &query, &answer) && answer.cluster_id == f->cluster_id &&
           answer.member_id == f->own_id;
}

static void confirm_run(struct io_job *job)
{
    struct promotion *f = LIST_ENTRY(job, struct promotion, job);
    const struct promotion_options *o = &f->options;
    const struct membership_member *self = membership_by_name(o->initial_members, o->name);
    bool is_confirmed = false;
    for (uint32_t i = 0; i < o->initial_members->member_count && !is_confirmed; i++) {
        const struct membership_member *other = &o->initial_members->members[i];
        is_confirmed = other != self && confirms(f, other->peer.urls[0]);
    }
    for (size_t i = 0; i < o->member_count && !is_confirmed; i++)
        is_confirmed = confirms(f, o->members[i]);
    f->confirmed_id = is_confirmed ? f->own_id : 0;
}

static void confirm_done(struct io_job *job)
{
    struct promotion *f = LIST_ENTRY(job, struct promotion, job);
    if (f->confirmed_id == 0 && !f->has_warned) {
        LOG_WARNF("the log lists this standby as a member, but no running member confirms that: it "
                  "remains a standby, and keeps asking");
        f->has_warned = true;
    }
    job_end(job, CONFIRM_AGAIN_MS);
}

bool promotion_confirm_begin(struct promotion *f, uint64_t id, uint64_t now_ms)
{
    if (now_ms < f->not_before_ms)
        return false;
    f->own_id = id;
    f->cluster_id = node_status(f->options.node).cluster_id;
    job_begin(f, confirm_run, confirm_done);
    return true;
}

/* A timeline and a position identify the data (lineage.h). */
uint64_t promotion_term_without_claim(const struct membership *initial_members,
                                      const struct promotion_point *point)
{
    uint64_t initial_member =
        initial_members->member_count > 0 ? initial_members->members[0].id : 0;
    return era_alone(point->pos.term,
                     initial_member ^ point->timeline ^ (point->pos.term << 32) ^ point->pos.index);
}

void promotion_point_make(const struct node *node, const char *timeline,
                          struct promotion_point *ret_point)
{
    struct promotion_point *p = ret_point;
    struct node_digest digest;
    *p = (struct promotion_point){ .pos = node_machine_state(node)->applied,
                                   .timeline = checksum(slice_of_text(timeline), 0) };
    while (p->hash_count < PROMOTION_HASHES_MAX && p->hash_count < p->pos.index &&
           node_digest_at(node, p->pos.index - p->hash_count, &digest))
        p->hashes[p->hash_count++] = digest.state_hash;
}

/* A state hash vouches only for what precedes it. Entries beyond the point must also be of its
 * timeline and era, or they could be those of a restore that was made from it and abandoned. */
const char *promotion_compare(const struct promotion_point *point,
                              const struct promotion_point *own, uint64_t hash_at_point)
{
    static const char differs[] = "it has another history than the promoted standby";
    if (point->hash_count == 0 || own->hash_count == 0)
        return "it has no state hash to compare";
    if (own->pos.index > point->pos.index) {
        if (own->timeline != point->timeline || era_of(own->pos.term) != era_of(point->pos.term))
            return differs;
        if (hash_at_point == 0)
            return "it is too far ahead of the promoted standby to compare their histories";
        return hash_at_point == point->hashes[0] ? NULL : differs;
    }
    uint64_t lag = point->pos.index - own->pos.index;
    if (lag >= point->hash_count)
        return "it is too far behind the promoted standby to compare their histories";
    return own->pos.term <= point->pos.term && own->hashes[0] == point->hashes[lag] ? NULL
                                                                                    : differs;
}

static bool has_url_of(const struct membership_member *member, const struct membership_member *self)
{
    for (uint32_t i = 0; i < member->peer.count; i++)
        for (uint32_t k = 0; k < self->peer.count; k++)
            if (strcmp(member->peer.urls[i], self->peer.urls[k]) == 0)
                return true;
    return false;
}

uint64_t promotion_place(const struct promotion *f, const struct membership *m)
{
    const struct membership_member *self =
        membership_by_name(f->options.initial_members, f->options.name);
    for (uint32_t i = 0; self && i < m->member_count; i++)
        if (!m->members[i].has_incarnation && has_url_of(&m->members[i], self))
            return m->members[i].id;
    return 0;
}
