/* Tests the assessment: its rules and thresholds. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "proto/pb_value.h"
#include "server/health/health.h"
#include "state/members/epoch.h"

enum { MEMBERS = 3, STATISTICS_MAX = 20, SAMPLES = 40, DAY_MS = 24 * 3600 * 1000 };

static struct response {
    Holdfastpb__MemberStatsResponse stats;
    Holdfastpb__Statistic statistics[STATISTICS_MAX], *statistic_list[STATISTICS_MAX];
    Holdfastpb__Sample samples[SAMPLES], *sample_list[SAMPLES];
    Holdfastpb__SecurityStats security;
    Holdfastpb__SecuritySetting setting, *setting_list;
    Holdfastpb__BackupStats backup;
    Holdfastpb__TlsStats tls;
    Holdfastpb__CertificateStats server, peer, ca, crl;
    Holdfastpb__NodeView view;
    Holdfastpb__MemberState listed;
    Holdfastpb__ClockOffset clock;
    char name[16], zone[16];
    uint64_t silent[MEMBERS], refusing[MEMBERS];
    bool is_missing;
} responses[HEALTH_MEMBERS_MAX];
static Holdfastpb__MemberState *member_list[HEALTH_MEMBERS_MAX];
static Holdfastpb__ClusterStateResponse state = HOLDFASTPB__CLUSTER_STATE_RESPONSE__INIT;
static Holdfastpb__WitnessState witness = HOLDFASTPB__WITNESS_STATE__INIT;
static struct health_source sources[MEMBERS]; /* the first relays all reports */
static struct health report;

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

static void set_clock(size_t member, int64_t ms_min, int64_t ms_max)
{
    responses[member].clock = (Holdfastpb__ClockOffset){ .ms_min = ms_min, .ms_max = ms_max };
    responses[member].stats.clock = &responses[member].clock;
}

static void describe(size_t i)
{
    struct response *r = &responses[i];
    Holdfastpb__MemberState *m = member_list[i] = &r->listed;
    holdfastpb__member_state__init(m);
    holdfastpb__node_view__init(&r->view);
    snprintf(r->name, sizeof r->name, "n%u", (unsigned)i + 1);
    snprintf(r->zone, sizeof r->zone, "z%u", (unsigned)i + 1);
    m->id = r->stats.id = i + 1;
    m->name = r->view.host = r->name;
    m->zone = r->zone;
    m->votes = m->is_started = m->is_up = m->is_caught_up = true;
    r->view.leader = 1;
    r->view.state = &state;
    r->view.silent = r->silent;
    r->view.refusing = r->refusing;
    r->stats.view = &r->view;
    set_clock(i, 5000, 5002);
}

static void add_healthy_member(void)
{
    size_t i = state.n_members++;
    struct response *r = &responses[i];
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
    set(i, "holdfast_disk_free_bytes", 2000000000);
    set(i, "etcd_server_quota_backend_bytes", 1000);
    set(i, "etcd_mvcc_db_total_size_in_use_in_bytes", 799);
    describe(i);
}

/* Every value is just on the healthy side of its threshold. */
static void healthy_cluster(void)
{
    state.leader = 1;
    state.members = member_list;
    state.witness = &witness;
    while (state.n_members < MEMBERS)
        add_healthy_member();
}

TestSuite(health, .init = healthy_cluster);

static void cut(size_t member)
{
    responses[member].listed.is_caught_up = false;
    responses[member].view.leader = 0;
    for (struct response *r = responses; r < responses + MEMBERS; r++) {
        if (r == &responses[member])
            continue;
        r->silent[r->view.n_silent++] = member + 1;
        responses[member].silent[responses[member].view.n_silent++] = r->stats.id;
    }
}

static void stop(size_t member)
{
    responses[member].is_missing = true;
    for (struct response *r = responses; r < responses + MEMBERS; r++)
        r->refusing[r->view.n_refusing++] = member + 1;
}

static void add_witness(void)
{
    state.n_members = 2;
    witness.id = 1;
    for (size_t i = 0; i < state.n_members; i++) {
        set(i, "holdfast_witness_wanted", 1);
        set(i, "holdfast_witness_usable", 1);
    }
}

static void assess(void)
{
    static Holdfastpb__MemberStatsResponse *reports[HEALTH_MEMBERS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < state.n_members; i++)
        if (!responses[i].is_missing)
            reports[count++] = &responses[i].stats;
    if (count > 0) {
        reports[0]->reports = reports + 1;
        reports[0]->n_reports = count - 1;
        sources[0].response = reports[0];
    }
    health_assess(&(struct health_input){ .sources = sources, .count = MEMBERS }, &report);
}

