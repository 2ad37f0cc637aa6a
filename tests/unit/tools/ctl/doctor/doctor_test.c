/* Tests the rules of `doctor`, and what its support bundle contains. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "tools/ctl/doctor/report.h"

enum { MEMBERS = 3, STATISTICS_MAX = 20, SAMPLES = 40, DAY_MS = 24 * 3600 * 1000 };

static struct response {
    Holdfastpb__MemberStatsResponse stats;
    Holdfastpb__Statistic statistics[STATISTICS_MAX], *statistic_list[STATISTICS_MAX];
    Holdfastpb__Sample samples[SAMPLES], *sample_list[SAMPLES];
    Holdfastpb__SecurityStats security;
    Holdfastpb__BackupStats backup;
    Holdfastpb__TlsStats tls;
    Holdfastpb__CertificateStats server, peer, ca, crl;
} responses[QUORUM_MEMBERS_MAX];
static struct top cluster;
static struct doctor_clock clocks[QUORUM_MEMBERS_MAX];
static struct doctor_endpoints endpoints;
static struct doctor_report report;

static char *text(const char *constant)
{
    return (char *)(uintptr_t)constant;
}

static void set(size_t member, const char *name, uint64_t value)
{
    struct response *r = &responses[member];
    size_t i = 0;
    while (i < r->stats.n_stats && strcmp(r->statistics[i].name, name) != 0)
        i++;
    cr_assert_lt(i, STATISTICS_MAX);
    r->stats.n_stats += i == r->stats.n_stats;
    holdfastpb__statistic__init(&r->statistics[i]);
    r->statistics[i].name = text(name);
    r->statistics[i].value = value;
    r->statistic_list[i] = &r->statistics[i];
}

static void set_fsync(size_t member, size_t first_sample, uint32_t us)
{
    for (size_t i = first_sample; i < SAMPLES; i++)
        responses[member].samples[i].sync_p99_us = us;
}

static void add_healthy_member(void)
{
    size_t i = cluster.count++;
    struct response *r = &responses[i];
    struct top_member *m = &cluster.members[i];
    holdfastpb__member_stats_response__init(&r->stats);
    holdfastpb__backup_stats__init(&r->backup);
    holdfastpb__tls_stats__init(&r->tls);
    holdfastpb__certificate_stats__init(&r->server);
    for (size_t k = 0; k < SAMPLES; k++) {
        holdfastpb__sample__init(&r->samples[k]);
        r->sample_list[k] = &r->samples[k];
    }
    r->server.days_left = 14;
    r->peer = r->server;
    r->tls.clients = &r->server;
    r->tls.peers = &r->peer;
    r->ca = r->crl = r->server;
    r->ca.days_left = 30;
    r->crl.days_left = 0;
    r->tls.clients_ca = r->tls.peers_ca = &r->ca;
    r->tls.clients_crl = r->tls.peers_crl = &r->crl;
    r->backup.restorable_ms = r->backup.verification_age_ms = 1;
    r->stats.version = text("1.0.0");
    r->stats.stats = r->statistic_list;
    r->stats.samples = r->sample_list;
    r->stats.n_samples = SAMPLES;
    r->stats.backup = &r->backup;
    r->stats.tls = &r->tls;
    holdfastpb__security_stats__init(&r->security);
    r->security.has_auth = r->security.has_backup_keys = true;
    r->stats.security = &r->security;
    set_fsync(i, 0, 10000);
    set(i, "etcd_server_has_leader", 1);
    set(i, "etcd_server_is_leader", i == 0);
    set(i, "holdfast_disk_free_bytes", 2000000000);
    set(i, "etcd_server_quota_backend_bytes", 1000);
    set(i, "etcd_mvcc_db_total_size_in_use_in_bytes", 799);
    *m = (struct top_member){ .id = i + 1, .now = &r->stats };
    m->votes = m->is_started = m->is_up = m->is_caught_up = true;
    snprintf(m->name, sizeof m->name, "n%u", (unsigned)i + 1);
    snprintf(m->zone, sizeof m->zone, "z%u", (unsigned)i + 1);
    clocks[i] = (struct doctor_clock){ true, 5000, 5002 };
}

/* Every value is just on the healthy side of its threshold. */
static void healthy_cluster(void)
{
    cluster.leader = 1;
    while (cluster.count < MEMBERS)
        add_healthy_member();
}

TestSuite(doctor, .init = healthy_cluster);

static void stop(size_t member)
{
    cluster.members[member].is_up = false;
    cluster.members[member].now = NULL;
    clocks[member].is_known = false;
}

