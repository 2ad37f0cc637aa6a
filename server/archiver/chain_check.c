/* The blocking half of a check (chain.h). */
#include <stdlib.h>

#include "backup/format/container.h"
#include "backup/format/fetch.h"
#include "backup/format/marker.h"
#include "base/number.h"
#include "server/archiver/chain.h"

/* Stores the marker and the cluster's record again if all records have expired. An unmounted
 * directory may have received heartbeats and an upload, but not both a log and a base backup. */
static bool expired_renew(struct chain_check *c, struct repository *r, struct error *error)
{
    const struct chain_view *v = &c->view;
    struct timeline_record own = { .number = 0 };
    struct timeline_end end;
    if (c->head.number_max > 0 || !v->has_timeline || !timeline_id_parse(v->timeline.text, &own.id))
        return true;
    c->seeks_lost = v->decides; /* a successor's record may have expired too */
    if (!timelines_end_find(r, &own, &end, error))
        return false;
    if (!end.has_both)
        return true;
    if (!marker_put(r, error))
        return false;
    if (strcmp(c->kept.id.name, own.id.name) != 0)
        return true;
    return timeline_keys_check(&c->kept, error) && timelines_append(r, &c->kept, error) &&
           timelines_head(r, own.id.cluster_id, &c->head, error);
}

/* A timeline may begin between the two listings, so a record counts as lost only after a third. */
static bool head_find(struct chain_check *c, struct repository *r, struct error *error)
{
    uint64_t cluster_id = c->next.record.id.cluster_id;
    struct timeline_id later = { .name = "" };
    if (!timelines_head(r, cluster_id, &c->head, error) || !expired_renew(c, r, error))
        return false;
    uint32_t highest = (uint32_t)max_u64(c->head.number_max, c->view.own.lineage.timeline);
    if (c->seeks_lost && !timelines_later_find(r, cluster_id, highest, &later, error))
        return false;
    c->lost_number = timeline_number(&later);
    c->lost_history = timeline_history(&later);
    if (c->lost_number > 0 && !timelines_head(r, cluster_id, &c->head, error))
        return false;
    if (c->lost_number <= c->head.number_max)
        c->lost_number = 0;
    return true;
}

static bool evidence_find(const struct chain_check *c, struct repository *r,
                          struct chain_evidence *ret_evidence, struct error *error)
{
    *ret_evidence =
        (struct chain_evidence){ .lost_number = c->lost_number, .lost_history = c->lost_history };
    /* A repository that has only just taken the place of the right one has heartbeats too. */
    struct timeline_record own = { .number = 0 };
    struct timeline_end end;
    if (chain_rule_is_unrelated(&c->view, &c->head, ret_evidence) &&
        timeline_id_parse(c->view.timeline.text, &own.id) &&
        timeline_number(&own.id) < c->head.current.number) {
        if (!timelines_end_find(r, &own, &end, error))
            return false;
        ret_evidence->was_here_first = end.has_both;
    }
    if (c->head.number_max == 0)
        return marker_find(r, &ret_evidence->has_marker, error);
    return !chain_rule_needs_heartbeat(&c->view, &c->head) ||
           heartbeat_find(r, &c->head.current.id, &ret_evidence->heartbeat, error);
}

static bool liveness_judge(struct chain_check *c, struct repository *r, struct error *error)
{
    struct chain_sighting *s = &c->sighting;
    s->record = c->head.current.number;
    if (!heartbeat_find(r, &c->head.current.id, &s->heartbeat, error) ||
        !timelines_end_find(r, &c->head.current, &c->end, error))
        return false;
    enum chain_verdict if_dead = chain_rule_if_dead(&c->view, &c->head.current, &c->end);
    if (if_dead == CHAIN_UNKNOWN ||
        (s->record == c->dead.record && s->heartbeat.number == c->dead.heartbeat.number))
        c->verdict = if_dead;
    return true;
}

static bool verdict_find(struct chain_check *c, struct repository *r, struct error *error)
{
    const struct fence *fence = &c->view.own.fence;
    struct chain_evidence evidence;
    c->sighting = (struct chain_sighting){ .record = 0 };
    if (!head_find(c, r, error) || !evidence_find(c, r, &evidence, error))
        return false;
    c->verdict = chain_rule(&c->view, &c->head, &evidence);
    if (c->verdict == CHAIN_COMPARE) {
        struct chain_view compared = c->view;
        compared.compared = c->head.current.number;
        c->is_adoptable = chain_rule(&compared, &c->head, &evidence) == CHAIN_ADOPT;
        return c->is_adoptable && !c->view.has_timeline /* clients are waiting for that */
                   ? timelines_new_end_find(r, &c->head.current, &c->end, error)
                   : timelines_end_find(r, &c->head.current, &c->end, error);
    }
    if (c->verdict == CHAIN_START_IF_DEAD)
        return liveness_judge(c, r, error);
    if (c->verdict == CHAIN_SUPERSEDED && c->lost_number == 0 &&
        (fence->successor == 0 || fence->is_lift_requested))
        IGNORE(!timelines_end_find(r, &c->head.current, &c->end, error),
               "this is only for the message, so it must not delay the fence");
    return true;
}

