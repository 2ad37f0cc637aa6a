/* Answers one question for each disaster: would the cluster recover, with what loss, how soon, and
 * when was that last shown? tests/sim/operator/disaster.c puts the answers to the test. */
#include <inttypes.h>

#include "server/health/internal.h"
#include "state/members/epoch.h"

/* An idle cluster has no lag, but its next write would take this long to leave it. */
enum { SHIP_MS = 1000 };

PRINTF_FORMAT(3, 4)
static void answer(struct health_recovery *r, enum health_status status, const char *format, ...)
{
    struct buffer text = buffer_text(r->text, sizeof r->text);
    va_list arguments;
    va_start(arguments, format);
    buffer_add_vformat(&text, format, arguments);
    va_end(arguments);
    r->status = status;
}

/* ---- failures that the cluster survives without an operator ---- */

static void loss_judge(const struct health *h, const struct health_loss *worst,
                       struct health_recovery *r)
{
    char names[HEALTH_TEXT_BYTES];
    struct buffer list = buffer_text(names, sizeof names);
    if (worst->domain)
        buffer_add_format(&list, "%s %s", worst->kind == HEALTH_LOSS_HOST ? "host" : "zone",
                          worst->domain);
    else if (worst->kind == HEALTH_LOSS_WITNESS)
        buffer_add_text(&list, "the witness");
    else
        health_add_names(&list, h, worst->members);
    if (worst->status == HEALTH_UNKNOWN) {
        answer(r, HEALTH_UNKNOWN, "a quorum cannot be confirmed without %s", names);
    } else if (worst->status == HEALTH_FAILED && (!h->leader || h->outage)) {
        answer(r, HEALTH_FAILED, "the cluster is unavailable already");
    } else if (worst->status == HEALTH_FAILED) {
        answer(r, HEALTH_FAILED, "losing %s loses quorum; recovery would be manual", names);
    } else {
        answer(r, HEALTH_OK, "the other voters continue");
        r->loss_ms = r->shown_ms = 0;
        r->time_ms = 2 * (uint64_t)h->view->election_timeout_ms;
    }
}

static void member_judge(const struct health *h, struct health_recovery *r)
{
    const struct health_loss *worst = nullptr, *fatal_host = nullptr;
    for (const struct health_loss *l = h->losses; l < h->losses + h->loss_count; l++) {
        if (!worst && l->is_single && l->status == h->tolerance)
            worst = l;
        if (l->kind == HEALTH_LOSS_HOST && l->status == HEALTH_FAILED)
            fatal_host = l;
    }
    if (worst)
        loss_judge(h, worst, r);
    else
        answer(r, HEALTH_UNKNOWN, "the members are unknown");
    if (r->status == HEALTH_OK && fatal_host) /* of a cluster on the loopback interface */
        answer(r, HEALTH_OK, "the other voters continue, but losing host %s loses quorum",
               fatal_host->domain);
}

static void zone_judge(const struct health *h, struct health_recovery *r)
{
    const struct health_loss *worst = NULL;
    const struct health_member *zoneless = NULL;
    for (const struct health_loss *l = h->losses; l < h->losses + h->loss_count; l++)
        if (l->kind == HEALTH_LOSS_ZONE && (!worst || l->status > worst->status))
            worst = l;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        if (m->votes && m->zone[0] == '\0' && !zoneless)
            zoneless = m;
    if (worst && (!zoneless || worst->status == HEALTH_FAILED))
        loss_judge(h, worst, r);
    else if (h->is_restricted)
        answer(r, HEALTH_UNKNOWN, "the zones require the root role");
    else if (zoneless)
        answer(r, HEALTH_UNKNOWN, "%s has no --zone", zoneless->name);
    else
        answer(r, HEALTH_UNKNOWN, "the members are unknown");
}

/* ---- a failover ---- */

static const Holdfastpb__BackupStats *leader_backup(const struct health *h)
{
    return h->leader && h->leader->report && !h->outage ? h->leader->report->backup : NULL;
}

/* Nobody knows how far a standby is behind a cluster that does not report. A promotion applies the
 * whole archive, but one that fails to keep up may have been rolled back or replaced. */