/* Expects a finding with this text, and that none of the check's findings is worse. */
static void expect(const char *check, enum doctor_status status, const char *part)
{
    bool is_found = false;
    doctor_check(&cluster, clocks, &endpoints, &report);
    for (size_t i = 0; i < report.count; i++) {
        const struct doctor_finding *f = &report.findings[i];
        if (strcmp(f->check, check) != 0)
            continue;
        cr_assert(f->status <= status && (f->status == DOCTOR_OK) == (status == DOCTOR_OK),
                  "%s: %s", check, f->message);
        cr_assert_eq(f->fix[0] == '\0', f->status == DOCTOR_OK);
        is_found |= f->status == status && strstr(f->message, part);
    }
    cr_assert(is_found, "%s: no finding has \"%s\"", check, part);
    cr_assert_geq(report.status, status);
}

Test(doctor, a_healthy_cluster_passes_every_check)
{
    expect("quorum", DOCTOR_OK, "3 of 3 voters are healthy");
    cr_assert_eq(report.status, DOCTOR_OK);
    cr_assert_eq(report.count, 11);
}

Test(doctor, a_check_that_lacks_a_member_is_unknown)
{
    static const char *const checks[] = { "alarms",     "versions", "clock-skew",   "disk-latency",
                                          "disk-space", "quota",    "certificates", "backups" };
    stop(2);
    expect("quorum", DOCTOR_FAILED, "n3 is down");
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++)
        expect(checks[i], DOCTOR_UNKNOWN, "no response from n3");
    cluster.members[2].is_up = true;
    expect("quorum", DOCTOR_UNKNOWN, "n3 is up, but");
}

Test(doctor, endpoints_must_belong_to_one_cluster)
{
    endpoints = (struct doctor_endpoints){ { { 0xb, 0 }, { 0xa, 7 }, { 0xa, 7 } }, 3 };
    expect("quorum", DOCTOR_OK, "3 of 3");
    endpoints.items[2].cluster_id = 0xc;
    expect("quorum", DOCTOR_FAILED, "endpoints 2 and 3 belong to different clusters (a and c)");
    endpoints.items[2] = (struct doctor_endpoint){ 0xa, 8 };
    expect("quorum", DOCTOR_FAILED, "(a and a, with different histories)");
}

Test(doctor, nothing_passes_without_members)
{
    cluster = (struct top){ 0 };
    doctor_check(&cluster, clocks, &endpoints, &report);
    for (size_t i = 0; i < report.count; i++)
        cr_assert_geq(report.findings[i].status, DOCTOR_UNKNOWN);
}

Test(doctor, an_unreadable_leader_is_not_a_lost_quorum)
{
    cluster.leader = 0;
    expect("quorum", DOCTOR_UNKNOWN, "a leader is known");
    expect("failure-domains", DOCTOR_UNKNOWN, "could not be read");
    expect("backups", DOCTOR_OK, "0 s behind");
    stop(0);
    stop(1);
    set(2, "etcd_server_has_leader", 0);
    expect("quorum", DOCTOR_FAILED, "no leader: 1 of 3");
    expect("backups", DOCTOR_UNKNOWN, "from a leader");
}

Test(doctor, fault_tolerance)
{
    cluster.members[2].is_caught_up = false;
    expect("quorum", DOCTOR_WARNING, "n3 is 0 entries behind");
    expect("quorum", DOCTOR_WARNING, "one failure loses quorum: 2 of 3");
    cluster.members[2].votes = false;
    stop(2);
    expect("quorum", DOCTOR_WARNING, "n3 is down");
    cluster.count = 2;
    expect("quorum", DOCTOR_WARNING, "one failure loses quorum: 2 of 2");
    expect("failure-domains", DOCTOR_WARNING, "losing zone z2");
    cluster.has_witness = cluster.is_witness_healthy = true;
    expect("quorum", DOCTOR_OK, "3 of 3");
    expect("failure-domains", DOCTOR_OK, "any zone");
    set(1, "holdfast_witness_wanted", 1);
    expect("quorum", DOCTOR_FAILED, "n2 cannot use the witness");
    set(0, "holdfast_witness_in_use", 1);
    expect("quorum", DOCTOR_FAILED, "only the site of n1");
}

Test(doctor, failure_domains)
{
    cluster.members[1].zone[1] = '1';
    expect("failure-domains", DOCTOR_WARNING, "losing zone z1 loses quorum");
    cr_assert_eq(report.count, 11, "a zone is reported once");
    cluster.members[1].zone[0] = '\0';
    expect("failure-domains", DOCTOR_UNKNOWN, "1 voter has no zone");
    cluster.is_restricted = true;
    expect("failure-domains", DOCTOR_UNKNOWN, "may not read the zones");
}

