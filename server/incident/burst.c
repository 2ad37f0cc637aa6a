#include "server/incident/burst.h"

#include <stdlib.h>

#include "base/number.h"

enum {
    KEYS_MIN = 20,
    LOST_PERCENT_MIN = 30,
    RESUMED_KEYS_MIN = 3, /* fewer, after a pause, are taken for ordinary changes */
    DOMINANT_PERCENT = 90,
    GAP_MS_MIN = 2000,
    GAP_PACES = 4,
    REPORT_AFTER_MS = 10000, /* a burst that lasts this long is reported before it ends */
    COUNT_STEPS = 200000,
    COUNT_STEPS_MIN = 100,
    SEARCH_STEPS = 5 * COUNT_STEPS,
    UNCOUNTED_KEYS_MIN = 10000,
};

/* The losses [begin, end) of the window or of the selection. */
struct span {
    size_t begin, end;
};

struct burst {
    struct extent extent;
    uint64_t keys;
    uint64_t old_keys; /* those that were written before it began */
    uint64_t bulk_keys;
    uint64_t cosine_sum;
    uint64_t seen_ms;
};

static bool is_under(const struct loss *l, struct slice prefix)
{
    return slice_has_prefix(extent_prefix(&l->extent), prefix);
}

static uint64_t gap_ms(const struct extent *earlier, const struct extent *later)
{
    return later->first_ms - min_u64(earlier->last_ms, later->first_ms);
}

static bool is_large_share(uint64_t lost, uint64_t total)
{
    return 100 * lost >= LOST_PERCENT_MIN * total;
}

static bool keys_count(struct burst_search *s, struct slice prefix, int64_t revision,
                       uint64_t *ret_count)
{
    uint8_t end[INCIDENT_PREFIX_BYTES_MAX];
    size_t size = prefix.size;
    slice_copy(end, prefix);
    while (size > 0 && ++end[size - 1] == 0)
        size--;
    const struct kv_range range = {
        .start = prefix,
        .end = slice_of(end, size),
        .end_is_open = size == 0,
        .revision = revision > s->read.compact_revision ? revision : s->read.compact_revision,
    };
    uint64_t steps = min_u64(s->steps_left, COUNT_STEPS);
    struct kv_counting counting = { .steps_left = steps };
    bool is_known = false;
    if (steps < COUNT_STEPS_MIN)
        return false;
    enum kv_err err = kv_view_count(s->read.view, &range, &counting, ret_count, &is_known);
    s->steps_left -= max_u64(steps - counting.steps_left, COUNT_STEPS_MIN);
    return err == KV_OK && is_known;
}

/* ---- the selection ---- */

static int by_revision(const void *a, const void *b)
{
    const struct loss *x = *(struct loss *const *)a, *y = *(struct loss *const *)b;
    if (x->extent.first_revision != y->extent.first_revision)
        return x->extent.first_revision < y->extent.first_revision ? -1 : 1;
    return (x > y) - (x < y);
}

/* Selects the unclaimed losses within the scope's prefix, except those of other users. */
static void select_in(struct burst_search *s, struct span part, const struct extent *scope,
                      enum loss_grade grade_max)
{
    s->count = 0;
    for (struct loss *l = s->window->losses + part.begin; l < s->window->losses + part.end; l++)
        if (l->grade <= grade_max && !l->is_claimed && is_under(l, extent_prefix(scope)) &&
            (!scope->user[0] || !l->extent.user[0] || strcmp(scope->user, l->extent.user) == 0))
            s->selected[s->count++] = l;
    qsort(s->selected, s->count, sizeof(struct loss *), by_revision);
}

static void select_span(struct burst_search *s, struct span span)
{
    s->count = span.end - span.begin;
    memmove(s->selected, s->selected + span.begin, s->count * sizeof(struct loss *));
}

static struct span span_during(const struct burst_search *s, const struct extent *e)
{
    struct span span = { 0, s->count };
    while (span.begin < span.end &&
           s->selected[span.begin]->extent.first_revision < e->first_revision)
        span.begin++;
    while (span.end > span.begin &&
           s->selected[span.end - 1]->extent.first_revision > e->last_revision)
        span.end--;
    return span;
}

/* The span must not be empty. */
static struct burst burst_of(const struct burst_search *s, struct span span)
{
    struct burst b = { .extent = s->selected[span.begin]->extent };
    for (size_t i = span.begin; i < span.end; i++) {
        const struct loss *l = s->selected[i];
        extent_include(&b.extent, &l->extent);
        b.keys += l->keys;
        b.old_keys += l->born_revision < b.extent.first_revision ? l->keys : 0;
        b.bulk_keys += l->is_bulk ? l->keys : 0;
        b.cosine_sum += l->cosine_permille * l->keys;
        b.seen_ms = max_u64(b.seen_ms, l->seen_ms);
    }
    return b;
}

