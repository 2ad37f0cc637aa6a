/* tls_internal.h: shared by tls.c (the filter), tls_context.c (loading the files), tls_summary.c
 * (describing them) and tls_files.c (reloading them when they change). */
#ifndef RPC_WIRE_TLS_INTERNAL_H
#define RPC_WIRE_TLS_INTERNAL_H

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>

#include "base/buffer.h"
#include "base/error.h"
#include "base/log_limit.h"
#include "rpc/wire/tls.h"

enum { TLS_FILES_MAX = 6, TLS_NAME_BYTES = 256, TLS_DAY_S = 86400 };

/* Host names are matched as in Go. The common name is ignored, since a client's is a user name. */
enum {
    TLS_HOST_FLAGS = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS
};

/* The certificates or CRLs of one file. */
struct tls_summary {
    size_t count;
    uint64_t digest;
    int64_t expires_s; /* the earliest, in Unix time, or TLS_NO_EXPIRY */
    int64_t due_s;     /* likewise, when it reaches each tls_urgency */
    int64_t critical_s;
    int64_t all_critical_s; /* when the last certificate does */
    struct buffer hashes;   /* until tls_summary_finish */
    bool has_failed;
};

void tls_summary_init(struct tls_summary *s);
void tls_summary_add_cert(struct tls_summary *s, const X509 *cert);   /* accepts NULL */
void tls_summary_add_crl(struct tls_summary *s, const X509_CRL *crl); /* likewise */
/* Adds the dates of another summary, but not its digest. */
void tls_summary_add_dates(struct tls_summary *s, const struct tls_summary *other);
bool tls_summary_finish(struct tls_summary *s, struct error *error) MUST_USE;

/* Sets the error to "WHAT FILE: " and OpenSSL's reason, and returns false. */
bool tls_openssl_error(struct error *detail, const char *what, const char *file);

/* The result of loading the files once. */
struct tls_contexts {
    SSL_CTX *accepted;
    SSL_CTX *dialled;
    struct tls_summary files[TLS_FILE_COUNT];
    bool dial_cert_expires_first;
};

/* Returns false on failure, naming the file in *error. May be called from any thread. */
bool tls_contexts_read(struct tls_contexts *c, const struct tls_settings *settings,
                       struct error *error) MUST_USE;
void tls_contexts_free(struct tls_contexts *c);

/* Returns whether these CRLs revoke any of the peer's certificates on an established connection. A
 * resumed session has no chain, so only the leaf certificate is checked. */
bool tls_peer_is_revoked(const struct tls_contexts *c, const SSL *ssl);

/* Identifies the CA in ca_file that vouched for the peer of an established connection; 0: none. */
uint64_t tls_peer_anchor(const SSL *ssl);

/* Returns whether that CA is still in ca_file, or there was none. */
bool tls_contexts_trust(const struct tls_contexts *c, uint64_t anchor);

/* Writes the common name as UTF-8. Returns false, writing nothing, if the name is missing, is too
 * long or contains a NUL, since a truncated name could identify a different user. */
bool tls_cert_common_name(X509 *cert, char ret_name[TLS_NAME_BYTES]);

/* `host` is a name or an address. */
bool tls_cert_is_for_host(X509 *cert, const char *host);
bool tls_cert_has_cn(X509 *cert, const char *name);

/* The hash of each file's contents, or zeros if it cannot be read. */
struct tls_stamps {
    uint8_t of[TLS_FILES_MAX][SHA256_DIGEST_LENGTH];
};

struct tls_refresh {
    struct tls *tls;
    struct io_job job;
    struct timer timer;
    bool is_running;
    struct tls_stamps stamps;     /* of the files last read, whether or not they were usable */
    bool has_failed;              /* they were not, so each check reads them again */
    struct tls_stamps new_stamps; /* written by the job, like all fields below */
    bool is_due;
    bool is_good;
    struct tls_contexts contexts;
    struct error error;
};

struct tls {
    struct wire_filter filter; /* must be the first member */
    struct io *io;
    struct tls_settings settings;
    struct tls_contexts contexts;
    /* Held while the loop replaces `contexts` and while any thread opens a connection. */
    pthread_mutex_t contexts_lock;
    struct tls_counters counters;
    struct tls_refresh refresh;
    struct log_limit warning_limit;
    struct list watched; /* established connections with a verified certificate */
    int warned_stage;    /* of the last warning about expiry; 0: none */
    bool is_closed;      /* closed, but waiting for a reload to finish */
};

/* ---- tls_files.c ---- */

void tls_refresh_init(struct tls *t);
void tls_refresh_start(struct tls *t);

/* ---- tls.c ---- */

void tls_free(struct tls *t);

/* Fails the handshake from one of its callbacks. `why` must be a static string. */
void tls_refuse(SSL *ssl, const char *why);

/* Closes the connections whose certificates the current CRLs revoke, or whose CA was removed. */
void tls_close_revoked(struct tls *t);

#endif
