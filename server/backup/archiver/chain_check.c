/* The blocking half of a check (chain.h). */
#include "server/backup/archiver/chain.h"

static bool verdict_find(struct chain_check *c, struct repository *r, struct error *error)
{
    const struct timeline_record *current = &c->head.current;
    struct chain_sighting *s = &c->sighting;
    bool is_empty;
    *s = (struct chain_sighting){ .record = 0 };
    if (!timelines_head(r, c->next.record.id.cluster_id, &c->head, error) ||
        (chain_rule_is_tie(&c->view, &c->head) &&
         !heartbeat_find(r, &current->id, &s->heartbeat, error)))
        return false;
    c->verdict = chain_rule(&c->view, &c->head, s->heartbeat.number > 0);
    if (c->verdict != CHAIN_START_IF_DEAD && c->verdict != CHAIN_SUPERSEDED)
        return true;
    /* This is only for the message, so its failure must not delay the fence. */
    c->revision = current->first_revision;
    if (c->view.own.fence.index == 0 || c->view.own.fence.is_lift_requested)
        IGNORE(!timelines_end_find(r, current, &c->revision, &is_empty, error), "see above");
    if (c->verdict == CHAIN_SUPERSEDED)
        return true;
    s->record = current->number;
    if (!heartbeat_find(r, &current->id, &s->heartbeat, error))
        return false;
    if (s->record == c->dead.record && s->heartbeat.number == c->dead.heartbeat.number)
        c->verdict = CHAIN_START;
    return true;
}

static bool record_make(struct chain_check *c, struct repository *r, struct error *error)
{
    struct timeline_record *record = &c->next.record;
    uint64_t applied_index = record->applied_index;
    if (!successor_complete(&c->next, r, &c->head, error))
        return false;
    if (c->verdict == CHAIN_START)
        return true;
    uint32_t number = record->number;
    *record = c->head.current;
    record->number = number;
    record->applied_index = applied_index;
    return true;
}

/* The fence comes last, so that it also covers the heartbeat: a successor either sees that
 * heartbeat's lease, or has stored its record before this check reads the chain. */
bool chain_check_run(struct chain_check *c, struct heartbeat *heartbeat, struct repository *r,
                     struct error *error)
{
    struct timeline_id own;
    if (c->beats && timeline_id_parse(c->view.timeline.text, &own))
        c->beats = heartbeat_put(r, &own, heartbeat, &c->heartbeat_error);
    if (!verdict_find(c, r, error))
        return false;
    if (c->saves_writes && (c->verdict == CHAIN_FENCED || c->verdict == CHAIN_SUPERSEDED)) {
        timeline_name(&c->next.record, 0, c->next.random);
        c->has_appended = timelines_append(r, &c->next.record, error);
        return c->has_appended;
    }
    if (c->verdict != CHAIN_START && c->verdict != CHAIN_CONFIRM)
        return true;
    if (!record_make(c, r, error) || !timelines_append(r, &c->next.record, error) ||
        !verdict_find(c, r, error))
        return false;
    c->has_appended = c->head.current.number == c->next.record.number &&
                      strcmp(c->head.current.id.name, c->next.record.id.name) == 0;
    if (c->has_appended && !error_is_set(&c->head.unreadable))
        c->verdict = CHAIN_ADOPT;
    return true;
}