/* Expects a finding with this text, and that none of the check's findings is worse. */
static void expect(const char *check, enum health_status status, const char *part)
{
    bool is_found = false;
    assess();
    for (size_t i = 0; i < report.finding_count; i++) {
        const struct health_finding *f = &report.findings[i];
        if (strcmp(f->check, check) != 0)
            continue;
        cr_assert(f->status <= status && (f->status == HEALTH_OK) == (status == HEALTH_OK),
                  "%s: %s", check, f->message);
        cr_assert_eq(f->fix[0] == '\0', f->status == HEALTH_OK);
        is_found |= f->status == status && strstr(f->message, part);
    }
    cr_assert(is_found, "%s: no finding has \"%s\"", check, part);
    cr_assert_geq(report.status, status);
}

Test(health, a_healthy_cluster_passes_every_check)
{
    expect("quorum", HEALTH_OK, "3 of 3 voters are healthy");
    cr_assert_eq(report.status, HEALTH_OK);
    cr_assert_eq(report.finding_count, 12);
}

Test(health, a_check_that_lacks_a_member_is_unknown)
{
    static const char *const checks[] = { "alarms",     "versions", "clock-skew",   "disk-latency",
                                          "disk-space", "quota",    "certificates", "backups" };
    stop(2);
    expect("quorum", HEALTH_FAILED, "n3 is down");
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++)
        expect(checks[i], HEALTH_UNKNOWN, "no response from n3");
    responses[0].view.heard = &responses[2].stats.id;
    responses[0].view.n_heard = 1;
    expect("quorum", HEALTH_UNKNOWN, "n3 is up, but");
}

Test(health, endpoints_must_belong_to_one_cluster)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        sources[i].response = &responses[i].stats;
        responses[i].view.cluster_id = 0xa;
        responses[i].stats.history = i > 0 ? 7 : 0;
    }
    expect("quorum", HEALTH_OK, "3 of 3");
    responses[2].view.cluster_id = 0xc;
    expect("quorum", HEALTH_FAILED, "endpoints 2 and 3 belong to different clusters (a and c)");
    responses[2].view.cluster_id = 0xa;
    responses[2].stats.history = 8;
    expect("quorum", HEALTH_FAILED, "(a and a, with different histories)");
}

Test(health, nothing_passes_without_members)
{
    state.n_members = 0;
    assess();
    for (size_t i = 0; i < report.finding_count; i++)
        cr_assert_geq(report.findings[i].status, HEALTH_UNKNOWN);
}

Test(health, an_unreadable_leader_is_not_a_lost_quorum)
{
    responses[0].is_missing = true;
    expect("quorum", HEALTH_UNKNOWN, "there may be one");
    expect("failure-domains", HEALTH_UNKNOWN, "could not be read");
    stop(0);
    stop(1);
    responses[2].view.leader = 0;
    expect("quorum", HEALTH_FAILED, "no leader: 1 of 3");
    expect("backups", HEALTH_UNKNOWN, "from a leader");
}

Test(health, fault_tolerance)
{
    responses[2].listed.is_caught_up = false;
    expect("quorum", HEALTH_WARNING, "n3 is 0 entries behind");
    expect("quorum", HEALTH_WARNING, "one failure loses quorum: 2 of 3");
    responses[2].listed.votes = false;
    stop(2);
    expect("quorum", HEALTH_WARNING, "n3 is down");
    state.n_members = 2;
    expect("quorum", HEALTH_WARNING, "one failure loses quorum: 2 of 2");
    expect("failure-domains", HEALTH_WARNING, "losing zone z2");
    add_witness();
    expect("quorum", HEALTH_OK, "3 of 3");
    expect("failure-domains", HEALTH_OK, "any zone");
    set(1, "holdfast_witness_usable", 0);
    expect("quorum", HEALTH_FAILED, "n2 cannot use the witness");
    set(0, "holdfast_witness_in_use", 1);
    expect("quorum", HEALTH_FAILED, "only the site of n1");
}

Test(health, split_brain)
{
    add_witness();
    set(1, "holdfast_split_brain", 1);
    expect("quorum", HEALTH_FAILED, "n2 has stopped after a split brain");
    set(0, "holdfast_split_brain", 1);
    cut(0);
    cut(1);
    expect("quorum", HEALTH_FAILED, "two leaders in one term, and writes have stopped at n1, n2");
    cr_assert_str_eq(report.headline, "Unavailable: split brain");
}

