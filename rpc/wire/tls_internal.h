/* tls_internal.h: shared by the files of TLS: tls.c has the filter, tls_context.c reads the files,
 * tls_files.c notices when they change. */
#ifndef RPC_WIRE_TLS_INTERNAL_H
#define RPC_WIRE_TLS_INTERNAL_H

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>

#include "base/error.h"
#include "base/log_limit.h"
#include "rpc/wire/tls.h"

enum { TLS_FILES_MAX = 6, TLS_NAME_BYTES = 256 };

/* Host names match as in Go. The common name does not count: a client's is the name of a user. */
enum {
    TLS_HOST_FLAGS = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS
};

/* Everything that was read from the files at one moment. */
struct tls_contexts {
    SSL_CTX *accepted;
    SSL_CTX *dialled;
    int64_t expires_s; /* Unix time when cert_file expires */
};

/* False: *error says which file is wrong. Any thread. */
bool tls_contexts_read(struct tls_contexts *c, const struct tls_settings *settings,
                       struct error *error) MUST_USE;
void tls_contexts_free(struct tls_contexts *c);

/* Whether these lists revoke a certificate of the other side of an established connection. A
 * resumed session has no chain, so only its own certificate is checked. */
bool tls_contexts_revoke(const struct tls_contexts *c, const SSL *ssl);

/* Writes the common name in UTF-8. False, and nothing is written: there is none, or it contains a
 * NUL or is too long, so that a C string would name somebody else. */
bool tls_cert_common_name(X509 *cert, char ret_name[TLS_NAME_BYTES]);

/* host: a name or an address. */
bool tls_cert_is_for_host(X509 *cert, const char *host);

/* The properties that show whether a file has changed. */
struct tls_stamps {
    uint64_t of[TLS_FILES_MAX][3];
};

struct tls_refresh {
    struct tls *tls;
    struct io_job job;
    struct timer timer;
    bool is_running;
    struct tls_stamps stamps;     /* of the files last read, whether or not they were usable */
    struct tls_stamps new_stamps; /* written by the job, like all fields below */
    bool has_changed;
    bool is_good;
    struct tls_contexts contexts;
    struct error error;
};

struct tls {
    struct wire_filter filter; /* must be the first member */
    struct io *io;
    struct tls_settings settings;
    struct tls_contexts contexts;
    /* Held while the loop replaces `contexts`, and while any thread opens a connection from them.
     */
    pthread_mutex_t contexts_lock;
    struct tls_counters counters;
    struct tls_refresh refresh;
    struct log_limit complaints;
    struct list watched; /* established connections with a verified certificate */
    int64_t warned_days; /* the lowest threshold that was warned about */
    bool is_closed;      /* closed, but waits for the refresh under way */
};

/* ---- tls_files.c ---- */

void tls_refresh_init(struct tls *t);
void tls_refresh_start(struct tls *t);

/* ---- tls.c ---- */

void tls_free(struct tls *t);

/* Ends the connections whose certificates the current lists revoke. */
void tls_end_revoked(struct tls *t);

#endif
