#include "tests/sim/operator/oracle.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "state/machine/succession.h"
#include "state/members/epoch.h"
#include "tests/sim/exempt.h"
#include "tests/sim/host.h"

enum { RETURNS_AFTER_ROLLBACK = 2 };

/* ---- the tree ---- */

uint32_t oracle_write_begin(struct oracle *o, uint32_t parent)
{
    uint32_t id = ++o->write_count;
    ASSERT(id < ORACLE_WRITES_MAX && parent < id);
    o->writes[id] = (struct oracle_write){ .parent = parent,
                                           .first = parent == 0 ? id : o->writes[parent].first,
                                           .sent_us = o->sim->now_us };
    return id;
}

bool oracle_includes(const struct oracle *o, uint32_t last, uint32_t write)
{
    while (last > write)
        last = o->writes[last].parent;
    return last == write;
}

/* Returns the last write on this path that a primary has acknowledged. */
static uint32_t anchor_of(const struct oracle *o, uint32_t id)
{
    while (id != 0 && (!o->writes[id].cluster || o->writes[id].cluster->primary_us == 0))
        id = o->writes[id].parent;
    return id;
}

static void revision_learn(struct oracle *o, uint32_t id, int64_t revision)
{
    struct oracle_write *w = &o->writes[id];
    if (w->revision != 0 && w->revision != revision && w->cluster)
        sim_fail(o->sim, "write %u had revision %" PRId64 ", and now has %" PRId64, id, w->revision,
                 revision);
    else if (o->writes[w->parent].cluster && revision <= o->writes[w->parent].revision)
        sim_fail(o->sim, "write %u has revision %" PRId64 ", which is not above its predecessor's",
                 id, revision);
    w->revision = revision;
}

static void revision_check_unique(struct oracle *o, uint32_t id)
{
    const struct oracle_write *w = &o->writes[id];
    bool may_reuse = !w->is_recorded || o->keeps_revisions || o->has_lost_records;
    for (uint32_t i = w->first; i <= o->write_count; i++) {
        const struct oracle_write *other = &o->writes[i];
        if (i != id && other->revision == w->revision && other->first == w->first &&
            other->cluster && !exempt_if(may_reuse || !other->is_recorded, EXEMPT_ORACLE_REVISION))
            sim_fail(o->sim, "revision %" PRId64 " was given to writes %u and %u", w->revision, i,
                     id);
    }
}

/* ---- permits ---- */

void oracle_permit(struct oracle *o, enum oracle_permit_kind kind, uint32_t host, uint64_t value)
{
    ASSERT(o->permit_count < ORACLE_PERMITS_MAX);
    o->permits[o->permit_count++] =
        (struct oracle_permit){ kind, host, value, o->sim->now_us, UINT64_MAX };
}

static void permits_end(struct oracle *o, uint32_t host, uint64_t before_us, uint64_t until_us)
{
    for (struct oracle_permit *p = o->permits; p < o->permits + o->permit_count; p++)
        if (p->host == host && p->from_us <= before_us && p->until_us == UINT64_MAX)
            p->until_us = until_us;
}

/* Returns when the first permit was given that can have been used against the primary, or
 * UINT64_MAX. Any host's counts, since clusters that never acknowledged a write may lie between two
 * primaries. The flags expire only by what they name. */
static uint64_t permit_find(const struct oracle *o, enum oracle_permit_kind kind)
{
    const struct oracle_timeline *timeline = &o->primary->timeline;
    for (const struct oracle_permit *p = o->permits; p < o->permits + o->permit_count; p++) {
        bool applies = kind == PERMIT_SUPERSEDE ? p->value >= timeline->number
                       : kind == PERMIT_START_OVER
                           ? timeline->number == 0 || p->value == timeline->history
                           : p->until_us > o->primary->primary_us;
        if (p->kind == kind && applies)
            return p->from_us;
    }
    return UINT64_MAX;
}

static bool is_permitted(const struct oracle *o, enum oracle_permit_kind kind)
{
    return permit_find(o, kind) != UINT64_MAX;
}