Test(health, failure_domains)
{
    responses[1].listed.zone[1] = '1';
    expect("failure-domains", HEALTH_WARNING, "losing zone z1 loses quorum");
    cr_assert_eq(report.finding_count, 12, "a zone is reported once");
    responses[1].listed.zone[0] = '\0';
    expect("failure-domains", HEALTH_UNKNOWN, "1 voter has no zone");
    responses[0].view.is_restricted = true;
    expect("failure-domains", HEALTH_UNKNOWN, "may not read the zones");
}

Test(health, alarms_and_versions)
{
    for (size_t i = 0; i < MEMBERS; i++)
        set(i, "holdfast_alarm_nospace", 1);
    expect("alarms", HEALTH_FAILED, "NOSPACE");
    cr_assert_eq(report.finding_count, 12, "an alarm of the cluster is reported once");
    set(1, "holdfast_state_differs", 1);
    expect("alarms", HEALTH_FAILED, "n2: CORRUPT");
    responses[2].stats.version = text("1.1.0");
    expect("versions", HEALTH_WARNING, "n3 runs 1.1.0, but n1 runs 1.0.0");
}

Test(health, a_slow_response_neither_proves_nor_disproves_skew)
{
    set_clock(1, 5998, 6000);
    expect("clock-skew", HEALTH_OK, "at most 1000 ms");
    set_clock(1, 4000, 9000);
    expect("clock-skew", HEALTH_UNKNOWN, "between 0 and 4000 ms");
    set_clock(1, 6003, 9000);
    expect("clock-skew", HEALTH_FAILED, "n2 is at least 1001 ms ahead of that of n1");
    set_clock(1, -9000, -5000);
    expect("clock-skew", HEALTH_FAILED, "n1 is at least 10000 ms ahead of that of n2");
    responses[1].stats.clock = NULL;
    expect("clock-skew", HEALTH_UNKNOWN, "n2 did not report");
}

Test(health, disk_latency_is_recent_and_ignores_a_spike)
{
    set_fsync(1, SAMPLES - 2, 900000);
    expect("disk-latency", HEALTH_OK, "at most 10.0 ms");
    set_fsync(1, SAMPLES - 16, 100000);
    expect("disk-latency", HEALTH_WARNING, "n2: p99 fsync latency is 100.0 ms");
    set_fsync(1, SAMPLES - 16, 100001);
    expect("disk-latency", HEALTH_FAILED, "n2");
    set_fsync(1, 0, 0);
    expect("disk-latency", HEALTH_UNKNOWN, "n2 has not written");

    uint64_t counts[] = { 100 };
    Holdfastpb__Histogram all = HOLDFASTPB__HISTOGRAM__INIT;
    all.name = text("etcd_disk_wal_fsync_duration_seconds");
    all.counts = counts;
    all.n_counts = responses[1].stats.n_times = 1;
    responses[1].stats.times = (Holdfastpb__Histogram *[]){ &all };
    expect("disk-latency", HEALTH_OK, "at most 10.0 ms");
}

Test(health, two_voters_are_told_how_to_add_a_witness)
{
    state.n_members = 2;
    expect("quorum", HEALTH_WARNING, "2 of 2");
    for (size_t i = 0; i < report.finding_count; i++) {
        const struct health_finding *f = &report.findings[i];
        cr_assert(f->status == HEALTH_OK || strstr(f->fix, "holdfastctl witness add"), "%s",
                  f->fix);
    }
}

Test(health, a_quota_that_has_raised_the_alarm_is_a_failure)
{
    set(0, "holdfast_alarm_nospace", 1);
    expect("alarms", HEALTH_FAILED, "NOSPACE");
    expect("quota", HEALTH_OK, "79%");
    set(0, "etcd_mvcc_db_total_size_in_use_in_bytes", 900);
    expect("quota", HEALTH_FAILED, "n1 uses 90%");
}

/* Sample i is taken at i * 10 s, and the report 10 s after the last. */
static void grow(uint64_t used_bytes, uint64_t bytes_per_s)
{
    responses[0].stats.unix_ms = SAMPLES * 10'000;
    for (size_t i = 0; i < SAMPLES; i++) {
        responses[0].samples[i].unix_ms = i * 10'000;
        responses[0].samples[i].store_bytes = used_bytes - (SAMPLES - i) * 10 * bytes_per_s;
    }
    set(0, "etcd_server_quota_backend_bytes", 10'000'000);
    set(0, "etcd_mvcc_db_total_size_in_use_in_bytes", used_bytes);
}

static const char *detail_of(const char *check)
{
    assess();
    for (size_t i = 0; i < report.finding_count; i++)
        if (strcmp(report.findings[i].check, check) == 0 && report.findings[i].detail)
            return report.findings[i].detail;
    return "";
}

