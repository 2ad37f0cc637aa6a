/* tls_issue.h: makes a key and a certificate for it.
 *
 * Thread: any; it blocks. Errors: one line for the operator. */
#ifndef RPC_WIRE_TLS_ISSUE_H
#define RPC_WIRE_TLS_ISSUE_H

#include "base/error.h"
#include "rpc/wire/tls.h"

struct tls_issue {
    const char *cert_file; /* both are replaced if they exist */
    const char *key_file;
    const char *common_name;  /* NULL: none */
    const char *const *hosts; /* names and addresses that it is for, besides "localhost" */
    size_t host_count;        /* 0: a client's, which is for no host: it would pass as a member's */
    uint32_t days;
    bool is_ca;
    const char *ca_cert_file; /* NULL: it signs itself */
    const char *ca_key_file;
};

bool tls_issue(const struct tls_issue *wanted, struct error *error) MUST_USE;

#endif
