#include "tools/ctl/doctor/checks.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/histogram.h"
#include "base/number.h"
#include "server/backup/restore/timestamps.h"
#include "tools/ctl/cluster/state.h"

/* The thresholds are those of the alerts and of docs/monitoring.md, so that all three agree. */
enum {
    FSYNC_WARNING_US = 10 * 1000,
    FSYNC_FAILED_US = 100 * 1000,
    FSYNC_SAMPLES = 30, /* five minutes */
    DISK_FREE_BYTES_MIN = 2000 * 1000 * 1000,
    QUOTA_WARNING_PERCENT = 80,
    CERTIFICATE_DAYS_MIN = 14,
    CA_DAYS_MIN = 30,
    ARCHIVE_BEHIND_MS_MAX = 60 * 1000,
    DAY_MS = 24 * 3600 * 1000,
    VERIFICATION_AGE_MS_MAX = 7 * DAY_MS,
};

const char *const doctor_status_names[DOCTOR_STATUSES] = { "ok", "warning", "unknown", "failed" };

static const char FIX_QUORUM_FIRST[] =
    "Resolve the findings of the quorum check, and run doctor again.";

struct check {
    const struct top *cluster;
    const struct doctor_clock *clocks;
    const struct doctor_endpoints *endpoints;
    struct doctor_report *report;
    const char *name;
    size_t first; /* the position of this check's first finding in the report */
};

/* DOCTOR_OK is recorded only if the check has found nothing else, so every check ends with it. */
PRINTF_FORMAT(4, 5)
static void note(const struct check *c, enum doctor_status status, const char *fix,
                 const char *format, ...)
{
    struct doctor_report *r = c->report;
    if (status == DOCTOR_OK && r->count > c->first)
        return;
    ASSERT(r->count < DOCTOR_FINDINGS_MAX);
    struct doctor_finding *f = &r->findings[r->count++];
    *f = (struct doctor_finding){ .check = c->name, .status = status, .fix = fix };
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(f->message, sizeof f->message, format, arguments);
    va_end(arguments);
    if (status > r->status)
        r->status = status;
}

static bool is_set(const struct top_member *m, const char *statistic)
{
    return m->now && ctl_state_statistic(m->now, statistic) != 0;
}

/* ---- quorum ---- */

static void check_member(const struct check *c, const struct top_member *m)
{
    if (!m->is_started || !m->is_up)
        note(c, m->votes ? DOCTOR_FAILED : DOCTOR_WARNING,
             "Start the member or repair its network, or else replace it (runbook: "
             "HoldfastMemberDown).",
             "%s %s", m->name, m->is_started ? "is down or unreachable" : "has never started");
    else if (!m->now)
        note(c, DOCTOR_UNKNOWN,
             "Check its link to the endpoint (runbook: HoldfastPeerUnreachable).",
             "%s is up, but did not send its statistics", m->name);
    else if (!m->is_caught_up)
        note(c, DOCTOR_WARNING,
             "If the lag keeps growing, find the bottleneck (runbook: HoldfastMemberBehind).",
             "%s is %" PRIu64 " entries behind", m->name, m->entries_behind);
    if (m->is_in_maintenance)
        note(c, DOCTOR_WARNING,
             "End maintenance mode when the work is done: see `holdfastctl maintenance --help`.",
             "%s is in maintenance mode", m->name);
    if (is_set(m, "holdfast_suspended"))
        note(c, DOCTOR_FAILED,
             "The leader's /readyz says what it is waiting for (runbook: HoldfastSuspended).",
             "the cluster serves no clients: %s is waiting for the backup repository", m->name);
    if (is_set(m, "holdfast_witness_wanted") && !is_set(m, "holdfast_witness_usable"))
        note(c, DOCTOR_FAILED,
             "Restore its access to the witness (runbook: HoldfastWitnessUnusable).",
             "%s cannot use the witness", m->name);
    if (is_set(m, "holdfast_witness_in_use"))
        note(c, DOCTOR_FAILED, "Bring the other site back (runbook: HoldfastOneSite).",
             "only the site of %s has the latest writes", m->name);
}