static bool is_overridden(const struct oracle *o)
{
    return o->has_lost_records || is_permitted(o, PERMIT_SUPERSEDE) ||
           is_permitted(o, PERMIT_START_OVER);
}

void oracle_on_force(struct oracle *o, uint32_t host)
{
    oracle_permit(o, PERMIT_RECOVERY, host, 0);
    oracle_on_removal(o, host);
}

void oracle_on_removal(struct oracle *o, uint32_t host)
{
    for (uint32_t i = 0; i < o->cluster_count; i++)
        if (o->clusters[i].hosts & 1u << host)
            o->clusters[i].forced_us = o->sim->now_us;
}

void oracle_on_wipe(struct oracle *o, uint32_t host)
{
    permits_end(o, host, o->sim->now_us, o->sim->now_us);
    for (uint32_t i = 0; i < o->cluster_count; i++)
        if (o->clusters[i].hosts & 1u << host)
            o->clusters[i].wiped_us = o->sim->now_us;
}

void oracle_on_rollback(struct oracle *o, bool loses_records, uint32_t current)
{
    o->rolled_back_us = o->sim->now_us;
    o->has_lost_records |= loses_records;
    o->archived = 0;
    for (struct oracle_cluster *c = o->clusters;
         c < o->clusters + o->cluster_count && loses_records; c++) {
        c->returns = RETURNS_AFTER_ROLLBACK;
        if (c->timeline.number > current && c->erased_us == 0)
            c->erased_us = o->sim->now_us;
    }
}

/* ---- who may acknowledge writes ---- */

bool oracle_is_live(const struct oracle *o, uint64_t for_us)
{
    const struct oracle_cluster *c = o->primary;
    return c && o->sim->now_us < c->healthy_us + ORACLE_SILENCE_US &&
           c->healthy_us >= c->live_us + for_us;
}

/* When the history that `c` continues first acknowledged a write. */
static uint64_t history_began_us(const struct oracle *o, const struct oracle_cluster *c)
{
    const struct oracle_cluster *oldest = o->clusters;
    while (o->writes[oldest->last].first != o->writes[c->last].first)
        oldest++;
    return oldest->began_us;
}

/* Whether one began another history in a repository that had lost all trace of the other. */
static bool are_unrelated(const struct oracle *o, const struct oracle_cluster *a,
                          const struct oracle_cluster *b)
{
    uint64_t a_us = history_began_us(o, a), b_us = history_began_us(o, b);
    return (a_us < o->emptied_us) != (b_us < o->emptied_us) ||
           (a->erased_us != 0 && a->erased_us < b_us) || (b->erased_us != 0 && b->erased_us < a_us);
}

/* Returns NULL if `next` may replace the primary, or else what is wrong with it. */
static const char *succession_fault(const struct oracle *o, const struct oracle_cluster *next)
{
    const struct oracle_cluster *old = o->primary;
    uint32_t fork = anchor_of(o, next->base);
    uint64_t recovery_us = permit_find(o, PERMIT_RECOVERY);
    if (exempt_if(are_unrelated(o, old, next), EXEMPT_ORACLE_UNRELATED))
        return NULL;
    if (next->primary_us != 0)
        return exempt_if(next->returns > 0, EXEMPT_ORACLE_RETURN) ? NULL : "it was superseded";
    if (exempt_if(is_overridden(o), EXEMPT_ORACLE_OVERRIDE))
        return NULL;
    if (next->epoch == 0)
        return "it was bootstrapped without --start-over";
    if (!oracle_includes(o, old->last, fork) || !oracle_includes(o, fork, anchor_of(o, old->base)))
        return "it does not fork from the primary";
    if (!oracle_includes(o, fork, o->archived) &&
        !exempt_if(is_permitted(o, PERMIT_REWIND), EXEMPT_ORACLE_REWIND))
        return "it lacks archived writes";
    if (is_permitted(o, PERMIT_PROMOTION))
        return NULL;
    if (recovery_us == UINT64_MAX)
        return "the operator did not ask for it";
    return oracle_is_live(o, 0) && old->live_us <= recovery_us ? "the primary is live" : NULL;
}

