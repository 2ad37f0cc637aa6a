/* tls_limits.h: limits on TLS handshake messages, checked before OpenSSL decodes them.
 *
 * A decoded message can be 50 times its wire size, and anyone can send one. These limits bound the
 * memory and CPU time of a handshake step; docs/limits.md has the resulting numbers.
 *
 * Thread: any; stateless. */
#ifndef RPC_WIRE_TLS_LIMITS_H
#define RPC_WIRE_TLS_LIMITS_H

#include <stdbool.h>

#include "base/buffer.h"

enum {
    TLS_CERT_BYTES_MAX = 16 << 10, /* an ML-DSA-87 certificate is 8 KiB */
    TLS_CHAIN_BYTES_MAX = 32 << 10,
    TLS_CHAIN_CERTS_MAX = 10,
    TLS_CHAIN_ELEMENTS_MAX = 2048, /* DER elements: about 80 per certificate, plus one per host */
    /* Post-quantum key shares, and a session ticket that contains the client's certificate. */
    TLS_HELLO_BYTES_MAX = TLS_CERT_BYTES_MAX + (8 << 10),
    TLS_HELLO_LIST_BYTES_MAX = 512, /* cipher suites, groups, algorithms, protocols and so on */
    TLS_HELLO_CA_NAMES_MAX = 256,
};

/* The position within a client's unencrypted records and their messages. Initially zeroed. */
struct tls_framing {
    uint8_t record_header[5];
    uint8_t message_header[4];
    size_t record_at;
    size_t message_at;
    bool is_encrypted;
};

/* Tracks a client's handshake bytes and rejects an oversized ClientHello from its header alone,
 * before OpenSSL allocates up to 128 KiB for it. OpenSSL's limits for all other messages are at
 * most TLS_CHAIN_BYTES_MAX. The return value is as for tls_check_message. */
const char *tls_check_framing(struct tls_framing *f, struct slice bytes, bool is_tls13);

/* Checks a message, including its 4-byte header. Returns a static string with the reason for
 * rejecting it, or NULL. */
const char *tls_check_message(struct slice message, bool is_tls13);

#endif
