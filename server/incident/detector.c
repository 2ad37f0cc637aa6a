#include "server/incident/detector.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/number.h"
#include "server/incident/alert.h"
#include "server/incident/burst.h"
#include "server/incident/similarity.h"
#include "state/machine/repair.h"
#include "storage/kv/changes.h"

enum {
    REPLAY_MS = 10 * 60 * 1000,
    BACKLOG_REVISIONS_MAX = 200000,
    STEP_COST = 1 << 17, /* in changes passed over; some tens of milliseconds */
    LOOKUP_COST = 16,
    BYTES_PER_COST = 256,
    ARENA_BYTES_MAX = 64 << 20,
    SAMPLERS = 256,
    EXACT_CHANGES = BURST_KEYS_MIN,
    SAMPLE_PERIOD = 31, /* a prime, so that clients that take turns are all sampled */
    EXACT_LOOKUPS = 2048,
    PROPOSAL_INTERVAL_MS = 10000,
    PROPOSAL_CREDIT_MS = 30 * PROPOSAL_INTERVAL_MS,
};

/* What the last lookup in a directory has found, which stands for the changes until the next. */
struct sampler {
    uint64_t hash;
    uint32_t changes;
    bool counts;  /* the key existed, and had no lease */
    bool is_lost; /* it was long-lived, and is deleted or destroyed */
    int64_t created, written;
    uint32_t cosine_permille;
};

struct detector {
    struct kv_revision next; /* 0: not started */
    int64_t inherited;       /* the last revision that an earlier leader has listed */
    bool has_work;
    uint64_t proposals_paid_ms; /* the proposals so far have used up the time until then */
    /* The revision that is being read. */
    struct incident request;
    struct victims victims;
    int64_t horizon;
    /* The current step. */
    uint64_t wall_ms;
    struct keyspace_read read;
    struct kv_changes changes;
    struct arena arena;
    uint64_t cost, lookups;
    struct detector_result result;
    size_t stamp, stamp_count;
    struct sampler samplers[2][SAMPLERS]; /* for overwrites and for deletions */
    struct incidents replicated;
    struct repairs repairs; /* from `next` on */
    uint8_t row[INCIDENTS_ROW_BYTES_MAX];
    struct trail_clock clock;
    struct trail_stamp stamps[TRAIL_STAMPS];
    struct alerts alerts;
    struct bursts bursts;
};

struct detector *detector_new(const char *alert_prefixes)
{
    struct detector *d = calloc(1, sizeof *d);
    if (!d)
        return NULL;
    bool is_valid = alerts_init(&d->alerts, alert_prefixes);
    ASSERT(is_valid);
    return d;
}

void detector_free(struct detector *d)
{
    if (d)
        alerts_done(&d->alerts);
    free(d);
}

/* ---- on the loop ---- */

static void skip_to(struct detector *d, int64_t revision)
{
    if (revision > d->next.main)
        d->next = (struct kv_revision){ .main = revision };
}

static void start(struct detector *d, const struct incidents *list, const struct keyspace *ks)
{
    const struct trail *trail = keyspace_trail(ks);
    int64_t last = keyspace_gapless(ks)->revision;
    int64_t first =
        trail_revision_after(&trail->clock, d->wall_ms - min_u64(REPLAY_MS, d->wall_ms));
    if (d->next.main != 0)
        memset(&d->bursts, 0, sizeof d->bursts);
    bursts_init(&d->bursts, list);
    d->request = (struct incident){ 0 };
    d->next = (struct kv_revision){ .main = first <= last ? first : last + 1 };
    skip_to(d, trail->stamps[trail->stamp_count % TRAIL_STAMPS].revision); /* the oldest, or 0 */
    skip_to(d, keyspace_state(ks)->compact_revision + 1);
    skip_to(d, last - BACKLOG_REVISIONS_MAX);
    for (const struct incident *i = list->items; i < list->items + list->count; i++)
        if (i->extent.last_revision > d->inherited)
            d->inherited = i->extent.last_revision;
    d->has_work = list->count > 0;
}

/* An incident that has grown since the operator saw it ended stays open. */
static void resolutions_import(struct detector *d, const struct incidents *list)
{
    for (const struct incident *i = list->items; i < list->items + list->count; i++) {
        struct incident *own = list_incident(&d->bursts.list, i->id);
        if (!(i->flags & INCIDENT_RESOLVED) || !own || (own->flags & INCIDENT_RESOLVED))
            continue;
        if ((own->flags & INCIDENT_ONGOING) || own->extent.last_revision <= i->extent.last_revision)
            own->flags |= INCIDENT_RESOLVED;
        alerts_invalidate(&d->alerts);
    }
    d->bursts.list.version = list->version;
}