static bool record_make(struct chain_check *c, struct repository *r, struct error *error)
{
    struct timeline_record *record = &c->next.record;
    if (c->lost_number > 0)
        c->next.gives_up = c->lost_number;
    if (!successor_complete(&c->next, r, &c->head, error))
        return false;
    if (c->verdict == CHAIN_START)
        return true;
    struct timeline_record again = c->head.current;
    again.number = record->number;
    again.applied_index = record->applied_index;
    again.chain = record->chain;
    *record = again;
    return true;
}

/* Finds the name of the cluster's newest manifest, or "", without any record. */
static bool manifest_find(struct repository *r, uint64_t cluster_id, struct object_path *ret_path,
                          struct error *error)
{
    struct timeline_dirs dirs;
    enum fetch_err err = timelines_dirs_list(r, &dirs, error) ? FETCH_ABSENT : FETCH_FAILED;
    *ret_path = (struct object_path){};
    for (size_t i = dirs.count; err != FETCH_OK && err != FETCH_FAILED && i-- > 0;) {
        struct base base;
        if (dirs.items[i].cluster_id == cluster_id)
            err = fetch_base_newest(r, &dirs.items[i], UINT64_MAX, &base, error);
        if (err == FETCH_OK)
            *ret_path = path_base_manifest(&dirs.items[i], base.pos.index);
    }
    free(dirs.items);
    return err != FETCH_FAILED;
}

/* Sets keys_error unless the repository has a plaintext archive of this cluster. If the records
 * have expired, a base backup shows what kind it is. */
static bool plaintext_check(struct chain_check *c, struct repository *r, struct error *error)
{
    struct object_path manifest;
    uint8_t prefix[CONTAINER_PREFIX_BYTES];
    struct repository_got got;
    if (c->head.current.number > 0)
        return true; /* it has passed timeline_keys_check */
    if (!manifest_find(r, c->next.record.id.cluster_id, &manifest, error))
        return false;
    c->is_withheld = manifest.text[0] == '\0';
    if (c->is_withheld) {
        error_set(&c->keys_error, "nothing is archived, because a new archive needs --backup-keys: "
                                  "a file from `holdfastctl backup init`, or none for plaintext");
        return true;
    }
    if (repository_get(r, manifest.text, 0, prefix, sizeof prefix, &got) != REPOSITORY_OK)
        return repository_explain(r, error);
    const struct timeline_record expired = { .needs_keys =
                                                 container_is_signed(slice_of(prefix, got.size)) };
    IGNORE(!timeline_keys_check(&expired, &c->keys_error), "the caller looks at keys_error");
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
    if (c->verdict == CHAIN_UNRELATED)
        return true;
    if (!timeline_keys_check(&c->head.current, &c->keys_error))
        return true; /* the verdict may still fence the cluster */
    bool saves = c->saves_writes && (c->verdict == CHAIN_FENCED || c->verdict == CHAIN_SUPERSEDED);
    if (c->needs_keys && (saves || c->verdict == CHAIN_START) && !plaintext_check(c, r, error))
        return false;
    if (error_is_set(&c->keys_error))
        return true;
    if (saves) {
        timeline_name(&c->next.record, 0, c->next.random);
        c->has_appended = timelines_append(r, &c->next.record, error);
        return c->has_appended;
    }
    if (c->verdict != CHAIN_START && c->verdict != CHAIN_CONFIRM)
        return true;
    if (!record_make(c, r, error))
        return false;
    c->needs_notice = c->is_ordered && c->view.own.fence.sent != c->next.record.number;
    c->holds_lease = c->verdict == CHAIN_CONFIRM && c->is_ordered &&
                     c->head.current.number == c->view.own.lineage.timeline;
    if (c->needs_notice)
        return true;
    if (!timelines_append_while(r, &c->next.record, &c->may_send, &c->may_have_stored, error))
        return false;
    c->view.compared = c->next.record.number; /* whoever has won that number has only just begun */
    if (!verdict_find(c, r, error))
        return false;
    c->has_appended = c->head.current.number == c->next.record.number &&
                      strcmp(c->head.current.id.name, c->next.record.id.name) == 0;
    if (c->has_appended && !error_is_set(&c->head.unreadable))
        c->verdict = CHAIN_ADOPT;
    return true;
}
