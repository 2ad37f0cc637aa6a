/* tls_self.h: a self-signed certificate for --auto-tls, which encrypts but does not authenticate.
 *
 * Thread: any; blocks.
 * Errors: a one-line message for the operator. */
#ifndef RPC_WIRE_TLS_SELF_H
#define RPC_WIRE_TLS_SELF_H

#include "base/error.h"
#include "rpc/wire/tls.h"

enum { TLS_SELF_PATH_BYTES = 4096 };

struct tls_self {
    char cert_file[TLS_SELF_PATH_BYTES]; /* DIR/cert.pem */
    char key_file[TLS_SELF_PATH_BYTES];  /* DIR/key.pem */
};

/* Creates `dir` (its parent must exist) and generates the files in it if they are missing or
 * expired. `hosts` lists the names and addresses that the certificate is valid for. */
bool tls_self_make(struct tls_self *self, const char *dir, const char *const *hosts,
                   size_t host_count, uint32_t years, struct error *error) MUST_USE;

#endif