static void primary_change(struct oracle *o, struct oracle_cluster *next, uint32_t id)
{
    const char *fault = o->primary ? succession_fault(o, next) : NULL;
    if (fault)
        sim_fail(o->sim, "split brain: epoch %" PRIu64 " acknowledged write %u, although %s",
                 next->epoch, id, fault);
    next->returns -= next->primary_us != 0 && next->returns > 0;
    next->primary_us = o->sim->now_us;
    next->timeline = o->timeline_find(o->owner, next->epoch);
    o->primary = next;
    o->archived = 0;
    sim_trace_line(o->sim, "oracle: epoch %" PRIu64 " is the primary from write %u, after write %u",
                   next->epoch, id, next->base);
}

static struct oracle_cluster *cluster_of(struct oracle *o, const struct oracle_ack *ack)
{
    const struct oracle_write *w = &o->writes[ack->write];
    uint64_t epoch = epoch_of(ack->term);
    for (struct oracle_cluster *c = o->clusters; c < o->clusters + o->cluster_count; c++)
        if (c->epoch == epoch && (epoch != 0 || o->writes[c->last].first == w->first))
            return c;
    ASSERT(o->cluster_count < ORACLE_CLUSTERS_MAX);
    sim_trace_line(o->sim, "oracle: %s acknowledges write %u, the first of epoch %" PRIu64,
                   o->sim->hosts[ack->host].name, ack->write, epoch);
    o->clusters[o->cluster_count] =
        (struct oracle_cluster){ .epoch = epoch, .base = w->parent, .began_us = o->sim->now_us };
    return &o->clusters[o->cluster_count++];
}

/* After a rollback, the archiver takes a minute to notice what is missing. */
static void archived_advance(struct oracle *o)
{
    const struct oracle_cluster *c = o->primary;
    uint32_t id = c->last;
    while (id != 0 && (o->writes[id].cluster != c ||
                       o->writes[id].acked_us + ORACLE_ARCHIVED_US > c->healthy_us))
        id = o->writes[id].parent;
    if (id == 0 || o->writes[id].acked_us < c->live_us ||
        exempt_if(o->rolled_back_us != 0, EXEMPT_ORACLE_RECOVERY_POINT))
        return;
    o->archived = id;
    for (; id != 0 && o->writes[id].acked_us >= c->live_us && !o->writes[id].is_archived;
         id = o->writes[id].parent)
        o->writes[id].is_archived = true;
}

void oracle_on_ack(struct oracle *o, const struct oracle_ack *ack)
{
    struct oracle_write *w = &o->writes[ack->write];
    uint64_t now_us = o->sim->now_us;
    revision_learn(o, ack->write, ack->revision);
    if (ack->cluster_id != o->cluster_id)
        return;
    if (ack->needs_record)
        sim_fail(o->sim, "write %u was acknowledged without a timeline record", ack->write);
    struct oracle_cluster *c = w->cluster = cluster_of(o, ack);
    w->acked_us = now_us;
    c->last = ack->write > c->last ? ack->write : c->last;
    c->hosts |= 1u << ack->host;
    bool is_leased = o->has_lease && !o->has_lost_records;
    bool is_healthy = ack->healthy_us == 0 || (ack->healthy_us != UINT64_MAX &&
                                               w->sent_us >= ack->healthy_us + ORACLE_NOTICE_US);
    bool is_late =
        !o->primary || w->sent_us > o->primary->primary_us + (is_leased ? 0 : ORACLE_NOTICE_US);
    w->is_recorded = o->has_lease || is_healthy || c->primary_us != 0;
    revision_check_unique(o, ack->write);
    if (c != o->primary && is_late && (is_leased || is_healthy))
        primary_change(o, c, ack->write);
    o->overlap_count += c != o->primary && c->primary_us != 0;
    if (is_healthy && now_us >= c->healthy_us + ORACLE_SILENCE_US)
        c->live_us = now_us;
    c->healthy_us = is_healthy ? now_us : c->healthy_us;
    if (exempt_if(c != o->primary, EXEMPT_ORACLE_OVERLAP))
        return;
    permits_end(o, ack->host, c->began_us, c->primary_us);
    archived_advance(o);
}