static struct burst burst_selected(const struct burst_search *s)
{
    return burst_of(s, (struct span){ 0, s->count });
}

/* ---- when a burst begins and ends ---- */

static uint64_t gap_before(const struct burst_search *s, size_t i)
{
    return gap_ms(&s->selected[i - 1]->extent, &s->selected[i]->extent);
}

/* Returns the median time between two selected keys, rounded up to a power of two. */
static uint64_t pace_ms(const struct burst_search *s)
{
    uint64_t pace = TRAIL_STAMP_MS;
    for (; GAP_PACES * pace < BURST_RESUME_MS; pace *= 2) {
        uint64_t keys = 0, slower = 0;
        for (size_t i = 0; i < s->count; i++) {
            keys += s->selected[i]->keys;
            slower += i > 0 && gap_before(s, i) > pace;
        }
        if (2 * slower <= keys)
            break;
    }
    return pace;
}

static uint64_t pause_ms(const struct burst_search *s)
{
    return max_u64(GAP_MS_MIN, GAP_PACES * pace_ms(s));
}

/* Returns the run of losses without a pause that includes the i-th. */
static struct span run_around(const struct burst_search *s, size_t i, uint64_t pause)
{
    struct span run = { i, i + 1 };
    while (run.begin > 0 && gap_before(s, run.begin) <= pause)
        run.begin--;
    while (run.end < s->count && gap_before(s, run.end) <= pause)
        run.end++;
    return run;
}

static struct span run_largest_recent(const struct burst_search *s)
{
    struct span largest = { 0, 0 };
    uint64_t keys = 0, pause = pause_ms(s);
    for (struct span run = { 0, 0 }; run.end < s->count;) {
        run = run_around(s, run.end, pause);
        struct burst b = burst_of(s, run);
        if (b.keys > keys && s->now_ms - b.seen_ms < BURST_RECENT_MS) {
            largest = run;
            keys = b.keys;
        }
    }
    return largest;
}

/* Adds the neighbouring runs of a job that pauses and resumes. */
static struct span runs_join(const struct burst_search *s, struct span span)
{
    uint64_t pause = pause_ms(s);
    for (struct span run = span; run.begin > 0;) {
        run = run_around(s, run.begin - 1, pause);
        struct burst b = burst_of(s, run);
        if (b.keys >= RESUMED_KEYS_MIN &&
            gap_ms(&b.extent, &s->selected[span.begin]->extent) <= BURST_RESUME_MS)
            span.begin = run.begin;
    }
    for (struct span run = span; run.end < s->count;) {
        run = run_around(s, run.end, pause);
        struct burst b = burst_of(s, run);
        if (b.keys >= RESUMED_KEYS_MIN &&
            gap_ms(&s->selected[span.end - 1]->extent, &b.extent) <= BURST_RESUME_MS)
            span.end = run.end;
    }
    return span;
}

static bool is_adjoining(const struct loss *l, const struct burst *b, uint64_t gap, uint64_t pace)
{
    return l->born_revision < b->extent.first_revision && gap <= 2 * pace &&
           (l->is_bulk || b->bulk_keys < b->keys);
}

/* Adds the routine losses within the burst, and those at its ends that keep its pace. */
static void select_routine(struct burst_search *s, struct span part, const struct burst *b)
{
    uint64_t pace = pace_ms(s);
    select_in(s, part, &b->extent, LOSS_ROUTINE);
    struct span span = span_during(s, &b->extent);
    for (size_t i = 0; i < KEYS_MIN; i++) { /* steady churn would adjoin forever */
        if (span.begin > 0 &&
            is_adjoining(s->selected[span.begin - 1], b, gap_before(s, span.begin), pace))
            span.begin--;
        if (span.end < s->count &&
            is_adjoining(s->selected[span.end], b, gap_before(s, span.end), pace))
            span.end++;
    }
    select_span(s, span);
}

/* ---- where it is ---- */

static struct slice group_of(const struct loss *l, const struct extent *parent)
{
    return parent ? directory_child(extent_prefix(&l->extent), parent->prefix_bytes)
                  : slice_of_text(l->extent.user);
}

/* Groups the selection by child of `parent`, or by user if that is NULL. Returns the group with the
 * majority of the keys if there is one (Boyer and Moore's vote), and else any. */