Test(health, a_filling_store_gets_a_forecast)
{
    grow(4'000'000, 10'000);
    expect("quota", HEALTH_WARNING, "growing by 10 kB/s, and will be full in about 10 min");
    grow(4'000'000, 500);
    expect("quota", HEALTH_OK, "will be full in about 3 h");
    grow(4'000'000, 10'000);
    responses[0].samples[SAMPLES - 20].store_bytes = 4'000'000; /* before a compaction */
    expect("quota", HEALTH_OK, "79% of its quota");
    cr_assert_str_eq(detail_of("quota"), "");
}

Test(health, the_culprit_is_named_only_while_it_writes)
{
    Holdfastpb__Flow flow = HOLDFASTPB__FLOW__INIT, *list = &flow;
    Holdfastpb__Traffic traffic = {
        .n_clients = 1, .clients = &list, .n_prefixes = 1, .prefixes = &list
    };
    flow.user = pb_of_slice(slice_of_text("a\nb"));
    flow.address = text("10.0.0.7");
    flow.prefix = pb_of_slice(slice_of_text("logs/1"));
    flow.written_bytes = 2000;
    responses[1].stats.traffic = responses[2].stats.traffic = &traffic;
    responses[0].stats.growing_prefix = pb_of_slice(slice_of_text("logs/"));
    grow(9'000'000, 0);
    cr_assert_str_eq(detail_of("quota"),
                     "Most of the growth is under \"logs/\". Top writer: a\\nb at "
                     "10.0.0.7, with 4.0 kB in the last minute.");
    responses[0].stats.is_nospace_scoped = true;
    responses[0].stats.nospace_prefixes = &responses[0].stats.growing_prefix;
    responses[0].stats.n_nospace_prefixes = 1;
    expect("alarms", HEALTH_FAILED, "NOSPACE");
    cr_assert(strstr(detail_of("alarms"), "applies to \"logs/\". Top writer: a"));
    flow.prefix = pb_of_slice(slice_of_text("leases/"));
    cr_assert_null(strstr(detail_of("alarms"), "10.0.0.7"));
    cr_assert_null(strstr(detail_of("quota"), "10.0.0.7"));
    grow(9'000'000, 10'000);
    cr_assert(strstr(detail_of("quota"), "went to \"leases/\". Top writer: a"));
}

Test(health, the_only_writer_is_named_even_if_it_writes_more_elsewhere)
{
    Holdfastpb__Flow client = HOLDFASTPB__FLOW__INIT, logs = client, pods = client;
    Holdfastpb__Flow *list[] = { &client, &logs, &pods };
    Holdfastpb__Traffic traffic = {
        .n_clients = 1, .clients = list, .n_prefixes = 2, .prefixes = list + 1
    };
    client.address = text("10.0.0.7");
    client.written_bytes = 1000;
    logs.prefix = pb_of_slice(slice_of_text("logs/"));
    logs.written_bytes = 200;
    pods.prefix = pb_of_slice(slice_of_text("pods/"));
    pods.written_bytes = 800;
    responses[0].stats.traffic = &traffic;
    responses[0].stats.is_nospace_scoped = true;
    responses[0].stats.nospace_prefixes = &logs.prefix;
    responses[0].stats.n_nospace_prefixes = 1;
    cr_assert(strstr(detail_of("alarms"), "Top writer: 10.0.0.7"));
    client.written_bytes = 800; /* another client may have written the logs */
    cr_assert_null(strstr(detail_of("alarms"), "10.0.0.7"));
}

Test(health, capacity)
{
    set(0, "etcd_mvcc_db_total_size_in_use_in_bytes", 800);
    expect("quota", HEALTH_WARNING, "n1 uses 80%");
    set(0, "etcd_mvcc_db_total_size_in_use_in_bytes", 1000);
    expect("quota", HEALTH_FAILED, "n1 uses 100%");
    for (size_t i = 0; i < MEMBERS; i++)
        set(i, "etcd_server_quota_backend_bytes", 0);
    expect("quota", HEALTH_OK, "no quota");
    set(1, "holdfast_disk_free_bytes", 1999999999);
    expect("disk-space", HEALTH_WARNING, "n2 has only");
    set(1, "holdfast_disk_free_bytes", 0);
    expect("disk-space", HEALTH_UNKNOWN, "n2 has not measured");
}

Test(health, certificates)
{
    responses[0].peer.days_left = 0;
    expect("certificates", HEALTH_OK, "at least 0 days");
    responses[0].peer.days_left = 89;
    responses[0].peer.is_due = true;
    expect("certificates", HEALTH_WARNING, "n1: the peer certificate expires within 90 days");
    responses[1].tls.peers = NULL;
    expect("certificates", HEALTH_WARNING, "n2 has no certificate for peers");
    responses[1].stats.tls = NULL;
    expect("certificates", HEALTH_UNKNOWN, "n2 does not report");
    responses[2].server.days_left = -1;
    expect("certificates", HEALTH_FAILED, "n3: the server certificate has expired");
}

/* The report after the members' becomes a standby's, at two endpoints. */
static struct response *add_standby(void)
{
    struct response *r = &responses[MEMBERS];
    add_healthy_member();
    state.n_members--;
    set(MEMBERS, "holdfast_standby", 1);
    r->view.is_read_only = true;
    r->view.peer_url = text("https://s1:2380");
    sources[1] = sources[2] =
        (struct health_source){ HEALTH_STANDBY_ENDPOINT, slice_of_text("s1:2379"), &r->stats, false,
                                NULL };
    return r;
}

Test(health, a_standbys_certificate_counts)
{
    struct response *standby = add_standby();
    standby->server.days_left = 13;
    standby->server.is_due = standby->server.is_critical = true;
    expect("certificates", HEALTH_FAILED, "standby s1:2380: the server certificate expires within");
    cr_assert_eq(report.finding_count, 13);
    standby->view.cluster_id = 7;
    expect("certificates", HEALTH_OK, "valid");
}

Test(health, cas_and_crls)
{
    expect("certificates", HEALTH_OK, "at least 14 days");
    responses[0].ca.days_left = 29;
    responses[0].ca.is_due = true;
    expect("certificates", HEALTH_WARNING, "n1: a CA in --trusted-ca-file expires within 30 days");
    responses[1].ca.days_left = -1;
    expect("certificates", HEALTH_WARNING, "n2: a CA in --peer-trusted-ca-file has expired");
    responses[2].crl.days_left = -1;
    expect("certificates", HEALTH_WARNING, "n3: a CRL in --client-crl-file has expired");
    expect("certificates", HEALTH_WARNING, "n3: a CRL in --peer-crl-file has expired");
    responses[0].ca.is_critical = true;
    expect("certificates", HEALTH_FAILED, "n1: a CA in --trusted-ca-file expires");
}

Test(health, a_faulty_repository_fails_only_what_relies_on_it)
{
    set(0, "holdfast_archive_faulty_repositories", 1);
    set(1, "holdfast_archive_lease_enabled", 1);
    expect("repositories", HEALTH_WARNING, "it takes backups");
    set(0, "holdfast_archive_fence_faulty", 1);
    expect("repositories", HEALTH_FAILED, "backup-lease relies on");
    set(1, "holdfast_archive_lease_enabled", 0);
    expect("repositories", HEALTH_WARNING, "it takes backups");
    add_standby();
    expect("repositories", HEALTH_FAILED, "the standbys rely on");
}

Test(health, a_faulty_witness_fails)
{
    state.n_members = 2;
    add_witness();
    set(0, "holdfast_witness_faulty", 1);
    expect("repositories", HEALTH_FAILED, "conditional writes are not atomic");
}

Test(health, backups_are_judged_by_the_leader)
{
    Holdfastpb__BackupStats *leader = &responses[0].backup;
    responses[1].backup.behind_ms = DAY_MS;
    leader->behind_ms = 60000;
    expect("backups", HEALTH_OK, "60 s behind");
    set(0, "holdfast_archive_unpruned_seconds", 8 * 86400);
    expect("backups", HEALTH_WARNING, "outgrown its retention by 8 days");
    set(0, "holdfast_archive_unpruned_seconds", 86400);
    expect("backups", HEALTH_OK, "60 s behind");
    set(0, "holdfast_archive_damage_age_seconds", 1);
    expect("backups", HEALTH_WARNING, "the archive is damaged");
    leader->failed_verification_age_ms = 1;
    expect("backups", HEALTH_FAILED, "a verification has failed");
    set(0, "holdfast_archive_damage_age_seconds", 0);
    leader->failed_verification_age_ms = 0;
    leader->verification_age_ms = 0;
    expect("backups", HEALTH_UNKNOWN, "last verified");
    leader->verification_age_ms = 8 * DAY_MS;
    expect("backups", HEALTH_WARNING, "not been verified for 8 days");
    leader->restorable_ms = 0;
    expect("backups", HEALTH_WARNING, "no base backup yet");
    leader->behind_ms = 61000;
    expect("backups", HEALTH_FAILED, "61 s behind");
    responses[0].stats.backup = NULL;
    expect("backups", HEALTH_FAILED, "n1 has no repository");
    responses[1].stats.backup = responses[2].stats.backup = NULL;
    expect("backups", HEALTH_WARNING, "no archive is configured");
}

Test(health, security)
{
    responses[1].security.has_backup_keys = false;
    expect("security", HEALTH_FAILED, "n2 has no --backup-keys, but other members do");
    responses[0].security.has_backup_keys = responses[2].security.has_backup_keys = false;
    expect("security", HEALTH_WARNING, "n1 neither encrypts nor signs");
    responses[0].security.has_backup_keys = responses[2].security.has_backup_keys = true;
    responses[1].stats.backup = NULL;
    expect("security", HEALTH_OK, "authentication is enabled");
    responses[1].security.unsafe_settings = "unsafe settings: audit-log";
    expect("security", HEALTH_FAILED, "n2 has unsafe settings: audit-log");
    responses[1].security.unsafe_settings = "";
    responses[0].security.has_auth = false;
    expect("security", HEALTH_WARNING, "authentication is disabled");
    responses[2].stats.security = NULL;
    expect("security", HEALTH_UNKNOWN, "could not be read");
}

static void set_crl(struct response *r, uint64_t digest)
{
    r->setting = (Holdfastpb__SecuritySetting){ .flag = text("client-crl-file"), .value = digest };
    r->setting_list = &r->setting;
    r->security.settings = &r->setting_list;
    r->security.n_settings = 1;
}

Test(health, security_settings_must_agree_where_they_are_reported)
{
    struct response *standby = add_standby();
    set_crl(&responses[1], 7);
    set_crl(&responses[2], 7);
    expect("security", HEALTH_OK, "authentication is enabled");
    set_crl(standby, 0);
    expect("security", HEALTH_FAILED,
           "--client-crl-file of standby s1:2380 differs from that of n2, n3");
    cr_assert_eq(report.finding_count, 13);
    cr_assert(strstr(report.findings[12].fix, "holdfastctl apply"));
    set_crl(standby, 7);
    set_crl(&responses[0], 8);
    expect("security", HEALTH_FAILED, "of n1 differs from that of n2, n3, standby s1:2380");
}

Test(health, the_report_holds_the_worst_case)
{
    static const char *const flags[] = {
        "holdfast_witness_wanted",  "holdfast_witness_in_use",
        "holdfast_state_differs",   "holdfast_scrub_damage_found",
        "holdfast_disk_low",        "holdfast_audit_failing",
        "holdfast_disk_free_bytes", "etcd_server_quota_backend_bytes"
    };
    while (state.n_members < HEALTH_MEMBERS_MAX)
        add_healthy_member();
    for (size_t i = 0; i < state.n_members; i++) {
        for (size_t k = 0; k < sizeof flags / sizeof flags[0]; k++)
            set(i, flags[k], 1);
        set_fsync(i, 0, 0);
        responses[i].listed.is_caught_up = false;
        responses[i].stats.clock = NULL;
        responses[i].listed.is_in_maintenance = true;
        responses[i].stats.version = responses[i].listed.name;
        responses[i].stats.backup = i == 0 ? &responses[i].backup : NULL;
        responses[i].server.days_left = -1;
        responses[i].ca.days_left = responses[i].crl.days_left = -1;
        responses[i].tls.peers = NULL;
    }
    expect("alarms", HEALTH_FAILED, "n16: CORRUPT");
    cr_assert_lt(report.finding_count, HEALTH_FINDINGS_MAX);
}

Test(health, a_silent_member_is_not_called_down)
{
    cut(2);
    expect("quorum", HEALTH_FAILED, "n3 is running, but cut off from n1, n2");
    responses[2].is_missing = true;
    expect("quorum", HEALTH_FAILED, "n3 is unreachable: either down, or cut off");
    responses[2].is_missing = false;
    responses[0].is_missing = responses[1].is_missing = true;
    expect("quorum", HEALTH_UNKNOWN, "n1 cannot be reached from here");
    cr_assert_eq(report.quorum, HEALTH_QUORUM_UNKNOWN);
    cr_assert_eq(report.tolerance, HEALTH_UNKNOWN);
}

Test(health, a_deposed_leader_is_not_believed)
{
    responses[1].view.term = responses[2].view.term = 1;
    responses[1].view.leader = responses[2].view.leader = 2;
    assess();
    cr_assert_eq(report.leader->id, 2);
    responses[1].is_missing = responses[2].is_missing = true;
    assess();
    cr_assert_eq(report.quorum, HEALTH_QUORUM_UNKNOWN);
}

Test(health, a_report_without_a_view_is_tolerated)
{
    responses[1].stats.view = NULL;
    expect("failure-domains", HEALTH_UNKNOWN, "n2 has not reported its host");
}

Test(health, a_shared_host_is_a_single_failure)
{
    responses[1].view.host = responses[0].view.host;
    expect("failure-domains", HEALTH_WARNING, "losing host n1 loses quorum: it runs n1, n2");
    cr_assert_eq(report.tolerance, HEALTH_FAILED);
    cr_assert_str_eq(report.headline, "Degraded: losing host n1 loses quorum");
}

Test(health, a_member_that_refuses_clients_is_not_healthy)
{
    responses[1].view.refuses_clients = responses[2].view.refuses_clients = true;
    expect("quorum", HEALTH_FAILED, "n2 is running, but refuses clients");
    cr_assert_eq(report.tolerance, HEALTH_FAILED);
    cr_assert_eq(report.quorum, HEALTH_QUORUM_PRESENT, "they still vote");
}

Test(health, the_witness_does_not_count_for_a_member_that_it_would_refuse)
{
    add_witness();
    responses[1].view.is_witness_excluded = true;
    expect("quorum", HEALTH_WARNING, "n2 would not get the witness's vote");
    cr_assert_eq(report.losses[0].status, HEALTH_FAILED);
    cr_assert_eq(report.losses[1].status, HEALTH_OK);
}

Test(health, the_latest_contact_with_a_standby_counts)
{
    Holdfastpb__StandbyStats seen[2], *lists[] = { &seen[0], &seen[1] };
    for (size_t i = 0; i < 2; i++) {
        seen[i] =
            (Holdfastpb__StandbyStats){ .peer_url = text("https://s1:2380"), .silent_ms = 9000 };
        responses[i].stats.standbys = &lists[i];
        responses[i].stats.n_standbys = 1;
    }
    expect("standbys", HEALTH_WARNING, "standby s1:2380 was last seen 9 s ago");
    cr_assert_eq(report.standby_count, 1);
    cr_assert_eq(report.headline_status, HEALTH_WARNING);
    seen[0].unseen_ms = 1;
    expect("standbys", HEALTH_WARNING, "its lag is unknown");
    seen[1].silent_ms = 1;
    expect("standbys", HEALTH_OK, "1 standby is replicating");
    sources[1] =
        (struct health_source){ HEALTH_STANDBY_ENDPOINT,
                                slice_of_text("https://ann:secret@s2:2379"), NULL, true, NULL };
    expect("standbys", HEALTH_WARNING, "standby s2:2379 did not respond");
    sources[1].tls_failure =
        health_tls_failure("ann:secret: TLS handshake: certificate has expired");
    expect("standbys", HEALTH_WARNING, "s2:2379 has a TLS error: its certificate has expired");
    cr_assert_null(health_tls_failure("TLS handshake: the server did not respond with TLS"));
    responses[2].listed.peer_urls = &seen[0].peer_url;
    responses[2].listed.n_peer_urls = 1;
    assess();
    cr_assert_eq(report.standby_count, 1, "s1 has become a member");
}

/* ---- disasters ---- */

static const struct health_recovery *expect_recovery(enum health_disaster disaster,
                                                     enum health_status status, const char *part)
{
    const struct health_recovery *r = &report.recoveries[disaster];
    assess();
    cr_assert(r->status == status && strstr(r->text, part), "%s: %s",
              health_status_names[r->status], r->text);
    cr_assert(status <= HEALTH_WARNING || r->loss_ms == HEALTH_UNKNOWN_MS);
    return r;
}

/* Returns the report of a standby that polls the first member. */
static Holdfastpb__Readiness *add_polling_standby(const char *peer_url)
{
    static Holdfastpb__StandbyStats seen[2], *list[2];
    static Holdfastpb__Readiness readiness[2];
    size_t i = responses[0].stats.n_standbys++;
    readiness[i] = readiness_encode(&(struct readiness_report){
        .state = READINESS_READY, .passed_age_ms = 30000, .behind_ms = 200, .failover_ms = 9000 });
    seen[i] = (Holdfastpb__StandbyStats){ .peer_url = text(peer_url), .readiness = &readiness[i] };
    list[i] = &seen[i];
    responses[0].stats.standbys = list;
    return &readiness[i];
}

Test(health, losing_a_member_or_zone_needs_a_quorum_of_the_rest)
{
    cr_assert_eq(expect_recovery(HEALTH_DISASTER_MEMBER, HEALTH_OK, "continue")->loss_ms, 0);
    expect_recovery(HEALTH_DISASTER_ZONE, HEALTH_OK, "continue");
    responses[2].zone[0] = '\0';
    expect_recovery(HEALTH_DISASTER_ZONE, HEALTH_UNKNOWN, "n3 has no --zone");
    responses[1].listed.zone = responses[0].zone;
    expect_recovery(HEALTH_DISASTER_ZONE, HEALTH_FAILED, "losing zone z1 loses quorum");
    responses[1].view.host = responses[0].view.host;
    expect_recovery(HEALTH_DISASTER_MEMBER, HEALTH_FAILED, "losing host n1 loses quorum");
}

Test(health, losing_the_region_needs_a_standby_that_is_known_to_be_ready)
{
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_UNKNOWN, "no standby is known");
    Holdfastpb__Readiness *standby = add_polling_standby("https://s1:2380");
    responses[0].backup.behind_ms = 5000;
    cr_assert_eq(expect_recovery(HEALTH_DISASTER_REGION, HEALTH_OK, "s1:2380")->loss_ms, 6200);
    struct health_recovery_cells cells = health_recovery_cells(&report, HEALTH_DISASTER_REGION);
    cr_assert_str_eq(cells.loss, "up to 7 s");
    cr_assert_str_eq(cells.time, "about 9 s");
    cr_assert_str_eq(cells.shown, "30 s ago");
    standby->is_streaming = true;
    cr_assert_eq(expect_recovery(HEALTH_DISASTER_REGION, HEALTH_OK, "s1:2380")->loss_ms, 1200);
    standby->is_archive_silent = true;
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_UNKNOWN, "does not write to the repository");
    standby->term = epoch_first_term(1);
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_FAILED, "follows another timeline");
    standby->state = READINESS_STALE;
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_UNKNOWN, "recent promotion check");
    standby->state = READINESS_STATES;
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_UNKNOWN, "has not reported");
}

