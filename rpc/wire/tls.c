/* Per-connection TLS state. OpenSSL reads and writes memory buffers, never a socket. */
#include "rpc/wire/tls.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "base/log.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/tls_internal.h"
#include "rpc/wire/tls_limits.h"

enum {
    REASON_BYTES = 200,
    OUT_BYTES_MAX = 512 << 10,  /* several times the size of a handshake or chunk (stream.h) */
    RECORD_OVERHEAD_BYTES = 64, /* with the usual ciphers */
    REPLY_BYTES_MAX = 1024,     /* unsent replies to records, such as key updates */
    /* Enough for a certificate chain, plus either two ClientHellos or a server's list of CAs. */
    HANDSHAKE_BYTES_MAX = 128 << 10,
    HANDSHAKE_RECORDS_MAX = 512, /* enough for the minimum fragment length of 512 bytes */
};

struct tls_state {
    struct tls *tls;
    SSL *ssl;
    struct buffer in; /* from the socket, consumed up to in_done */
    size_t in_done;
    struct slice borrowed; /* during state_read: the input that follows `in` */
    struct buffer out;     /* for the socket */
    bool may_be_plain;     /* until the first byte arrives */
    bool is_plain;         /* bytes pass unchanged */
    bool is_established;   /* the handshake is complete */
    size_t handshake_bytes;
    size_t handshake_records;
    const char *refusal; /* the limit that the peer exceeded, or NULL */
    struct list link;    /* tls->watched */
    void (*on_revoked)(void *owner);
    void *owner;
    uint64_t anchor; /* tls_peer_anchor */
    char user[TLS_NAME_BYTES];
    char reason[REASON_BYTES]; /* why the handshake failed */
};

/* ---- a BIO over the two buffers, which are freed while a connection is idle ---- */

static size_t borrowed_read(struct tls_state *s, void *to, size_t size)
{
    size_t taken = size < s->borrowed.size ? size : s->borrowed.size;
    if (taken == 0)
        return 0;
    memcpy(to, s->borrowed.data, taken);
    s->borrowed = slice_of(s->borrowed.data + taken, s->borrowed.size - taken);
    return taken;
}

/* Returns the number of bytes read, which may be 0. */
static size_t in_read(struct tls_state *s, void *to, size_t size)
{
    size_t left = s->in.size - s->in_done;
    size_t taken = size < left ? size : left;
    if (taken == 0)
        return borrowed_read(s, to, size);
    memcpy(to, s->in.data + s->in_done, taken);
    s->in_done += taken;
    if (taken == left) {
        buffer_done(&s->in);
        s->in_done = 0;
    }
    return taken;
}

static int bio_read(BIO *bio, char *to, int size)
{
    struct tls_state *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (s->handshake_bytes > HANDSHAKE_BYTES_MAX)
        s->refusal = "the handshake is too large";
    if (s->refusal)
        return -1;
    size_t taken = in_read(s, to, (size_t)size);
    s->handshake_bytes += s->is_established ? 0 : taken;
    if (taken > 0)
        return (int)taken;
    BIO_set_retry_read(bio);
    return -1;
}

static int bio_write(BIO *bio, const char *from, int size)
{
    struct tls_state *s = BIO_get_data(bio);
    return buffer_add(&s->out, slice_of(from, (size_t)size)) ? size : -1;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    IGNORE(!bio || number || pointer, "there is nothing to set");
    return command == BIO_CTRL_FLUSH;
}

/* Created once per process by the first tls_open, and never freed. NULL if out of memory. */
static BIO_METHOD *bio_method;
static pthread_once_t bio_method_once = PTHREAD_ONCE_INIT;

static void bio_method_make(void)
{
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "holdfast stream");
    if (bio_method) {
        BIO_meth_set_read(bio_method, bio_read);
        BIO_meth_set_write(bio_method, bio_write);
        BIO_meth_set_ctrl(bio_method, bio_control);
    }
}

/* ---- connections ---- */

/* Requires the peer's certificate to match the dialled host. */
static bool expect_host(SSL *ssl, const char *host)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(ssl);
    if (X509_VERIFY_PARAM_set1_ip_asc(param, host) == 1)
        return true;
    X509_VERIFY_PARAM_set1_ip(param, NULL, 0);
    X509_VERIFY_PARAM_set_hostflags(param, TLS_HOST_FLAGS);
    return SSL_set_tlsext_host_name(ssl, host) == 1 && SSL_set1_host(ssl, host) == 1;
}

