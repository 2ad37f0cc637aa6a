#include "server/health/health.h"

#include "server/health/internal.h"

const char *const health_status_names[HEALTH_STATUSES] = { "ok", "warning", "unknown", "failed" };

PRINTF_FORMAT(3, 4)
static void headline_set(struct health *h, enum health_status status, const char *format, ...)
{
    struct buffer text = buffer_text(h->headline, sizeof h->headline);
    va_list arguments;
    va_start(arguments, format);
    buffer_add_vformat(&text, format, arguments);
    va_end(arguments);
    h->headline_status = status;
}

static const struct health_finding *finding_of(const struct health *h, const char *check,
                                               enum health_status status)
{
    for (const struct health_finding *f = h->findings; f < h->findings + h->finding_count; f++)
        if (f->status == status && strcmp(f->check, check) == 0)
            return f;
    return NULL;
}

static const struct health_loss *first_fatal_loss(const struct health *h)
{
    for (size_t i = 0; i < h->loss_count && h->tolerance == HEALTH_FAILED; i++)
        if (h->losses[i].status == HEALTH_FAILED)
            return &h->losses[i];
    return NULL;
}

static void headline_with_quorum(struct health *h)
{
    const struct health_loss *fatal = h->voters > 1 ? first_fatal_loss(h) : NULL;
    const struct health_finding *alarm = finding_of(h, "alarms", HEALTH_FAILED);
    const struct health_finding *warning = finding_of(h, "alarms", HEALTH_WARNING);
    uint32_t refusing = health_in_state(h, HEALTH_STATE_REFUSING);
    size_t spare = h->healthy_voters > h->quorum_size ? h->healthy_voters - h->quorum_size : 1;
    if (h->outage)
        headline_set(h, HEALTH_FAILED, "Unavailable: %s", h->outage);
    else if (refusing != 0)
        headline_set(h, HEALTH_FAILED, "Degraded: %s refuses clients",
                     h->members[__builtin_ctz(refusing)].name);
    else if (alarm)
        headline_set(h, HEALTH_FAILED, "Alarm: %s", alarm->message);
    else if (fatal && fatal->domain)
        headline_set(h, HEALTH_WARNING, "Degraded: losing host %s loses quorum", fatal->domain);
    else if (fatal)
        headline_set(h, HEALTH_WARNING, "Degraded: one more failure loses quorum");
    else if (h->tolerance == HEALTH_UNKNOWN)
        headline_set(h, HEALTH_UNKNOWN, "Available: fault tolerance is unknown");
    else if (finding_of(h, "backups", HEALTH_FAILED))
        headline_set(h, HEALTH_WARNING, "Degraded: the backup needs attention");
    else if (finding_of(h, "standbys", HEALTH_WARNING) || finding_of(h, "standbys", HEALTH_FAILED))
        headline_set(h, HEALTH_WARNING, "Degraded: a standby needs attention");
    else if (warning)
        headline_set(h, HEALTH_WARNING, "Available: %s", warning->message);
    else if (h->voters == 1)
        headline_set(h, HEALTH_OK, "Single member: no fault tolerance");
    else if (h->healthy_voters < h->voters)
        headline_set(h, HEALTH_WARNING, "Available: tolerates %zu more failure%s", spare,
                     spare == 1 ? "" : "s");
    else
        headline_set(h, HEALTH_OK, "Healthy: tolerates %zu failure%s", spare,
                     spare == 1 ? "" : "s");
}

static void headline_write(struct health *h)
{
    const struct health_finding *in_doubt = finding_of(h, "operations", HEALTH_FAILED);
    const struct health_finding *pending = finding_of(h, "operations", HEALTH_WARNING);
    if (!h->leader && health_split_brain(h) != 0)
        headline_set(h, HEALTH_FAILED, "Unavailable: split brain");
    else if (in_doubt)
        headline_set(h, HEALTH_FAILED, "In doubt: %s", in_doubt->message);
    else if (pending)
        headline_set(h, h->leader && !h->outage ? HEALTH_WARNING : HEALTH_FAILED, "Pending: %s",
                     pending->message);
    else if (h->view->is_read_only)
        headline_set(h, HEALTH_UNKNOWN, "Standby: read-only");
    else if (h->quorum == HEALTH_QUORUM_UNKNOWN)
        headline_set(h, HEALTH_UNKNOWN, "Unknown: no leader can be confirmed from here");
    else if (h->quorum == HEALTH_QUORUM_LOST)
        headline_set(h, HEALTH_FAILED, "Unavailable: quorum is lost");
    else if (h->quorum == HEALTH_QUORUM_LEADERLESS)
        headline_set(h, HEALTH_FAILED, "No leader");
    else
        headline_with_quorum(h);
}

static void summary_write(struct health *h)
{
    struct buffer text = buffer_text(h->summary, sizeof h->summary);
    uint32_t unknown = health_in_state(h, HEALTH_STATE_UNKNOWN);
    if (h->view->is_read_only) {
        if (h->standby_count == 1)
            buffer_add_format(&text, "This standby %s. ", h->standbys[0].text);
        buffer_add_text(&text, "The state of the members is unknown.");
        return;
    }
    buffer_add_format(&text, "%s%zu of %zu voters are healthy; quorum is %zu.",
                      health_voters_in(h, unknown) > 0 ? "At least " : "", h->healthy_voters,
                      h->voters, h->quorum_size);
    for (const struct health_loss *l = h->losses; l < h->losses + h->loss_count; l++)
        if (h->leader && !h->outage && l->kind == HEALTH_LOSS_ZONE && l->status == HEALTH_FAILED)
            buffer_add_format(&text, " Losing zone %s loses quorum.", l->domain);
}

void health_assess(const struct health_input *input, struct health *ret_health)
{
    struct check c = { .input = input, .health = ret_health };
    memset(ret_health, 0, sizeof *ret_health);
    health_read_reports(&c);
    health_judge_members(&c);
    health_judge_losses(ret_health);
    health_run_checks(&c);
    health_judge_recovery(&c);
    headline_write(ret_health);
    summary_write(ret_health);
}
