/* The list of checks, and those that compare the members' statistics with thresholds. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/format/keys.h"
#include "backup/format/segment.h"
#include "base/buffer.h"
#include "base/escape.h"
#include "base/histogram.h"
#include "base/number.h"
#include "proto/pb_value.h"
#include "server/health/internal.h"

/* The thresholds are those of the alerts and of docs/monitoring.md, so that all three agree. */
enum {
    FSYNC_WARNING_US = 10 * 1000,
    FSYNC_FAILED_US = 100 * 1000,
    FSYNC_SAMPLES = 30, /* five minutes */
    LOAD_SAMPLES = 6,   /* one minute */
    LOAD_FAILURES_MAX = 6,
    RTT_WARNING_US = 150 * 1000,
    ELECTIONS_MAX = 4,
    ELECTIONS_WINDOW_MS = 15 * 60 * 1000,
    DISK_FREE_BYTES_MIN = 2000 * 1000 * 1000,
    DAY_MS = 24 * 3600 * 1000,
};

const char HEALTH_FIX_QUORUM_FIRST[] =
    "Resolve the findings of the quorum check, and run doctor again.";

void health_note(const struct check *c, enum health_status status, const char *fix,
                 const char *format, ...)
{
    static const char reference[] = "(runbook: ";
    struct health *h = c->health;
    if (status > h->status)
        h->status = status;
    if ((status == HEALTH_OK && h->finding_count > c->first) ||
        h->finding_count == HEALTH_FINDINGS_MAX)
        return;
    struct health_finding *f = &h->findings[h->finding_count++];
    *f = (struct health_finding){ .check = c->name, .status = status, .fix = fix };
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(f->message, sizeof f->message, format, arguments);
    va_end(arguments);
    escape_terminal_copy(f->message, sizeof f->message, slice_of_text(f->message));
    const char *alert = strstr(fix, reference);
    if (alert) {
        alert += strlen(reference);
        snprintf(f->alert, sizeof f->alert, "%.*s", (int)strcspn(alert, ")"), alert);
    }
}

/* ---- alarms and versions ---- */

/* Names no prefix: any user may see findings, and they go into support bundles. */
static void note_incidents(const struct check *c)
{
    const struct health *h = c->health;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        uint64_t id = (uint64_t)health_statistic(m->report, "holdfast_incident_id");
        if (id == 0)
            continue;
        health_note(c, HEALTH_WARNING,
                    "Undo it, or add --dismiss if it was intended (runbook: HoldfastIncident).",
                    "incident %" PRIu64 ": many keys were deleted or overwritten; run "
                    "`holdfastctl undo %" PRIu64 "`",
                    id, id);
        return;
    }
}

static void check_alarms(const struct check *c)
{
    static const struct {
        const char *statistic;
        bool is_cluster_wide;
        const char *message;
        const char *fix;
    } alarms[] = {
        { "holdfast_alarm_moved", true, "the cluster is fenced",
          "`holdfastctl alarm list` says why, and how to go on (runbook: HoldfastMoved)." },
        { "holdfast_state_differs", false, "CORRUPT: its data differs from another member's",
          "If no repair follows, choose which to keep (runbook: HoldfastStateDiffers)." },
        { "holdfast_alarm_corrupt", false, "its CORRUPT alarm is active",
          "If no repair follows, choose which to keep (runbook: HoldfastStateDiffers)." },
        { "holdfast_scrub_damage_found", false, "its store is damaged",
          "Bring the other voters back, so that it can be repaired (runbook: "
          "HoldfastDataDamaged)." },
        { "holdfast_disk_low", false, "its disk is nearly full",
          "Free disk space, or enlarge the disk (runbook: HoldfastDiskLow)." },
        { "holdfast_audit_failing", false, "it cannot write its audit log",
          "Make the audit log writable (runbook: HoldfastAuditFails)." },
    };
    const struct health *h = c->health;
    health_check_nospace(c);
    for (size_t i = 0; i < sizeof alarms / sizeof alarms[0]; i++) {
        for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
            if (!health_is_set(m, alarms[i].statistic))
                continue;
            if (alarms[i].is_cluster_wide) {
                health_note(c, HEALTH_FAILED, alarms[i].fix, "%s", alarms[i].message);
                break;
            }
            health_note(c, HEALTH_FAILED, alarms[i].fix, "%s: %s", m->name, alarms[i].message);
        }
    }
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        if (health_statistic(m->report, "holdfast_repairs_started_total") >
            health_statistic(m->report, "holdfast_repairs_finished_total"))
            health_note(c, HEALTH_WARNING, "Check its disk (runbook: HoldfastDataRepaired).",
                        "%s is repairing damaged data from the other members", m->name);
    note_incidents(c);
    health_note(c, HEALTH_OK, "", "no alarm is active");
}

