/* tls_screen.h: limits on a TLS handshake message, checked before OpenSSL decodes it.
 *
 * The decoded form of a message can be 50 times its size, and anyone can send one. These limits
 * bound the memory and the CPU time of a handshake step; docs/limits.md has the resulting figures.
 *
 * Thread: any; no state. */
#ifndef RPC_WIRE_TLS_SCREEN_H
#define RPC_WIRE_TLS_SCREEN_H

#include <stdbool.h>

#include "base/buffer.h"

enum {
    TLS_CERT_BYTES_MAX = 16 << 10, /* an ML-DSA-87 certificate has 8 KiB */
    TLS_CHAIN_BYTES_MAX = 32 << 10,
    TLS_CHAIN_CERTS_MAX = 10,
    TLS_CHAIN_ELEMENTS_MAX = 2048, /* of DER; a certificate has about 80, plus one for each host */
    /* Post-quantum key shares, and a session ticket that contains the client's certificate. */
    TLS_HELLO_BYTES_MAX = TLS_CERT_BYTES_MAX + (8 << 10),
    TLS_HELLO_LIST_BYTES_MAX = 512, /* cipher suites, groups, algorithms, protocols and so on */
    TLS_HELLO_CA_NAMES_MAX = 256,
};

/* The position in a client's unencrypted records, and in the messages inside. Starts as zeros. */
struct tls_framing {
    uint8_t record_header[5];
    uint8_t message_header[4];
    size_t record_at;
    size_t message_at;
    bool is_encrypted;
};

/* Follows the bytes of a client's handshake, and refuses a ClientHello by the length in its header,
 * for which OpenSSL would allocate up to 128 KiB. Its limits for all other messages are at most
 * TLS_CHAIN_BYTES_MAX. Returns as tls_screen does. */
const char *tls_screen_framing(struct tls_framing *f, struct slice bytes, bool is_tls13);

/* message: with its 4-byte header. Returns why it is refused, as a constant, or NULL. */
const char *tls_screen(struct slice message, bool is_tls13);

#endif