bool detector_begin(struct detector *d, const struct machine *m, uint64_t wall_ms)
{
    const struct keyspace *ks = machine_keyspace(m);
    const struct trail *trail = keyspace_trail(ks);
    const struct incidents *list = machine_incidents(m);
    int64_t last = keyspace_gapless(ks)->revision;
    d->wall_ms = wall_ms;
    /* The previous leader's last list may be applied after the first step. */
    if (d->next.main == 0 || list->last_id > d->bursts.list.last_id)
        start(d, list, ks);
    if (trail->last_revision < d->next.main)
        skip_to(d, last + 1);
    if (!(d->has_work || d->next.main <= last) ||
        keyspace_read_begin(ks, NULL, &d->read) != KEYSPACE_READ_OK)
        return false;
    int64_t wanted = d->next.main;
    skip_to(d, d->read.compact_revision + 1);
    skip_to(d, last - BACKLOG_REVISIONS_MAX);
    d->result = (struct detector_result){ .skipped_revisions = (uint64_t)(d->next.main - wanted) };
    d->read.revision = last;
    memcpy(&d->replicated, list,
           offsetof(struct incidents, items) + list->count * sizeof *list->items);
    const struct repairs *repairs = machine_repairs(m);
    size_t first_run = repairs_find_from(repairs, d->next.main);
    d->repairs.count = repairs->count - first_run;
    memcpy(d->repairs.runs, repairs->runs + first_run, d->repairs.count * sizeof *repairs->runs);
    d->clock = trail->clock;
    d->stamp = 0;
    d->stamp_count = trail_copy(trail, d->next.main, d->stamps);
    if (d->next.main <= last) {
        kv_changes_begin(&d->changes, d->read.view, d->next.main, last);
        d->changes.at.sub = d->next.sub;
        d->changes.defers_values = true;
    }
    return true;
}

struct detector_result detector_end(struct detector *d)
{
    kv_view_close(d->read.view);
    return d->result;
}

/* ---- in the job ---- */

static bool is_listed(const struct detector *d, const struct incident *request)
{
    const struct incidents *list = &d->replicated;
    const struct extent *e = &request->extent;
    size_t kind =
        request->counts[INCIDENT_DELETIONS] > 0 ? INCIDENT_DELETIONS : INCIDENT_OVERWRITES;
    if (e->first_revision > d->inherited)
        return false;
    for (const struct incident *i = list->items; i < list->items + list->count; i++)
        if (i->extent.first_revision <= e->first_revision &&
            e->first_revision <= i->extent.last_revision && i->counts[kind] > 0 &&
            (!e->user[0] || strcmp(e->user, i->extent.user) == 0) &&
            slice_has_prefix(extent_prefix(e), extent_prefix(&i->extent)))
            return true;
    return false;
}

static void request_end(struct detector *d)
{
    if (d->request.counts[INCIDENT_KEYS] > 0 && !is_listed(d, &d->request))
        bursts_add(&d->bursts, &d->request, &d->victims);
    memset(d->request.counts, 0, sizeof d->request.counts);
}

/* A revision that is older than all stamps has no user, and the time of the oldest. */
static void request_begin(struct detector *d, int64_t revision)
{
    struct extent *e = &d->request.extent;
    while (d->stamp + 1 < d->stamp_count && d->stamps[d->stamp + 1].revision <= revision)
        d->stamp++;
    const struct trail_stamp *stamp = &d->stamps[d->stamp];
    slice_copy_text(e->user,
                    slice_of(stamp->user, stamp->revision <= revision ? stamp->user_bytes : 0));
    if (e->first_ms != stamp->wall_ms || d->horizon == 0)
        d->horizon = alerts_horizon(&d->clock, stamp->wall_ms);
    e->first_ms = e->last_ms = stamp->wall_ms;
    e->first_revision = e->last_revision = revision;
    d->victims.created = d->victims.written = revision;
}

static void lookup(struct detector *d, struct kv_record *change, struct sampler *s)
{
    struct kv_record old;
    bool found;
    d->lookups++;
    d->cost += LOOKUP_COST;
    s->counts = kv_view_get(d->read.view, change->key, change->mod.main - 1, !change->tombstone,
                            &d->arena, &old, &found) == KV_OK &&
                found && old.lease == 0;
    if (!s->counts)
        return;
    s->created = old.create_revision;
    s->written = change->tombstone ? old.create_revision : old.mod.main;
    s->is_lost = old.create_revision < d->horizon;
    if (change->tombstone)
        return;
    d->cost += ((uint64_t)change->value_bytes + old.value_bytes) / BYTES_PER_COST;
    bool is_loaded = kv_changes_load(&d->changes, &d->arena, change) == KV_OK;
    s->cosine_permille = is_loaded ? similarity_cosine(old.value, change->value) : 0;
    s->is_lost = s->is_lost && is_loaded && similarity_is_destroyed(old.value, change->value);
}

/* Looks up the first changes of each directory and user, those that follow a loss, and a sample of
 * the others. Once a step has made many lookups, directories share their samples. */