static void check_versions(const struct check *c)
{
    const struct health *h = c->health;
    const struct health_member *first = NULL;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        if (m->report && !first)
            first = m;
        else if (m->report && strcmp(m->report->version, first->report->version) != 0)
            health_note(c, HEALTH_WARNING,
                        "Complete the upgrade (runbook: HoldfastVersionsDiffer).",
                        "%s runs %s, but %s runs %s", m->name, m->report->version, first->name,
                        first->report->version);
    }
    if (first)
        health_note(c, HEALTH_OK, "", "all members run %s", first->report->version);
}

/* ---- clocks ---- */

/* Raft does not depend on the clocks, but point-in-time recovery does. */
static void check_clocks(const struct check *c)
{
    const struct health *h = c->health;
    int64_t skew_ms_min = 0; /* of the two clocks that are furthest apart */
    int64_t skew_ms_max = 0;
    size_t ahead = 0;
    size_t behind = 0;
    for (size_t i = 0; i < h->count; i++) {
        if (h->members[i].report && !c->clocks[i])
            health_note(c, HEALTH_UNKNOWN, HEALTH_FIX_QUORUM_FIRST,
                        "%s did not report its time to the other members", h->members[i].name);
        for (size_t k = 0; k < h->count; k++) {
            if (i == k || !c->clocks[i] || !c->clocks[k])
                continue;
            int64_t least_ms =
                (int64_t)((uint64_t)c->clocks[i]->ms_min - (uint64_t)c->clocks[k]->ms_max);
            int64_t most_ms =
                (int64_t)((uint64_t)c->clocks[i]->ms_max - (uint64_t)c->clocks[k]->ms_min);
            if (most_ms > skew_ms_max)
                skew_ms_max = most_ms;
            if (least_ms > skew_ms_min) {
                skew_ms_min = least_ms;
                ahead = i;
                behind = k;
            }
        }
    }
    if (skew_ms_min > TIMESTAMPS_SKEW_MS)
        health_note(c, HEALTH_FAILED,
                    "Synchronize the clocks with NTP: recovery to a point in time depends on them.",
                    "the clock of %s is at least %" PRId64 " ms ahead of that of %s",
                    h->members[ahead].name, skew_ms_min, h->members[behind].name);
    else if (skew_ms_max > TIMESTAMPS_SKEW_MS)
        health_note(c, HEALTH_UNKNOWN, "Run doctor again.",
                    "the responses were too slow: the skew is between %" PRId64 " and %" PRId64
                    " ms",
                    skew_ms_min, skew_ms_max);
    health_note(c, HEALTH_OK, "", "the clocks differ by at most %" PRId64 " ms", skew_ms_max);
}

/* ---- disks ---- */

static int compare_latencies(const void *a, const void *b)
{
    return NUMBER_ORDER(*(const uint32_t *)a, *(const uint32_t *)b);
}

