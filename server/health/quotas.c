/* The quotas of prefixes. A full one is its tenant's problem, so it is only ever a warning. */
#include "base/escape.h"
#include "proto/pb_value.h"
#include "server/health/internal.h"

void health_check_full_quotas(const struct check *c)
{
    struct health *h = c->health;
    const struct health_member *m = h->members;
    while (m < h->members + h->count && !(m->report && m->report->n_full_quotas > 0))
        m++;
    if (m == h->members + h->count)
        return;
    health_note(c, HEALTH_WARNING,
                "Delete keys, or raise the quota. `holdfastctl quota list` shows the usage "
                "(runbook: HoldfastQuotaFull).",
                "a prefix has reached its quota, and refuses new keys");
    struct buffer text = buffer_text(h->full_quotas_detail, sizeof h->full_quotas_detail);
    for (size_t i = 0; i < m->report->n_full_quotas; i++)
        buffer_add_format(&text, "%s\"%s\"", i == 0 ? "Full: " : ", ",
                          TERMINAL_BYTES(slice_of_pb(m->report->full_quotas[i])));
    h->findings[h->finding_count - 1].detail = h->full_quotas_detail;
}