static const struct sampler *sample(struct detector *d, struct kv_record *change,
                                    struct slice directory)
{
    uint64_t hash = checksum(directory, checksum(slice_of_text(d->request.extent.user), 0));
    struct sampler *s = &d->samplers[change->tombstone][hash % SAMPLERS];
    if (s->hash != hash && d->lookups < 2 * EXACT_LOOKUPS)
        *s = (struct sampler){ .hash = hash };
    if (s->changes % SAMPLE_PERIOD == 0 || s->changes < EXACT_CHANGES) {
        lookup(d, change, s);
        if (s->counts && s->is_lost && d->lookups < EXACT_LOOKUPS)
            s->changes = 0;
    }
    s->changes++;
    return s;
}

static void change_add(struct detector *d, struct kv_record *change)
{
    struct extent *e = &d->request.extent;
    uint64_t *counts = d->request.counts;
    if (change->mod.main != e->first_revision) {
        request_end(d);
        request_begin(d, change->mod.main);
    }
    struct slice directory = directory_of(change->key);
    const struct sampler *s = sample(d, change, directory);
    if (!s->counts) {
        bursts_add_leased(&d->bursts, e, directory, change->tombstone);
        return;
    }
    if (counts[INCIDENT_KEYS]++ == 0) {
        slice_copy(e->prefix, directory);
        d->victims.hash = checksum(change->key, 0);
    } else {
        directory = directory_common(extent_prefix(e), directory);
    }
    e->prefix_bytes = (uint8_t)directory.size;
    counts[change->tombstone ? INCIDENT_DELETIONS : INCIDENT_OVERWRITES]++;
    counts[INCIDENT_COSINES] += s->cosine_permille;
    for (size_t n = 0; s->is_lost && n < d->alerts.count; n++)
        counts[INCIDENT_LOST + n] += slice_has_prefix(change->key, d->alerts.scopes[n].prefix);
    if (s->created < d->victims.created)
        d->victims.created = s->created;
    if (s->written < d->victims.written)
        d->victims.written = s->written;
}

/* Returns whether it has reached the end of the history. */
static bool history_read(struct detector *d)
{
    memset(d->samplers, 0, sizeof d->samplers);
    d->lookups = 0;
    for (d->cost = 0; d->next.main <= d->read.revision;) {
        struct kv_record change;
        bool found;
        if (d->cost >= STEP_COST)
            return false;
        arena_reset(&d->arena);
        enum kv_err err = kv_changes_next(&d->changes, &d->arena, &change, &found);
        if (err != KV_OK)
            d->result.skipped_revisions += (uint64_t)(d->read.revision + 1 - d->next.main);
        if (err != KV_OK || !found)
            break;
        if (change.mod.main == d->next.main && change.mod.sub < d->next.sub)
            continue; /* a memtable can only be entered at the start of a revision */
        d->cost += 1 + (change.key.size + change.value.size) / BYTES_PER_COST;
        if ((change.tombstone || change.version > 1) && !repairs_have(&d->repairs, change.mod.main))
            change_add(d, &change);
        d->next = (struct kv_revision){ change.mod.main, change.mod.sub + 1 };
    }
    request_end(d);
    skip_to(d, d->read.revision + 1);
    return true;
}

/* A token bucket limits the proposals, but a new alert does not wait for it. */
static bool may_propose(struct detector *d)
{
    uint64_t paid_ms =
        min_u64(d->proposals_paid_ms, d->wall_ms + PROPOSAL_CREDIT_MS + PROPOSAL_INTERVAL_MS);
    if (paid_ms > d->wall_ms + PROPOSAL_CREDIT_MS &&
        incidents_open(&d->bursts.list, d->wall_ms, INCIDENT_WARNING_MS).count <=
            incidents_open(&d->replicated, d->wall_ms, INCIDENT_WARNING_MS).count) {
        d->proposals_paid_ms = paid_ms;
        return false;
    }
    d->proposals_paid_ms = max_u64(paid_ms, d->wall_ms) + PROPOSAL_INTERVAL_MS;
    return true;
}

void detector_run(struct detector *d)
{
    struct incidents *list = &d->bursts.list;
    resolutions_import(d, &d->replicated);
    arena_init(&d->arena, ARENA_BYTES_MAX);
    bool is_caught_up = history_read(d);
    arena_done(&d->arena);
    bursts_settle(&d->bursts, is_caught_up ? d->wall_ms : d->request.extent.first_ms);
    /* Deletions that have not been read yet must not shrink the population. */
    struct keyspace_read read = d->read;
    read.revision = d->next.main - 1;
    bool is_counting = alerts_update(&d->alerts, list, &read, &d->clock, d->wall_ms);
    bool is_outdated = list_is_outdated(&d->replicated, list);
    if (is_outdated && may_propose(d)) {
        alerts_score(list, &d->read);
        d->result.list = incidents_encode(list, d->row);
    }
    d->result.has_more = !is_caught_up || is_counting;
    d->has_work = d->result.has_more || is_outdated || d->bursts.live > 0;
    for (const struct incident *i = list->items; i < list->items + list->count; i++)
        d->has_work |= (i->flags & INCIDENT_ONGOING) != 0;
}
