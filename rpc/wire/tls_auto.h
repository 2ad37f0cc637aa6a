/* tls_auto.h: a self-signed certificate for --auto-tls, which encrypts but does not authenticate.
 *
 * Thread: any; blocks.
 * Errors: a one-line message for the operator. */
#ifndef RPC_WIRE_TLS_AUTO_H
#define RPC_WIRE_TLS_AUTO_H

#include "base/error.h"
#include "rpc/wire/tls.h"

enum { TLS_AUTO_PATH_BYTES = 4096 };

struct tls_auto {
    char cert_file[TLS_AUTO_PATH_BYTES]; /* DIR/cert.pem */
    char key_file[TLS_AUTO_PATH_BYTES];  /* DIR/key.pem */
};

/* Creates `dir` (its parent must exist) and generates the files in it if they are missing or
 * expired. `hosts` has the comma-separated names and addresses that it is valid for. */
bool tls_auto_make(struct tls_auto *self, const char *dir, const char *hosts, uint32_t years,
                   struct error *error) MUST_USE;

#endif
