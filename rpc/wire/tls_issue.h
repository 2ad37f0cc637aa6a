/* tls_issue.h: generates a private key and a certificate for it, and identifies an earlier one.
 *
 * Thread: any; blocks.
 * Errors: a one-line message for the operator. */
#ifndef RPC_WIRE_TLS_ISSUE_H
#define RPC_WIRE_TLS_ISSUE_H

#include "base/error.h"
#include "rpc/wire/tls.h"

struct tls_issue {
    const char *cert_file; /* both files are replaced if they exist */
    const char *key_file;
    const char *common_name;  /* NULL: none */
    const char *const *hosts; /* subject alternative names, in addition to "localhost" */
    /* 0: a client certificate, with no hosts so that it cannot impersonate a member */
    size_t host_count;
    uint32_t days;
    bool is_ca;
    const char *ca_cert_file; /* NULL: self-signed */
    const char *ca_key_file;
};

bool tls_issue(const struct tls_issue *request, struct error *error) MUST_USE;

enum { TLS_SERIAL_TEXT_BYTES = 2 * 20 + 1 }; /* RFC 5280 allows 20 bytes */

/* Reads the serial number of the first certificate in a PEM file, as `openssl x509` prints it. */
bool tls_serial_read(const char *cert_file, char ret_serial[TLS_SERIAL_TEXT_BYTES],
                     struct error *error) MUST_USE;

#endif
