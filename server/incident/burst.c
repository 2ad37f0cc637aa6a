#include "server/incident/burst.h"

#include <math.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/number.h"

enum {
    WAYS = 4,
    PEERS_MAX = 16,
    RUN_GAP_MS_MAX = 250,
    QUIET_MS_MIN = 3000,
    QUIET_MS_MAX = 60000,
    REPEAT_MS = 15000,       /* runs that follow each other this closely are one incident */
    REPORT_AFTER_MS = 10000, /* a burst that lasts this long is listed before it ends */
};

/* In doublings of the gap. A change of pace by less than 2.4 times is ignored, and it takes at
 * least eight requests to establish one. */
#define PACE_SLACK     1.25
#define PACE_STEP_MAX  3.25
#define PACE_THRESHOLD 16.0

static uint64_t elapsed(uint64_t from_ms, uint64_t to_ms)
{
    return to_ms - min_u64(from_ms, to_ms);
}

static uint64_t changes_of(const uint64_t counts[INCIDENT_COUNTS])
{
    return counts[INCIDENT_DELETIONS] + counts[INCIDENT_OVERWRITES];
}

static void counts_subtract(uint64_t from[INCIDENT_COUNTS], const uint64_t counts[INCIDENT_COUNTS])
{
    for (size_t n = 0; n < INCIDENT_COUNTS; n++)
        from[n] -= min_u64(from[n], counts[n]);
}

static bool is_large(const struct tally *t)
{
    return t->counts[INCIDENT_KEYS] >= BURST_KEYS_MIN;
}

/* Whether it mostly deletes keys that are newer than itself. */
static bool is_queue(const struct tally *t)
{
    return t->counts[INCIDENT_DELETIONS] > 2 * t->counts[INCIDENT_KEYS];
}

/* ---- from bursts to incidents ---- */

static struct extent extent_of(const struct stream *s, const struct tally *t)
{
    struct extent e = s->place;
    e.first_revision = t->first_revision;
    e.last_revision = t->last_revision;
    e.first_ms = t->first_ms;
    e.last_ms = t->last_ms;
    return e;
}

/* Leaves out the stragglers of a burst that seems to be over. */
static const struct tally *tally_shown(const struct stream *s)
{
    bool is_over = s->evidence > 0 && is_large(&s->head) &&
                   elapsed(s->head.last_ms, s->burst.last_ms) > s->head.quiet_ms;
    return is_over ? &s->head : &s->burst;
}

/* Returns the burst's incident, or NULL if it does not deserve one. */
static struct incident *record(struct bursts *b, struct stream *s, const struct tally *t)
{
    struct incident *i = list_incident(&b->list, s->id);
    if (s->role != STREAM_MAJOR || !is_large(t)) {
        if (i && !(i->flags & INCIDENT_ALERT))
            list_remove_incident(&b->list, i); /* a subdirectory has taken its changes */
        return NULL;
    }
    if (!i)
        i = list_add_incident(&b->list, t->last_ms);
    if (i->extent.last_revision != t->last_revision)
        i->jaccard_permille = INCIDENT_UNSCORED;
    s->id = i->id;
    i->extent = extent_of(s, t);
    memcpy(i->counts, t->counts, sizeof i->counts);
    return i;
}

static bool is_owned(const struct bursts *b, const struct incident *i)
{
    for (const struct stream *s = b->streams; s < b->streams + BURST_STREAMS; s++)
        if (s->role == STREAM_MAJOR && s->id == i->id)
            return true;
    return false;
}

/* A job repeats itself in one directory, or covers related ones, in turn or all at once. */
static bool is_same_job(const struct extent *x, const struct extent *y, uint32_t flags)
{
    const struct extent *early = x->first_revision <= y->first_revision ? x : y;
    const struct extent *late = early == x ? y : x;
    uint64_t pause_ms = elapsed(early->last_ms, late->first_ms);
    if ((flags & (INCIDENT_RESOLVED | INCIDENT_CUT)) || strcmp(x->user, y->user) != 0 ||
        elapsed(early->first_ms, late->last_ms) > BURST_LOSSES_MS)
        return false;
    if (slice_equal(extent_prefix(x), extent_prefix(y)))
        return pause_ms <= REPEAT_MS;
    if ((flags & INCIDENT_REPEATED) ||
        directory_common(extent_prefix(x), extent_prefix(y)).size == 0)
        return false;
    return early->last_revision < late->first_revision
               ? pause_ms <= QUIET_MS_MIN
               : elapsed(early->first_ms, late->first_ms) <=
                     max_u64(QUIET_MS_MIN, elapsed(late->first_ms, late->last_ms) / 8);
}

