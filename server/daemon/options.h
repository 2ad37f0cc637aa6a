/* options.h: holdfastd's flags, environment variables and configuration file, which follow etcd's
 * names and defaults.
 *
 * A flag overrides its ETCD_ variable, which overrides the default unless it is empty;
 * --config-file replaces both
 * (etcd: server/etcdmain/config.go). A flag that does not apply to Holdfast is accepted and listed
 * in `warnings`. An unknown flag is an error that suggests the most similar known flag. Settings
 * that would lose or leak data are listed in `unsafe`, and do not fail the parse.
 *
 * Owner:    options_done frees what parsing allocated; strings are valid until then.
 * Thread:   at startup, before other threads run.
 * Errors:   false, with a one-line message for the operator in `error`. */
#ifndef SERVER_DAEMON_OPTIONS_H
#define SERVER_DAEMON_OPTIONS_H

#include "base/arena.h"
#include "base/error.h"
#include "base/log.h"
#include "server/api/audit.h"
#include "server/auth/password.h"
#include "state/lifecycle/rule.h"
#include "state/members/start_over.h"

enum {
    OPTIONS_URLS_MAX = 16,
    OPTIONS_WARNINGS_MAX = 64,
    OPTIONS_UNSAFE_MAX = 16,
    OPTIONS_DISCOVERY_TOKEN_BYTES_MAX = 512,
    OPTIONS_VALUE_BYTES_MAX = 64 << 10,
};

struct options_urls {
    const char *texts[OPTIONS_URLS_MAX];
    size_t count;
    bool is_from_arguments; /* a repeatable flag was set on the command line */
};

/* TLS settings for clients or for peers. Unset options are empty strings. */
struct options_tls {
    const char *cert_file;
    const char *key_file;
    const char *dial_cert_file; /* presented to the peers that we dial; default: cert_file */
    const char *dial_key_file;
    bool client_cert_auth;
    const char *ca_file;
    const char *crl_file;
    const char *allowed_cn;
    const char *allowed_hostname;
    bool is_auto;
};

/* How to reach the discovery service. Unset options are empty strings. */
struct options_discovery {
    struct options_urls endpoints; /* none: the service is not used */
    const char *token;
    uint64_t dial_timeout_ms;
    uint64_t request_timeout_ms;
    bool is_insecure;
    bool skips_verify;
    const char *cert_file;
    const char *key_file;
    const char *ca_file;
    const char *user;
    const char *password;
};

struct options_unsafe {
    const struct flag *flag; /* a later value for it settles the matter; NULL: there is none */
    const char *text;        /* the problem and its remedy, without any secret */
};

#define OPTIONS_PEER_URL_DEFAULT "http://localhost:2380"