/* TLS 1.3 disguises post-handshake messages as application data, so a handshake record on an
 * established connection means renegotiation. */
static const char *record_check(struct tls_state *s, uint8_t type)
{
    if (s->is_established)
        return type == SSL3_RT_HANDSHAKE ? "renegotiation is not supported" : NULL;
    return ++s->handshake_records > HANDSHAKE_RECORDS_MAX ? "the handshake has too many records"
                                                          : NULL;
}

/* OpenSSL reports each record header here before reading the body, which bio_read can then
 * withhold. It also reports each handshake message before decoding it, and offers no other hook
 * between decrypting certificates and decoding them. This callback cannot fail, so it overwrites a
 * rejected message in OpenSSL's buffer. The first length field is then out of range, which is a
 * fatal error. */
static void on_tls_message(int is_sent, int version, int type, const void *bytes, size_t size,
                           SSL *ssl, void *state)
{
    struct tls_state *s = state;
    (void)version;
    if (is_sent || size == 0)
        return;
    if (type == SSL3_RT_HEADER && !s->refusal)
        s->refusal = record_check(s, *(const uint8_t *)bytes);
    /* An SSLv2-format ClientHello has no record type, and would bypass the checks. */
    if (type == 0)
        s->refusal = "SSL 2 is not supported";
    if (type == SSL3_RT_HANDSHAKE && !s->refusal)
        s->refusal = tls_check_message(slice_of(bytes, size), SSL_version(ssl) == TLS1_3_VERSION);
    if (s->refusal && (type == SSL3_RT_HANDSHAKE || type == 0))
        memset((void *)(uintptr_t)bytes, 0xff, size);
}

void tls_refuse(SSL *ssl, const char *why)
{
    struct tls_state *s = BIO_get_data(SSL_get_rbio(ssl));
    s->refusal = why;
}

static void state_close(void *state)
{
    struct tls_state *s = state;
    list_remove(&s->link);
    SSL_free(s->ssl);
    buffer_done(&s->in);
    buffer_done(&s->out);
    free(s);
}

static void *state_open(struct wire_filter *filter, enum wire_side side, const char *host)
{
    struct tls *t = (struct tls *)(void *)filter;
    struct tls_state *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->tls = t;
    list_init(&s->link);
    s->in = buffer_growable(BUFFER_UNCAPPED); /* the stream bounds what it passes in */
    s->out = buffer_growable(OUT_BYTES_MAX);
    s->may_be_plain = side == WIRE_ACCEPTED_MIXED;
    pthread_mutex_lock(&t->contexts_lock);
    SSL_CTX *ctx = side == WIRE_DIALLED ? t->contexts.dialled : t->contexts.accepted;
    s->ssl = ctx ? SSL_new(ctx) : NULL;
    pthread_mutex_unlock(&t->contexts_lock);
    BIO *bio = s->ssl ? BIO_new(bio_method) : NULL;
    if (!bio)
        goto fail;
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    SSL_set_msg_callback(s->ssl, on_tls_message);
    SSL_set_msg_callback_arg(s->ssl, s);
    if (side == WIRE_DIALLED)
        SSL_set_connect_state(s->ssl);
    else
        SSL_set_accept_state(s->ssl);
    if (side != WIRE_DIALLED || expect_host(s->ssl, host))
        return s;
fail:
    ERR_clear_error();
    state_close(s);
    return NULL;
}

/* ---- the handshake ---- */

static void save_user(struct tls_state *s)
{
    X509 *cert = SSL_get0_peer_certificate(s->ssl);
    if (!cert || !tls_cert_common_name(cert, s->user))
        s->user[0] = '\0';
}

static void save_reason(struct tls_state *s, const char *text, const char *otherwise)
{
    text = s->refusal ? s->refusal : text;
    snprintf(s->reason, sizeof s->reason, "%s", text ? text : otherwise);
    ERR_clear_error();
}

static void certs_drop(STACK_OF(X509) * certs)
{
    while (sk_X509_num(certs) > 0)
        X509_free(sk_X509_pop(certs));
}

