#include "server/incident/detector.h"

#include <stdlib.h>

#include "server/incident/burst.h"
#include "server/incident/similarity.h"
#include "storage/kv/changes.h"

enum {
    BACKLOG_REVISIONS_MAX = 200000,
    STEP_COST = 1 << 17, /* in changes passed over; some tens of milliseconds */
    LOOKUP_COST = 16,
    BYTES_PER_COST = 256,
    ARENA_BYTES_MAX = 64 << 20,
    REWRITTEN_COSINE_MAX = 700,
    /* Beyond so many deletions in a revision, one lookup stands for a stride of them. */
    EXACT_DELETIONS = 4096,
    DELETION_STRIDE = 64,
};

/* The progress of reading either deletions or overwrites. */
struct track {
    enum incident_flag kind;
    struct kv_revision next;
    bool is_reading; /* in this step */
    bool is_behind;  /* the last step ran out before the newest revision */
    uint64_t search_until_ms;
    struct kv_changes changes;
    struct window window;
};

struct sample {
    struct kv_changes changes;
    uint32_t sub;
};

struct detector {
    const char *excluded;
    int64_t sampled_revision;
    bool has_bad_sample;
    uint64_t overwrites_until_ms; /* all of them are read until then */
    /* The current step. */
    struct detector_time time;
    struct keyspace_read read;
    struct arena arena;
    uint64_t cost;
    struct detector_result result;
    size_t sample_count, stamp_count;
    struct incidents list;
    uint8_t rows[2][INCIDENTS_ROW_BYTES_MAX];
    struct sample samples[TRAIL_SAMPLES + 1];
    struct trail_stamp stamps[TRAIL_STAMPS];
    struct burst_search search;
    struct track deletions, overwrites;
};

struct detector *detector_new(const char *excluded)
{
    struct detector *d = calloc(1, sizeof *d);
    if (!d)
        return NULL;
    d->excluded = excluded;
    d->deletions.kind = INCIDENT_DELETIONS;
    d->overwrites.kind = INCIDENT_OVERWRITES;
    return d;
}

void detector_free(struct detector *d)
{
    free(d);
}

/* ---- on the loop ---- */

static void track_skip_to(struct track *t, int64_t revision)
{
    if (revision > t->next.main)
        t->next = (struct kv_revision){ .main = revision };
}

static void track_begin(struct detector *d, struct track *t, const struct trail *trail)
{
    int64_t last = d->read.revision;
    int64_t first =
        trail_revision_since(trail, d->time.wall_ms > WINDOW_MS ? d->time.wall_ms - WINDOW_MS : 0);
    if (!t->is_behind)
        track_skip_to(t, first <= last ? first : last + 1);
    int64_t wanted = t->next.main;
    track_skip_to(t, d->read.compact_revision + 1);
    track_skip_to(t, last - BACKLOG_REVISIONS_MAX);
    if (t->is_behind)
        d->result.skipped_revisions += (uint64_t)(t->next.main - wanted);
    t->is_behind = false;
    t->is_reading = t->next.main <= last;
    if (!t->is_reading)
        return;
    kv_changes_begin(&t->changes, d->read.view, t->next.main, last);
    t->changes.at.sub = t->next.sub;
    t->changes.defers_values = true;
}

static void sample_add(struct detector *d, struct kv_revision at)
{
    if (at.main <= d->sampled_revision || at.main <= d->read.compact_revision ||
        at.main > d->read.revision)
        return;
    struct sample *s = &d->samples[d->sample_count++];
    kv_changes_begin(&s->changes, d->read.view, at.main, at.main);
    s->changes.at.sub = s->sub = at.sub;
    s->changes.defers_values = true;
}

static void reading_begin(struct detector *d, const struct trail *trail)
{
    int64_t first = INT64_MAX;
    d->sample_count = 0;
    if (d->deletions.is_reading)
        track_begin(d, &d->deletions, trail);
    if (d->overwrites.is_reading) {
        track_begin(d, &d->overwrites, trail);
        first = d->overwrites.next.main;
    } else {
        sample_add(d, trail->last_overwrite);
        for (size_t i = 0; i < TRAIL_SAMPLES && i < trail->sample_count; i++)
            sample_add(d, trail->samples[i]);
    }
    if (d->deletions.is_reading && d->deletions.next.main < first)
        first = d->deletions.next.main;
    d->stamp_count = trail_copy(trail, first, d->stamps);
    d->sampled_revision = d->read.revision;
    d->has_bad_sample = false;
}