static struct slice group_largest(const struct burst_search *s, const struct extent *parent,
                                  uint64_t *ret_keys)
{
    struct slice leader = { 0 };
    int64_t lead = 0;
    for (size_t i = 0; i < s->count; i++) {
        struct slice group = group_of(s->selected[i], parent);
        lead += (slice_equal(group, leader) ? 1 : -1) * (int64_t)s->selected[i]->keys;
        if (lead < 0) {
            leader = group;
            lead = -lead;
        }
    }
    *ret_keys = 0;
    for (size_t i = 0; i < s->count; i++)
        if (slice_equal(group_of(s->selected[i], parent), leader))
            *ret_keys += s->selected[i]->keys;
    return leader;
}

static void select_dominant_user(struct burst_search *s)
{
    uint64_t keys;
    size_t kept = 0;
    struct slice user = group_largest(s, NULL, &keys);
    if (user.size == 0 || 100 * keys < DOMINANT_PERCENT * burst_selected(s).keys)
        return;
    for (size_t i = 0; i < s->count; i++)
        if (!s->selected[i]->extent.user[0] || slice_is_text(user, s->selected[i]->extent.user))
            s->selected[kept++] = s->selected[i];
    s->count = kept;
}

/* Whether the losses outside `child` are ordinary changes that merely coincide with the burst: they
 * share no revision with it, and have not depleted the rest of its prefix. */
static bool rest_is_unrelated(struct burst_search *s, const struct burst *b, struct slice child,
                              uint64_t rest_keys)
{
    uint64_t all, inside, all_before, inside_before;
    struct slice prefix = extent_prefix(&b->extent);
    for (size_t i = 1; i < s->count; i++)
        if (s->selected[i - 1]->extent.first_revision == s->selected[i]->extent.first_revision &&
            is_under(s->selected[i - 1], child) != is_under(s->selected[i], child))
            return false;
    if (prefix.size <= 1 && rest_keys < KEYS_MIN / 2 &&
        100 * (b->keys - rest_keys) >= DOMINANT_PERCENT * b->keys)
        return true; /* too little to implicate every application */
    if (!keys_count(s, prefix, s->read.revision, &all) ||
        !keys_count(s, child, s->read.revision, &inside))
        return false;
    if (s->kind == INCIDENT_OVERWRITES)
        return !is_large_share(rest_keys, all - inside);
    return !is_large_share(rest_keys, all - inside + rest_keys) ||
           (keys_count(s, prefix, b->extent.first_revision - 1, &all_before) &&
            keys_count(s, child, b->extent.first_revision - 1, &inside_before) &&
            2 * (all - inside) + rest_keys > 2 * (all_before - inside_before));
}

static void select_narrowest(struct burst_search *s)
{
    select_dominant_user(s);
    for (;;) {
        uint64_t keys;
        size_t kept = 0;
        struct burst b = burst_selected(s);
        struct slice child = group_largest(s, &b.extent, &keys);
        if (2 * keys <= b.keys || !rest_is_unrelated(s, &b, child, b.keys - keys))
            return;
        for (size_t i = 0; i < s->count; i++)
            if (is_under(s->selected[i], child))
                s->selected[kept++] = s->selected[i];
        if (kept == s->count)
            return;
        s->count = kept;
    }
}

/* If one request did nearly everything, single changes before and after it are someone else's. */
static void select_single_request(struct burst_search *s)
{
    struct burst all = burst_selected(s);
    struct span span = { 0, s->count };
    if (100 * all.bulk_keys < DOMINANT_PERCENT * all.keys)
        return;
    while (!s->selected[span.begin]->is_bulk)
        span.begin++;
    while (!s->selected[span.end - 1]->is_bulk)
        span.end--;
    struct extent bulk = burst_of(s, span).extent;
    if (bulk.first_revision == bulk.last_revision && bulk.prefix_bytes == all.extent.prefix_bytes)
        select_span(s, span);
}

/* Whether the burst has left the subdirectory of this loss nearly intact. */
static bool is_bystander(struct burst_search *s, const struct extent *burst, const struct loss *l)
{
    uint64_t before, after, lost = 0;
    struct slice child = group_of(l, burst);
    if (child.size == burst->prefix_bytes || !keys_count(s, child, s->read.revision, &after))
        return false;
    for (size_t i = 0; i < s->count; i++)
        lost += is_under(s->selected[i], child) ? s->selected[i]->keys : 0;
    if (s->kind == INCIDENT_DELETIONS && keys_count(s, child, burst->first_revision - 1, &before))
        lost = min_u64(lost, before - min_u64(after, before));
    return !is_large_share(2 * lost, after);
}

/* A wide prefix has ordinary losses too, which must not prolong the burst. Drops those at either
 * end that are bystanders and out of step with it. */
