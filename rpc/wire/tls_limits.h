/* tls_limits.h: the limits on a TLS handshake that OpenSSL has no setting for.
 *
 * Anyone can start a handshake. Without these limits, a few kilobytes could take seconds of CPU
 * time or hundreds of megabytes. Each check returns a static string with the reason for a
 * rejection, or NULL.
 *
 * Thread: any; stateless. */
#ifndef RPC_WIRE_TLS_LIMITS_H
#define RPC_WIRE_TLS_LIMITS_H

#include <openssl/ssl.h>

#include "base/slice.h"

enum {
    TLS_CHAIN_BYTES_MAX = 32 << 10, /* an ML-DSA-87 certificate is 8 KiB */
    TLS_CHAIN_CERTS_MAX = 10,
    /* Post-quantum key shares, and a session ticket that contains the client's certificate. */
    TLS_HELLO_BYTES_MAX = 24 << 10,
    TLS_HELLO_LIST_BYTES_MAX = 512, /* cipher suites, groups, algorithms, protocols and so on */
};

/* Checks a handshake message, including its 4-byte header, before OpenSSL decodes it. */
const char *tls_check_message(struct slice message, bool is_tls13);

/* In the ClientHello callback: checks the lists that OpenSSL keeps until the connection closes. */
const char *tls_check_hello(SSL *ssl);

/* Checks the peer's certificates before they are verified. */
const char *tls_check_certs(const STACK_OF(X509) * certs);

#endif