/* Returns another incident of the same job whose own bursts have ended, or NULL. */
static struct incident *partner_find(struct bursts *b, const struct incident *of)
{
    for (struct incident *i = b->list.items; i < b->list.items + b->list.count; i++)
        if (i != of && is_same_job(&i->extent, &of->extent, i->flags | of->flags) &&
            !is_owned(b, i))
            return i;
    return NULL;
}

static void revisions_span(struct extent *e, int64_t first_revision, int64_t last_revision)
{
    if (first_revision < e->first_revision)
        e->first_revision = first_revision;
    if (last_revision > e->last_revision)
        e->last_revision = last_revision;
}

/* Returns the joined incident, which keeps the lower ID. */
static struct incident *join(struct incidents *list, struct incident *x, struct incident *y)
{
    struct incident *kept = x < y ? x : y, *other = x < y ? y : x;
    struct extent *e = &kept->extent;
    const struct extent *o = &other->extent;
    if (elapsed(min_u64(e->last_ms, o->last_ms), max_u64(e->first_ms, o->first_ms)) > QUIET_MS_MIN)
        kept->flags |= INCIDENT_REPEATED;
    e->prefix_bytes = (uint8_t)directory_common(extent_prefix(e), extent_prefix(o)).size;
    revisions_span(e, o->first_revision, o->last_revision);
    e->first_ms = min_u64(e->first_ms, o->first_ms);
    e->last_ms = max_u64(e->last_ms, o->last_ms);
    for (size_t n = 0; n < INCIDENT_COUNTS; n++)
        kept->counts[n] += other->counts[n];
    kept->flags |= other->flags;
    kept->jaccard_permille = INCIDENT_UNSCORED;
    list_remove_incident(list, other);
    return kept;
}

/* A job that overwrites keys may also delete a few before, between or after them, or the reverse.
 * Its incident spans those, but does not count them. A single request is taken to be a whole job.
 */
static void other_kind_include(const struct bursts *b, const struct stream *of, struct extent *e)
{
    for (const struct stream *s = b->streams; s < b->streams + BURST_STREAMS; s++) {
        const struct tally *t = &s->burst;
        bool is_apart =
            t->first_revision > e->last_revision || t->last_revision < e->first_revision;
        if (s->role != STREAM_SMALL || s->deletes == of->deletes ||
            (is_apart && (is_queue(t) || e->first_revision == e->last_revision)) ||
            elapsed(t->first_ms, e->first_ms) > QUIET_MS_MIN ||
            elapsed(e->last_ms, t->last_ms) > QUIET_MS_MIN || strcmp(s->place.user, e->user) != 0 ||
            !slice_equal(extent_prefix(&s->place), extent_prefix(e)))
            continue;
        revisions_span(e, t->first_revision, t->last_revision);
    }
}

/* A job that goes key by key may reach the leased ones first or last. A run that lasts much longer
 * than the job is other traffic. */
static void leased_include(const struct bursts *b, const struct stream *of, struct extent *e)
{
    uint64_t first_ms = e->first_ms, last_ms = e->last_ms;
    for (bool has_grown = e->first_revision < e->last_revision; has_grown;) {
        has_grown = false;
        for (const struct leased_run *r = b->runs; r < b->runs + BURST_RUNS; r++) {
            const struct extent *run = &r->extent;
            if (r->deletes != of->deletes || elapsed(run->last_ms, first_ms) > RUN_GAP_MS_MAX ||
                elapsed(last_ms, run->first_ms) > RUN_GAP_MS_MAX ||
                elapsed(run->first_ms, e->first_ms) > QUIET_MS_MIN ||
                elapsed(e->last_ms, run->last_ms) > QUIET_MS_MIN || run->first_revision == 0 ||
                strcmp(run->user, e->user) != 0 ||
                !slice_has_prefix(extent_prefix(run), extent_prefix(e)))
                continue;
            has_grown |= run->first_ms < first_ms || run->last_ms > last_ms;
            first_ms = min_u64(first_ms, run->first_ms);
            last_ms = max_u64(last_ms, run->last_ms);
            revisions_span(e, run->first_revision, run->last_revision);
        }
    }
}