static void select_without_bystanders(struct burst_search *s)
{
    struct extent burst = burst_selected(s).extent;
    struct span span = { 0, s->count };
    uint64_t pace = pace_ms(s);
    for (size_t i = 1; i < s->count / 2 && is_bystander(s, &burst, s->selected[i - 1]); i++)
        if (gap_before(s, i) > 2 * pace)
            span.begin = i;
    for (size_t i = s->count - 1; i > s->count / 2 && is_bystander(s, &burst, s->selected[i]); i--)
        if (gap_before(s, i) > 2 * pace)
            span.end = i;
    select_span(s, span);
}

/* ---- whether it is an incident ---- */

static bool is_ongoing(const struct burst_search *s, const struct burst *b)
{
    return s->now_ms - b->seen_ms < max_u64(BURST_QUIET_MS, 2 * pace_ms(s));
}

/* Deleted keys that were replaced by others, as in a rollout, are no incident. */
static bool is_incident(struct burst_search *s, const struct burst *b, uint32_t *ret_jaccard)
{
    uint64_t before, after, lost = b->old_keys;
    struct slice prefix = extent_prefix(&b->extent);
    *ret_jaccard = 1000;
    if (lost < KEYS_MIN)
        return false;
    /* Counting passes over tombstones, so the largest deletions exhaust its steps. */
    if (!keys_count(s, prefix, s->read.revision, &after)) {
        if (lost < UNCOUNTED_KEYS_MIN)
            return false;
        after = 0;
    }
    if (!is_large_share(lost, after))
        return false;
    if (s->kind == INCIDENT_OVERWRITES)
        return true;
    if (!keys_count(s, prefix, b->extent.first_revision - 1, &before)) {
        if (lost < UNCOUNTED_KEYS_MIN && b->bulk_keys < KEYS_MIN)
            return false;
        before = after + lost;
    }
    *ret_jaccard =
        (uint32_t)(1000 * min_u64(before - min_u64(lost, before), after) / (after + lost));
    return is_large_share(lost, before) && after + lost / 2 <= before;
}

/* ---- the list ---- */

static void list_remove_at(struct incidents *list, struct incident *i)
{
    memmove(i, i + 1, (size_t)(list->items + --list->count - i) * sizeof *i);
}

static struct incident *list_append(struct incidents *list, const struct extent *e)
{
    if (list->count == INCIDENTS_MAX) {
        struct incident *oldest = list->items;
        for (struct incident *i = list->items; i < list->items + list->count; i++)
            if (i->extent.last_revision < oldest->extent.last_revision)
                oldest = i;
        list->evicted_revision = oldest->extent.last_revision;
        list_remove_at(list, oldest);
    }
    list->items[list->count] = (struct incident){
        .id = ++list->last_id, .extent = *e, .jaccard_permille = 1000, .cosine_permille = 1000
    };
    return &list->items[list->count++];
}

static bool is_same_incident(const struct incident *i, const struct extent *e)
{
    struct slice a = extent_prefix(&i->extent), b = extent_prefix(e);
    return !(i->flags & INCIDENT_RESOLVED) && (slice_has_prefix(a, b) || slice_has_prefix(b, a)) &&
           i->extent.first_revision <= e->last_revision &&
           e->first_revision <= i->extent.last_revision;
}

/* Returns the incident that a burst belongs to, or NULL. Several are merged into the oldest. */
static struct incident *list_find(struct incidents *list, const struct extent *e)
{
    struct incident *found = NULL;
    for (struct incident *i = list->items; i < list->items + list->count;) {
        if (!is_same_incident(i, e)) {
            i++;
        } else if (!found) {
            found = i++;
        } else {
            extent_include(&found->extent, &i->extent);
            found->keys += i->keys;
            found->flags |= i->flags;
            list_remove_at(list, i);
        }
    }
    return found;
}

/* Adds the selection to the incident. */
static void incident_extend(struct burst_search *s, struct incident *i)
{
    struct burst b = burst_selected(s);
    uint64_t keys = i->keys;
    for (size_t n = 0; n < s->count; n++)
        if (!(i->flags & s->kind) || !extent_covers(&i->extent, &s->selected[n]->extent))
            keys += s->selected[n]->keys;
    if (s->kind == INCIDENT_OVERWRITES && keys > i->keys)
        i->cosine_permille = (uint32_t)(b.cosine_sum / b.keys);
    if (is_ongoing(s, &b))
        i->flags |= INCIDENT_ONGOING;
    i->keys = max_u64(keys, b.keys);
    i->flags |= s->kind;
    extent_include(&i->extent, &b.extent);
}

