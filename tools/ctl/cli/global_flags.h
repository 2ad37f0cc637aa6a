/* global_flags.h: the flags that every command accepts. Each also has an environment variable. */
#ifndef TOOLS_CTL_CLI_GLOBAL_FLAGS_H
#define TOOLS_CTL_CLI_GLOBAL_FLAGS_H

#include "base/flags.h"

extern const struct flag ctl_context_flag, ctl_endpoints_flag, ctl_standby_endpoints_flag,
    ctl_socket_flag, ctl_dial_timeout_flag, ctl_command_timeout_flag, ctl_write_out_flag,
    ctl_hex_flag, ctl_debug_flag, ctl_user_flag, ctl_password_flag, ctl_auth_jwt_token_flag,
    ctl_max_request_bytes_flag, ctl_max_recv_bytes_flag, ctl_keepalive_time_flag,
    ctl_keepalive_timeout_flag, ctl_insecure_transport_flag, ctl_insecure_skip_tls_verify_flag,
    ctl_cacert_flag, ctl_cert_flag, ctl_key_flag, ctl_discovery_srv_flag,
    ctl_discovery_srv_name_flag, ctl_insecure_discovery_flag, ctl_help_flag;

/* All global flags, in help order. */
extern const struct flag_set ctl_global_flags;

#endif