uint64_t health_fsync_p99_us(const Holdfastpb__MemberStatsResponse *r)
{
    uint32_t recent_us[FSYNC_SAMPLES];
    size_t count = 0;
    for (size_t i = r->n_samples > FSYNC_SAMPLES ? r->n_samples - FSYNC_SAMPLES : 0;
         i < r->n_samples; i++)
        if (r->samples[i]->sync_p99_us > 0)
            recent_us[count++] = r->samples[i]->sync_p99_us;
    if (count > 0) {
        qsort(recent_us, count, sizeof *recent_us, compare_latencies);
        return recent_us[count / 2];
    }
    struct histogram all = { 0 };
    for (size_t i = 0; i < r->n_times; i++) {
        if (strcmp(r->times[i]->name, "etcd_disk_wal_fsync_duration_seconds") != 0)
            continue;
        for (size_t k = 0; k < r->times[i]->n_counts && k <= HISTOGRAM_BOUNDS; k++)
            all.counts[k] = r->times[i]->counts[k];
    }
    return histogram_quantile_us(&all, &(struct histogram){ 0 }, 0.99);
}

static void check_disk_latency(const struct check *c)
{
    const struct health *h = c->health;
    uint64_t worst_us = 0;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        if (!m->report)
            continue;
        uint64_t us = health_fsync_p99_us(m->report);
        worst_us = max_u64(worst_us, us);
        if (us == 0)
            health_note(c, HEALTH_UNKNOWN,
                        h->leader ? "Write a key, and run doctor again." : HEALTH_FIX_QUORUM_FIRST,
                        "%s has not written to its journal since it started", m->name);
        else if (us > FSYNC_WARNING_US)
            health_note(c, us > FSYNC_FAILED_US ? HEALTH_FAILED : HEALTH_WARNING,
                        "Move the data directory to a dedicated SSD (runbook: HoldfastDiskSlow).",
                        "%s: p99 fsync latency is %.1f ms, and should be below %d ms", m->name,
                        (double)us / 1000, FSYNC_WARNING_US / 1000);
    }
    health_note(c, HEALTH_OK, "", "p99 fsync latency is at most %.1f ms", (double)worst_us / 1000);
}

static void check_disk_space(const struct check *c)
{
    const struct health *h = c->health;
    char size[NUMBER_SIZE_TEXT_BYTES];
    uint64_t least_bytes = UINT64_MAX;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        if (!m->report)
            continue;
        uint64_t bytes = health_statistic(m->report, "holdfast_disk_free_bytes");
        least_bytes = min_u64(least_bytes, bytes);
        number_format_size(size, bytes);
        if (bytes == 0)
            health_note(c, HEALTH_UNKNOWN, "Run `df` on its data directory.",
                        "%s has not measured its free space, or has none", m->name);
        else if (bytes < DISK_FREE_BYTES_MIN)
            health_note(c, HEALTH_WARNING,
                        "Free disk space, or enlarge the disk (runbook: HoldfastDiskLow).",
                        "%s has only %s free", m->name, size);
    }
    number_format_size(size, least_bytes);
    health_note(c, HEALTH_OK, "", "each member has at least %s free", size);
}

/* ---- performance ---- */

static void check_load(const struct check *c, const struct health_member *m)
{
    const Holdfastpb__MemberStatsResponse *r = m->report;
    uint64_t refused = 0, timed_out = 0, connections = 0, slow = 0;
    for (size_t i = r->n_samples - min_u64(r->n_samples, LOAD_SAMPLES); i < r->n_samples; i++) {
        refused += r->samples[i]->refused;
        timed_out += r->samples[i]->timed_out;
        connections += r->samples[i]->connections_refused;
        slow += r->samples[i]->rtt_p99_us > RTT_WARNING_US;
    }
    if (refused > LOAD_FAILURES_MAX)
        health_note(c, HEALTH_WARNING,
                    "Find the limit that was reached (runbook: HoldfastOverloaded).",
                    "%s rejected %" PRIu64 " requests in the last minute", m->name, refused);
    if (timed_out > LOAD_FAILURES_MAX)
        health_note(c, HEALTH_WARNING,
                    "Check the disks and links (runbook: HoldfastRequestsTimeOut).",
                    "%" PRIu64 " requests to %s timed out in the last minute", timed_out, m->name);
    if (connections > 0)
        health_note(c, HEALTH_WARNING,
                    "Find the client that holds them (runbook: HoldfastConnectionsRefused).",
                    "%s refused %" PRIu64 " connections in the last minute", m->name, connections);
    if (slow == LOAD_SAMPLES)
        health_note(c, HEALTH_WARNING, "Check its links (runbook: HoldfastNetworkSlow).",
                    "%s: p99 peer round-trip time is above %d ms", m->name, RTT_WARNING_US / 1000);
}