static const char *tolerance_fix(const struct top *t, size_t healthy, size_t voters)
{
    if (healthy < voters)
        return "Do not restart a member until all voters are healthy.";
    if (voters == 2 && !t->has_witness)
        return "Add a third member, or set --witness on both and run `holdfastctl witness add` "
               "(docs/topologies.md).";
    return "Run three or five members (docs/topologies.md).";
}

/* Endpoints are named by their position, since findings must not contain URLs. */
static void check_endpoints(const struct check *c)
{
    const struct doctor_endpoint *items = c->endpoints->items;
    const struct doctor_endpoint *first = NULL;
    for (const struct doctor_endpoint *e = items; e < items + c->endpoints->count; e++) {
        if (e->history == 0)
            continue;
        first = first ? first : e;
        if (e->cluster_id == first->cluster_id && e->history == first->history)
            continue;
        note(c, DOCTOR_FAILED,
             "Correct --endpoints, here and in your clients. If a node was meant to join, stop it, "
             "move its data directory aside, and start it with --join.",
             "endpoints %td and %td belong to different clusters (%" PRIx64 " and %" PRIx64
             "%s); the other findings cover only one",
             first - items + 1, e - items + 1, first->cluster_id, e->cluster_id,
             e->cluster_id == first->cluster_id ? ", with different histories" : "");
        return;
    }
}

static void check_quorum(const struct check *c)
{
    const struct top *t = c->cluster;
    size_t voters = t->has_witness;
    size_t healthy = t->is_witness_healthy;
    bool has_leader = false;
    check_endpoints(c);
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        check_member(c, m);
        voters += m->votes;
        healthy += m->votes && m->is_up && m->is_caught_up;
        has_leader |= is_set(m, "etcd_server_has_leader");
    }
    size_t quorum = voters / 2 + 1;
    if (t->leader == 0 && has_leader)
        note(c, DOCTOR_UNKNOWN,
             "Run doctor again, as a user with the root role if authentication is enabled.",
             "a leader is known, but its view of the cluster could not be read");
    else if (t->leader == 0 || healthy < quorum)
        note(c, DOCTOR_FAILED,
             "Start the members that are down, or repair the network. Do not delete any data "
             "(runbook: HoldfastQuorumLost).",
             "%s: %zu of %zu voters are healthy; quorum is %zu",
             t->leader == 0 ? "no leader" : "no quorum", healthy, voters, quorum);
    else if (healthy == quorum)
        note(c, DOCTOR_WARNING, tolerance_fix(t, healthy, voters),
             "one failure loses quorum: %zu of %zu voters are healthy", healthy, voters);
    else
        note(c, DOCTOR_OK, "", "%zu of %zu voters are healthy; quorum is %zu", healthy, voters,
             quorum);
}

