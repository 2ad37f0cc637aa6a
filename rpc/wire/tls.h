/* tls.h: TLS as a stream filter, configured with etcd's settings.
 *
 * The files are checked every TLS_REFRESH_MS and reloaded when their contents change. New
 * connections get the new certificate; existing ones continue unless their peer's is now revoked,
 * or its CA was removed. If the new files are unusable, the error is logged and the old ones stay
 * in use. An expired certificate is still used, with a warning, as at each tls_urgency.
 *
 * Owner:    the caller. Streams must not outlive the filter or its io.
 * Thread:   the event loop; handshakes and reloads run as jobs. tls_open blocks, at startup.
 * Errors:   a one-line message that names the file. */
#ifndef RPC_WIRE_TLS_H
#define RPC_WIRE_TLS_H

#include "base/error.h"
#include "base/io.h"
#include "rpc/wire/filter.h"

enum { TLS_REFRESH_MS = 5000 };

/* tls_open copies the strings. NULL or empty means unset. */
struct tls_settings {
    const char *name; /* identifies these settings in the log, such as "clients" */
    const char *cert_file;
    const char *key_file;
    const char *dial_cert_file; /* sent when dialling; defaults to cert_file */
    const char *dial_key_file;
    const char *ca_file; /* if set, the peer needs a certificate signed by this CA */
    const char *crl_file;
    bool requires_cert;            /* even without ca_file, in which case the system CAs are used */
    const char *allowed_cns;       /* comma-separated; excludes allowed_hostnames */
    const char *allowed_hostnames; /* comma-separated; the peer's certificate must match one */
    const char *cipher_suites;     /* comma-separated IANA names, for TLS 1.2 */
    const char *version_min;       /* "TLS1.2", "TLS1.3" */
    const char *version_max;
    bool skip_verify; /* when dialling, accept any certificate, even self-signed */
    bool any_host;    /* wire_proves_host is true for every valid certificate */
    bool http_alpn;   /* ALPN: accept h2 and http/1.1, and dial with h2 */
};

struct tls;

struct tls_counters {
    uint64_t handshakes;
    uint64_t handshakes_resumed;
    uint64_t handshakes_failed;
    uint64_t reloads;
};

/* `io` may be NULL in a program that only dials. Files are then reloaded only by tls_refresh. */
bool tls_open(struct tls **ret_tls, struct io *io, const struct tls_settings *settings,
              struct error *error) MUST_USE;

/* Reloads the files if they have changed. Blocks, so use it only without an io. Accepts NULL. */
void tls_refresh(struct tls *t);

/* All of the filter's streams must be closed. Accepts NULL. */
void tls_close(struct tls *t);

struct wire_filter *tls_filter(struct tls *t); /* returns NULL if `t` is NULL */

const struct tls_counters *tls_counters(const struct tls *t);

enum tls_file { TLS_FILE_CERT, TLS_FILE_CA, TLS_FILE_CRL, TLS_FILE_COUNT };

#define TLS_NO_EXPIRY INT64_MAX

/* A certificate is due 90 days before it expires, and critical 14 days before. Both periods shrink
 * in proportion if it is valid for less than 360 days, so that it is due in the last quarter of its
 * life, after any tool would have renewed it. A CA file is critical only if all its CAs are, since
 * one may be the successor of another. A CRL is never due, since it stays in force. */
enum tls_urgency { TLS_URGENCY_NONE, TLS_URGENCY_DUE, TLS_URGENCY_CRITICAL };

/* What is loaded from a file. The expiry of TLS_FILE_CERT also covers dial_cert_file. */
struct tls_file_status {
    bool is_loaded; /* false: the file is not configured */
    uint64_t digest;
    /* Whole days until the earliest expiry or nextUpdate: -1 if it has passed, and TLS_NO_EXPIRY if
     * there is none. */
    int64_t days_left;
    enum tls_urgency urgency;
};

struct tls_file_status tls_file_status(const struct tls *t, enum tls_file which); /* accepts NULL */

/* Computes the digest that a filter reports once it has loaded a file with these certificates or
 * CRLs. It is derived from their SHA-256 hashes, and ignores their order and formatting. Returns
 * false if the text has none. */
bool tls_file_digest(struct slice pem, uint64_t *ret_digest) MUST_USE;

#endif
