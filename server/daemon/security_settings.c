#include "server/daemon/security_settings.h"

#include "base/checksum.h"
#include "base/flags.h"

/* A sum, so that the order does not matter. */
static uint64_t names_digest(const char *names)
{
    uint64_t digest = 0;
    for (struct slice list = slice_of_text(names), name; flag_list_next(&list, &name);)
        digest += checksum(name, 0);
    return digest;
}

void security_settings_read(const struct options *o,
                            struct monitor_setting ret_settings[MONITOR_SETTINGS])
{
    const struct monitor_setting settings[] = {
        { "client-cert-auth", o->client_tls.client_cert_auth },
        { "client-cert-allowed-cn", names_digest(o->client_tls.allowed_cn) },
        { "client-cert-allowed-hostname", names_digest(o->client_tls.allowed_hostname) },
        { "peer-client-cert-auth", o->peer_tls.client_cert_auth },
        { "peer-cert-allowed-cn", names_digest(o->peer_tls.allowed_cn) },
        { "peer-cert-allowed-hostname", names_digest(o->peer_tls.allowed_hostname) },
        { "peer-skip-client-san-verification", o->peer_skip_san },
        { "require-auth", o->require_auth },
        { "auth-token", text_has_prefix(o->auth_token, "jwt") },
        /* A node does not start with a key and a plaintext store, or the reverse. */
        { "encryption-key", o->encryption_key[0] != '\0' },
        { "audit-log", o->audit_level != AUDIT_OFF },
    };
    _Static_assert(sizeof settings == MONITOR_SETTINGS * sizeof *settings, "one row per setting");
    memcpy(ret_settings, settings, sizeof settings);
}