/* Judges the layout as if all members were healthy; their health is the quorum check's concern. */
static void check_failure_domains(const struct check *c)
{
    const struct top *t = c->cluster;
    struct quorum_member members[QUORUM_MEMBERS_MAX];
    size_t count = t->count;
    size_t without_zone = 0;
    if (t->is_restricted) {
        note(c, DOCTOR_UNKNOWN, "Run doctor as a user with the root role.",
             "this user may not read the zones");
        return;
    }
    if (t->leader == 0) {
        note(c, DOCTOR_UNKNOWN, FIX_QUORUM_FIRST, "the zones could not be read from a leader");
        return;
    }
    for (size_t i = 0; i < t->count; i++) {
        members[i] = (struct quorum_member){ t->members[i].zone, t->members[i].votes, true };
        without_zone += members[i].votes && members[i].zone[0] == '\0';
    }
    if (t->has_witness && count < QUORUM_MEMBERS_MAX)
        members[count++] = (struct quorum_member){ "", true, true };
    if (without_zone > 0)
        note(c, DOCTOR_UNKNOWN, "Set --zone on each member to its rack or availability zone.",
             "%zu %s no zone", without_zone, without_zone == 1 ? "voter has" : "voters have");
    for (size_t i = 0; i < t->count; i++) {
        uint32_t zone = quorum_zone_mask(members, t->count, i);
        bool is_first = (zone & ((1u << i) - 1)) == 0;
        if (members[i].zone[0] != '\0' && is_first && !quorum_remains(members, count, zone))
            note(c, DOCTOR_WARNING,
                 t->has_witness
                     ? "Spread the voters evenly over two zones (docs/topologies.md)."
                     : "Spread the voters over three zones, or evenly over two with --witness and "
                       "`holdfastctl witness add` (docs/topologies.md).",
                 "losing zone %s loses quorum", members[i].zone);
    }
    note(c, DOCTOR_OK, "", "the layout tolerates the loss of any zone");
}

/* ---- alarms and versions ---- */

static void check_alarms(const struct check *c)
{
    static const struct {
        const char *statistic;
        bool is_cluster_wide;
        const char *message;
        const char *fix;
    } alarms[] = {
        { "holdfast_alarm_nospace", true, "NOSPACE: the cluster rejects puts",
          "Delete keys and compact, or add capacity (runbook: HoldfastNoSpace)." },
        { "holdfast_alarm_moved", true, "the cluster is fenced by a failover or migration",
          "Point clients at the new cluster (runbook: HoldfastMoved)." },
        { "holdfast_archive_alarm", true, "the backup shows a mass deletion, rewrite or growth",
          "Find out whether it was planned (runbook: HoldfastArchiveAnomaly)." },
        { "holdfast_state_differs", false, "CORRUPT: its data differs from another member's",
          "If no repair follows, choose which to keep (runbook: HoldfastStateDiffers)." },
        { "holdfast_scrub_damage_found", false, "its store is damaged",
          "Bring the other voters back, so that it can be repaired (runbook: "
          "HoldfastDataDamaged)." },
        { "holdfast_disk_low", false, "its disk is nearly full",
          "Free disk space, or enlarge the disk (runbook: HoldfastDiskLow)." },
        { "holdfast_audit_failing", false, "it cannot write its audit log",
          "Make the audit log writable (runbook: HoldfastAuditFails)." },
    };
    const struct top *t = c->cluster;
    for (size_t i = 0; i < sizeof alarms / sizeof alarms[0]; i++) {
        for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
            if (!is_set(m, alarms[i].statistic))
                continue;
            if (alarms[i].is_cluster_wide) {
                note(c, DOCTOR_FAILED, alarms[i].fix, "%s", alarms[i].message);
                break;
            }
            note(c, DOCTOR_FAILED, alarms[i].fix, "%s: %s", m->name, alarms[i].message);
        }
    }
    note(c, DOCTOR_OK, "", "no alarm is active");
}

static void check_versions(const struct check *c)
{
    const struct top *t = c->cluster;
    const struct top_member *first = NULL;
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        if (m->now && !first)
            first = m;
        else if (m->now && strcmp(m->now->version, first->now->version) != 0)
            note(c, DOCTOR_WARNING, "Complete the upgrade (runbook: HoldfastVersionsDiffer).",
                 "%s runs %s, but %s runs %s", m->name, m->now->version, first->name,
                 first->now->version);
    }
    if (first)
        note(c, DOCTOR_OK, "", "all members run %s", first->now->version);
}

/* ---- clocks ---- */

