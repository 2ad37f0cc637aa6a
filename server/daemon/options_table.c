/* Every flag of etcd's server that we know, in etcd's order of subjects, with etcd's defaults. */
#include <string.h>

#include "server/auth/password.h"
#include "server/backup/archiver/archives.h"
#include "server/daemon/options_internal.h"
#include "server/keyspace/check.h"
#include "server/members/membership.h"

#define AT(member) offsetof(struct options, member)
#define OWN_PACE   "this store paces itself"
#define NO_V2      "the v2 API and its proxy and discovery do not exist here"
#define NO_GATES   "etcd's features have no gates here"
#define NO_TRACING "no traces are sent; slow requests are logged"
#define NO_SERVICE "there is no discovery service; use --discovery-srv, --initial-cluster or --join"

const struct options_flag options_flags[] = {
    { "name", OPTIONS_TEXT, AT(name), "default", "this member's name", 0, 0 },
    { "data-dir", OPTIONS_TEXT, AT(data_dir), "", "the data directory (default NAME.etcd)", 0, 0 },
    { "config-file", OPTIONS_TEXT, AT(config_file), "",
      "a YAML file of these names; replaces flags and environment", 0, 0 },
    { "listen-client-urls", OPTIONS_URLS, AT(listen_client_urls), "http://localhost:2379",
      "where to serve clients", 0, 0 },
    { "advertise-client-urls", OPTIONS_URLS, AT(advertise_client_urls), "http://localhost:2379",
      "the addresses that clients and other members are told", 0, 0 },
    { "listen-peer-urls", OPTIONS_URLS, AT(listen_peer_urls), "http://localhost:2380",
      "where to listen for members", 0, 0 },
    { "listen-client-http-urls", OPTIONS_URLS, AT(listen_http_urls), "",
      "more addresses to serve clients on; each has gRPC and HTTP", 0, 0 },
    { "listen-metrics-urls", OPTIONS_URLS, AT(listen_metrics_urls), "",
      "additional addresses that serve only health and metrics", 0, 0 },
    { "control-socket", OPTIONS_TEXT, AT(control_socket), "",
      "a unix socket for root on this machine alone (default DATA_DIR/control.sock)", 0, 0 },
    { "cors", OPTIONS_TEXT, AT(cors), "*",
      "origins that may call the JSON API, comma-separated; * allows only GET", 0, 0 },
    { "host-whitelist", OPTIONS_TEXT, AT(host_whitelist), "*",
      "names that HTTP clients without TLS may call this member by, comma-separated", 0, 0 },
    { "initial-advertise-peer-urls", OPTIONS_TEXT, AT(initial_advertise_peer_urls),
      "http://localhost:2380", "this member's peer URLs, as in --initial-cluster", 0, 0 },
    { "initial-cluster", OPTIONS_TEXT, AT(initial_cluster), "",
      "NAME=PEER_URL,... of all first members (default this one alone)", 0, 0 },
    { "initial-cluster-state", OPTIONS_TEXT, AT(initial_cluster_state), "new", "new or existing", 0,
      0 },
    { "initial-cluster-token", OPTIONS_TEXT, AT(initial_cluster_token), "etcd-cluster",
      "tells clusters apart that have the same members", 0, 0 },
    { "discovery-srv", OPTIONS_TEXT, AT(discovery_srv), "",
      "the domain whose SRV records _etcd-server._tcp name the first members", 0, 0 },
    { "discovery-srv-name", OPTIONS_TEXT, AT(discovery_srv_name), "",
      "looks up _etcd-server-NAME._tcp below --discovery-srv", 0, 0 },
    { "join", OPTIONS_URLS, AT(join), "",
      "join the cluster of the members with these peer URLs, on the first start", 0, 0 },
    { "spare", OPTIONS_URLS, AT(spare), "",
      "wait, and take the place of a lost member in the cluster of these peer URLs", 0, 0 },
    { "replace-after", OPTIONS_DURATION, AT(replace_after_ms), "0s",
      "a member that is lost for so long is replaced by a spare; 0 for never", 0, UINT32_MAX },
    { "force-new-cluster", OPTIONS_BOOL, AT(force_new_cluster), "false",
      "after the quorum was lost for good: go on alone with this data, once", 0, 0 },
    { "zone", OPTIONS_TEXT, AT(zone), "",
      "where this member runs: members of one zone may be lost together", 0, 0 },
    { "leader-priority", OPTIONS_NUMBER, AT(leader_priority), "0",
      "the healthy member with the highest number leads", 0, MEMBERSHIP_PRIORITY_MAX },
    { "max-learners", OPTIONS_NUMBER, AT(max_learners), "1", "learners in the cluster, at most", 0,
      RAFT_MEMBERS_MAX },
    { "heartbeat-interval", OPTIONS_NUMBER, AT(heartbeat_interval_ms), "100",
      "milliseconds between a leader's heartbeats", 1, 10000 },
    { "election-timeout", OPTIONS_NUMBER, AT(election_timeout_ms), "1000",
      "milliseconds without a leader before an election, at least 5 heartbeats", 50, 50000 },
    { "pre-vote", OPTIONS_BOOL, AT(pre_vote), "true", "ask before an election", 0, 0 },
    { "snapshot-count", OPTIONS_NUMBER, AT(snapshot_count), "10000",
      "the log keeps ten times as many entries for a member that is away", 1, UINT64_MAX / 10 },
    { "snapshot-catchup-entries", OPTIONS_NUMBER, AT(snapshot_catchup_entries), "5000",
      "log entries that are kept although all members have them", 1, UINT64_MAX },
    { "max-txn-ops", OPTIONS_NUMBER, AT(max_txn_ops), "128", "operations in a transaction, at most",
      1, CHECK_TXN_OPS_MAX },
    { "max-request-bytes", OPTIONS_NUMBER, AT(max_request_bytes), "1572864",
      "bytes in a request, at most", 1024, 64 << 20 },
    { "max-concurrent-streams", OPTIONS_NUMBER, AT(max_concurrent_streams), "4294967295",
      "calls on one connection at a time, at most (10,000 here whatever is given above)", 1,
      UINT32_MAX },
    { "grpc-keepalive-min-time", OPTIONS_DURATION, AT(keepalive_min_ms), "5s",
      "shortest time between pings of a client; one that pings more often is disconnected", 0,
      UINT32_MAX },
    { "grpc-keepalive-interval", OPTIONS_DURATION, AT(keepalive_interval_ms), "2h",
      "time after which an idle connection is pinged; 0 for never", 0, UINT32_MAX },
    { "grpc-keepalive-timeout", OPTIONS_DURATION, AT(keepalive_timeout_ms), "20s",
      "time for the answer to a ping, before the connection is closed", 0, UINT32_MAX },
    { "io-engine", OPTIONS_TEXT, AT(io_engine), "auto",
      "io_uring, epoll, or auto: epoll where io_uring is forbidden", 0, 0 },
    { "watch-progress-notify-interval", OPTIONS_DURATION, AT(watch_notify_ms), "10m",
      "quiet watches that ask for it are told how far they are; at least 100ms", 0, UINT32_MAX },
    { "warning-unary-request-duration", OPTIONS_DURATION, AT(slow_request_ms), "300ms",
      "requests that take longer are logged, with what they waited for; 0 for never", 0,
      UINT32_MAX },
    { "warning-apply-duration", OPTIONS_DURATION, AT(slow_work_ms), "100ms",
      "requests that keep this member itself at work for longer are logged; 0 for never", 0,
      UINT32_MAX },
    { "console", OPTIONS_TEXT, AT(console), "auto",
      "the page /console: on, off, or auto: for other machines only if users must log in", 0, 0 },
    { "log-level", OPTIONS_TEXT, AT(log_level), "info", "debug, info, warn, error", 0, 0 },
    { "log-format", OPTIONS_TEXT, AT(log_format), "json", "json or console", 0, 0 },
    { "log-outputs", OPTIONS_TEXT, AT(log_outputs), "default",
      "default or stderr, stdout, or a file's path", 0, 0 },

    { "no-sandbox", OPTIONS_BOOL, AT(no_sandbox), "false",
      "keep all privileges and system calls, for kernels where limiting them fails", 0, 0 },
    { "encryption-key", OPTIONS_TEXT, AT(encryption_key), "",
      "encrypts the data directory: file:PATH, command:COMMAND or credential:NAME", 0, 0 },

    { "audit-log", OPTIONS_TEXT, AT(audit_log), "",
      "who called what: a file's path, syslog or journald; none by default", 0, 0 },
    { "audit-level", OPTIONS_TEXT, AT(audit_level_text), "writes",
      "off, admin, writes (also those of keys), or all (also reads)", 0, 0 },
    { "audit-when-full", OPTIONS_TEXT, AT(audit_when_full), "continue",
      "when the audit log cannot be written: continue, or refuse-writes", 0, 0 },
    { "audit-rotate-bytes", OPTIONS_NUMBER, AT(audit_rotate_bytes), "104857600",
      "size at which the audit log begins a new file", 4096, INT64_MAX },
    { "audit-rotate-after", OPTIONS_DURATION, AT(audit_rotate_after_ms), "24h",
      "age at which the audit log begins a new file", 1000, UINT64_MAX },
    { "audit-keep", OPTIONS_NUMBER, AT(audit_keep), "100",
      "older files of the audit log that are kept: FILE.1 and so on", 1, 10000 },

    { "cert-file", OPTIONS_TEXT, AT(client_tls.cert_file), "",
      "this member's certificate for clients", 0, 0 },
    { "key-file", OPTIONS_TEXT, AT(client_tls.key_file), "", "the key of --cert-file", 0, 0 },
    { "client-cert-file", OPTIONS_TEXT, AT(client_tls.dial_cert_file), "",
      "certificate for connections to clients' addresses, if not --cert-file", 0, 0 },
    { "client-key-file", OPTIONS_TEXT, AT(client_tls.dial_key_file), "",
      "the key of --client-cert-file", 0, 0 },
    { "client-cert-auth", OPTIONS_BOOL, AT(client_tls.client_cert_auth), "false",
      "clients must show a certificate", 0, 0 },
    { "trusted-ca-file", OPTIONS_TEXT, AT(client_tls.ca_file), "",
      "authorities, one of which must have signed a client's certificate", 0, 0 },
    { "client-crl-file", OPTIONS_TEXT, AT(client_tls.crl_file), "",
      "revocation list: certificates of clients that are refused", 0, 0 },
    { "client-cert-allowed-cn", OPTIONS_TEXT, AT(client_tls.allowed_cn), "",
      "common names, one of which a client's certificate must have", 0, 0 },
    { "client-cert-allowed-hostname", OPTIONS_TEXT, AT(client_tls.allowed_hostname), "",
      "hosts, for one of which a client's certificate must be valid", 0, 0 },
    { "auto-tls", OPTIONS_BOOL, AT(client_tls.is_auto), "false",
      "TLS for clients, with a certificate that is made at the first start", 0, 0 },
    { "peer-cert-file", OPTIONS_TEXT, AT(peer_tls.cert_file), "",
      "this member's certificate for other members", 0, 0 },
    { "peer-key-file", OPTIONS_TEXT, AT(peer_tls.key_file), "", "the key of --peer-cert-file", 0,
      0 },
    { "peer-client-cert-file", OPTIONS_TEXT, AT(peer_tls.dial_cert_file), "",
      "certificate for connections to other members, if not --peer-cert-file", 0, 0 },
    { "peer-client-key-file", OPTIONS_TEXT, AT(peer_tls.dial_key_file), "",
      "the key of --peer-client-cert-file", 0, 0 },
    { "peer-client-cert-auth", OPTIONS_BOOL, AT(peer_tls.client_cert_auth), "false",
      "members must show a certificate", 0, 0 },
    { "peer-trusted-ca-file", OPTIONS_TEXT, AT(peer_tls.ca_file), "",
      "authorities, one of which must have signed a member's certificate", 0, 0 },
    { "peer-crl-file", OPTIONS_TEXT, AT(peer_tls.crl_file), "",
      "revocation list: certificates of members that are refused", 0, 0 },
    { "peer-cert-allowed-cn", OPTIONS_TEXT, AT(peer_tls.allowed_cn), "",
      "common names, one of which a member's certificate must have", 0, 0 },
    { "peer-cert-allowed-hostname", OPTIONS_TEXT, AT(peer_tls.allowed_hostname), "",
      "hosts, for one of which a member's certificate must be valid", 0, 0 },
    { "peer-auto-tls", OPTIONS_BOOL, AT(peer_tls.is_auto), "false",
      "TLS between members, with a certificate that is made at the first start", 0, 0 },
    { "peer-skip-client-san-verification", OPTIONS_BOOL, AT(peer_skip_san), "false",
      "a member may have a certificate of another host", 0, 0 },
    { "self-signed-cert-validity", OPTIONS_NUMBER, AT(self_signed_years), "1",
      "years for which certificates of --auto-tls and --peer-auto-tls are valid", 1, 100 },
    { "cipher-suites", OPTIONS_TEXT, AT(cipher_suites), "", "ciphers of TLS 1.2, comma-separated",
      0, 0 },
    { "tls-min-version", OPTIONS_TEXT, AT(tls_min_version), "TLS1.2",
      "oldest version of TLS: TLS1.2 or TLS1.3", 0, 0 },
    { "tls-max-version", OPTIONS_TEXT, AT(tls_max_version), "",
      "newest version of TLS: TLS1.2 or TLS1.3", 0, 0 },

    { "auth-token", OPTIONS_TEXT, AT(auth_token), "simple",
      "what users get who log in: simple, or jwt,sign-method=…,priv-key=…,pub-key=…,ttl=…", 0, 0 },
    { "auth-token-ttl", OPTIONS_NUMBER, AT(auth_token_ttl_s), "300",
      "seconds that a simple token is good for without being used", 1, UINT32_MAX },
    { "bcrypt-cost", OPTIONS_NUMBER, AT(bcrypt_cost), "10",
      "how long it takes to try a password: each step doubles it", PASSWORD_COST_MIN,
      PASSWORD_COST_MAX },
    { "quota-backend-bytes", OPTIONS_TEXT, AT(quota_text), "0",
      "bytes in use above which puts are refused, or 80% of the disk; 0: 2 GiB; -1: no limit", 0,
      0 },
    { "auto-compaction-mode", OPTIONS_TEXT, AT(compaction_mode), "periodic",
      "what --auto-compaction-retention counts: periodic (time) or revision", 0, 0 },
    { "auto-compaction-retention", OPTIONS_TEXT, AT(compaction_retention_text), "0",
      "history to keep, a time (8h; a plain number: hours) or revisions; 0 keeps all", 0, 0 },
    { "standby-of", OPTIONS_TEXT, AT(standby_of), "",
      "follow another cluster, to take its place one day: its members' peer URLs, or its archive",
      0, 0 },
    { "standby-allow-no-auth", OPTIONS_BOOL, AT(standby_allow_no_auth), "false",
      "with --backup-keys, let a standby or fork serve clients while authentication is disabled", 0,
      0 },
    { "fork-of", OPTIONS_TEXT, AT(fork_of), "",
      "show a past moment of a cluster, from its --backup-repository; only for reading", 0, 0 },
    { "fork-at", OPTIONS_TEXT, AT(fork_at), "latest",
      "which moment --fork-of shows: 2026-12-21T04:01:02Z, \"10m ago\", a revision or a mark", 0,
      0 },
    { "time", OPTIONS_TEXT, AT(fork_at), "latest", "another name of --fork-at", 0, 0 },
    { "archive-cluster", OPTIONS_TEXT, AT(archive_cluster), "",
      "the id of the cluster that --standby-of or --fork-of means, if there are several", 0, 0 },
    { "backup-repository", OPTIONS_REPEATED, AT(backup_repositories), "",
      "URL of the backup, which gets each change within seconds: file:///folder; may be repeated",
      0, ARCHIVES_MAX },
    { "backup-keys", OPTIONS_TEXT, AT(backup_keys), "",
      "encrypts and signs the backup; `holdfastctl backup init` makes this file", 0, 0 },
    { "backup-base-interval", OPTIONS_DURATION, AT(backup_base_interval_ms), "24h",
      "time between complete states in the backup; a restore begins with one", 60 * 1000,
      UINT32_MAX },

    { "wal-dir", OPTIONS_IGNORED, 0, "", "log and state are in --data-dir", 0, 0 },
    { "max-snapshots", OPTIONS_IGNORED, 0, "5", OWN_PACE, 0, 0 },
    { "max-wals", OPTIONS_IGNORED, 0, "5", OWN_PACE, 0, 0 },
    { "backend-batch-interval", OPTIONS_IGNORED, 0, "", OWN_PACE, 0, 0 },
    { "backend-batch-limit", OPTIONS_IGNORED, 0, "0", OWN_PACE, 0, 0 },
    { "backend-bbolt-freelist-type", OPTIONS_IGNORED, 0, "map", OWN_PACE, 0, 0 },
    { "compaction-batch-limit", OPTIONS_IGNORED, 0, "1000", OWN_PACE, 0, 0 },
    { "bootstrap-defrag-threshold-megabytes", OPTIONS_IGNORED, 0, "0",
      "`holdfastctl defrag` works while the member serves", 0, 0 },
    { "compaction-sleep-interval", OPTIONS_IGNORED, 0, "", OWN_PACE, 0, 0 },
    { "initial-election-tick-advance", OPTIONS_IGNORED, 0, "true",
      "elections do not count in ticks here", 0, 0 },
    { "strict-reconfig-check", OPTIONS_IGNORED, 0, "true", "it is always strict", 0, 0 },
    { "enable-grpc-gateway", OPTIONS_IGNORED, 0, "true", "it is always there", 0, 0 },
    { "enable-v2", OPTIONS_IGNORED, 0, "false", NO_V2, 0, 0 },
    { "v2-deprecation", OPTIONS_IGNORED, 0, "write-only", NO_V2, 0, 0 },
    { "discovery", OPTIONS_REFUSED, 0, "", NO_V2, 0, 0 },
    { "discovery-endpoints", OPTIONS_REFUSED, 0, "", NO_SERVICE, 0, 0 },
    { "discovery-token", OPTIONS_REFUSED, 0, "", NO_SERVICE, 0, 0 },
    { "discovery-dial-timeout", OPTIONS_IGNORED, 0, "2s", NO_SERVICE, 0, 0 },
    { "discovery-request-timeout", OPTIONS_IGNORED, 0, "5s", NO_SERVICE, 0, 0 },
    { "discovery-keepalive-time", OPTIONS_IGNORED, 0, "2s", NO_SERVICE, 0, 0 },
    { "discovery-keepalive-timeout", OPTIONS_IGNORED, 0, "6s", NO_SERVICE, 0, 0 },
    { "discovery-insecure-transport", OPTIONS_IGNORED, 0, "true", NO_SERVICE, 0, 0 },
    { "discovery-insecure-skip-tls-verify", OPTIONS_IGNORED, 0, "false", NO_SERVICE, 0, 0 },
    { "discovery-cert", OPTIONS_IGNORED, 0, "", NO_SERVICE, 0, 0 },
    { "discovery-key", OPTIONS_IGNORED, 0, "", NO_SERVICE, 0, 0 },
    { "discovery-cacert", OPTIONS_IGNORED, 0, "", NO_SERVICE, 0, 0 },
    { "discovery-user", OPTIONS_IGNORED, 0, "", NO_SERVICE, 0, 0 },
    { "discovery-password", OPTIONS_IGNORED, 0, "", NO_SERVICE, 0, 0 },
    { "discovery-fallback", OPTIONS_IGNORED, 0, "exit", NO_V2, 0, 0 },
    { "discovery-proxy", OPTIONS_IGNORED, 0, "", NO_V2, 0, 0 },
    { "proxy", OPTIONS_IGNORED, 0, "off", NO_V2, 0, 0 },
    { "enable-pprof", OPTIONS_IGNORED, 0, "false", "profile with perf", 0, 0 },
    { "metrics", OPTIONS_IGNORED, 0, "basic", "there is one set of metrics", 0, 0 },
    { "enable-distributed-tracing", OPTIONS_IGNORED, 0, "false", NO_TRACING, 0, 0 },
    { "distributed-tracing-address", OPTIONS_IGNORED, 0, "localhost:4317", NO_TRACING, 0, 0 },
    { "distributed-tracing-service-name", OPTIONS_IGNORED, 0, "etcd", NO_TRACING, 0, 0 },
    { "distributed-tracing-instance-id", OPTIONS_IGNORED, 0, "", NO_TRACING, 0, 0 },
    { "distributed-tracing-sampling-rate", OPTIONS_IGNORED, 0, "0", NO_TRACING, 0, 0 },
    { "logger", OPTIONS_IGNORED, 0, "zap", "there is one logger", 0, 0 },
    { "enable-log-rotation", OPTIONS_IGNORED, 0, "false", "use logrotate or journald", 0, 0 },
    { "log-rotation-config-json", OPTIONS_IGNORED, 0, "", "use logrotate or journald", 0, 0 },
    { "unsafe-no-fsync", OPTIONS_REFUSED, 0, "false",
      "this store does not acknowledge what it has not synced", 0, 0 },
    { "socket-reuse-port", OPTIONS_IGNORED, 0, "false", "one process serves a port", 0, 0 },
    { "socket-reuse-address", OPTIONS_IGNORED, 0, "false", "it always is", 0, 0 },
    { "memory-mlock", OPTIONS_IGNORED, 0, "false", "memory is bounded instead", 0, 0 },
    { "raft-read-timeout", OPTIONS_IGNORED, 0, "5s", "peer links watch themselves", 0, 0 },
    { "raft-write-timeout", OPTIONS_IGNORED, 0, "5s", "peer links watch themselves", 0, 0 },
    { "corrupt-check-time", OPTIONS_IGNORED, 0, "0s", "every heartbeat compares the state's hash",
      0, 0 },
    { "compact-hash-check-time", OPTIONS_IGNORED, 0, "1m",
      "every heartbeat compares the state's hash", 0, 0 },
    { "downgrade-check-time", OPTIONS_IGNORED, 0, "5s",
      "an earlier version can join whenever it knows the feature level", 0, 0 },
    { "experimental-initial-corrupt-check", OPTIONS_IGNORED, 0, "false",
      "every heartbeat compares the state's hash", 0, 0 },
    { "feature-gates", OPTIONS_IGNORED, 0, "", NO_GATES, 0, 0 },

    /* Of etcd 3.4 to 3.6. */
    { "experimental-compact-hash-check-enabled", OPTIONS_IGNORED, 0, "false", NO_GATES, 0, 0 },
    { "experimental-enable-lease-checkpoint", OPTIONS_IGNORED, 0, "true", "it always does", 0, 0 },
    { "experimental-enable-lease-checkpoint-persist", OPTIONS_IGNORED, 0, "true", "it always does",
      0, 0 },
    { "experimental-enable-v2v3", OPTIONS_IGNORED, 0, "", NO_V2, 0, 0 },
    { "experimental-snapshot-catch-up-entries", OPTIONS_NUMBER, AT(snapshot_catchup_entries),
      "5000", "the name of --snapshot-catchup-entries in older configuration files", 1,
      UINT64_MAX },
    { "experimental-stop-grpc-service-on-defrag", OPTIONS_IGNORED, 0, "false",
      "a defragmentation holds nothing up", 0, 0 },
    { "experimental-txn-mode-write-with-shared-buffer", OPTIONS_IGNORED, 0, "true", NO_GATES, 0,
      0 },
    { "debug", OPTIONS_IGNORED, 0, "false", "use --log-level=debug", 0, 0 },
    { "log-output", OPTIONS_TEXT, AT(log_outputs), "default", "the older name of --log-outputs", 0,
      0 },
    { "log-package-levels", OPTIONS_IGNORED, 0, "", "use --log-level", 0, 0 },
    { "next-cluster-version-compatible", OPTIONS_IGNORED, 0, "false", "members agree by themselves",
      0, 0 },
    { "proxy-dial-timeout", OPTIONS_IGNORED, 0, "1000", NO_V2, 0, 0 },
    { "proxy-failure-wait", OPTIONS_IGNORED, 0, "5000", NO_V2, 0, 0 },
    { "proxy-read-timeout", OPTIONS_IGNORED, 0, "0", NO_V2, 0, 0 },
    { "proxy-refresh-interval", OPTIONS_IGNORED, 0, "30000", NO_V2, 0, 0 },
    { "proxy-write-timeout", OPTIONS_IGNORED, 0, "5000", NO_V2, 0, 0 },
};

