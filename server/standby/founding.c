#include "server/standby/founding.h"

#include "base/assert.h"

enum {
    AGAIN_MS = 500,
    TIMEOUT_MS = 1000,
    PATIENCE_MS = 5000, /* with an archive that is silent, when others wait */
    RESTART_MS = 7000,
    ELECTION_TIMEOUTS = 3, /* the first try comes at once, but may fail */
};

static void call(struct founding *f, const struct membership_member *self,
                 const struct membership_member *other)
{
    const struct founding_options *o = &f->options;
    struct peer_join_query query = {
        .name = o->name,
        .zone = "",
        .wish = o->raises ? PEER_WISH_FOUND_HIGHER : PEER_WISH_FOUND,
        .first_term = o->first_term,
        .fence_index = o->fence_index,
    };
    struct peer_join_answer answer;
    char why[PEER_JOIN_WHY_BYTES];
    for (; query.peer_url_count < self->peer.count; query.peer_url_count++)
        query.peer_urls[query.peer_url_count] = self->peer.urls[query.peer_url_count];
    if (o->ask(other->peer.urls[0], o->filter, &query, TIMEOUT_MS, &answer, why))
        f->is_late |= answer.member_id != 0 && answer.member_id != f->own_id;
}

static void call_run(struct io_job *job)
{
    struct founding *f = LIST_ENTRY(job, struct founding, job);
    const struct founding_options *o = &f->options;
    const struct membership_member *self = membership_by_name(o->founders, o->name);
    for (uint32_t i = 0; i < o->founders->member_count; i++)
        if (&o->founders->members[i] != self)
            call(f, self, &o->founders->members[i]);
}

static void call_done(struct io_job *job)
{
    struct founding *f = LIST_ENTRY(job, struct founding, job);
    f->is_running = false;
    f->not_before_ms = io_now_ms(f->options.io) + AGAIN_MS;
    f->done(f->owner);
}

uint64_t founding_turn(struct founding *f, uint64_t now_ms)
{
    if (f->is_running || !node_status(f->options.node).is_forced)
        return UINT64_MAX;
    if (now_ms < f->not_before_ms)
        return f->not_before_ms;
    f->is_running = true;
    f->own_id = node_status(f->options.node).member_id;
    f->job = (struct io_job){ .run = call_run, .done = call_done, .lane = IO_LANE_AWAY };
    list_init(&f->job.link);
    io_offload(f->options.io, &f->job);
    return UINT64_MAX;
}

/* Another one of the group has been promoted. It need not have reached the archive's end, and the
 * archive may be lost, so this does not wait for it for long. But each of the group waits for
 * another time:
 *   1. s1 has everything and calls s2 and s3, which have not reached the archive for an hour
 *   2. both go on with what they have at the same moment, and elect one of them before s1
 *   3. the writes of that hour are lost.
 * If s2 comes alone, only s1 can be elected. */
uint64_t founding_patience_ms(const struct founding *f)
{
    const struct founding_options *o = &f->options;
    const struct membership_member *self = membership_by_name(o->founders, o->name);
    uint64_t place = self ? (uint64_t)(self - o->founders->members) : 0;
    uint64_t apart_ms = RESTART_MS + ELECTION_TIMEOUTS * o->election_timeout_ms;
    return PATIENCE_MS + place * apart_ms;
}

static bool has_url_of(const struct membership_member *member, const struct membership_member *self)
{
    for (uint32_t i = 0; i < member->peer.count; i++)
        for (uint32_t k = 0; k < self->peer.count; k++)
            if (strcmp(member->peer.urls[i], self->peer.urls[k]) == 0)
                return true;
    return false;
}

uint64_t founding_place(const struct founding *f, const struct membership *m)
{
    const struct membership_member *self = membership_by_name(f->options.founders, f->options.name);
    for (uint32_t i = 0; self && i < m->member_count; i++)
        if (!m->members[i].has_incarnation && has_url_of(&m->members[i], self))
            return m->members[i].id;
    return 0;
}