static size_t recent_elections(const Holdfastpb__MemberStatsResponse *r)
{
    size_t count = 0;
    for (size_t i = 0; i < r->n_leader_changes; i++)
        count += r->leader_changes[i]->leader != 0 &&
                 r->leader_changes[i]->unix_ms + ELECTIONS_WINDOW_MS > r->unix_ms;
    return count;
}

/* Slow links are permanent in a distant site, so they do not count as degradation. */
static void check_performance(const struct check *c)
{
    const struct health *h = c->health;
    uint64_t elections = 0;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        if (!m->report)
            continue;
        bool has_slow_disk = strcmp(m->listed->degradation, "disk") == 0;
        if (h->leader && (has_slow_disk || strcmp(m->listed->degradation, "reach") == 0))
            health_note(
                c, HEALTH_WARNING,
                "`holdfastctl survive` shows the figures (runbook: HoldfastMemberDegraded).",
                "%s is degraded by %s", m->name, has_slow_disk ? "a slow disk" : "a broken link");
        check_load(c, m);
        elections = max_u64(elections, recent_elections(m->report));
    }
    if (elections > ELECTIONS_MAX)
        health_note(c, HEALTH_WARNING,
                    "Check the disks and links (runbook: HoldfastLeaderChanges).",
                    "%" PRIu64 " leaders were elected in the last 15 minutes", elections);
    health_note(c, HEALTH_OK, "", "no member is degraded or overloaded");
}

/* ---- backups ---- */

static void check_archive(const struct check *c, const Holdfastpb__BackupStats *b)
{
    static const char fix[] = "Restore access to the repository; `holdfastctl top` shows the error "
                              "(runbook: HoldfastArchiveBehind).";
    if (b->lacks_keys)
        health_note(
            c, HEALTH_FAILED, "Set --backup-keys on all members (docs/backup.md).",
            "nothing is archived: the archive is encrypted, but the leader has no --backup-keys");
    else if (b->behind_ms > HEALTH_ARCHIVE_BEHIND_MS_MAX)
        health_note(c, HEALTH_FAILED, fix, "the archive is %" PRIu64 " s behind",
                    b->behind_ms / 1000);
    else if (b->error[0] != '\0')
        health_note(c, HEALTH_WARNING, fix, "the last operation on the repository failed");
    else if (b->restorable_ms == 0)
        health_note(c, HEALTH_WARNING,
                    "Wait for it; `holdfastctl backup status` shows what can be restored.",
                    "the current timeline has no base backup yet");
    else if (b->verification_age_ms == 0)
        health_note(c, HEALTH_UNKNOWN,
                    "Run doctor again once the leader has scanned the repository.",
                    "the leader does not know when the backup was last verified");
    if (b->fence_error[0] != '\0')
        health_note(c, HEALTH_WARNING,
                    "The leader's log has the reason (runbook: HoldfastFenceCheckFailing).",
                    "the leader cannot check whether another cluster has superseded this one");
    if (b->failed_verification_age_ms > 0)
        health_note(c, HEALTH_FAILED,
                    "The leader takes a new base backup. `holdfastctl backup status` says how to "
                    "verify it (runbook: HoldfastArchiveVerificationFailed).",
                    "a verification has failed: the latest state may be impossible to restore");
    else if (c->health->leader &&
             health_is_set(c->health->leader, "holdfast_archive_damage_age_seconds"))
        health_note(c, HEALTH_WARNING,
                    "Run `holdfastctl backup status` (runbook: HoldfastArchiveDamaged).",
                    "the archive is damaged: some earlier points in time may be lost");
    if (b->verification_age_ms > HEALTH_VERIFICATION_AGE_MS_MAX)
        health_note(c, HEALTH_WARNING,
                    "Run `holdfastctl backup verify` (runbook: HoldfastArchiveUnverified).",
                    "the backup has not been verified for %" PRIu64 " days",
                    b->verification_age_ms / DAY_MS);
    health_note(c, HEALTH_OK, "", "the archive is %" PRIu64 " s behind", b->behind_ms / 1000);
}

