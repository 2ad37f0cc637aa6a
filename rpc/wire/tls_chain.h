/* tls_chain.h: makes OpenSSL accept the certificate chains that Go's crypto/x509 accepts.
 *
 * Certificates for etcd are often home-made, and have only ever been tried with Go. OpenSSL still
 * checks all signatures, dates, constraints and key strengths.
 *
 * Thread: any; called during a handshake.
 * Bounds: a signature check more per trusted CA that shares the issuer's name, and one more for a
 *         certificate that looks self-signed. */
#ifndef RPC_WIRE_TLS_CHAIN_H
#define RPC_WIRE_TLS_CHAIN_H

#include <openssl/x509.h>
#include <stdbool.h>

/* For X509_STORE_set_get_issuer. */
int tls_chain_issuer(X509 **ret_issuer, X509_STORE_CTX *store, X509 *cert);

/* Replaces X509_verify_cert, for a client's or a server's chain. On failure, the error is set. */
bool tls_chain_verify(X509_STORE_CTX *store, bool is_client);

#endif