static void stream_end(struct bursts *b, struct stream *s)
{
    uint64_t last_id = b->list.last_id;
    struct incident *i = record(b, s, tally_shown(s)), *partner;
    if (i) {
        other_kind_include(b, s, &i->extent);
        leased_include(b, s, &i->extent);
    }
    s->role = STREAM_FREE;
    b->live--;
    while (i && (partner = partner_find(b, i))) {
        i = join(&b->list, i, partner);
        b->list.last_id = last_id; /* nobody has seen a newer ID */
    }
}

/* Ends the burst after `head`, and begins another with the rest. */
static void stream_cut(struct bursts *b, struct stream *s)
{
    struct incident *i = record(b, s, &s->head);
    if (i)
        i->flags |= INCIDENT_CUT;
    counts_subtract(s->burst.counts, s->head.counts);
    for (size_t n = 0; n < INCIDENT_COUNTS; n++)
        s->burst.counts[n] += s->tail_counts[n];
    s->burst.requests -= min_u64(s->burst.requests, s->head.requests);
    s->burst.first_revision = s->tail_revision;
    s->burst.first_ms = s->tail_ms;
    if (s->evidence <= 0)
        s->burst.quiet_ms = QUIET_MS_MIN;
    s->previous = s->burst;
    s->pace = s->tail_pace;
    memset(s->seen, 0, sizeof s->seen);
    s->evidence = 0;
    s->id = 0;
}

/* ---- streams ---- */

/* A small burst may be the slow start of a large one, unless it is a queue's. */
static bool has_ended(const struct stream *s, uint64_t wall_ms)
{
    const struct tally *t = &s->burst;
    return elapsed(t->last_ms, wall_ms) > (is_large(t) || is_queue(t) ? t->quiet_ms : QUIET_MS_MAX);
}

/* Returns the stream of the request under one of its directories, or else a slot to replace. */
static struct stream *slot_find(struct bursts *b, const struct incident *request,
                                struct slice directory, uint64_t *ret_hash)
{
    bool deletes = request->counts[INCIDENT_DELETIONS] > 0;
    *ret_hash = checksum(directory, checksum(slice_of_text(request->extent.user), deletes));
    struct stream *set = &b->streams[*ret_hash % (BURST_STREAMS / WAYS) * WAYS], *smallest = set;
    for (struct stream *s = set; s < set + WAYS; s++) {
        if (s->role != STREAM_FREE && s->hash == *ret_hash)
            return s;
        if (s->role < smallest->role ||
            (s->role == smallest->role && s->burst.requests < smallest->burst.requests))
            smallest = s;
    }
    return smallest;
}

static struct stream *stream_get(struct bursts *b, const struct incident *request,
                                 struct slice directory)
{
    uint64_t hash;
    const struct extent *e = &request->extent;
    struct stream *s = slot_find(b, request, directory, &hash);
    if (s->role != STREAM_FREE && (s->hash != hash || has_ended(s, e->first_ms)))
        stream_end(b, s);
    if (s->role == STREAM_FREE) {
        *s = (struct stream){ .hash = hash,
                              .role = STREAM_SMALL,
                              .deletes = request->counts[INCIDENT_DELETIONS] > 0,
                              .place = *e,
                              .burst = { .first_revision = e->first_revision,
                                         .first_ms = e->first_ms,
                                         .quiet_ms = QUIET_MS_MIN } };
        s->place.prefix_bytes = (uint8_t)directory.size;
        b->live++;
    }
    return s;
}

static void tail_begin(struct stream *s, const struct tally *head, int64_t revision, uint64_t ms)
{
    s->head = *head;
    s->tail_revision = revision;
    s->tail_ms = ms;
    s->tail_pace = (struct pace){ 0, 0 };
    memset(s->tail_counts, 0, sizeof s->tail_counts);
    s->evidence = 0;
}