/* Raft does not depend on the clocks, but point-in-time recovery does. */
static void check_clocks(const struct check *c)
{
    const struct top *t = c->cluster;
    int64_t skew_ms_min = 0; /* of the two clocks that are furthest apart */
    int64_t skew_ms_max = 0;
    size_t ahead = 0;
    size_t behind = 0;
    for (size_t i = 0; i < t->count; i++) {
        if (t->members[i].now && !c->clocks[i].is_known)
            note(c, DOCTOR_UNKNOWN, "Run doctor again.", "%s did not report its time",
                 t->members[i].name);
        for (size_t k = 0; k < t->count; k++) {
            if (i == k || !c->clocks[i].is_known || !c->clocks[k].is_known)
                continue;
            int64_t least_ms = c->clocks[i].offset_ms_min - c->clocks[k].offset_ms_max;
            int64_t most_ms = c->clocks[i].offset_ms_max - c->clocks[k].offset_ms_min;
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
        note(c, DOCTOR_FAILED,
             "Synchronize the clocks with NTP: recovery to a point in time depends on them.",
             "the clock of %s is at least %" PRId64 " ms ahead of that of %s",
             t->members[ahead].name, skew_ms_min, t->members[behind].name);
    else if (skew_ms_max > TIMESTAMPS_SKEW_MS)
        note(c, DOCTOR_UNKNOWN, "Run doctor again, on a machine that is closer to the members.",
             "the responses were too slow: the skew is between %" PRId64 " and %" PRId64 " ms",
             skew_ms_min, skew_ms_max);
    note(c, DOCTOR_OK, "", "the clocks differ by at most %" PRId64 " ms", skew_ms_max);
}

/* ---- disk and quota ---- */

static int compare_latencies(const void *a, const void *b)
{
    return NUMBER_ORDER(*(const uint32_t *)a, *(const uint32_t *)b);
}

/* Returns the median of the recent samples' p99, which neither one spike nor a long healthy past
 * distorts. A member without recent writes is judged by all writes since it started. 0: none. */
static uint64_t fsync_p99_us(const Holdfastpb__MemberStatsResponse *r)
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
    const struct top *t = c->cluster;
    uint64_t worst_us = 0;
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        if (!m->now)
            continue;
        uint64_t us = fsync_p99_us(m->now);
        worst_us = max_u64(worst_us, us);
        if (us == 0)
            note(c, DOCTOR_UNKNOWN, "Write a key, and run doctor again.",
                 "%s has not written to its journal since it started", m->name);
        else if (us > FSYNC_WARNING_US)
            note(c, us > FSYNC_FAILED_US ? DOCTOR_FAILED : DOCTOR_WARNING,
                 "Move the data directory to a dedicated SSD (runbook: HoldfastDiskSlow).",
                 "%s: p99 fsync latency is %.1f ms, and should be below %d ms", m->name,
                 (double)us / 1000, FSYNC_WARNING_US / 1000);
    }
    note(c, DOCTOR_OK, "", "p99 fsync latency is at most %.1f ms", (double)worst_us / 1000);
}

static void check_disk_space(const struct check *c)
{
    const struct top *t = c->cluster;
    char size[NUMBER_SIZE_TEXT_BYTES];
    uint64_t least_bytes = UINT64_MAX;
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        if (!m->now)
            continue;
        uint64_t bytes = ctl_state_statistic(m->now, "holdfast_disk_free_bytes");
        least_bytes = min_u64(least_bytes, bytes);
        number_format_size(size, bytes);
        if (bytes == 0)
            note(c, DOCTOR_UNKNOWN, "Run `df` on its data directory.",
                 "%s has not measured its free space, or has none", m->name);
        else if (bytes < DISK_FREE_BYTES_MIN)
            note(c, DOCTOR_WARNING,
                 "Free disk space, or enlarge the disk (runbook: HoldfastDiskLow).",
                 "%s has only %s free", m->name, size);
    }
    number_format_size(size, least_bytes);
    note(c, DOCTOR_OK, "", "each member has at least %s free", size);
}