bool detector_begin(struct detector *d, const struct machine *m, struct detector_time time)
{
    const struct keyspace *ks = machine_keyspace(m);
    const struct trail *trail = keyspace_trail(ks);
    const struct incidents *list = machine_incidents(m);
    int64_t revision = keyspace_gapless(ks)->revision;
    bool is_due = time.now_ms < d->deletions.search_until_ms ||
                  time.now_ms < d->overwrites.search_until_ms ||
                  trail->last_overwrite.main > d->sampled_revision;
    bool wants_overwrites = d->has_bad_sample || time.now_ms < d->overwrites_until_ms;
    for (const struct incident *i = list->items; i < list->items + list->count; i++) {
        is_due |= (i->flags & INCIDENT_ONGOING) != 0;
        wants_overwrites |= (i->flags & INCIDENT_OVERWRITES) && !(i->flags & INCIDENT_RESOLVED) &&
                            time.wall_ms < i->extent.last_ms + BURST_RESUME_MS;
    }
    d->overwrites.is_reading = d->overwrites.is_behind || wants_overwrites;
    d->deletions.is_reading =
        d->deletions.is_behind ||
        (trail->last_deletion > 0 && trail->last_deletion >= d->deletions.next.main);
    if (!d->deletions.is_reading)
        track_skip_to(&d->deletions, revision + 1);
    if (!(is_due || d->deletions.is_reading || d->overwrites.is_reading) ||
        keyspace_read_begin(ks, NULL, &d->read) != KEYSPACE_READ_OK)
        return false;
    d->read.revision = revision;
    d->time = time;
    d->list = *list;
    d->result = (struct detector_result){ .has_more = false };
    reading_begin(d, trail);
    return true;
}

struct detector_result detector_end(struct detector *d)
{
    kv_view_close(d->read.view);
    return d->result;
}

/* ---- in the job ---- */

static bool is_excluded(const struct detector *d, struct slice key)
{
    for (const char *at = d->excluded; *at != '\0'; at += *at == ',') {
        struct slice prefix = slice_of(at, strcspn(at, ","));
        if (prefix.size > 0 && slice_has_prefix(key, prefix))
            return true;
        at += prefix.size;
    }
    return false;
}

/* Finds what a change has replaced, unless that was leased. */
static bool previous_get(struct detector *d, const struct kv_record *change,
                         struct kv_record *ret_old)
{
    bool found;
    d->cost += LOOKUP_COST;
    return kv_view_get(d->read.view, change->key, change->mod.main - 1, !change->tombstone,
                       &d->arena, ret_old, &found) == KV_OK &&
           found && ret_old->lease == 0;
}

/* Loads both values if the change is an overwrite that counts. */
static bool overwrite_load(struct detector *d, struct kv_changes *changes, struct kv_record *change,
                           struct kv_record *ret_old)
{
    if (change->version < 2 || change->lease != 0 || is_excluded(d, change->key) ||
        !previous_get(d, change, ret_old))
        return false;
    d->cost += ((uint64_t)change->value_bytes + ret_old->value_bytes) / BYTES_PER_COST;
    return kv_changes_load(changes, &d->arena, change) == KV_OK;
}

static bool sample_is_bad(struct detector *d, struct sample *s)
{
    struct kv_record change, old;
    bool found;
    do {
        arena_reset(&d->arena);
        if (d->cost++ >= STEP_COST ||
            kv_changes_next(&s->changes, &d->arena, &change, &found) != KV_OK || !found)
            return false;
    } while (change.mod.sub < s->sub);
    return overwrite_load(d, &s->changes, &change, &old) &&
           similarity_is_destroyed(old.value, change.value);
}

/* The state of one track's reading within a step. */
struct reading {
    struct track *track;
    size_t stamp;
    int64_t revision;
    uint64_t created, deleted; /* keys, in that revision */
    int64_t born_revision;     /* from its last lookup; 0: the key does not count */
};

static void loss_add(struct detector *d, struct reading *r, struct slice key, struct loss *loss)
{
    struct extent *e = &loss->extent;
    while (r->stamp + 1 < d->stamp_count && d->stamps[r->stamp + 1].revision <= r->revision)
        r->stamp++;
    const struct trail_stamp *stamp = &d->stamps[r->stamp];
    if (stamp->revision <= r->revision)
        slice_copy_text(e->user, slice_of(stamp->user, stamp->user_bytes));
    e->first_ms = e->last_ms = stamp->wall_ms;
    e->first_revision = e->last_revision = r->revision;
    e->prefix_bytes = (uint8_t)directory_of(key).size;
    slice_copy(e->prefix, slice_of(key.data, e->prefix_bytes));
    loss->keys = 1;
    loss->seen_ms = d->time.now_ms;
    if (loss->grade == LOSS_SUSPECT)
        r->track->search_until_ms = d->time.now_ms + BURST_RECENT_MS;
    window_add(&r->track->window, loss);
}

