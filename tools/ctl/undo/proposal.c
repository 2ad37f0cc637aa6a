#include "tools/ctl/undo/proposal.h"

#include <inttypes.h>

#include "base/escape.h"
#include "base/number.h"
#include "proto/pb_value.h"

constexpr uint64_t EDGE_MS = 3000;   /* a write this close to an incident is part of its job */
constexpr uint64_t ALONE_MS = 60000; /* one that is only this close shows that the user is shared */

void undo_proposal_init(struct undo_proposal *p, struct slice by, bool has_archive)
{
    for (size_t n = 0; n < p->count; n++) {
        const Holdfastpb__Incident *i = p->incidents[n];
        struct slice user = by.size > 0 || !has_archive ? by : slice_of_text(i->user);
        p->scopes[n] = (struct undo_scope){ .prefix = slice_of_pb(i->prefix),
                                            .first_revision = i->first_revision,
                                            .last_revision = i->last_revision,
                                            .user = user };
        p->jobs[n] = (struct undo_job){
            .extent = p->scopes[n],
            .is_shared = user.size == 0 || by.size > 0 || slice_is_text(user, "root"),
        };
    }
}

/* ---- the edges of a job ---- */

static bool is_near(const Holdfastpb__Incident *i, const struct undo_event *e, uint64_t wall_ms,
                    uint64_t margin_ms)
{
    return slice_is_text(e->user, i->user) && wall_ms + margin_ms >= i->first_ms &&
           wall_ms <= i->last_ms + margin_ms;
}

static void extent_add(struct undo_scope *extent, const struct undo_event *e)
{
    if (e->revision < extent->first_revision)
        extent->first_revision = e->revision;
    if (e->revision > extent->last_revision)
        extent->last_revision = e->revision;
    for (struct slice *prefix = &extent->prefix; !slice_has_prefix(e->key, *prefix);)
        for (prefix->size--; prefix->size > 0 && prefix->data[prefix->size - 1] != '/';)
            prefix->size--;
}

/* A user that created keys just before may be the application that owns the lost ones. */
static void observe(void *owner, const struct undo_event *e, uint64_t wall_ms)
{
    struct undo_proposal *p = owner;
    bool is_in_job = false;
    for (size_t n = 0; n < p->count; n++)
        is_in_job |= is_near(p->incidents[n], e, wall_ms, EDGE_MS) &&
                     (e->version != 1 || e->revision >= p->incidents[n]->first_revision);
    for (size_t n = 0; n < p->count && !e->is_repair; n++) {
        if (!is_in_job)
            p->jobs[n].is_shared |= is_near(p->incidents[n], e, wall_ms, ALONE_MS);
        else if (is_near(p->incidents[n], e, wall_ms, EDGE_MS))
            extent_add(&p->jobs[n].extent, e);
    }
}

void undo_proposal_attach(struct undo_proposal *p, struct undo_history *h)
{
    h->owner = p;
    h->observed_ms = UINT64_MAX;
    for (size_t n = 0; n < p->count; n++) {
        if (p->jobs[n].is_shared)
            continue;
        h->observe = observe;
        h->observed_ms = min_u64(h->observed_ms, p->incidents[n]->first_ms - ALONE_MS);
    }
}

bool undo_proposal_widen(struct undo_proposal *p)
{
    bool has_changed = false;
    for (size_t n = 0; n < p->count; n++) {
        const struct undo_scope *extent = &p->jobs[n].extent;
        struct undo_scope *scope = &p->scopes[n];
        if (p->jobs[n].is_shared)
            continue;
        has_changed |= extent->prefix.size != scope->prefix.size ||
                       extent->first_revision != scope->first_revision ||
                       extent->last_revision != scope->last_revision;
        *scope = *extent;
    }
    return has_changed;
}

/* ---- the difference from the count ---- */

/* A key has the last of these that applies to any of its changes. */
enum origin : uint8_t {
    ORIGIN_NONE,
    ORIGIN_CREATED,
    ORIGIN_YOUNG,
    ORIGIN_LEASED,
    ORIGIN_OUTSIDE,
    ORIGIN_OVERWRITTEN,
    ORIGIN_DELETED,
    ORIGIN_COUNTABLE,
    ORIGINS,
};