static void check_quota(const struct check *c)
{
    const struct top *t = c->cluster;
    uint64_t worst_percent = 0;
    bool has_quota = false;
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        uint64_t quota_bytes =
            m->now ? ctl_state_statistic(m->now, "etcd_server_quota_backend_bytes") : 0;
        if (quota_bytes == 0)
            continue;
        uint64_t percent = ctl_state_statistic(m->now, "etcd_mvcc_db_total_size_in_use_in_bytes") *
                           100 / quota_bytes;
        char size[NUMBER_SIZE_TEXT_BYTES];
        number_format_size(size, quota_bytes);
        has_quota = true;
        worst_percent = max_u64(worst_percent, percent);
        /* The alarm is raised by a write that would not fit, so usage may stay below 100%. */
        bool is_full = percent >= 100 || is_set(m, "holdfast_alarm_nospace");
        if (percent >= QUOTA_WARNING_PERCENT)
            note(c, is_full ? DOCTOR_FAILED : DOCTOR_WARNING,
                 "Delete keys and compact, or raise --quota-backend-bytes (runbook: "
                 "HoldfastStoreFillsUp).",
                 "%s uses %" PRIu64 "%% of its quota of %s", m->name, percent, size);
    }
    if (has_quota)
        note(c, DOCTOR_OK, "", "the fullest member uses %" PRIu64 "%% of its quota", worst_percent);
    else
        note(c, DOCTOR_OK, "", "no quota is set");
}

/* ---- certificates ---- */

/* Lowers *days_min to the certificate's remaining days. */
static void check_certificate(const struct check *c, const struct top_member *m, const char *kind,
                              const Holdfastpb__CertificateStats *certificate, int64_t *days_min)
{
    static const char fix[] = "Replace the certificate and key files; no restart is needed "
                              "(runbook: HoldfastCertificateExpires).";
    if (!certificate)
        return;
    if (certificate->days_left < 0)
        note(c, DOCTOR_FAILED, fix, "%s: the %s certificate has expired", m->name, kind);
    else if (certificate->days_left < CERTIFICATE_DAYS_MIN)
        note(c, DOCTOR_WARNING, fix, "%s: the %s certificate expires within %" PRId64 " day%s",
             m->name, kind, certificate->days_left + 1, certificate->days_left == 0 ? "" : "s");
    if (certificate->days_left < *days_min)
        *days_min = certificate->days_left;
}

/* Even an expired CA is only a warning, because the file may also hold its successor. */
static void check_ca(const struct check *c, const struct top_member *m, const char *flag,
                     const Holdfastpb__CertificateStats *ca)
{
    static const char fix[] = "Add a new CA, reissue the certificates, and then remove the old CA "
                              "(runbook: HoldfastCAExpires).";
    if (ca && ca->days_left < 0)
        note(c, DOCTOR_WARNING, fix, "%s: a CA in %s has expired", m->name, flag);
    else if (ca && ca->days_left < CA_DAYS_MIN)
        note(c, DOCTOR_WARNING, fix, "%s: a CA in %s expires within %" PRId64 " day%s", m->name,
             flag, ca->days_left + 1, ca->days_left == 0 ? "" : "s");
}

/* No advance warning, because a CRL may be valid for only a day, and stays in force after that. */
static void check_crl(const struct check *c, const struct top_member *m, const char *flag,
                      const Holdfastpb__CertificateStats *crl)
{
    if (crl && crl->days_left < 0)
        note(c, DOCTOR_WARNING,
             "Replace the file with a current CRL (runbook: HoldfastCRLExpired).",
             "%s: a CRL in %s has expired, and may lack recent revocations", m->name, flag);
}

