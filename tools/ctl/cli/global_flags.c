#include "tools/ctl/cli/global_flags.h"

#include "tools/ctl/cli/args.h"

const struct flag ctl_endpoints_flag =
    FLAG("endpoints", FLAG_LIST, "127.0.0.1:2379", "where to call, host:port,host:port");
const struct flag ctl_socket_flag =
    FLAG("socket", FLAG_TEXT, "",
         "control socket or data directory of a member on this machine, for root");
const struct flag ctl_dial_timeout_flag = FLAG(
    "dial-timeout", FLAG_DURATION, "2s", "of one attempt to connect", .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_command_timeout_flag =
    FLAG("command-timeout", FLAG_DURATION, "5s", "of one call with its retries",
         .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_write_out_flag = FLAG(
    "write-out", FLAG_TEXT, "simple", "simple, json, fields, table or protobuf", .letter = 'w');
const struct flag ctl_hex_flag =
    FLAG("hex", FLAG_BOOL, "false", "print keys, values and ids as hexadecimal digits");
const struct flag ctl_debug_flag =
    FLAG("debug", FLAG_BOOL, "false", "log connections and calls to stderr");
const struct flag ctl_user_flag =
    FLAG("user", FLAG_TEXT, "", "name[:password] to call as; asks for what is missing",
         .tag = CTL_TAG_CREDENTIALS);
const struct flag ctl_password_flag =
    FLAG("password", FLAG_TEXT, "", "password of --user", .tag = CTL_TAG_PASSWORD);
const struct flag ctl_max_request_bytes_flag =
    FLAG("max-request-bytes", FLAG_INT, "0", "accepted; the server has the limit");
const struct flag ctl_max_recv_bytes_flag =
    FLAG("max-recv-bytes", FLAG_INT, "0", "limit of a response; 0: 2 GiB");
const struct flag ctl_keepalive_time_flag =
    FLAG("keepalive-time", FLAG_DURATION, "2s", "accepted; connections are short",
         .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_keepalive_timeout_flag =
    FLAG("keepalive-timeout", FLAG_DURATION, "6s", "accepted, as above", .max = CTL_TIMEOUT_MS_MAX);
const struct flag ctl_insecure_transport_flag =
    FLAG("insecure-transport", FLAG_BOOL, "true", "no TLS for endpoints without a scheme");
const struct flag ctl_insecure_skip_tls_verify_flag =
    FLAG("insecure-skip-tls-verify", FLAG_BOOL, "false", "do not verify the server's certificate");
const struct flag ctl_cacert_flag =
    FLAG("cacert", FLAG_TEXT, "", "CA certificates for the server (file)");
const struct flag ctl_cert_flag = FLAG("cert", FLAG_TEXT, "", "client certificate (file)");
const struct flag ctl_key_flag = FLAG("key", FLAG_TEXT, "", "key of --cert (file)");
const struct flag ctl_discovery_srv_flag =
    FLAG("discovery-srv", FLAG_TEXT, "",
         "domain whose SRV records _etcd-client._tcp are the endpoints", .letter = 'd');
const struct flag ctl_discovery_srv_name_flag =
    FLAG("discovery-srv-name", FLAG_TEXT, "", "makes that _etcd-client-NAME._tcp");
const struct flag ctl_insecure_discovery_flag =
    FLAG("insecure-discovery", FLAG_BOOL, "true", "use servers without TLS from there");
const struct flag ctl_help_flag =
    FLAG("help", FLAG_BOOL, "false", "print help for a command", .letter = 'h');

static const struct flag *const all[] = {
    &ctl_endpoints_flag,
    &ctl_socket_flag,
    &ctl_dial_timeout_flag,
    &ctl_command_timeout_flag,
    &ctl_write_out_flag,
    &ctl_hex_flag,
    &ctl_debug_flag,
    &ctl_user_flag,
    &ctl_password_flag,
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