static void overwrite_read(struct detector *d, struct reading *r, struct kv_record *change)
{
    struct kv_record old;
    if (!overwrite_load(d, &r->track->changes, change, &old))
        return;
    uint32_t cosine = similarity_cosine(old.value, change->value);
    if (cosine >= REWRITTEN_COSINE_MAX)
        return;
    bool is_destroyed = similarity_is_destroyed(old.value, change->value);
    if (is_destroyed)
        d->overwrites_until_ms = d->time.now_ms + BURST_QUIET_MS;
    loss_add(d, r, change->key,
             &(struct loss){ .born_revision = old.mod.main,
                             .cosine_permille = cosine,
                             .grade = is_destroyed ? LOSS_SUSPECT : LOSS_ROUTINE });
}

static void deletion_read(struct detector *d, struct reading *r, const struct kv_record *change)
{
    struct kv_record old;
    r->created += change->version == 1;
    if (!change->tombstone || is_excluded(d, change->key))
        return;
    if (r->deleted++ < EXACT_DELETIONS || r->deleted % DELETION_STRIDE == 0)
        r->born_revision = previous_get(d, change, &old) ? old.create_revision : 0;
    if (r->born_revision > 0)
        loss_add(d, r, change->key, &(struct loss){ .born_revision = r->born_revision });
}

/* A transaction that creates as many keys as it deletes has moved them. */
static void revision_end(struct reading *r)
{
    struct window *w = &r->track->window;
    while (r->deleted > 0 && r->created >= r->deleted && w->count > 0 &&
           w->losses[w->count - 1].extent.first_revision == r->revision)
        w->count--;
    r->created = r->deleted = 0;
}

static void track_read(struct detector *d, struct track *t)
{
    struct reading r = { .track = t };
    for (d->cost = 0; d->cost < STEP_COST;) {
        struct kv_record change;
        bool found;
        arena_reset(&d->arena);
        enum kv_err err = kv_changes_next(&t->changes, &d->arena, &change, &found);
        if (err != KV_OK)
            d->result.skipped_revisions += (uint64_t)(d->read.revision + 1 - t->next.main);
        if (err != KV_OK || !found) {
            revision_end(&r);
            track_skip_to(t, d->read.revision + 1);
            return;
        }
        if (change.mod.main == t->next.main && change.mod.sub < t->next.sub)
            continue; /* a memtable can only be entered at the start of a revision */
        if (change.mod.main != r.revision)
            revision_end(&r);
        r.revision = change.mod.main;
        d->cost += 1 + (change.key.size + change.value.size) / BYTES_PER_COST;
        if (t->kind == INCIDENT_DELETIONS)
            deletion_read(d, &r, &change);
        else
            overwrite_read(d, &r, &change);
        t->next = (struct kv_revision){ change.mod.main, change.mod.sub + 1 };
    }
    t->is_behind = true;
}

/* A track that is behind is judged as of the revision that it has reached, and not in the middle of
 * a large one. */
static void track_search(struct detector *d, struct track *t)
{
    struct keyspace_read read = d->read;
    if (d->time.now_ms >= t->search_until_ms || (t->is_behind && t->next.sub > EXACT_DELETIONS))
        return;
    if (t->is_behind)
        read.revision = t->next.main;
    d->search.window = &t->window;
    d->search.kind = t->kind;
    d->search.read = read;
    d->search.now_ms = d->time.now_ms;
    d->search.list = &d->list;
    burst_search(&d->search);
}

void detector_run(struct detector *d)
{
    struct slice before = incidents_encode(&d->list, d->rows[0]);
    arena_init(&d->arena, ARENA_BYTES_MAX);
    d->cost = 0;
    for (size_t i = 0; i < d->sample_count && !d->has_bad_sample; i++)
        d->has_bad_sample = sample_is_bad(d, &d->samples[i]);
    if (d->deletions.is_reading)
        track_read(d, &d->deletions);
    if (d->overwrites.is_reading)
        track_read(d, &d->overwrites);
    arena_done(&d->arena);
    uint32_t behind = (d->deletions.is_behind ? INCIDENT_DELETIONS : 0u) |
                      (d->overwrites.is_behind ? INCIDENT_OVERWRITES : 0u);
    for (struct incident *i = d->list.items; i < d->list.items + d->list.count; i++)
        if (!(i->flags & behind) || d->time.wall_ms > i->extent.last_ms + BURST_RESUME_MS)
            i->flags &= ~(uint32_t)INCIDENT_ONGOING;
    track_search(d, &d->deletions);
    track_search(d, &d->overwrites);
    struct slice after = incidents_encode(&d->list, d->rows[1]);
    if (!slice_equal(before, after))
        d->result.list = after;
    d->result.has_more = d->has_bad_sample || behind != 0;
}
