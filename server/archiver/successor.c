#include "server/archiver/successor.h"

#include <stdio.h>

#include "backup/format/heartbeat.h"
#include "state/members/epoch.h"

enum { SKIPPED_MAX = 64 }; /* records of other histories; each costs a request */

/* A standby can switch to a new timeline only if that has every entry since the fork, so its log
 * starts there if the node still has it. */
void successor_prepare(struct successor *s, struct io *io, const struct node *node,
                       const struct membership_member *writer, const char *parent,
                       struct raft_pos fork)
{
    const struct succession *own = node_succession(node);
    const struct machine_state *state = node_machine_state(node);
    const struct node_status status = node_status(node);
    struct timeline_record *t = &s->record;
    struct node_digest digest;
    bool has_fork = parent[0] != '\0' && node_log_term(node, fork.index) != 0;
    *s = (struct successor){ .known = own->lineage.timeline,
                             .random = (uint32_t)io->ops->random(io) };
    *t = (struct timeline_record){ .id.cluster_id = status.cluster_id,
                                   .history = own->lineage.history,
                                   .epoch = own->lineage.epoch,
                                   .reason = own->reason,
                                   .parent_index = fork.index,
                                   .parent_term = fork.term,
                                   .begin_index = has_fork ? fork.index : state->applied.index,
                                   .first_revision = state->revision,
                                   .began_ms = io->ops->wall_ms(io),
                                   .applied_index = state->applied.index,
                                   .writer_id = status.member_id,
                                   .chain = own->chain };
    snprintf(t->parent.text, sizeof t->parent.text, "%s", parent);
    if (has_fork && node_digest_at(node, fork.index, &digest))
        t->parent_hash = digest.state_hash;
    if (!writer)
        return;
    snprintf(t->writer, sizeof t->writer, "%.*s", (int)sizeof t->writer - 1, writer->name);
    if (writer->peer.count > 0)
        snprintf(t->writer_url, sizeof t->writer_url, "%.*s", (int)sizeof t->writer_url - 1,
                 writer->peer.urls[0]);
}

void successor_depart(struct successor *s, const struct succession *own)
{
    struct timeline_record *t = &s->record;
    if (own->departure.index >= t->parent_index)
        return;
    t->fork = own->fork;
    t->parent_index = own->departure.index;
    t->parent_term = own->departure.term;
    t->parent_hash = 0;
}

/* The node's slot may name an earlier timeline of the epoch, or one in another repository. It
 * stands if the chain has no better one.
 *
 * A promoted standby's record names too early a fork if another one of its group was further ahead.
 * As a parent, it would make the entries in between count as lost. */
static enum fetch_err parent_try(struct timeline_record *t, struct raft_pos fork,
                                 struct repository *r, struct timeline_record candidate,
                                 struct error *error)
{
    enum fetch_err err = FETCH_OK;
    while (err == FETCH_OK &&
           (candidate.epoch != epoch_of(fork.term) || candidate.parent_index > fork.index))
        err = timelines_parent(r, &candidate, error);
    if (err == FETCH_OK && candidate.epoch != epoch_of(t->parent_term) &&
        candidate.parent_index < t->parent_index)
        return FETCH_ABSENT;
    if (err == FETCH_OK && fork.term != 0) {
        t->parent = timeline_id_text(&candidate.id);
        t->parent_index = fork.index;
        t->parent_term = fork.term;
    }
    return err;
}

/* The previous epoch may have stored its record, and ended before it could adopt that. */
static bool parent_find(struct successor *s, struct repository *r,
                        const struct timeline_record *current, struct error *error)
{
    struct timeline_record *t = &s->record;
    const struct raft_pos named = { .term = t->parent_term, .index = t->parent_index };
    enum fetch_err err =
        t->fork.index > 0 ? parent_try(t, t->fork, r, *current, error) : FETCH_ABSENT;
    if (err != FETCH_OK && err != FETCH_FAILED)
        err = parent_try(t, named, r, *current, error);
    return err != FETCH_FAILED;
}

/* Every timeline starts above the revisions of those before it, so only the current one matters.
 * The margin covers what its cluster has not archived. */