bool health_has_other_keys(const struct check *c, const struct health_member *m)
{
    const Holdfastpb__SecurityStats *security = m->report ? m->report->security : NULL;
    return c->input->keys && security && security->backup_recipients.len > 0 &&
           !keys_are_used(c->input->keys, slice_of_pb(security->backup_recipients));
}

static void check_keys(const struct check *c, const struct health_member *m)
{
    if (health_has_other_keys(c, m))
        health_note(c, HEALTH_FAILED,
                    "Check --keys. After a rotation, restart the member with the new key file, and "
                    "run `holdfastctl backup now` (docs/backup.md).",
                    "%s encrypts the backup to other keys than yours", m->name);
}

static void check_pruning(const struct check *c, const Holdfastpb__MemberStatsResponse *leader)
{
    enum { UNPRUNED_DAYS_MAX = 7 };
    uint64_t days = health_statistic(leader, "holdfast_archive_unpruned_seconds") / (DAY_MS / 1000);
    if (days > UNPRUNED_DAYS_MAX)
        health_note(c, HEALTH_WARNING,
                    "To save space, schedule `holdfastctl backup prune` "
                    "(docs/backup.md#test-and-prune-the-backup).",
                    "the archive has outgrown its retention by %" PRIu64 " days", days);
}

static void check_backups(const struct check *c)
{
    const struct health *h = c->health;
    const Holdfastpb__MemberStatsResponse *leader = h->leader ? h->leader->report : NULL;
    if (!h->backup) {
        if (h->lacks_archive)
            health_note(c, HEALTH_WARNING,
                        "Set --backup-repository on all members (docs/backup.md).",
                        "no archive is configured: point-in-time recovery is unavailable");
        return;
    }
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        if (m->votes && m->report && !m->report->backup)
            health_note(c, HEALTH_FAILED, "Set the same --backup-repository on all members.",
                        "%s has no repository, and cannot archive when it is the leader", m->name);
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        check_keys(c, m);
    check_pruning(c, leader);
    if (!leader)
        health_note(c, HEALTH_UNKNOWN, HEALTH_FIX_QUORUM_FIRST,
                    "the state of the archive could not be read from a leader");
    else if (leader->backup)
        check_archive(c, leader->backup);
}

/* Follows the check of the standbys, which lists them. */
static void check_repositories(const struct check *c)
{
    static const char fix[] =
        "Upgrade the object store, or use another (runbook: HoldfastRepositoryFaulty).";
    const struct health *h = c->health;
    const Holdfastpb__MemberStatsResponse *leader = h->leader ? h->leader->report : NULL;
    bool has_lease = false;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        has_lease |= health_is_set(m, "holdfast_archive_lease_enabled");
    if (health_statistic(leader, "holdfast_witness_faulty"))
        health_note(c, HEALTH_FAILED, fix,
                    "the witness's repository is not safe: its conditional writes are not atomic");
    if (health_statistic(leader, "holdfast_archive_fence_faulty") &&
        (has_lease || h->standby_count > 0))
        health_note(c, HEALTH_FAILED, fix,
                    "the repository's conditional writes are not atomic, which %s: two clusters "
                    "could accept writes",
                    has_lease ? "backup-lease relies on" : "the standbys rely on");
    else if (health_statistic(leader, "holdfast_archive_faulty_repositories"))
        health_note(c, HEALTH_WARNING, fix,
                    "a repository's conditional writes are not atomic: it takes backups, but is "
                    "not safe for standbys, backup-lease or a witness");
}