Test(health, a_passed_check_does_not_outweigh_the_silence_of_the_group)
{
    add_polling_standby("https://s1:2380")->group_size = 2;
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_OK, "s1:2380");
    add_polling_standby("https://s2:2380")->state = READINESS_UNCHECKED;
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_UNKNOWN, "may lack a majority");
}

Test(health, an_unfit_standby_fails_once_that_lasts_and_no_other_is_ready)
{
    Holdfastpb__Readiness *standby = add_polling_standby("https://s1:2380");
    standby->state = READINESS_UNCHECKED;
    expect("standbys", HEALTH_OK, "1 standby");
    standby->state = READINESS_UNWRITABLE;
    standby->unready_ms = 60000;
    expect("standbys", HEALTH_WARNING, "s1:2380 cannot be promoted: it cannot write");
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_FAILED, "it cannot write");
    standby->unready_ms++;
    expect("standbys", HEALTH_FAILED, "s1:2380 cannot be promoted");
    cr_assert_str_eq(report.headline, "Degraded: a standby needs attention");
    add_polling_standby("https://s2:2380");
    expect("standbys", HEALTH_WARNING, "s1:2380 cannot be promoted");
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_OK, "promote standby s2:2380");
}

Test(health, losing_all_disks_needs_a_tested_backup)
{
    Holdfastpb__BackupStats *backup = &responses[0].backup;
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_WARNING, "backup drill");
    cr_assert_eq(report.recoveries[HEALTH_DISASTER_DISKS].shown_ms, HEALTH_UNKNOWN_MS);
    backup->restore_ms = 7000;
    cr_assert_eq(expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_OK, "restore")->time_ms, 7000);
    backup->drill_age_ms = 5 * DAY_MS;
    cr_assert_eq(expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_OK, "restore")->shown_ms,
                 5 * DAY_MS);
    backup->verification_age_ms = 7 * DAY_MS + 1;
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_WARNING, "backup drill");
    backup->error = text("access denied");
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_UNKNOWN, "is failing");
    backup->restorable_ms = 0;
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_FAILED, "no base backup");
    backup->failed_verification_age_ms = 1;
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_FAILED, "has failed");
}

Test(health, a_repository_on_the_disk_of_any_member_is_lost_with_it)
{
    responses[0].backup.restore_ms = 7000;
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_OK, "restore");
    responses[1].backup.is_on_member_disk = true;
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_FAILED, "is on a disk of n2");
}

Test(health, a_cluster_without_a_backup_fails_no_check)
{
    for (size_t i = 0; i < MEMBERS; i++)
        responses[i].stats.backup = NULL;
    expect_recovery(HEALTH_DISASTER_DISKS, HEALTH_FAILED, "no archive");
    expect_recovery(HEALTH_DISASTER_REGION, HEALTH_FAILED, "neither a standby nor an archive");
    cr_assert_eq(report.status, HEALTH_WARNING);
}

Test(health, overload_is_recent)
{
    responses[1].samples[0].refused = 100;
    expect("performance", HEALTH_OK, "no member");
    responses[1].samples[SAMPLES - 1].refused = 7;
    expect("performance", HEALTH_WARNING, "n2 rejected 7 requests");
}