static uint64_t failover_loss_ms(const struct health *h, const struct readiness_report *standby)
{
    const Holdfastpb__BackupStats *backup = leader_backup(h);
    if (!backup)
        return HEALTH_UNKNOWN_MS;
    return SHIP_MS + standby->behind_ms + (standby->is_streaming ? 0 : backup->behind_ms);
}

/* A standby's last check may be a minute old, and others of its group may have failed since. Which
 * standbys form a group is not known here. */
static bool may_lack_group(const struct health *h, uint32_t group_size)
{
    size_t ready = 0, silent = 0;
    for (const struct health_standby *s = h->standbys; s < h->standbys + h->standby_count; s++) {
        ready += s->readiness.state == READINESS_READY;
        silent += s->readiness.state == READINESS_UNCHECKED;
    }
    return ready <= group_size / 2 && silent >= group_size - group_size / 2;
}

/* A silent repository is normal once the cluster is lost. Until then, it may be the wrong one. */
static struct health_recovery failover_judge(const struct health *h, const struct health_standby *s,
                                             struct health_recovery r)
{
    const struct readiness_report *report = &s->readiness;
    r.shown_ms = report->passed_age_ms;
    if (report->state != READINESS_READY) {
        answer(&r, readiness_is_blocked(report->state) ? HEALTH_FAILED : HEALTH_UNKNOWN,
               "standby %s %s", s->address, readiness_text(report->state));
    } else if (epoch_of(report->term) != epoch_of(h->view->term)) {
        answer(&r, HEALTH_FAILED, "standby %s follows another timeline", s->address);
    } else if (may_lack_group(h, report->group_size)) {
        answer(&r, HEALTH_UNKNOWN, "standby %s may lack a majority of its group", s->address);
    } else if (report->is_archive_silent && h->leader) {
        answer(&r, HEALTH_UNKNOWN, "the cluster does not write to the repository of standby %s",
               s->address);
    } else {
        answer(&r, HEALTH_OK, "promote standby %s", s->address);
        r.standby = s;
        r.loss_ms = failover_loss_ms(h, report);
        r.time_ms = report->failover_ms;
    }
    return r;
}

/* A standby that is known to be unfit says more than the silent rest of its group. */
static bool is_preferred(const struct health_recovery *a, const struct health_recovery *b)
{
    if (a->status == HEALTH_OK && b->status == HEALTH_OK)
        return a->loss_ms < b->loss_ms;
    return b->status != HEALTH_OK && (a->status == HEALTH_OK || a->status > b->status);
}

static void region_judge(const struct health *h, struct health_recovery *r)
{
    const struct health_recovery blank = *r;
    if (h->lacks_archive)
        answer(r, HEALTH_FAILED, "there is neither a standby nor an archive");
    else if (h->is_restricted)
        answer(r, HEALTH_UNKNOWN, "the standbys require the root role");
    else
        answer(r, HEALTH_UNKNOWN, "no standby is known; a restore needs a repository elsewhere");
    for (size_t i = 0; i < h->standby_count; i++) {
        const struct health_recovery candidate = failover_judge(h, &h->standbys[i], blank);
        if (i == 0 || is_preferred(&candidate, r))
            *r = candidate;
    }
}

/* ---- a restore ---- */

/* The other members may mount that directory from it. */
static const struct health_member *repository_holder(const struct health *h)
{
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        if (m->report && m->report->backup && m->report->backup->is_on_member_disk)
            return m;
    return nullptr;
}

/* Only a drill shows that the operator has the key, and measures the time. Without any record, the
 * verification's age is that of the timeline. */
