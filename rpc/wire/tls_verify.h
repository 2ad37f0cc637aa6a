/* tls_verify.h: checks certificates and revocation lists in PEM format, without a connection.
 *
 * Thread: any; blocks.
 * Errors: false, with a one-line message where there is an `error`. */
#ifndef RPC_WIRE_TLS_VERIFY_H
#define RPC_WIRE_TLS_VERIFY_H

#include "base/error.h"
#include "base/slice.h"

struct tls_verify {
    struct slice chain;      /* a certificate, and any intermediate CAs */
    struct slice cas;        /* that the other side trusts */
    bool is_client;          /* it is presented by the side that dials */
    const char *host;        /* that it must be valid for; nullptr: any */
    const char *common_name; /* likewise */
};

/* Whether a handshake would accept the certificate now, unless it is revoked. */
bool tls_verify(const struct tls_verify *request, struct error *error) MUST_USE;

/* Whether this CA has signed the CRL, and that revokes exactly the comma-separated serial numbers.
 */
bool tls_verify_crl(struct slice crl, struct slice ca, const char *serials) MUST_USE;

#endif