Test(doctor, alarms_and_versions)
{
    for (size_t i = 0; i < MEMBERS; i++)
        set(i, "holdfast_alarm_nospace", 1);
    expect("alarms", DOCTOR_FAILED, "NOSPACE");
    cr_assert_eq(report.count, 11, "an alarm of the cluster is reported once");
    set(1, "holdfast_state_differs", 1);
    expect("alarms", DOCTOR_FAILED, "n2: CORRUPT");
    responses[2].stats.version = text("1.1.0");
    expect("versions", DOCTOR_WARNING, "n3 runs 1.1.0, but n1 runs 1.0.0");
}

Test(doctor, a_slow_response_neither_proves_nor_disproves_skew)
{
    clocks[1] = (struct doctor_clock){ true, 5998, 6000 };
    expect("clock-skew", DOCTOR_OK, "at most 1000 ms");
    clocks[1] = (struct doctor_clock){ true, 4000, 9000 };
    expect("clock-skew", DOCTOR_UNKNOWN, "between 0 and 4000 ms");
    clocks[1] = (struct doctor_clock){ true, 6003, 9000 };
    expect("clock-skew", DOCTOR_FAILED, "n2 is at least 1001 ms ahead of that of n1");
    clocks[1] = (struct doctor_clock){ true, -9000, -5000 };
    expect("clock-skew", DOCTOR_FAILED, "n1 is at least 10000 ms ahead of that of n2");
    clocks[1].is_known = false;
    expect("clock-skew", DOCTOR_UNKNOWN, "n2 did not report");
}

Test(doctor, disk_latency_is_recent_and_ignores_a_spike)
{
    set_fsync(1, SAMPLES - 2, 900000);
    expect("disk-latency", DOCTOR_OK, "at most 10.0 ms");
    set_fsync(1, SAMPLES - 16, 100000);
    expect("disk-latency", DOCTOR_WARNING, "n2: p99 fsync latency is 100.0 ms");
    set_fsync(1, SAMPLES - 16, 100001);
    expect("disk-latency", DOCTOR_FAILED, "n2");
    set_fsync(1, 0, 0);
    expect("disk-latency", DOCTOR_UNKNOWN, "n2 has not written");

    uint64_t counts[] = { 100 };
    Holdfastpb__Histogram all = HOLDFASTPB__HISTOGRAM__INIT;
    all.name = text("etcd_disk_wal_fsync_duration_seconds");
    all.counts = counts;
    all.n_counts = responses[1].stats.n_times = 1;
    responses[1].stats.times = (Holdfastpb__Histogram *[]){ &all };
    expect("disk-latency", DOCTOR_OK, "at most 10.0 ms");
}

Test(doctor, two_voters_are_told_how_to_add_a_witness)
{
    cluster.count = 2;
    expect("quorum", DOCTOR_WARNING, "2 of 2");
    for (size_t i = 0; i < report.count; i++) {
        const struct doctor_finding *f = &report.findings[i];
        cr_assert(f->status == DOCTOR_OK || strstr(f->fix, "holdfastctl witness add"), "%s",
                  f->fix);
    }
}

Test(doctor, a_quota_that_has_raised_the_alarm_is_a_failure)
{
    set(0, "holdfast_alarm_nospace", 1);
    expect("alarms", DOCTOR_FAILED, "NOSPACE");
    expect("quota", DOCTOR_OK, "79%");
    set(0, "etcd_mvcc_db_total_size_in_use_in_bytes", 900);
    expect("quota", DOCTOR_FAILED, "n1 uses 90%");
}

Test(doctor, capacity)
{
    set(0, "etcd_mvcc_db_total_size_in_use_in_bytes", 800);
    expect("quota", DOCTOR_WARNING, "n1 uses 80%");
    set(0, "etcd_mvcc_db_total_size_in_use_in_bytes", 1000);
    expect("quota", DOCTOR_FAILED, "n1 uses 100%");
    for (size_t i = 0; i < MEMBERS; i++)
        set(i, "etcd_server_quota_backend_bytes", 0);
    expect("quota", DOCTOR_OK, "no quota");
    set(1, "holdfast_disk_free_bytes", 1999999999);
    expect("disk-space", DOCTOR_WARNING, "n2 has only");
    set(1, "holdfast_disk_free_bytes", 0);
    expect("disk-space", DOCTOR_UNKNOWN, "n2 has not measured");
}

Test(doctor, certificates)
{
    responses[0].peer.days_left = 13;
    expect("certificates", DOCTOR_WARNING, "n1: the peer certificate expires within 14 days");
    responses[1].tls.peers = NULL;
    expect("certificates", DOCTOR_WARNING, "n2 has no certificate for peers");
    responses[1].stats.tls = NULL;
    expect("certificates", DOCTOR_UNKNOWN, "n2 does not report");
    responses[2].server.days_left = -1;
    expect("certificates", DOCTOR_FAILED, "n3: the server certificate has expired");
}