/* Weighs the gap before a request. A faster stretch begins with the request before a short gap. */
static void pace_observe(struct stream *s, const struct incident *request)
{
    const struct tally *t = &s->burst;
    uint64_t gap_ms = elapsed(t->last_ms, request->extent.first_ms);
    double gap = log2((double)(gap_ms + TRAIL_STAMP_MS));
    if (s->evidence == 0)
        s->usual_gap = s->pace.gaps > 0 ? s->pace.sum / s->pace.gaps : gap;
    double step = fmax(-PACE_STEP_MAX, fmin(gap - s->usual_gap, PACE_STEP_MAX));
    if (changes_of(request->counts) * BURST_KEYS_MIN * t->requests <= changes_of(t->counts))
        step = PACE_STEP_MAX; /* a small request after large ones */
    if (step > PACE_SLACK && s->evidence <= 0)
        tail_begin(s, t, request->extent.first_revision, request->extent.first_ms);
    else if (step < -PACE_SLACK && s->evidence >= 0)
        tail_begin(s, &s->previous, t->last_revision, t->last_ms);
    if (s->evidence > 0 || step > PACE_SLACK)
        s->evidence = fmax(0, s->evidence + step - PACE_SLACK);
    else
        s->evidence = fmin(0, s->evidence + step + PACE_SLACK);
    s->pace = (struct pace){ s->pace.sum + gap, s->pace.gaps + 1 };
    s->tail_pace = (struct pace){ s->tail_pace.sum + gap, s->tail_pace.gaps + 1 };
    s->burst.quiet_ms = max_u64(t->quiet_ms, min_u64(2 * gap_ms, QUIET_MS_MAX));
}

static void stream_add(struct bursts *b, struct stream *s, const struct incident *request,
                       const struct victims *v)
{
    struct tally *t = &s->burst;
    uint64_t changes = changes_of(request->counts);
    bool is_outsized =
        changes >= BURST_KEYS_MIN && changes * t->requests > 4 * changes_of(t->counts);
    if (is_outsized || (request->counts[INCIDENT_LOST] > 0 &&
                        elapsed(t->first_ms, request->extent.first_ms) > BURST_LOSSES_MS)) {
        tail_begin(s, t, request->extent.first_revision, request->extent.first_ms);
        stream_cut(b, s);
    } else if (t->requests > 0) {
        pace_observe(s, request);
    }
    s->previous = *t;
    /* A value that is newer than the burst may be another client's. */
    uint64_t *seen = &s->seen[v->hash % BURST_SEEN_BITS / 64], bit = UINT64_C(1) << v->hash % 64;
    int64_t oldest = *seen & bit ? v->written : v->created;
    *seen |= bit;
    for (size_t n = 0; n < INCIDENT_COUNTS; n++) {
        bool counts_repeats = n != INCIDENT_KEYS && n < INCIDENT_LOST;
        if (counts_repeats || oldest < t->first_revision)
            t->counts[n] += request->counts[n];
        else if (oldest < s->tail_revision)
            s->tail_counts[n] += request->counts[n];
    }
    t->requests++;
    t->last_revision = request->extent.last_revision;
    t->last_ms = max_u64(request->extent.last_ms, t->first_ms);
    if (fabs(s->evidence) < PACE_THRESHOLD)
        return;
    /* A job may begin in a hurry, or take a moment to get going. */
    if (!is_large(&s->head) &&
        (s->evidence > 0 || elapsed(t->first_ms, s->tail_ms) <= QUIET_MS_MIN))
        s->evidence = 0;
    else
        stream_cut(b, s);
}

/* Counts the user's major streams in other directories that began at about the same time. */
static uint32_t peers_count(const struct bursts *b, const struct stream *of)
{
    uint32_t count = 0;
    uint64_t margin_ms = elapsed(of->burst.first_ms, of->burst.last_ms) + QUIET_MS_MIN;
    for (const struct stream *s = b->streams; s < b->streams + BURST_STREAMS; s++)
        count += s->role == STREAM_MAJOR && s->deletes == of->deletes &&
                 elapsed(s->burst.first_ms, of->burst.first_ms) <= margin_ms &&
                 strcmp(s->place.user, of->place.user) == 0 &&
                 !slice_has_prefix(extent_prefix(&s->place), extent_prefix(&of->place));
    return count;
}

/* Takes the earlier changes of a new major stream back from the directories above it. */
static void stream_promote(struct bursts *b, struct stream *major, const struct incident *request)
{
    major->role = STREAM_MAJOR;
    for (struct slice directory = extent_prefix(&major->place); directory.size > 0;) {
        uint64_t hash;
        directory = directory_parent(directory);
        struct stream *s = slot_find(b, request, directory, &hash);
        if (s->role == STREAM_FREE || s->hash != hash)
            continue;
        bool is_last = s->role == STREAM_MAJOR;
        counts_subtract(s->burst.counts, major->previous.counts);
        s->burst.requests -= min_u64(s->burst.requests, major->previous.requests);
        s->previous = s->burst;
        s->evidence = 0;
        if (s->burst.requests == 0)
            stream_end(b, s);
        if (is_last)
            return;
    }
}