static bool revision_raise(struct timeline_record *t, struct repository *r,
                           const struct timeline_record *current, struct error *error)
{
    const int64_t bump = (int64_t)SUCCESSION_REVISION_BUMP;
    struct timeline_end end;
    if (!timelines_end_find(r, current, &end, error))
        return false;
    if (t->first_revision < end.revision + bump / 2)
        t->first_revision += ((end.revision + bump / 2 - t->first_revision) / bump + 1) * bump;
    return true;
}

static bool lease_find(struct successor *s, struct repository *r,
                       const struct timeline_record *current, struct error *error)
{
    struct heartbeat heartbeat = s->heartbeat;
    if (heartbeat.number == 0 && !heartbeat_find(r, &current->id, &heartbeat, error))
        return false;
    if (heartbeat.number == 0)
        s->wait_ms = current->lease_ms;
    else
        s->wait_ms = heartbeat.is_lease ? heartbeat.timeout_ms : 0;
    if (s->wait_ms > s->record.lease_ms)
        s->record.lease_ms = s->wait_ms;
    return true;
}

/* Steps back from *record to the newest one of `history`, past clusters that have started over. */
static bool history_find(struct repository *r, uint64_t history, struct timeline_record *record,
                         struct error *error)
{
    uint32_t top = record->number;
    for (uint32_t back = 1; back < top && back <= SKIPPED_MAX && record->history != history;
         back++) {
        struct timeline_record earlier;
        enum fetch_err err = fetch_record(r, record->id.cluster_id, top - back, &earlier, error);
        if (err == FETCH_FAILED)
            return false;
        if (err == FETCH_OK)
            *record = earlier;
    }
    return true;
}

/* Relates the record to `newest`, the last one of its history. */
static bool ancestry_complete(struct successor *s, struct repository *r,
                              const struct timeline_record *newest, bool is_rolled_back,
                              struct error *error)
{
    struct timeline_record *t = &s->record;
    if (!parent_find(s, r, newest, error))
        return false;
    if (newest->epoch == t->epoch) { /* it corrects the record of a promoted standby */
        if (newest->first_revision > t->first_revision)
            t->first_revision = newest->first_revision;
        return true;
    }
    uint64_t fork_term = t->fork.index > 0 ? t->fork.term : t->parent_term;
    bool continues_newest = newest->epoch == epoch_of(fork_term) && t->reason != EPOCH_DIVERGENCE;
    return continues_newest || is_rolled_back || revision_raise(t, r, newest, error);
}

bool successor_complete(struct successor *s, struct repository *r, const struct timeline_head *head,
                        struct error *error)
{
    const struct timeline_record *current = &head->current;
    struct timeline_record *t = &s->record;
    uint32_t number = timelines_next(head, s->known > s->gives_up ? s->known : s->gives_up);
    if (number == 0)
        return error_set(error, "%s has the highest possible number: remove it",
                         path_record(t->id.cluster_id, head->number_max).text);
    timeline_name(t, number, s->random);
    t->expires_timelines = number == 1;
    bool is_known = epoch_set_has(&t->chain, current->history, current->epoch);
    bool is_rolled_back = is_known && current->number < s->known;
    bool has_expired = current->number == 0 && t->continues;
    if (!is_known &&
        !has_expired) /* the writer's epochs may be those of another repository, as for a clone */
        t->chain = (struct epoch_set){ { 0 } };
    epoch_set_merge(&t->chain, &current->chain);
    epoch_set_add(&t->chain, t->history, t->epoch);
    s->wait_ms = 0;
    if (current->number < s->gives_up) /* that record is lost; allow for its own bump */
        t->first_revision += 2 * (int64_t)SUCCESSION_REVISION_BUMP;
    if (current->number == 0 || t->continues)
        return true;
    struct timeline_record newest = *current;
    if (!history_find(r, t->history, &newest, error) ||
        (newest.history == t->history && !ancestry_complete(s, r, &newest, is_rolled_back, error)))
        return false;
    return (current->history == t->history && current->epoch == t->epoch) ||
           lease_find(s, r, current, error);
}