/* ---- what commands report ---- */

void oracle_state_add(struct oracle *o, struct oracle_state *state, struct slice key,
                      int64_t revision)
{
    char text[16];
    slice_copy_text(text, slice_of(key.data, key.size < sizeof text ? key.size : sizeof text - 1));
    uint32_t id = (uint32_t)strtoul(text + strlen(ORACLE_KEY_PREFIX), NULL, 10);
    if (id == 0 || id > o->write_count || o->writes[id].parent != state->last) {
        sim_fail(o->sim, "a copy of the data has %s directly after write %u", text, state->last);
        return;
    }
    revision_learn(o, id, revision);
    state->last = id;
    state->count++;
}

/* Only writes and revision bumps use revisions. */
void oracle_check_restore(struct oracle *o, const struct oracle_state *state, int64_t revision,
                          bool is_latest)
{
    int64_t beyond = revision - (state->last == 0 ? 1 : o->writes[state->last].revision);
    if (beyond != 0 && beyond < (int64_t)SUCCESSION_REVISION_BUMP / 2)
        sim_fail(o->sim, "a restore reports revision %" PRId64 ", but ends with write %u", revision,
                 state->last);
    if (is_latest && o->primary && !oracle_includes(o, state->last, o->archived) &&
        !exempt_if(is_overridden(o) || is_permitted(o, PERMIT_REWIND), EXEMPT_ORACLE_REWIND))
        sim_fail(o->sim, "a restore of the latest state lacks write %u", o->archived);
}

void oracle_check_reaches(struct oracle *o, uint32_t last, int64_t revision)
{
    uint32_t missing = 0;
    for (uint32_t id = 1; id <= o->write_count; id++) {
        const struct oracle_write *w = &o->writes[id];
        if (w->revision == revision && oracle_includes(o, last, id))
            return;
        if (w->revision == revision && w->is_recorded && w->first == o->writes[last].first)
            missing = id;
    }
    if (missing != 0)
        sim_fail(o->sim, "the new cluster lacks revision %" PRId64 " (write %u)", revision,
                 missing);
}

static bool may_vanish(const struct oracle *o, const struct oracle_write *w, bool is_complete)
{
    if (w->acked_us < o->rolled_back_us || are_unrelated(o, w->cluster, o->primary))
        return true;
    bool is_wiped = w->cluster->wiped_us > w->sent_us; /* the response may have been under way */
    bool is_forced = w->cluster->forced_us > w->sent_us;
    bool has_lost_record =
        o->has_lost_records && w->cluster->primary_us != 0 && w->cluster->timeline.number == 0;
    if (!is_complete)
        return o->is_pruned || has_lost_record || (!w->is_archived && (is_wiped || is_forced));
    return (!w->is_recorded || o->has_lost_records) && is_wiped;
}

uint32_t oracle_check_lost(struct oracle *o, uint32_t last, const char *listing, bool is_complete)
{
    uint32_t count = 0;
    for (uint32_t id = 1; id <= o->write_count; id++) {
        char key[16];
        if (!o->writes[id].cluster)
            continue;
        snprintf(key, sizeof key, ORACLE_KEY_FORMAT, id);
        bool is_kept = oracle_includes(o, last, id);
        bool is_listed = strstr(listing, key) != NULL;
        count += !is_kept;
        if (is_kept && is_listed && is_complete)
            sim_fail(o->sim, "`standby lost` lists write %u, which the cluster has", id);
        if (!is_kept && (o->writes[id].cluster == o->primary ||
                         (!is_listed && !exempt_if(may_vanish(o, &o->writes[id], is_complete),
                                                   EXEMPT_ORACLE_VANISHED))))
            sim_fail(o->sim, "write %u of epoch %" PRIu64 " is lost, and `standby lost` omits it",
                     id, o->writes[id].cluster->epoch);
    }
    return count;
}