static void disks_judge(const struct check *c, struct health_recovery *r)
{
    const struct health *h = c->health;
    const Holdfastpb__BackupStats *b = leader_backup(h);
    const struct health_member *holder = repository_holder(h);
    if (b && b->restore_ms != 0)
        r->shown_ms = b->drill_age_ms;
    if (h->lacks_archive) {
        answer(r, HEALTH_FAILED, "no archive is configured");
    } else if (holder) {
        answer(r, HEALTH_FAILED, "the repository is on a disk of %s; move it to other storage",
               holder->name);
    } else if (!b) {
        answer(r, HEALTH_UNKNOWN, "the state of the archive could not be read from a leader");
    } else if (b->failed_verification_age_ms != 0) {
        answer(r, HEALTH_FAILED, "a verification of the backup has failed");
    } else if (health_has_other_keys(c, h->leader)) {
        answer(r, HEALTH_FAILED, "the backup is encrypted to other keys than yours");
    } else if (b->restorable_ms == 0) {
        /* A later epoch can be restored from its parent's, which the leader does not check. */
        answer(r, epoch_of(h->view->term) == 0 ? HEALTH_FAILED : HEALTH_UNKNOWN,
               "the current timeline has no base backup yet");
    } else if (b->error[0] != '\0' || b->fence_error[0] != '\0' ||
               b->behind_ms > HEALTH_ARCHIVE_BEHIND_MS_MAX) {
        answer(r, HEALTH_UNKNOWN, "the leader's access to the repository is failing");
    } else {
        r->loss_ms = SHIP_MS + b->behind_ms;
        r->time_ms = b->restore_ms != 0 ? b->restore_ms : HEALTH_UNKNOWN_MS;
        if (b->restore_ms != 0 && b->verification_age_ms != 0 &&
            b->verification_age_ms <= HEALTH_VERIFICATION_AGE_MS_MAX)
            answer(r, HEALTH_OK, "restore the backup");
        else
            answer(r, HEALTH_WARNING, "run `holdfastctl backup drill` to test a restore");
    }
}

void health_judge_recovery(const struct check *c)
{
    struct health *h = c->health;
    for (struct health_recovery *r = h->recoveries; r < h->recoveries + HEALTH_DISASTERS; r++)
        r->loss_ms = r->time_ms = r->shown_ms = HEALTH_UNKNOWN_MS;
    member_judge(h, &h->recoveries[HEALTH_DISASTER_MEMBER]);
    zone_judge(h, &h->recoveries[HEALTH_DISASTER_ZONE]);
    region_judge(h, &h->recoveries[HEALTH_DISASTER_REGION]);
    disks_judge(c, &h->recoveries[HEALTH_DISASTER_DISKS]);
}

/* ---- for display ---- */

/* Rounds up, so that no loss or delay is understated. */
static void span_format(char ret_text[HEALTH_CELL_BYTES], uint64_t ms, const char *zero,
                        const char *prefix, const char *suffix)
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {
        { 24 * 3600 * 1000, "days" }, { 3600 * 1000, "h" }, { 60 * 1000, "min" }, { 1000, "s" }
    };
    struct buffer text = buffer_text(ret_text, HEALTH_CELL_BYTES);
    size_t i = 0;
    while (units[i].ms > 1000 && ms < 2 * units[i].ms)
        i++;
    if (ms == HEALTH_UNKNOWN_MS || ms == 0)
        buffer_add_text(&text, ms == 0 ? zero : "-");
    else
        buffer_add_format(&text, "%s%" PRIu64 " %s%s", prefix, (ms - 1) / units[i].ms + 1,
                          units[i].name, suffix);
}

struct health_recovery_cells health_recovery_cells(const struct health *h,
                                                   enum health_disaster disaster)
{
    static const char *const names[HEALTH_DISASTERS] = { "member", "zone", "region", "disks" };
    static const char *const titles[HEALTH_DISASTERS] = { "a member", "a zone", "the region",
                                                          "all disks" };
    static const char *const answers[HEALTH_STATUSES] = { "yes", "untested", "unknown", "no" };
    const struct health_recovery *r = &h->recoveries[disaster];
    struct health_recovery_cells cells = { .name = names[disaster],
                                           .title = titles[disaster],
                                           .answer = answers[r->status] };
    span_format(cells.loss, r->loss_ms, "none", "up to ", "");
    span_format(cells.time, r->time_ms, "-", "about ", "");
    span_format(cells.shown, r->shown_ms, "now", "", " ago");
    return cells;
}