Test(doctor, cas_and_crls)
{
    expect("certificates", DOCTOR_OK, "at least 14 days");
    responses[0].ca.days_left = 29;
    expect("certificates", DOCTOR_WARNING, "n1: a CA in --trusted-ca-file expires within 30 days");
    responses[1].ca.days_left = -1;
    expect("certificates", DOCTOR_WARNING, "n2: a CA in --peer-trusted-ca-file has expired");
    responses[2].crl.days_left = -1;
    expect("certificates", DOCTOR_WARNING, "n3: a CRL in --client-crl-file has expired");
    expect("certificates", DOCTOR_WARNING, "n3: a CRL in --peer-crl-file has expired");
}

Test(doctor, backups_are_judged_by_the_leader)
{
    Holdfastpb__BackupStats *leader = &responses[0].backup;
    responses[1].backup.behind_ms = DAY_MS;
    leader->behind_ms = 60000;
    expect("backups", DOCTOR_OK, "60 s behind");
    leader->verification_age_ms = 0;
    expect("backups", DOCTOR_UNKNOWN, "last verified");
    leader->verification_age_ms = 8 * DAY_MS;
    expect("backups", DOCTOR_WARNING, "not been verified for 8 days");
    leader->restorable_ms = 0;
    expect("backups", DOCTOR_WARNING, "no restore point yet");
    leader->behind_ms = 61000;
    expect("backups", DOCTOR_FAILED, "61 s behind");
    responses[0].stats.backup = NULL;
    expect("backups", DOCTOR_FAILED, "n1 has no repository");
    responses[1].stats.backup = responses[2].stats.backup = NULL;
    expect("backups", DOCTOR_WARNING, "no archive is configured");
}

Test(doctor, security)
{
    responses[1].security.has_backup_keys = false;
    expect("security", DOCTOR_FAILED, "n2 has no --backup-keys, but other members do");
    responses[0].security.has_backup_keys = responses[2].security.has_backup_keys = false;
    expect("security", DOCTOR_WARNING, "n1 neither encrypts nor signs");
    responses[0].security.has_backup_keys = responses[2].security.has_backup_keys = true;
    responses[1].stats.backup = NULL;
    expect("security", DOCTOR_OK, "authentication is enabled");
    responses[0].security.has_auth = false;
    expect("security", DOCTOR_WARNING, "authentication is disabled");
    responses[2].stats.security = NULL;
    expect("security", DOCTOR_UNKNOWN, "could not be read");
}

Test(doctor, the_report_holds_the_worst_case)
{
    static const char *const flags[] = {
        "holdfast_witness_wanted",  "holdfast_witness_in_use",
        "holdfast_state_differs",   "holdfast_scrub_damage_found",
        "holdfast_disk_low",        "holdfast_audit_failing",
        "holdfast_disk_free_bytes", "etcd_server_quota_backend_bytes"
    };
    while (cluster.count < QUORUM_MEMBERS_MAX)
        add_healthy_member();
    for (size_t i = 0; i < cluster.count; i++) {
        for (size_t k = 0; k < sizeof flags / sizeof flags[0]; k++)
            set(i, flags[k], 1);
        set_fsync(i, 0, 0);
        cluster.members[i].is_caught_up = clocks[i].is_known = false;
        cluster.members[i].is_in_maintenance = true;
        responses[i].stats.version = cluster.members[i].name;
        responses[i].stats.backup = i == 0 ? &responses[i].backup : NULL;
        responses[i].server.days_left = -1;
        responses[i].ca.days_left = responses[i].crl.days_left = -1;
        responses[i].tls.peers = NULL;
    }
    expect("alarms", DOCTOR_FAILED, "n32: CORRUPT");
}

Test(doctor, the_bundle_has_no_error_messages)
{
    char *bundle = NULL;
    size_t size = 0;
    responses[0].backup.error = responses[0].backup.fence_error = text("https://ann:secret@store");
    responses[0].stats.history = 1; /* harmless, but not on the allowlist */
    stop(2);
    cluster.members[2].name[0] = '"';
    doctor_check(&cluster, clocks, &endpoints, &report);
    FILE *out = open_memstream(&bundle, &size);
    doctor_print_bundle(out, &report, &cluster);
    cr_assert_eq(fclose(out), 0);
    cr_assert_null(strstr(bundle, "secret"));
    cr_assert_null(strstr(bundle, "\"history\""));
    cr_assert(strstr(bundle, "the last operation on the repository failed"));
    cr_assert(strstr(bundle, "\"backup\":{\"restorable_ms\":1,\"verification_age_ms\":1}"));
    cr_assert(strstr(bundle, "\"name\":\"\\\"3\""));
    free(bundle);
}
