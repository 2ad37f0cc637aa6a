#include "tools/ctl/cli/global_flags.h"

#include "tools/ctl/cli/args.h"

const struct flag ctl_context_flag =
    FLAG("context", FLAG_TEXT, "",
         "directory with the cluster's settings (default ~/.config/holdfast, or /etc/holdfast)");
const struct flag ctl_endpoints_flag =
    FLAG("endpoints", FLAG_LIST, "127.0.0.1:2379", "gRPC endpoints: host:port,host:port");
const struct flag ctl_standby_endpoints_flag =
    FLAG("standby-endpoints", FLAG_LIST, "",
         "endpoints of the standbys; after a failover, the two lists swap roles");
const struct flag ctl_socket_flag =
    FLAG("socket", FLAG_TEXT, "",
         "connect as root through a local member's control socket (or data directory)");
const struct flag ctl_dial_timeout_flag =
    FLAG("dial-timeout", FLAG_DURATION, "2s", "timeout for each connection attempt",
         .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_command_timeout_flag =
    FLAG("command-timeout", FLAG_DURATION, "5s", "timeout for each request, including retries",
         .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_write_out_flag =
    FLAG("write-out", FLAG_TEXT, "simple", "output format: simple, json, fields, table or protobuf",
         .letter = 'w');
const struct flag ctl_hex_flag =
    FLAG("hex", FLAG_BOOL, "false", "print keys, values and IDs in hexadecimal");
const struct flag ctl_debug_flag =
    FLAG("debug", FLAG_BOOL, "false", "log connections and requests to stderr");
const struct flag ctl_user_flag = FLAG(
    "user", FLAG_TEXT, "", "username[:password] for authentication; prompts for a missing password",
    .tag = CTL_TAG_CREDENTIALS);
const struct flag ctl_password_flag =
    FLAG("password", FLAG_TEXT, "", "password for --user", .tag = CTL_TAG_PASSWORD);
const struct flag ctl_auth_jwt_token_flag =
    FLAG("auth-jwt-token", FLAG_TEXT, "", "JWT for authentication; overrides --user and --password",
         .tag = CTL_TAG_PASSWORD);
const struct flag ctl_max_request_bytes_flag =
    FLAG("max-request-bytes", FLAG_INT, "0", "ignored (the server enforces the limit)");
const struct flag ctl_max_recv_bytes_flag =
    FLAG("max-recv-bytes", FLAG_INT, "0", "maximum response size; 0 means 2 GiB");
const struct flag ctl_keepalive_time_flag =
    FLAG("keepalive-time", FLAG_DURATION, "2s", "ignored (for etcdctl compatibility)",
         .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_keepalive_timeout_flag =
    FLAG("keepalive-timeout", FLAG_DURATION, "6s", "ignored (for etcdctl compatibility)",
         .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_insecure_transport_flag =
    FLAG("insecure-transport", FLAG_BOOL, "true", "disable TLS for endpoints without a scheme");
const struct flag ctl_insecure_skip_tls_verify_flag =
    FLAG("insecure-skip-tls-verify", FLAG_BOOL, "false", "do not verify the server's certificate");
const struct flag ctl_cacert_flag =
    FLAG("cacert", FLAG_TEXT, "", "CA bundle for verifying the server's certificate");
const struct flag ctl_cert_flag = FLAG("cert", FLAG_TEXT, "", "client certificate file for mTLS");
const struct flag ctl_key_flag = FLAG("key", FLAG_TEXT, "", "private key file for --cert");
const struct flag ctl_discovery_srv_flag =
    FLAG("discovery-srv", FLAG_TEXT, "",
         "discover endpoints from this domain's _etcd-client._tcp SRV records", .letter = 'd');
const struct flag ctl_discovery_srv_name_flag =
    FLAG("discovery-srv-name", FLAG_TEXT, "",
         "service name suffix for discovery: _etcd-client-NAME._tcp");
const struct flag ctl_insecure_discovery_flag = FLAG(
    "insecure-discovery", FLAG_BOOL, "true", "accept discovered endpoints that do not use TLS");
const struct flag ctl_help_flag =
    FLAG("help", FLAG_BOOL, "false", "print help for a command", .letter = 'h');

static const struct flag *const all[] = {
    &ctl_context_flag,
    &ctl_endpoints_flag,
    &ctl_standby_endpoints_flag,
    &ctl_socket_flag,
    &ctl_dial_timeout_flag,
    &ctl_command_timeout_flag,
    &ctl_write_out_flag,
    &ctl_hex_flag,
    &ctl_debug_flag,
    &ctl_user_flag,
    &ctl_password_flag,
    &ctl_auth_jwt_token_flag,
    &ctl_max_request_bytes_flag,
    &ctl_max_recv_bytes_flag,
    &ctl_keepalive_time_flag,
    &ctl_keepalive_timeout_flag,
    &ctl_insecure_transport_flag,
    &ctl_insecure_skip_tls_verify_flag,
    &ctl_cacert_flag,
    &ctl_cert_flag,
    &ctl_key_flag,
    &ctl_discovery_srv_flag,
    &ctl_discovery_srv_name_flag,
    &ctl_insecure_discovery_flag,
    &ctl_help_flag,
};

const struct flag_set ctl_global_flags = { .flags = all, .count = sizeof all / sizeof all[0] };