/* Records and claims the selection if it is an incident. */
static bool selection_judge(struct burst_search *s, struct span part)
{
    uint32_t jaccard;
    select_single_request(s);
    struct burst b = burst_selected(s);
    if (!is_incident(s, &b, &jaccard))
        return false;
    select_without_bystanders(s);
    b = burst_selected(s);
    bool is_due = !is_ongoing(s, &b) || b.extent.last_ms >= b.extent.first_ms + REPORT_AFTER_MS;
    select_routine(s, part, &b);
    for (size_t n = 0; n < s->count; n++)
        s->selected[n]->is_claimed = true;
    struct incident *i = list_find(s->list, &b.extent);
    if (!i && is_due && b.extent.last_revision > s->list->evicted_revision)
        i = list_append(s->list, &b.extent);
    if (!i)
        return true;
    if (jaccard < i->jaccard_permille && (!(i->flags & s->kind) || is_ongoing(s, &b)))
        i->jaccard_permille = jaccard;
    incident_extend(s, i);
    return true;
}

/* Follows an incident whose beginning is not in the window, as after a restart. */
static void incident_continue(struct burst_search *s, struct incident *i)
{
    size_t kept = 0;
    for (size_t n = 0; n < s->window->count; n++)
        if (s->window->losses[n].extent.first_revision <= i->extent.first_revision)
            return;
    select_in(s, (struct span){ 0, s->window->count }, &i->extent, LOSS_SUSPECT);
    for (size_t n = 0; n < s->count; n++)
        if (s->selected[n]->born_revision < i->extent.first_revision)
            s->selected[kept++] = s->selected[n];
    s->count = kept;
    if (kept == 0 || gap_ms(&i->extent, &s->selected[0]->extent) > BURST_RESUME_MS)
        return;
    select_span(s, runs_join(s, run_around(s, 0, pause_ms(s))));
    select_without_bystanders(s);
    if (burst_selected(s).keys >= RESUMED_KEYS_MIN &&
        !is_bystander(s, &i->extent, s->selected[s->count / 2]))
        incident_extend(s, i);
}

/* ---- the search ---- */

/* The prefix is chosen before other runs are joined, so that two accidents in different places stay
 * apart. If that yields nothing, the runs may be the small batches of one job. */
static bool largest_judge(struct burst_search *s, struct span part, const struct extent *scope)
{
    select_in(s, part, scope, LOSS_SUSPECT);
    struct span run = run_largest_recent(s);
    if (run.end == 0 || burst_of(s, runs_join(s, run)).keys < KEYS_MIN)
        return false;
    select_span(s, run);
    select_narrowest(s);
    struct extent core = burst_selected(s).extent;
    select_in(s, part, &core, LOSS_SUSPECT);
    select_span(s, runs_join(s, span_during(s, &core)));
    if (selection_judge(s, part))
        return true;
    select_in(s, part, scope, LOSS_SUSPECT);
    struct span joined = runs_join(s, run);
    if (joined.end - joined.begin == run.end - run.begin)
        return false;
    select_span(s, joined);
    select_narrowest(s);
    return selection_judge(s, part);
}

/* Parents go first, so that a burst is one incident and not one for each subdirectory. Every level
 * of the recursion has a longer prefix. */
static void directory_search(struct burst_search *s, struct span part, size_t prefix_bytes)
{
    static const struct extent everything;
    const struct loss *losses = s->window->losses;
    struct slice common = directory_common(extent_prefix(&losses[part.begin].extent),
                                           extent_prefix(&losses[part.end - 1].extent));
    prefix_bytes = (size_t)max_u64(prefix_bytes, common.size);
    for (size_t i = 0; i < INCIDENTS_MAX; i++)
        if (!largest_judge(s, part, &everything))
            break;
    for (struct span child = { part.begin, part.begin }; child.end < part.end;) {
        child.begin = child.end++;
        struct slice name =
            directory_child(extent_prefix(&losses[child.begin].extent), prefix_bytes);
        if (name.size == prefix_bytes)
            continue;
        while (child.end < part.end && is_under(&losses[child.end], name))
            child.end++;
        directory_search(s, child, name.size);
    }
}

void burst_search(struct burst_search *s)
{
    s->steps_left = SEARCH_STEPS;
    window_prepare(s->window, s->list, s->now_ms);
    for (struct incident *i = s->list->items; i < s->list->items + s->list->count; i++)
        if ((i->flags & s->kind) && !(i->flags & INCIDENT_RESOLVED))
            incident_continue(s, i);
    if (s->window->count > 0)
        directory_search(s, (struct span){ 0, s->window->count }, 0);
}
