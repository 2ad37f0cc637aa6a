/* certs.h: the CA of `certs` and `init`, which is ca.crt and ca.key in one directory.
 *
 * Thread: main; blocking. Errors: false, with a message. */
#ifndef TOOLS_CTL_SETUP_CERTS_H
#define TOOLS_CTL_SETUP_CERTS_H

#include "tools/ctl/setup/files.h"

struct certs_pair {
    struct path cert;
    struct path key;
};

struct certs_pair certs_pair_of(const char *dir, const char *stem); /* STEM.crt and STEM.key */

/* Creates the directory and the CA, unless they exist. */
bool certs_ca_ensure(const char *dir, bool *ret_is_created, struct error *error) MUST_USE;

/* Issues a certificate for the comma-separated hosts or, without any, for a client. One that it
 * replaces stays valid, and revoking it requires the file, so it moves to *ret_kept ("": none). */
bool certs_issue(const char *ca_dir, const struct certs_pair *pair, const char *name,
                 const char *hosts, struct path *ret_kept, struct error *error) MUST_USE;

#endif