/* OpenSSL would keep everything the peer sent until SSL_free, which runs on the event loop. Let
 * only the peer's own certificate and a verified chain outlive a handshake step. */
static void unverified_drop(SSL *ssl)
{
    STACK_OF(X509_NAME) *names = (STACK_OF(X509_NAME) *)(uintptr_t)SSL_get0_peer_CA_list(ssl);
    while (sk_X509_NAME_num(names) > 0)
        X509_NAME_free(sk_X509_NAME_pop(names));
    if (names)
        IGNORE(sk_X509_NAME_reserve(names, 0), "this only shrinks the array");
    certs_drop(SSL_get_peer_cert_chain(ssl));
    if (SSL_get_verify_result(ssl) != X509_V_OK)
        certs_drop(SSL_get0_verified_chain(ssl));
}

/* Returns NULL if OpenSSL gives no reason. */
static const char *handshake_error(const SSL *ssl)
{
    long verified = SSL_get_verify_result(ssl);
    if (verified == X509_V_ERR_APPLICATION_VERIFICATION) /* from tls_context.c:verify */
        return "the certificate's common name is not allowed";
    return verified != X509_V_OK ? X509_verify_cert_error_string(verified)
                                 : ERR_reason_error_string(ERR_peek_last_error());
}

/* Every TLS handshake starts with this byte, and no HTTP request does. */
enum { HANDSHAKE_RECORD = 22 };

static enum wire_handshake state_handshake(void *state)
{
    struct tls_state *s = state;
    s->is_plain = s->may_be_plain && s->in.data[0] != HANDSHAKE_RECORD;
    s->may_be_plain = false;
    if (s->is_plain)
        return WIRE_HANDSHAKE_DONE;
    ERR_clear_error();
    int rc = SSL_do_handshake(s->ssl);
    unverified_drop(s->ssl);
    if (rc == 1 && !s->refusal) {
        s->is_established = true;
        save_user(s);
        s->anchor = tls_peer_anchor(s->ssl);
        return WIRE_HANDSHAKE_DONE;
    }
    if (!s->refusal && SSL_get_error(s->ssl, rc) == SSL_ERROR_WANT_READ)
        return WIRE_HANDSHAKE_PENDING;
    save_reason(s, handshake_error(s->ssl), "the handshake was aborted");
    return WIRE_HANDSHAKE_FAILED;
}

static const char *state_why(const void *state)
{
    const struct tls_state *s = state;
    return s->reason;
}

static void state_handshake_done(void *state, bool is_ok, const struct io_addr *remote)
{
    struct tls_state *s = state;
    struct tls *t = s->tls;
    if (s->is_plain)
        return;
    t->counters.handshakes += is_ok;
    t->counters.handshakes_resumed += is_ok && SSL_session_reused(s->ssl);
    t->counters.handshakes_failed += !is_ok;
    if (is_ok || !log_limit_allows(&t->warning_limit, slice_of_text(s->reason), io_now_ms(t->io)))
        return;
    char text[ADDR_TEXT_BYTES_MAX];
    LOG_WARNF(
        "TLS handshake failed", log_text("with", t->settings.name), log_text("reason", s->reason),
        log_text("remote-addr", remote && remote->sa_size > 0 ? addr_format(remote, text) : ""));
}

/* ---- data transfer ---- */

/* Clearing the thread's error queue is slow even when it is empty. */
static void errors_clear(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
}

static bool state_take(void *state, struct slice bytes)
{
    struct tls_state *s = state;
    return buffer_add(&s->in, bytes);
}