struct options {
    const char *name;
    const char *data_dir;   /* default: NAME.etcd, as in etcd */
    const char *member_dir; /* not a flag: storage/disk/layout.h */
    const char *wal_dir;    /* etcd's, for the conversion; "": the default */
    const char *v2_deprecation;
    const char *config_file;
    const char *override_file;
    struct options_urls listen_client_urls;
    struct options_urls advertise_client_urls;
    struct options_urls listen_peer_urls;
    struct options_urls listen_http_urls; /* --listen-client-http-urls */
    struct options_urls listen_metrics_urls;
    const char *control_socket; /* default: control.sock in member_dir */
    const char *cors;
    const char *host_whitelist;
    const char *incident_alert_prefixes;
    const char *initial_advertise_peer_urls; /* as given: a list */
    const char *initial_cluster;
    const char *initial_cluster_state; /* "new", "existing" or "primary" */
    const char *initial_cluster_token;
    const char *discovery_srv; /* a domain; "": none */
    const char *discovery_srv_name;
    struct options_discovery discovery;
    struct options_urls join; /* peer URLs of members */
    bool force_new_cluster;
    const char *zone;
    const char *host_id;
    struct options_urls spare; /* peer URLs of members */
    uint64_t leader_priority;
    uint64_t replace_after_ms;
    uint64_t scrub_interval_ms;
    const char *if_empty_text;
    enum if_empty if_empty;
    uint64_t added_ms;
    bool bootstrap_with_majority;
    uint64_t max_learners;
    uint64_t heartbeat_interval_ms;
    uint64_t election_timeout_ms;
    uint64_t snapshot_count;           /* a tenth of the log entries kept for an absent member */
    uint64_t snapshot_catchup_entries; /* log entries kept in addition to those that members need */
    uint64_t max_txn_ops;
    uint64_t max_request_bytes;
    uint64_t max_concurrent_streams;
    uint64_t max_pending_requests;
    /* For the next six, 0 selects a default that suits the machine (machine_limits.h). */
    uint64_t sizing_memory_bytes;
    uint64_t max_connections;
    uint64_t max_open_calls;
    uint64_t max_watches;
    uint64_t max_request_memory_bytes;
    uint64_t max_response_memory_bytes;
    uint64_t keepalive_min_ms;
    uint64_t keepalive_interval_ms;
    uint64_t keepalive_timeout_ms;
    uint64_t watch_notify_ms;
    uint64_t slow_request_ms;
    uint64_t slow_work_ms;
    const char *auth_token; /* as given; parsed by auth_token.c */
    uint64_t auth_token_ttl_s;
    uint64_t bcrypt_cost;
    bool require_auth; /* also set by root_password_file */
    const char *root_password_file;
    char root_password_hash[PASSWORD_HASH_BYTES + 1]; /* of that file; "": none */
    const char *quota_text;                           /* as given; parsed by options_space.c */
    uint64_t quota_bytes;                             /* 0: none */
    const char *compaction_mode;
    const char *compaction_retention_text;
    bool compacts_by_revision;
    uint64_t compaction_retention;       /* revisions, or ms; 0: no automatic compaction */
    const char *standby_of;              /* URL of the archive to follow; "": none */
    struct options_urls standby_members; /* if --standby-of lists peer URLs instead */
    struct options_urls other_region_client_urls;
    bool standby_allow_no_auth;
    uint64_t standby_check_interval_ms;
    const char *fork_of; /* not a flag: takes the value of standby_of if there is a stop_at */
    const char *stop_at; /* a time, or the name of a restore point */
    const char *archive_cluster; /* "": the only one */
    const char *witness;         /* a repository URL; "": none */
    struct options_urls backup_repositories;
    const char *backup_keys;      /* a file; "": nothing is encrypted or signed */
    bool allows_plaintext_backup; /* --backup-keys=none */
    uint64_t backup_base_interval_ms;
    uint64_t backup_heartbeat_timeout_ms;
    bool backup_lease;
    const char *supersede_timeline;
    uint32_t supersede_number;  /* 0: none */
    const char *supersede_name; /* NULL: none */
    const char *start_over_text;
    struct start_over start_over;
    uint64_t backup_shutdown_timeout_ms;
    bool pre_vote;
    struct options_tls client_tls;
    struct options_tls peer_tls;
    bool peer_skip_san;
    uint64_t self_signed_years;
    const char *cipher_suites;
    const char *tls_min_version;
    const char *tls_max_version;
    bool no_sandbox;
    const char *encryption_key; /* the key's source (storage/disk/operator_keys.h); "": none */
    const char *audit_log;      /* "": none */
    const char *audit_level_text;
    enum audit_level audit_level;
    const char *audit_when_full;
    uint64_t audit_rotate_bytes;
    uint64_t audit_rotate_after_ms;
    uint64_t audit_keep;
    const char *io_engine; /* "auto", "io_uring" or "epoll" */
    const char *console;   /* "auto", "on" or "off" */
    bool enable_grpc_gateway;
    const char *log_level_text;
    enum log_level log_level;
    const char *log_format;
    struct options_urls log_outputs;
    bool wants_help;
    bool wants_version;
    bool wants_check; /* --check-config */
    struct arena texts;
    const char *warnings[OPTIONS_WARNINGS_MAX];
    size_t warning_count;
    struct options_unsafe unsafe[OPTIONS_UNSAFE_MAX]; /* options_unsafe.c */
    size_t unsafe_count;
};

bool options_parse(struct options *o, int argc, char *const *argv, char *const *environment,
                   struct error *error) MUST_USE;

/* Reads a configuration file for a tool, without checking the settings against each other or this
 * machine. Needs options_done even after a failure. */
bool options_load(struct options *o, const char *path, struct error *error) MUST_USE;
/* Likewise for the text of such a file. `origin` names it in messages. Ignores any override. */
bool options_load_text(struct options *o, const char *origin, struct slice text,
                       struct error *error) MUST_USE;
/* The two halves of options_parse, for a tool that checks another machine's configuration. In
 * between, it may replace the paths of that machine: the second half reads root_password_file, and
 * measures the disk of data_dir. */
bool options_parse_text(struct options *o, const char *origin, struct slice text,
                        struct error *error) MUST_USE;
bool options_validate(struct options *o, struct error *error) MUST_USE;
void options_done(struct options *o);

const struct flag *options_flag_find(const char *name); /* NULL: there is none */

/* Returns false if there are unsafe settings, with all of them in `error`. */
bool options_are_safe(const struct options *o, struct error *error) MUST_USE;

/* Whether there is a repository, but neither keys nor the choice of plaintext. */
static inline bool options_lack_backup_keys(const struct options *o)
{
    return o->backup_repositories.count > 0 && o->backup_keys[0] == '\0' &&
           !o->allows_plaintext_backup;
}

/* Whether the initial cluster comes from DNS or a discovery service. */
static inline bool options_discovers(const struct options *o)
{
    return o->discovery_srv[0] != '\0' || o->discovery.endpoints.count > 0;
}

/* Logs the effective settings. */
void options_log(const struct options *o);

/* Prints --help: every flag with its default. */
void options_print_help(int fd);

#endif