static const char *const explanations[ORIGINS] = {
    [ORIGIN_CREATED] = "were created",
    [ORIGIN_YOUNG] = "are newer than the incident",
    [ORIGIN_LEASED] = "had a lease",
    [ORIGIN_OUTSIDE] = "lie outside its prefix or revisions",
    [ORIGIN_OVERWRITTEN] = "were overwritten, not deleted",
    [ORIGIN_DELETED] = "were deleted, not overwritten",
};

static enum origin origin_of(const struct undo_proposal *p, const struct undo_change *c)
{
    enum origin origin = ORIGIN_OUTSIDE;
    if (!c->before.exists)
        return ORIGIN_CREATED;
    if (c->lease != nullptr)
        return ORIGIN_LEASED;
    if (c->is_young)
        return ORIGIN_YOUNG;
    for (size_t n = 0; n < p->count; n++) {
        const Holdfastpb__Incident *i = p->incidents[n];
        if (c->revision < i->first_revision || c->revision > i->last_revision ||
            !slice_has_prefix(c->key->name, slice_of_pb(i->prefix)))
            continue;
        if (c->after.exists ? i->has_overwrites : i->has_deletions)
            return ORIGIN_COUNTABLE;
        origin = c->after.exists ? ORIGIN_OVERWRITTEN : ORIGIN_DELETED;
    }
    return origin;
}

/* Sets each key's origin. Returns whether a pending revision has no change that an incident could
 * have counted, unless a flag has asked for revisions of its kind. */
static bool origins_find(const struct undo_proposal *p, const struct undo_plan *plan)
{
    bool has_uncounted = false;
    for (size_t i = 0; i < plan->change_count; i++)
        plan->changes[i].key->origin = ORIGIN_NONE;
    for (size_t n = 0; n < plan->unit_count;) {
        const struct undo_revision *r = plan->units[n].revision;
        bool is_pending = false, is_counted = r->only_creates || r->is_short_lived;
        for (; n < plan->unit_count && plan->units[n].revision == r; n++) {
            const struct undo_unit *u = &plan->units[n];
            is_pending |= u->verdict == UNDO_PENDING;
            for (size_t i = 0; u->verdict != UNDO_ONLY_CREATES && i < u->count; i++) {
                int origin = origin_of(p, &u->changes[i]);
                is_counted |= origin == ORIGIN_COUNTABLE;
                if (origin > u->changes[i].key->origin)
                    u->changes[i].key->origin = origin;
            }
        }
        has_uncounted |= is_pending && !is_counted;
    }
    return has_uncounted;
}

bool undo_proposal_compare(const struct undo_proposal *p, const struct undo_plan *plan, FILE *out)
{
    bool has_uncounted = origins_find(p, plan), lacks_user = false, has_range = false;
    uint64_t counted = 0, selected = 0, keys[ORIGINS] = {};
    struct slice examples[ORIGINS] = {};
    for (size_t n = 0; n < p->count; n++) {
        counted += p->incidents[n]->keys;
        lacks_user |= p->scopes[n].user.size == 0;
        has_range |= p->scopes[n].first_revision < p->scopes[n].last_revision;
    }
    for (size_t i = 0; i < plan->change_count; i++) {
        struct undo_key *key = plan->changes[i].key;
        selected += key->origin != ORIGIN_NONE;
        if (keys[key->origin]++ == 0)
            examples[key->origin] = key->name;
        key->origin = ORIGIN_NONE;
    }
    if (selected != counted || keys[ORIGIN_COUNTABLE] != counted)
        fprintf(out, "Counted   %" PRIu64 " keys in the list, but the selection has %" PRIu64 ":\n",
                counted, selected);
    for (size_t o = ORIGIN_CREATED; o < ORIGIN_COUNTABLE; o++)
        if (keys[o] > 0)
            fprintf(out, "          %" PRIu64 " %s, such as %s\n", keys[o], explanations[o],
                    TERMINAL_BYTES(examples[o]));
    if (keys[ORIGIN_COUNTABLE] > counted)
        fprintf(out, "          %" PRIu64 " are others' changes, or were missed by its sampling\n",
                keys[ORIGIN_COUNTABLE] - counted);
    if (keys[ORIGIN_COUNTABLE] < counted)
        fprintf(out, "          the list counts %" PRIu64 " twice, or by estimate\n",
                counted - keys[ORIGIN_COUNTABLE]);
    return lacks_user && (has_uncounted || (has_range && keys[ORIGIN_COUNTABLE] > counted));
}