static int64_t plain_read(struct tls_state *s, uint8_t *to, size_t size)
{
    ASSERT(size <= INT32_MAX);
    if (s->is_plain)
        return (int64_t)in_read(s, to, size);
    if (s->in.size == 0 && s->borrowed.size == 0 && !SSL_has_pending(s->ssl))
        return 0; /* OpenSSL would allocate its read buffer to find that out */
    errors_clear();
    size_t out_bytes = s->out.size;
    int got = SSL_read(s->ssl, to, (int)size);
    if (s->out.size > out_bytes && s->out.size > REPLY_BYTES_MAX)
        s->refusal = "too many unread replies";
    if (got > 0)
        return got;
    int error = SSL_get_error(s->ssl, got);
    /* After the handshake, a client's only valid handshake message is a 5-byte KeyUpdate. A
     * partial one would pin a 21 KiB buffer. */
    if (error == SSL_ERROR_WANT_READ && SSL_is_server(s->ssl) && SSL_in_init(s->ssl))
        s->refusal = "a key update is fragmented";
    if (error == SSL_ERROR_WANT_READ && !s->refusal)
        return 0;
    if (error == SSL_ERROR_ZERO_RETURN)
        return -ESHUTDOWN;
    /* With TLS 1.3, this is when a client learns that its certificate was missing or rejected. */
    save_reason(s, ERR_reason_error_string(ERR_peek_last_error()), "");
    return -EPROTO;
}

static int64_t state_read(void *state, struct slice *input, uint8_t *to, size_t size)
{
    struct tls_state *s = state;
    s->borrowed = *input;
    int64_t got = plain_read(s, to, size);
    *input = s->borrowed;
    s->borrowed.size = 0;
    /* OpenSSL does not promise to exhaust its input before it asks for more. */
    if (got == 0 && input->size > 0) {
        got = state_take(s, *input) ? 0 : -ENOMEM;
        input->size = 0;
    }
    return got;
}

static bool state_write(void *state, struct slice plain)
{
    struct tls_state *s = state;
    ASSERT(plain.size > 0 && plain.size <= INT32_MAX);
    if (s->is_plain)
        return buffer_add(&s->out, plain);
    /* Growing the buffer for each record would copy the earlier ones. */
    size_t records = plain.size / SSL3_RT_MAX_PLAIN_LENGTH + 1;
    if (!buffer_reserve(&s->out, plain.size + records * RECORD_OVERHEAD_BYTES))
        return false;
    bool is_written = SSL_write(s->ssl, plain.data, (int)plain.size) == (int)plain.size;
    if (!is_written)
        ERR_clear_error();
    return is_written;
}

static void state_end(void *state)
{
    struct tls_state *s = state;
    if (s->is_plain)
        return;
    IGNORE(SSL_shutdown(s->ssl) < 0, "close_notify is best effort");
    ERR_clear_error();
}

static bool state_drain(void *state, struct buffer *out)
{
    struct tls_state *s = state;
    if (out->size > 0) {
        bool is_put = buffer_add(out, buffer_slice(&s->out));
        buffer_done(&s->out);
        return is_put;
    }
    buffer_done(out);
    *out = s->out;
    s->out = buffer_growable(OUT_BYTES_MAX);
    return true;
}

/* ---- peer identity ---- */

static const char *state_user(const void *state)
{
    const struct tls_state *s = state;
    return s->user[0] != '\0' ? s->user : NULL;
}

/* The system's CAs issue certificates to anyone. */
static bool state_certifies(const void *state, const char *host)
{
    const struct tls_state *s = state;
    const char *ca_file = s->tls->settings.ca_file;
    X509 *cert = SSL_get0_peer_certificate(s->ssl);
    return cert && ca_file && ca_file[0] != '\0' &&
           SSL_get_verify_mode(s->ssl) != SSL_VERIFY_NONE &&
           (!host || tls_cert_is_for_host(cert, host) ||
            (host[0] != '\0' && strcmp(s->user, host) == 0));
}

static bool state_proves_host(const void *state, const char *host)
{
    const struct tls_state *s = state;
    if (s->tls->settings.any_host || SSL_get_verify_mode(s->ssl) == SSL_VERIFY_NONE)
        return true;
    X509 *cert = SSL_get0_peer_certificate(s->ssl);
    return cert && tls_cert_is_for_host(cert, host);
}

static bool state_is_encrypted(const void *state)
{
    const struct tls_state *s = state;
    return !s->is_plain;
}

/* ---- revocation ---- */

static bool is_revoked(const struct tls_state *s)
{
    bool has_ca = tls_contexts_trust(&s->tls->contexts, s->anchor);
    if (has_ca && !tls_peer_is_revoked(&s->tls->contexts, s->ssl))
        return false;
    if (log_limit_allows(&s->tls->warning_limit, slice_of_text("revoked"), io_now_ms(s->tls->io)))
        LOG_WARNF(has_ca ? "closing a connection whose certificate was revoked"
                         : "closing a connection whose CA is no longer trusted",
                  log_text("with", s->tls->settings.name), log_text("common-name", s->user));
    return true;
}

