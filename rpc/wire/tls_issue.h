/* tls_issue.h: issues certificates and revocation lists that conform to RFC 5280, and identifies
 * earlier certificates. Everything is in PEM format.
 *
 * Owner:  the caller. Results are appended to its buffers.
 * Thread: any; blocks.
 * Errors: a one-line message for the operator. */
#ifndef RPC_WIRE_TLS_ISSUE_H
#define RPC_WIRE_TLS_ISSUE_H

#include "base/buffer.h"
#include "base/error.h"
#include "rpc/wire/tls.h"

/* The first certificate in `cert`, whose private key may be any of those in `key`. */
struct tls_pair {
    struct slice cert;
    struct slice key;
};

enum tls_purpose {
    TLS_FOR_CA,
    TLS_FOR_NODE,
    TLS_FOR_CLIENT, /* has no hosts, so that it cannot impersonate a member */
    TLS_FOR_ITSELF, /* a node's, which clients can also trust as their CA */
};

struct tls_issue {
    enum tls_purpose purpose;
    const char *common_name; /* NULL: none */
    const char *hosts;       /* comma-separated, in addition to "localhost"; only for nodes */
    uint32_t days;
    struct tls_pair ca; /* signs the certificate of a node or client */
};

/* Generates a private key and a certificate for it. */
bool tls_issue(const struct tls_issue *request, struct buffer *cert, struct buffer *key,
               struct error *error) MUST_USE;

/* The same, and durably replaces these files. */
bool tls_issue_files(const struct tls_issue *request, const char *cert_file, const char *key_file,
                     struct error *error) MUST_USE;

/* Signs a CRL that never expires, with the comma-separated serial numbers. Its CRL number is their
 * count, so a later list must include the earlier ones. */
bool tls_issue_crl(struct tls_pair ca, const char *serials, struct buffer *crl, struct error *error)
    MUST_USE;

enum { TLS_ID_TEXT_BYTES = 2 * 20 + 1 }; /* RFC 5280 allows 20 bytes for a serial number */

struct tls_identity {
    char serial[TLS_ID_TEXT_BYTES]; /* as `openssl x509` prints it */
    char key_id[TLS_ID_TEXT_BYTES]; /* the subject key identifier */
    int64_t from_s;                 /* Unix time */
    int64_t until_s;
    struct slice text; /* the part of the pair's `cert` that holds this certificate */
    struct slice key;  /* likewise for its private key; empty: the pair lacks it */
};

/* Returns false if the pair has no certificate. */
bool tls_identify(struct tls_pair pair, struct tls_identity *ret_identity) MUST_USE;

#endif