void bursts_add(struct bursts *b, const struct incident *request, const struct victims *v)
{
    for (struct slice at = extent_prefix(&request->extent);; at = directory_parent(at)) {
        struct stream *s = stream_get(b, request, at);
        stream_add(b, s, request, v);
        if (s->role == STREAM_SMALL && changes_of(s->burst.counts) >= BURST_KEYS_MIN) {
            if (peers_count(b, s) < PEERS_MAX)
                stream_promote(b, s, request);
            else
                s->role = STREAM_MINOR;
        }
        if (s->role == STREAM_MAJOR || at.size == 0)
            return;
    }
}

void bursts_add_leased(struct bursts *b, const struct extent *request, struct slice directory,
                       bool deletes)
{
    uint64_t hash = checksum(directory, checksum(slice_of_text(request->user), deletes));
    uint16_t *latest = &b->latest_runs[hash % BURST_RUNS];
    struct leased_run *r = &b->runs[*latest];
    if (r->hash != hash || elapsed(r->extent.last_ms, request->first_ms) > RUN_GAP_MS_MAX) {
        *latest = (uint16_t)(b->run_count++ % BURST_RUNS);
        r = &b->runs[*latest];
        *r = (struct leased_run){ .hash = hash, .deletes = deletes, .extent = *request };
        slice_copy(r->extent.prefix, directory);
        r->extent.prefix_bytes = (uint8_t)directory.size;
    }
    r->extent.last_revision = request->last_revision;
    r->extent.last_ms = request->last_ms;
}

void bursts_init(struct bursts *b, const struct incidents *list)
{
    b->list = *list;
    for (const struct incident *i = list->items; i < list->items + list->count; i++) {
        if (!(i->flags & INCIDENT_ONGOING))
            continue;
        struct stream *s = stream_get(b, i, extent_prefix(&i->extent));
        uint64_t changes = max_u64(changes_of(i->counts), 1);
        uint64_t gap_ms = elapsed(i->extent.first_ms, i->extent.last_ms) / changes;
        s->role = STREAM_MAJOR;
        s->id = i->id;
        s->burst.last_revision = i->extent.last_revision;
        s->burst.last_ms = i->extent.last_ms;
        s->burst.quiet_ms = min_u64(REPEAT_MS + 4 * gap_ms, QUIET_MS_MAX);
        s->burst.requests = changes;
        memcpy(s->burst.counts, i->counts, sizeof i->counts);
        s->previous = s->burst;
        s->pace = (struct pace){ log2((double)(gap_ms + TRAIL_STAMP_MS)), 1 };
    }
}

static int by_last_revision(const void *a, const void *b)
{
    const struct stream *x = *(struct stream *const *)a, *y = *(struct stream *const *)b;
    int order = NUMBER_ORDER(x->burst.last_revision, y->burst.last_revision);
    return order != 0 ? order : NUMBER_ORDER(x, y);
}

/* Until a burst is listed, an incident that it is going to join is ongoing in its place. */
static void stream_report(struct bursts *b, struct stream *s)
{
    struct incident *i = NULL;
    if (s->id != 0 || elapsed(s->burst.first_ms, s->burst.last_ms) >= REPORT_AFTER_MS)
        i = record(b, s, tally_shown(s));
    else if (is_large(&s->burst))
        i = partner_find(b, &(struct incident){ .extent = extent_of(s, &s->burst) });
    if (i && !(i->flags & INCIDENT_RESOLVED))
        i->flags |= INCIDENT_ONGOING;
}

void bursts_settle(struct bursts *b, uint64_t wall_ms)
{
    size_t count = 0;
    for (struct stream *s = b->streams; s < b->streams + BURST_STREAMS; s++)
        if (s->role != STREAM_FREE && has_ended(s, wall_ms))
            b->ended[count++] = s;
    qsort(b->ended, count, sizeof(struct stream *), by_last_revision);
    for (size_t n = 0; n < count; n++)
        stream_end(b, b->ended[n]);
    for (struct incident *i = b->list.items; i < b->list.items + b->list.count; i++) {
        i->flags &= ~(uint32_t)INCIDENT_ONGOING;
        if ((i->flags & INCIDENT_REPEATED) && !(i->flags & INCIDENT_RESOLVED) &&
            elapsed(i->extent.last_ms, wall_ms) <= REPEAT_MS)
            i->flags |= INCIDENT_ONGOING;
    }
    for (struct stream *s = b->streams; s < b->streams + BURST_STREAMS; s++)
        if (s->role == STREAM_MAJOR)
            stream_report(b, s);
}