static void check_certificates(const struct check *c)
{
    const struct top *t = c->cluster;
    int64_t days_min = INT64_MAX;
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        if (!m->now)
            continue;
        const Holdfastpb__TlsStats *tls = m->now->tls;
        if (!tls) {
            note(c, DOCTOR_UNKNOWN, "Upgrade the member.", "%s does not report its certificates",
                 m->name);
            continue;
        }
        check_certificate(c, m, "server", tls->clients, &days_min);
        check_certificate(c, m, "peer", tls->peers, &days_min);
        check_ca(c, m, "--trusted-ca-file", tls->clients_ca);
        check_ca(c, m, "--peer-trusted-ca-file", tls->peers_ca);
        check_crl(c, m, "--client-crl-file", tls->clients_crl);
        check_crl(c, m, "--peer-crl-file", tls->peers_crl);
        bool lacks_peer_tls = !tls->peers && t->count > 1;
        if (!tls->clients || lacks_peer_tls)
            note(c, DOCTOR_WARNING,
                 "Use https URLs, with --cert-file and --peer-cert-file (docs/security.md).",
                 "%s has no certificate for %s", m->name,
                 tls->clients     ? "peers"
                 : lacks_peer_tls ? "clients or peers"
                                  : "clients");
    }
    note(c, DOCTOR_OK, "", "the members' certificates are valid for at least %" PRId64 " days",
         days_min);
}

/* ---- backups ---- */

static void check_archive(const struct check *c, const Holdfastpb__BackupStats *b)
{
    static const char fix[] = "Restore access to the repository; `holdfastctl top` shows the error "
                              "(runbook: HoldfastArchiveBehind).";
    if (strstr(b->error, "has no --backup-keys"))
        note(c, DOCTOR_FAILED, "Set --backup-keys on all members (docs/backup.md).",
             "nothing is archived: the archive is encrypted, but the leader has no --backup-keys");
    else if (b->behind_ms > ARCHIVE_BEHIND_MS_MAX)
        note(c, DOCTOR_FAILED, fix, "the archive is %" PRIu64 " s behind", b->behind_ms / 1000);
    else if (b->error[0] != '\0')
        note(c, DOCTOR_WARNING, fix, "the last operation on the repository failed");
    else if (b->restorable_ms == 0)
        note(c, DOCTOR_WARNING, "Wait for the first base backup, and run doctor again.",
             "there is no restore point yet");
    else if (b->verification_age_ms == 0)
        note(c, DOCTOR_UNKNOWN, "Run doctor again once the leader has scanned the repository.",
             "the leader does not know when the backup was last verified");
    if (b->fence_error[0] != '\0')
        note(c, DOCTOR_WARNING,
             "The leader's log has the reason (runbook: HoldfastFenceCheckFailing).",
             "the leader cannot check whether another cluster has superseded this one");
    if (b->verification_age_ms > VERIFICATION_AGE_MS_MAX)
        note(c, DOCTOR_WARNING,
             "Run `holdfastctl backup verify` (runbook: HoldfastArchiveUnverified).",
             "the backup has not been verified for %" PRIu64 " days",
             b->verification_age_ms / DAY_MS);
    note(c, DOCTOR_OK, "", "the archive is %" PRIu64 " s behind", b->behind_ms / 1000);
}

static void check_backups(const struct check *c)
{
    const struct top *t = c->cluster;
    const Holdfastpb__MemberStatsResponse *leader = NULL;
    bool has_repository = false;
    bool has_response = false;
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        has_response |= m->now != NULL;
        has_repository |= m->now && m->now->backup;
        if (is_set(m, "etcd_server_is_leader") && (t->leader == 0 || t->leader == m->id))
            leader = m->now;
    }
    if (!has_repository) {
        if (has_response)
            note(c, DOCTOR_WARNING, "Set --backup-repository on all members (docs/backup.md).",
                 "no archive is configured: point-in-time recovery is unavailable");
        return;
    }
    for (const struct top_member *m = t->members; m < t->members + t->count; m++)
        if (m->votes && m->now && !m->now->backup)
            note(c, DOCTOR_FAILED, "Set the same --backup-repository on all members.",
                 "%s has no repository, and cannot archive when it is the leader", m->name);
    if (!leader)
        note(c, DOCTOR_UNKNOWN, FIX_QUORUM_FIRST,
             "the state of the archive could not be read from a leader");
    else if (leader->backup)
        check_archive(c, leader->backup);
}