/* ---- security ---- */

/* Such a member may have no data yet, or be about to enable authentication. */
static bool is_closed(const struct health_member *m)
{
    return health_view_of(m) && health_view_of(m)->refuses_clients;
}

static void check_security(const struct check *c)
{
    const struct health *h = c->health;
    bool is_withheld = false;
    bool lacks_auth = false;
    bool has_keys = false;
    const char *without_keys = NULL;
    const char *unverified = NULL;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        const Holdfastpb__SecurityStats *security = m->report ? m->report->security : NULL;
        is_withheld |= m->report && (!security || (!security->has_auth && is_closed(m)));
        lacks_auth |= security && !security->has_auth && !is_closed(m);
        has_keys |= security && m->report->backup && security->has_backup_keys;
        if (security && m->report->backup && !security->has_backup_keys && !without_keys)
            without_keys = m->name;
        if (security && security->has_auth && security->accepts_any_peer)
            unverified = m->name;
    }
    health_compare_settings(c);
    if (is_withheld)
        health_note(c, HEALTH_UNKNOWN,
                    h->leader ? "Run doctor as a user with the root role."
                              : HEALTH_FIX_QUORUM_FIRST,
                    "the security settings could not be read");
    if (lacks_auth)
        health_note(
            c, HEALTH_WARNING,
            "Enable it, unless --client-cert-auth admits only trusted clients (docs/security.md).",
            "authentication is disabled: every client that can connect has full access");
    if (unverified)
        health_note(
            c, HEALTH_FAILED,
            "Listen only on https peer URLs, with --peer-trusted-ca-file (docs/security.md).",
            "%s does not verify its peers: anyone who can reach its peer port can bypass "
            "authentication",
            unverified);
    if (without_keys && has_keys)
        health_note(c, HEALTH_FAILED, "Set --backup-keys on all members (docs/backup.md).",
                    "%s has no --backup-keys, but other members do", without_keys);
    else if (without_keys)
        health_note(c, HEALTH_WARNING, "Set --backup-keys on all members (docs/backup.md).",
                    "%s neither encrypts nor signs the archive", without_keys);
    health_note(c, HEALTH_OK, "", "authentication is enabled, and no member archives without keys");
}

/* ---- all checks ---- */

static void note_missing_responses(const struct check *c)
{
    const struct health *h = c->health;
    char names[HEALTH_TEXT_BYTES];
    struct buffer list = buffer_text(names, sizeof names);
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        if (!m->report)
            buffer_add_format(&list, "%s%s", list.size > 0 ? ", " : "", m->name);
    if (list.size > 0 || h->count == 0)
        health_note(c, HEALTH_UNKNOWN, HEALTH_FIX_QUORUM_FIRST, "no response from %s",
                    h->count > 0 ? names : "any member");
}

void health_run_checks(struct check *c)
{
    static const struct {
        const char *name;
        void (*run)(const struct check *c);
        bool needs_every_member;
    } checks[] = {
        { "operations", health_check_orders, false },
        { "quorum", health_check_quorum, false },
        { "failure-domains", health_check_failure_domains, false },
        { "alarms", check_alarms, true },
        { "versions", check_versions, true },
        { "clock-skew", check_clocks, true },
        { "disk-latency", check_disk_latency, true },
        { "disk-space", check_disk_space, true },
        { "quota", health_check_quota, true },
        { "performance", check_performance, true },
        { "certificates", health_check_certificates, true },
        { "backups", check_backups, true },
        { "standbys", health_check_standbys, false },
        { "repositories", check_repositories, false },
        { "security", check_security, true },
    };
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        c->name = checks[i].name;
        c->first = c->health->finding_count;
        if (checks[i].needs_every_member)
            note_missing_responses(c);
        checks[i].run(c);
    }
}
