#include "server/health/message.h"

#include "server/health/internal.h"

/* Storage for all verdicts of a message, whose lists are consecutive parts of `pointers`. */
struct verdicts {
    Holdfastpb__Verdict *items;
    Holdfastpb__Verdict **pointers;
    size_t count;
};

static Holdfastpb__Verdict *verdict_add(struct verdicts *all, const char *subject,
                                        enum health_status status, const char *text)
{
    Holdfastpb__Verdict *v = &all->items[all->count];
    all->pointers[all->count++] = v;
    holdfastpb__verdict__init(v);
    v->subject = (char *)(uintptr_t)subject; /* packing only reads them */
    v->status = (char *)(uintptr_t)health_status_names[status];
    v->text = (char *)(uintptr_t)text;
    return v;
}

/* Adds either the findings that have a section in the runbook, or the others. Returns how many. */
static size_t findings_add(struct verdicts *all, const struct health *h, bool are_alerts)
{
    size_t before = all->count;
    for (enum health_status status = HEALTH_STATUSES; status-- > HEALTH_OK;) {
        for (size_t i = 0; i < h->finding_count; i++) {
            const struct health_finding *f = &h->findings[i];
            if (f->status != status || (f->alert[0] != '\0') != are_alerts)
                continue;
            Holdfastpb__Verdict *v =
                verdict_add(all, are_alerts ? f->alert : f->check, status, f->message);
            v->fix = (char *)(uintptr_t)f->fix;
            if (f->detail)
                v->detail = (char *)(uintptr_t)f->detail;
        }
    }
    return all->count - before;
}

static bool recoveries_add(const struct health *h, struct arena *a, Holdfastpb__Assessment *to)
{
    Holdfastpb__Recovery *items = arena_alloc(a, HEALTH_DISASTERS * sizeof *items);
    struct health_recovery_cells *cells = arena_alloc(a, HEALTH_DISASTERS * sizeof *cells);
    to->recoveries = arena_alloc(a, HEALTH_DISASTERS * sizeof *to->recoveries);
    if (!items || !cells || !to->recoveries)
        return false;
    for (enum health_disaster i = 0; i < HEALTH_DISASTERS; i++) {
        Holdfastpb__Recovery *r = to->recoveries[to->n_recoveries++] = &items[i];
        cells[i] = health_recovery_cells(h, i);
        holdfastpb__recovery__init(r);
        r->disaster = (char *)(uintptr_t)cells[i].title;
        r->status = (char *)(uintptr_t)health_status_names[h->recoveries[i].status];
        r->answer = (char *)(uintptr_t)cells[i].answer;
        r->loss = cells[i].loss;
        r->time = cells[i].time;
        r->shown = cells[i].shown;
        r->text = (char *)(uintptr_t)h->recoveries[i].text;
    }
    return true;
}

Holdfastpb__Assessment *health_message(const struct health *h, struct arena *a)
{
    size_t count = 2 + h->count + h->standby_count + h->finding_count;
    struct verdicts all = { .items = arena_alloc(a, count * sizeof *all.items),
                            .pointers = arena_alloc(a, count * sizeof *all.pointers) };
    Holdfastpb__Assessment *to = arena_alloc(a, sizeof *to);
    if (!to || !all.items || !all.pointers)
        return NULL;
    holdfastpb__assessment__init(to);
    to->view = (Holdfastpb__NodeView *)(uintptr_t)h->view;
    to->leader = h->leader ? h->leader->id : 0;
    to->headline = verdict_add(&all, h->headline, h->headline_status, h->summary);
    if (h->has_witness)
        to->witness = verdict_add(&all, "Witness", h->witness_status, h->witness_text);
    to->members = all.pointers + all.count;
    to->n_members = h->count;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        Holdfastpb__Verdict *v = verdict_add(&all, m->name, m->status, m->label);
        v->id = m->id;
        v->has_report = m->report != NULL;
        v->fsync_p99_us = m->report ? health_fsync_p99_us(m->report) : 0;
    }
    to->standbys = all.pointers + all.count;
    to->n_standbys = h->standby_count;
    for (const struct health_standby *s = h->standbys; s < h->standbys + h->standby_count; s++)
        verdict_add(&all, s->address, s->status, s->text);
    to->alerts = all.pointers + all.count;
    to->n_alerts = findings_add(&all, h, true);
    to->findings = all.pointers + all.count;
    to->n_findings = findings_add(&all, h, false);
    if (h->has_traffic)
        to->traffic = flows_encode(h->clients.items, h->clients.count, h->prefixes.items,
                                   h->prefixes.count, a);
    return recoveries_add(h, a, to) ? to : NULL;
}