/* Checks again, because the handshake used the files from when the connection was opened. */
static bool state_watch(void *state, void (*on_revoked)(void *owner), void *owner)
{
    struct tls_state *s = state;
    if (s->is_plain || !s->tls->io || SSL_get_verify_mode(s->ssl) == SSL_VERIFY_NONE)
        return true;
    if (is_revoked(s))
        return false;
    s->on_revoked = on_revoked;
    s->owner = owner;
    list_push_back(&s->tls->watched, &s->link);
    return true;
}

void tls_close_revoked(struct tls *t)
{
    for (struct list *at = t->watched.next; at != &t->watched;) {
        struct tls_state *s = LIST_ENTRY(at, struct tls_state, link);
        at = at->next;
        if (is_revoked(s)) {
            list_remove(&s->link);
            s->on_revoked(s->owner);
        }
    }
}

static const struct wire_filter_ops tls_ops = {
    .open = state_open,
    .close = state_close,
    .handshake = state_handshake,
    .why = state_why,
    .handshake_done = state_handshake_done,
    .watch = state_watch,
    .take = state_take,
    .read = state_read,
    .write = state_write,
    .end = state_end,
    .drain = state_drain,
    .is_encrypted = state_is_encrypted,
    .user = state_user,
    .proves_host = state_proves_host,
    .certifies = state_certifies,
};

/* ---- the filter ---- */

/* Copies the settings, since a reload in progress may outlive the caller's strings. */
static bool settings_copy(struct tls_settings *s)
{
    const char **const strings[] = { &s->name,           &s->cert_file,     &s->key_file,
                                     &s->dial_cert_file, &s->dial_key_file, &s->ca_file,
                                     &s->crl_file,       &s->allowed_cns,   &s->allowed_hostnames,
                                     &s->cipher_suites,  &s->version_min,   &s->version_max };
    bool is_copied = true;
    for (size_t i = 0; i < sizeof strings / sizeof strings[0]; i++) {
        *strings[i] = strdup(*strings[i] ? *strings[i] : "");
        is_copied &= *strings[i] != NULL;
    }
    return is_copied;
}

static void settings_free(struct tls_settings *s)
{
    const char *const strings[] = { s->name,           s->cert_file,     s->key_file,
                                    s->dial_cert_file, s->dial_key_file, s->ca_file,
                                    s->crl_file,       s->allowed_cns,   s->allowed_hostnames,
                                    s->cipher_suites,  s->version_min,   s->version_max };
    for (size_t i = 0; i < sizeof strings / sizeof strings[0]; i++)
        free((void *)(uintptr_t)strings[i]);
}

bool tls_open(struct tls **ret_tls, struct io *io, const struct tls_settings *settings,
              struct error *error)
{
    struct tls *t = calloc(1, sizeof *t);
    error_set(error, "out of memory");
    if (!t)
        return false;
    t->filter = (struct wire_filter){ &tls_ops };
    t->io = io;
    pthread_mutex_init(&t->contexts_lock, NULL);
    list_init(&t->watched);
    t->settings = *settings;
    pthread_once(&bio_method_once, bio_method_make);
    if (!settings_copy(&t->settings) || !bio_method) {
        tls_free(t);
        return false;
    }
    tls_refresh_init(t);
    if (!tls_contexts_read(&t->contexts, &t->settings, error)) {
        tls_free(t);
        return false;
    }
    if (io)
        tls_refresh_start(t);
    *ret_tls = t;
    return true;
}

void tls_free(struct tls *t)
{
    tls_contexts_free(&t->contexts);
    pthread_mutex_destroy(&t->contexts_lock);
    settings_free(&t->settings);
    free(t);
}

void tls_close(struct tls *t)
{
    if (!t)
        return;
    if (t->io)
        io_timer_cancel(t->io, &t->refresh.timer);
    t->is_closed = true;
    if (!t->refresh.is_running)
        tls_free(t);
}

struct wire_filter *tls_filter(struct tls *t)
{
    return t ? &t->filter : NULL;
}

const struct tls_counters *tls_counters(const struct tls *t)
{
    return &t->counters;
}
