/* tls.h: TLS as a filter of streams, from etcd's settings.
 *
 * The files are checked every TLS_REFRESH_MS and read again when they change: new connections get
 * the new certificate, old ones go on unless a new list revokes theirs. If the new files cannot be
 * used, that is logged and the old ones stay in use. An expired certificate is still used, with a
 * warning; there are also warnings 30, 7 and 1 days before it expires.
 *
 * Owner:    the caller. Streams may outlive neither the filter nor its io.
 * Thread:   the loop's; handshakes and reading files are jobs. tls_open blocks, at start.
 * Errors:   one line that names the file. */
#ifndef RPC_WIRE_TLS_H
#define RPC_WIRE_TLS_H

#include "base/error.h"
#include "base/io.h"
#include "rpc/wire/filter.h"

enum { TLS_REFRESH_MS = 5000 };

/* Texts are copied by tls_open; NULL or empty: not given. */
struct tls_settings {
    const char *name; /* names the users of these settings in the log: "clients" */
    const char *cert_file;
    const char *key_file;
    const char *dial_cert_file; /* sent when we dial; if not given, cert_file is */
    const char *dial_key_file;
    const char *ca_file; /* if given, the other side needs a certificate signed by it */
    const char *crl_file;
    bool must_show_cert;           /* even without ca_file: the system's authorities count */
    const char *allowed_cns;       /* comma-separated; not together with allowed_hostnames */
    const char *allowed_hostnames; /* comma-separated; the other side's certificate must have one */
    const char *cipher_suites;     /* comma-separated IANA names, for TLS 1.2 */
    const char *version_min;       /* "TLS1.2", "TLS1.3" */
    const char *version_max;
    bool trusts_all;  /* when we dial, accept any certificate: self-signed ones */
    bool any_host;    /* tls_proves_host is true for every good certificate */
    bool speaks_http; /* ALPN: accept h2 and http/1.1, and dial with h2 */
};

struct tls;

struct tls_counters {
    uint64_t handshakes;
    uint64_t handshakes_resumed;
    uint64_t handshakes_failed;
    uint64_t reloads;
    uint64_t reloads_failed;
};

/* io: NULL for a program that only dials, and whose files are read again only by tls_refresh. */
bool tls_open(struct tls **ret_tls, struct io *io, const struct tls_settings *settings,
              struct error *error) MUST_USE;

/* Reads the files again if they have changed. Blocks; only without an io. NULL is fine. */
void tls_refresh(struct tls *t);

/* All streams of the filter must be gone. NULL is fine. */
void tls_close(struct tls *t);

struct wire_filter *tls_filter(struct tls *t); /* NULL for NULL */

const struct tls_counters *tls_counters(const struct tls *t);

/* Days until the certificate in use expires; below 0: it has expired. */
int64_t tls_days_left(const struct tls *t);

#endif