/* ---- security ---- */

static void check_security(const struct check *c)
{
    const struct top *t = c->cluster;
    bool is_withheld = false;
    bool lacks_auth = false;
    bool has_keys = false;
    const char *without_keys = NULL;
    const char *unverified = NULL;
    for (const struct top_member *m = t->members; m < t->members + t->count; m++) {
        const Holdfastpb__SecurityStats *security = m->now ? m->now->security : NULL;
        is_withheld |= m->now && !security;
        lacks_auth |= security && !security->has_auth;
        has_keys |= security && m->now->backup && security->has_backup_keys;
        if (security && m->now->backup && !security->has_backup_keys && !without_keys)
            without_keys = m->name;
        if (security && security->has_auth && security->accepts_any_peer)
            unverified = m->name;
    }
    if (is_withheld)
        note(c, DOCTOR_UNKNOWN, "Run doctor as a user with the root role.",
             "the security settings could not be read");
    if (lacks_auth)
        note(c, DOCTOR_WARNING,
             "Enable it, unless --client-cert-auth admits only trusted clients (docs/security.md).",
             "authentication is disabled: every client that can connect has full access");
    if (unverified)
        note(c, DOCTOR_FAILED,
             "Listen only on https peer URLs, with --peer-trusted-ca-file (docs/security.md).",
             "%s does not verify its peers: anyone who can reach its peer port can bypass "
             "authentication",
             unverified);
    if (without_keys && has_keys)
        note(c, DOCTOR_FAILED, "Set --backup-keys on all members (docs/backup.md).",
             "%s has no --backup-keys, but other members do", without_keys);
    else if (without_keys)
        note(c, DOCTOR_WARNING, "Set --backup-keys on all members (docs/backup.md).",
             "%s neither encrypts nor signs the archive", without_keys);
    note(c, DOCTOR_OK, "", "authentication is enabled, and no member archives without keys");
}

/* ---- all checks ---- */

static void note_missing_responses(const struct check *c)
{
    const struct top *t = c->cluster;
    char names[DOCTOR_MESSAGE_BYTES];
    struct buffer list = buffer_text(names, sizeof names);
    for (const struct top_member *m = t->members; m < t->members + t->count; m++)
        if (!m->now)
            buffer_add_format(&list, "%s%s", list.size > 0 ? ", " : "", m->name);
    if (list.size > 0 || t->count == 0)
        note(c, DOCTOR_UNKNOWN, FIX_QUORUM_FIRST, "no response from %s",
             t->count > 0 ? names : "any member");
}

void doctor_check(const struct top *cluster, const struct doctor_clock *clocks,
                  const struct doctor_endpoints *endpoints, struct doctor_report *ret_report)
{
    static const struct {
        const char *name;
        void (*run)(const struct check *c);
        bool needs_every_member;
    } checks[] = {
        { "quorum", check_quorum, false },
        { "failure-domains", check_failure_domains, false },
        { "alarms", check_alarms, true },
        { "versions", check_versions, true },
        { "clock-skew", check_clocks, true },
        { "disk-latency", check_disk_latency, true },
        { "disk-space", check_disk_space, true },
        { "quota", check_quota, true },
        { "certificates", check_certificates, true },
        { "backups", check_backups, true },
        { "security", check_security, true },
    };
    ret_report->status = DOCTOR_OK;
    ret_report->count = 0;
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        const struct check c = { cluster,    clocks,         endpoints,
                                 ret_report, checks[i].name, ret_report->count };
        if (checks[i].needs_every_member)
            note_missing_responses(&c);
        checks[i].run(&c);
    }
}