const size_t options_flag_count = sizeof options_flags / sizeof options_flags[0];

const struct options_flag *options_flag_find(const char *name, size_t name_bytes)
{
    /* etcd 3.4 to 3.6 had it before the names of new flags. */
    static const char early[] = "experimental-";
    enum { EARLY_BYTES = sizeof early - 1 };
    for (size_t i = 0; i < options_flag_count; i++) {
        const char *known = options_flags[i].name;
        if (strlen(known) == name_bytes && memcmp(known, name, name_bytes) == 0)
            return &options_flags[i];
    }
    bool is_early = name_bytes > EARLY_BYTES && memcmp(name, early, EARLY_BYTES) == 0;
    return is_early ? options_flag_find(name + EARLY_BYTES, name_bytes - EARLY_BYTES) : NULL;
}

enum { NAME_BYTES_MAX = 64 };

static size_t smallest(size_t a, size_t b, size_t c)
{
    size_t least = a < b ? a : b;
    return least < c ? least : c;
}

/* Levenshtein's distance, one row at a time. */
static size_t edit_distance(const char *a, size_t a_bytes, const char *b)
{
    size_t b_bytes = strlen(b);
    size_t row[NAME_BYTES_MAX + 1];
    for (size_t j = 0; j <= b_bytes; j++)
        row[j] = j;
    for (size_t i = 1; i <= a_bytes; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= b_bytes; j++) {
            size_t above = row[j];
            row[j] = smallest(above + 1, row[j - 1] + 1, diagonal + (a[i - 1] != b[j - 1]));
            diagonal = above;
        }
    }
    return row[b_bytes];
}

const char *options_flag_nearest(const char *name, size_t name_bytes)
{
    if (name_bytes > NAME_BYTES_MAX)
        name_bytes = NAME_BYTES_MAX;
    const char *nearest = options_flags[0].name;
    size_t fewest = SIZE_MAX;
    for (size_t i = 0; i < options_flag_count; i++) {
        size_t edits = edit_distance(name, name_bytes, options_flags[i].name);
        if (edits < fewest) {
            fewest = edits;
            nearest = options_flags[i].name;
        }
    }
    return nearest;
}
