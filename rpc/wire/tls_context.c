/* Builds OpenSSL contexts from files and settings, and checks the names in certificates. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "base/bytes.h"
#include "rpc/wire/tls_chain.h"
#include "rpc/wire/tls_internal.h"
#include "rpc/wire/tls_limits.h"

/* Checks on the peer's certificate in addition to CA verification. Each SSL_CTX owns its rules. */
struct rules {
    STACK_OF(X509_CRL) * crls; /* NULL: none */
    uint64_t *anchors;         /* the key_id of each CA in ca_file */
    size_t anchor_count;
    const char *allowed_cns;
    const char *allowed_hostnames;
};

static bool is_configured(const char *text)
{
    return text && text[0] != '\0';
}

bool tls_openssl_error(struct error *detail, const char *what, const char *file)
{
    char reason[160] = "out of memory";
    unsigned long error = ERR_peek_last_error();
    if (error != 0)
        ERR_error_string_n(error, reason, sizeof reason);
    /* For a file that cannot be opened, the last error only says "system lib". */
    unsigned long first = ERR_peek_error();
    const char *text =
        ERR_SYSTEM_ERROR(first) ? strerror(ERR_GET_REASON(first)) : ERR_reason_error_string(error);
    error_set(detail, "%s %s: %s", what, file, text ? text : reason);
    ERR_clear_error();
    return false;
}

/* ---- certificate names ---- */

typedef bool matches_fn(X509 *cert, const char *name);

/* If there are several common names, uses the last (most specific) one, as Go does. */
bool tls_cert_common_name(X509 *cert, char ret_name[TLS_NAME_BYTES])
{
    const X509_NAME *subject = X509_get_subject_name(cert);
    int last = -1;
    for (int i = -1; (i = X509_NAME_get_index_by_NID(subject, NID_commonName, i)) >= 0;)
        last = i;
    if (last < 0)
        return false;
    unsigned char *text = NULL;
    const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, last);
    int size = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(entry));
    bool is_valid = size > 0 && size < TLS_NAME_BYTES && !memchr(text, '\0', (size_t)size);
    if (is_valid) {
        memcpy(ret_name, text, (size_t)size);
        ret_name[size] = '\0';
    }
    OPENSSL_free(text);
    return is_valid;
}

bool tls_cert_has_cn(X509 *cert, const char *name)
{
    char cn[TLS_NAME_BYTES];
    return tls_cert_common_name(cert, cn) && strcmp(cn, name) == 0;
}

/* OpenSSL would interpret a leading dot as "any subdomain". */
bool tls_cert_is_for_host(X509 *cert, const char *host)
{
    return X509_check_ip_asc(cert, host, 0) == 1 ||
           (host[0] != '.' && X509_check_host(cert, host, strlen(host), TLS_HOST_FLAGS, NULL) == 1);
}

/* Returns true if any name in the comma-separated list matches. */
static bool matches_any(X509 *cert, const char *names, matches_fn *matches)
{
    char name[TLS_NAME_BYTES];
    for (const char *at = names; *at != '\0';) {
        size_t size = strcspn(at, ",");
        if (size < sizeof name) {
            memcpy(name, at, size);
            name[size] = '\0';
            if (matches(cert, name))
                return true;
        }
        at += size + (at[size] == ',');
    }
    return false;
}

/* As in etcd, a CRL revokes the peer's own certificate by its serial number, whoever issued it. A
 * new CA can thus revoke the certificates of a predecessor whose key is lost. For the CAs in the
 * chain, the issuer must match too: many have the serial number 1, as does their first
 * certificate. */
static bool is_revoked(const struct rules *rules, X509 *cert, STACK_OF(X509) * chain)
{
    for (int i = 0; i < sk_X509_CRL_num(rules->crls); i++) {
        X509_CRL *crl = sk_X509_CRL_value(rules->crls, i);
        X509_REVOKED *entry;
        if (X509_CRL_get0_by_serial(crl, &entry, X509_get0_serialNumber(cert)) == 1)
            return true;
        for (int k = 0; k < sk_X509_num(chain); k++)
            if (X509_CRL_get0_by_cert(crl, &entry, sk_X509_value(chain, k)) == 1)
                return true;
    }
    return false;
}

/* Wraps OpenSSL's own verification. As in etcd, a CRL stays valid past its expiry date, so failing
 * to renew it does not lock clients out. */
static int verify(X509_STORE_CTX *store, void *arg)
{
    const struct rules *rules = arg;
    const char *why = tls_check_certs(X509_STORE_CTX_get0_untrusted(store));
    if (why) {
        tls_refuse(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()), why);
        X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REJECTED);
        return 0;
    }
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    if (!tls_chain_verify(store, SSL_is_server(ssl)))
        return 0;
    X509 *cert = X509_STORE_CTX_get0_cert(store);
    int error = X509_V_OK;
    if (is_revoked(rules, cert, X509_STORE_CTX_get0_chain(store)))
        error = X509_V_ERR_CERT_REVOKED;
    else if (is_configured(rules->allowed_cns) &&
             !matches_any(cert, rules->allowed_cns, tls_cert_has_cn))
        error = X509_V_ERR_APPLICATION_VERIFICATION;
    else if (is_configured(rules->allowed_hostnames) &&
             !matches_any(cert, rules->allowed_hostnames, tls_cert_is_for_host))
        error = X509_V_ERR_HOSTNAME_MISMATCH;
    X509_STORE_CTX_set_error(store, error);
    return error == X509_V_OK;
}

static void rules_free(void *parent, void *rules, CRYPTO_EX_DATA *data, int index, long argl,
                       void *argp)
{
    IGNORE(!parent || !data || index < 0 || argl || argp, "unused callback arguments");
    struct rules *r = rules;
    if (!r)
        return;
    sk_X509_CRL_pop_free(r->crls, X509_CRL_free);
    free(r->anchors);
    free(r);
}

/* Takes ownership of `crl`, which may be NULL. */
static bool crl_add(STACK_OF(X509_CRL) * crls, X509_CRL *crl)
{
    if (crl && sk_X509_CRL_push(crls, crl) > 0)
        return true;
    X509_CRL_free(crl);
    return false;
}

/* These two return false unless they have read to the end of the file. */
static bool crls_read_pem(STACK_OF(X509_CRL) * crls, BIO *in)
{
    ERR_clear_error();
    while (crl_add(crls, PEM_read_bio_X509_CRL(in, NULL, NULL, NULL)))
        continue;
    unsigned long error = ERR_peek_last_error();
    if (ERR_GET_LIB(error) != ERR_LIB_PEM || ERR_GET_REASON(error) != PEM_R_NO_START_LINE)
        return false;
    ERR_clear_error();
    return true;
}

static bool crls_read_der(STACK_OF(X509_CRL) * crls, BIO *in)
{
    char byte;
    for (long at = 0; BIO_seek(in, at) >= 0; at = BIO_tell(in)) {
        if (BIO_read(in, &byte, 1) != 1)
            return BIO_eof(in);
        if (BIO_seek(in, at) < 0 || !crl_add(crls, d2i_X509_CRL_bio(in, NULL)))
            break;
    }
    return false;
}

/* The file holds one CRL per CA. A malformed CRL fails the whole file, because skipping it would
 * admit the certificates that it revokes. */
static bool crls_read(struct rules *rules, const char *file, struct error *error)
{
    rules->crls = sk_X509_CRL_new_null();
    BIO *in = rules->crls ? BIO_new_file(file, "rb") : NULL;
    if (!in)
        return tls_openssl_error(error, "cannot read the revocation list", file);
    bool ok = crls_read_pem(rules->crls, in);
    if (ok && sk_X509_CRL_num(rules->crls) == 0)
        ok = crls_read_der(rules->crls, in);
    BIO_free(in);
    if (ok && sk_X509_CRL_num(rules->crls) == 0)
        return error_set(error, "the revocation list file %s is empty", file);
    return ok || tls_openssl_error(error, "invalid PEM or DER revocation list in", file);
}

/* A CA is identified by its key, which it keeps when its certificate is renewed. 0: unknown. */
static uint64_t key_id(const X509 *cert)
{
    uint8_t sha256[SHA256_DIGEST_LENGTH];
    return cert && X509_pubkey_digest(cert, EVP_sha256(), sha256, NULL) == 1 ? get_le64(sha256) : 0;
}

static bool anchors_read(struct rules *rules, SSL_CTX *ctx, struct error *error)
{
    STACK_OF(X509_OBJECT) *trusted = X509_STORE_get0_objects(SSL_CTX_get_cert_store(ctx));
    rules->anchors = calloc((size_t)sk_X509_OBJECT_num(trusted), sizeof *rules->anchors);
    for (int i = 0; rules->anchors && i < sk_X509_OBJECT_num(trusted); i++)
        rules->anchors[rules->anchor_count++] =
            key_id(X509_OBJECT_get0_X509(sk_X509_OBJECT_value(trusted, i)));
    return rules->anchors || tls_openssl_error(error, "cannot initialize", "TLS");
}

/* The process-wide ex_data index under which an SSL_CTX stores its rules. */
static int rules_index;
static pthread_once_t rules_index_once = PTHREAD_ONCE_INIT;

static void rules_index_make(void)
{
    rules_index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, rules_free);
}

static bool rules_set(SSL_CTX *ctx, const struct tls_settings *s, struct error *error)
{
    pthread_once(&rules_index_once, rules_index_make);
    struct rules *rules = calloc(1, sizeof *rules);
    if (!rules || SSL_CTX_set_ex_data(ctx, rules_index, rules) != 1) {
        free(rules);
        return tls_openssl_error(error, "cannot initialize", "TLS");
    }
    rules->allowed_cns = s->allowed_cns;
    rules->allowed_hostnames = s->allowed_hostnames;
    SSL_CTX_set_cert_verify_callback(ctx, verify, rules);
    return (!is_configured(s->ca_file) || anchors_read(rules, ctx, error)) &&
           (!is_configured(s->crl_file) || crls_read(rules, s->crl_file, error));
}

bool tls_peer_is_revoked(const struct tls_contexts *c, const SSL *ssl)
{
    const struct rules *rules = SSL_CTX_get_ex_data(c->dialled, rules_index);
    X509 *cert = SSL_get0_peer_certificate(ssl);
    return cert && is_revoked(rules, cert, SSL_get0_verified_chain(ssl));
}

static bool is_anchor(const struct rules *rules, uint64_t id)
{
    for (size_t i = 0; i < rules->anchor_count; i++)
        if (rules->anchors[i] == id)
            return true;
    return false;
}

bool tls_contexts_trust(const struct tls_contexts *c, uint64_t anchor)
{
    return anchor == 0 || is_anchor(SSL_CTX_get_ex_data(c->dialled, rules_index), anchor);
}

/* The application data of a ticket, which a resumed session has instead of a chain. */
enum { TICKET_ANCHOR = 0, TICKET_EXPIRY = 8 /* in DER */, TICKET_BYTES_MAX = 64 };

uint64_t tls_peer_anchor(const SSL *ssl)
{
    const struct rules *rules = SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), rules_index);
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        uint64_t id = key_id(sk_X509_value(chain, i));
        if (is_anchor(rules, id))
            return id;
    }
    void *data = NULL;
    size_t size = 0;
    SSL_SESSION_get0_ticket_appdata(SSL_get0_session(ssl), &data, &size);
    return size > TICKET_EXPIRY ? get_le64((const uint8_t *)data + TICKET_ANCHOR) : 0;
}

/* ---- settings common to both sides ---- */

static int version_of(const char *name)
{
    return !is_configured(name) ? 0 : strcmp(name, "TLS1.3") == 0 ? TLS1_3_VERSION : TLS1_2_VERSION;
}

/* The default cipher suites for TLS 1.2. Every HTTP/2 client supports one of them (RFC 7540,
 * appendix A). TLS 1.3 has its own suites, all of which are secure. */
static const char DEFAULT_CIPHERS[] = "ECDHE+AESGCM:ECDHE+CHACHA20";

/* Accepts the names that IANA and Go use. */
static bool ciphers_set(SSL_CTX *ctx, const char *names, struct error *error)
{
    char storage[2048];
    struct buffer list = buffer_text(storage, sizeof storage);
    char name[80];
    for (const char *at = names; at && *at != '\0';) {
        size_t size = strcspn(at, ",");
        /* Go also accepts these two names without the _SHA256 suffix. */
        bool is_short = size >= 8 && memcmp(at + size - 8, "POLY1305", 8) == 0;
        int n = snprintf(name, sizeof name, "%.*s%s", (int)(size < 60 ? size : 60), at,
                         is_short ? "_SHA256" : "");
        const char *known = n > 0 ? OPENSSL_cipher_name(name) : NULL;
        /* Go still knows these, so they appear in lists that were written for etcd. */
        bool is_obsolete = known && (strstr(name, "_3DES_") || strstr(name, "_RC4_"));
        if (!is_obsolete && (!known || strcmp(known, "(NONE)") == 0))
            return error_set(error, "unexpected TLS cipher suite \"%.*s\"",
                             (int)(size < 60 ? size : 60), at);
        if (!is_obsolete && strncmp(known, "TLS_", 4) != 0)
            buffer_add_format(&list, "%s%s", list.size > 0 ? ":" : "", known);
        at += size + (at[size] == ',');
    }
    if (list.has_overflowed)
        return tls_openssl_error(error, "too many cipher suites in", names);
    return SSL_CTX_set_cipher_list(ctx, list.size > 0 ? storage : DEFAULT_CIPHERS) == 1 ||
           tls_openssl_error(error, "no usable cipher suite in", names);
}

static bool cert_set(SSL_CTX *ctx, const char *cert_file, const char *key_file, struct error *error)
{
    if (SSL_CTX_use_certificate_chain_file(ctx, cert_file) != 1)
        return tls_openssl_error(error, "cannot load the certificate", cert_file);
    if (SSL_CTX_use_PrivateKey_file(ctx, key_file, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_check_private_key(ctx) != 1)
        return tls_openssl_error(error, "cannot load the key", key_file);
    return true;
}

/* Avoids SSL_CTX_set_default_verify_paths, which adds the same directory again as a store. OpenSSL
 * 3 would then read every file in it on each failed lookup. */
static bool ca_certs_set(SSL_CTX *ctx, const char *ca_file, struct error *error)
{
    /* As in Go, every listed certificate is a trust anchor, even if it is not self-signed. */
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ctx), X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_set_get_issuer(SSL_CTX_get_cert_store(ctx), tls_chain_issuer);
    if (!is_configured(ca_file))
        return (SSL_CTX_set_default_verify_file(ctx) == 1 &&
                SSL_CTX_set_default_verify_dir(ctx) == 1) ||
               tls_openssl_error(error, "cannot load CA certificates from", "the system");
    return SSL_CTX_load_verify_locations(ctx, ca_file, NULL) == 1 ||
           tls_openssl_error(error, "cannot load CA certificates from", ca_file);
}

/* Enables the same groups as Go, plus X448. OpenSSL's default includes finite-field groups, which
 * let a client make a handshake 100 times as expensive. The first list needs OpenSSL 3.5. */
static bool groups_set(SSL_CTX *ctx, struct error *error)
{
    if (SSL_CTX_set1_groups_list(ctx, "*X25519MLKEM768/*X25519:P-256:X448:P-384:P-521") == 1)
        return true;
    ERR_clear_error();
    return SSL_CTX_set1_groups_list(ctx, "X25519:P-256:X448:P-384:P-521") == 1 ||
           SSL_CTX_set1_groups_list(ctx, "P-256:P-384:P-521") == 1 || /* FIPS */
           tls_openssl_error(error, "cannot initialize", "TLS");
}

static SSL_CTX *context_new(const SSL_METHOD *method, const struct tls_settings *s,
                            struct error *error)
{
    SSL_CTX *ctx = SSL_CTX_new(method);
    if (!ctx) {
        tls_openssl_error(error, "cannot initialize", "TLS");
        return NULL;
    }
    /* The certificate file contains the whole chain to send. Without SSL_MODE_NO_AUTO_CHAIN,
     * OpenSSL would search the CAs for more on every handshake. */
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    int version_min = version_of(s->version_min);
    bool is_ok =
        SSL_CTX_set_min_proto_version(ctx, version_min ? version_min : TLS1_2_VERSION) == 1 &&
        SSL_CTX_set_max_proto_version(ctx, version_of(s->version_max)) == 1 &&
        ciphers_set(ctx, s->cipher_suites, error) && ca_certs_set(ctx, s->ca_file, error) &&
        groups_set(ctx, error) && rules_set(ctx, s, error);
    if (is_ok)
        return ctx;
    SSL_CTX_free(ctx);
    return NULL;
}

/* ---- the accepting side ---- */

static int on_client_hello(SSL *ssl, int *ret_alert, void *arg)
{
    (void)arg;
    const char *why = tls_check_hello(ssl);
    if (!why)
        return SSL_CLIENT_HELLO_SUCCESS;
    tls_refuse(ssl, why);
    *ret_alert = SSL_AD_ILLEGAL_PARAMETER;
    return SSL_CLIENT_HELLO_ERROR;
}

/* A proxy may offer both protocols and then forward gRPC, so HTTP/2 is preferred. A client that
 * offers neither is rejected, as in Go. */
static int choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_bytes,
                           const unsigned char *in, unsigned in_bytes, void *arg)
{
    IGNORE(!ssl || arg, "the choice is the same for every connection");
    static const unsigned char ours[] = "\x02h2\x08http/1.1";
    unsigned char *chosen;
    int found = SSL_select_next_proto(&chosen, out_bytes, ours, sizeof ours - 1, in, in_bytes);
    *out = chosen;
    return found == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

/* A resumed session is not verified again, and its ticket holds only the client's own certificate,
 * so the ticket also records the chain's trust anchor and earliest expiry. A session that was
 * itself resumed has no chain and passes both on. */
static int ticket_issue(SSL *ssl, void *arg)
{
    (void)arg;
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    const ASN1_TIME *expiry = NULL;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        const ASN1_TIME *not_after = X509_get0_notAfter(sk_X509_value(chain, i));
        if (!expiry || ASN1_TIME_compare(not_after, expiry) < 0)
            expiry = not_after;
    }
    if (!expiry)
        return 1;
    uint8_t data[TICKET_BYTES_MAX], *end = data + TICKET_EXPIRY;
    put_le64(data + TICKET_ANCHOR, tls_peer_anchor(ssl));
    int size = i2d_ASN1_TIME(expiry, NULL);
    return size > 0 && size <= TICKET_BYTES_MAX - TICKET_EXPIRY &&
           i2d_ASN1_TIME(expiry, &end) == size &&
           SSL_SESSION_set1_ticket_appdata(SSL_get0_session(ssl), data, (size_t)(end - data)) == 1;
}

static bool session_has_expired(SSL_SESSION *session)
{
    void *data = NULL;
    size_t size = 0;
    if (!SSL_SESSION_get0_peer(session))
        return false;
    SSL_SESSION_get0_ticket_appdata(session, &data, &size);
    if (size <= TICKET_EXPIRY)
        return true;
    const unsigned char *der = (const unsigned char *)data + TICKET_EXPIRY;
    ASN1_TIME *expiry = d2i_ASN1_TIME(NULL, &der, (long)(size - TICKET_EXPIRY));
    bool is_valid = expiry && X509_cmp_current_time(expiry) > 0;
    ASN1_TIME_free(expiry);
    return !is_valid;
}

/* Ignoring a ticket forces a full handshake, which verifies the certificate. */
static SSL_TICKET_RETURN ticket_check(SSL *ssl, SSL_SESSION *session, const unsigned char *key_name,
                                      size_t key_name_bytes, SSL_TICKET_STATUS status, void *arg)
{
    (void)ssl, (void)key_name, (void)key_name_bytes, (void)arg;
    bool is_decrypted = status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW;
    if (!is_decrypted || session_has_expired(session))
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

static bool accepted_set(SSL_CTX *ctx, const struct tls_settings *s, struct error *error)
{
    /* Sessions are resumed with tickets, whose key belongs to the context. Every reload
     * creates a new context, so a client that is no longer trusted cannot resume. */
    static const unsigned char id[] = "holdfast";
    if (SSL_CTX_set_session_id_context(ctx, id, sizeof id - 1) != 1 ||
        SSL_CTX_set_num_tickets(ctx, 1) != 1 ||
        SSL_CTX_set_session_ticket_cb(ctx, ticket_issue, ticket_check, NULL) != 1)
        return tls_openssl_error(error, "cannot initialize", "TLS");
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_max_cert_list(ctx, TLS_CHAIN_BYTES_MAX);
    SSL_CTX_set_client_hello_cb(ctx, on_client_hello, NULL);
    if (s->http_alpn)
        SSL_CTX_set_alpn_select_cb(ctx, choose_protocol, NULL);
    if (is_configured(s->ca_file) || s->requires_cert)
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    if (is_configured(s->ca_file))
        SSL_CTX_set_client_CA_list(ctx, SSL_load_client_CA_file(s->ca_file));
    return cert_set(ctx, s->cert_file, s->key_file, error);
}

/* ---- the dialling side ---- */

static bool dialled_set(SSL_CTX *ctx, const struct tls_settings *s, struct error *error)
{
    static const unsigned char h2[] = "\x02h2";
    if (s->http_alpn && SSL_CTX_set_alpn_protos(ctx, h2, sizeof h2 - 1) != 0)
        return tls_openssl_error(error, "cannot initialize", "TLS");
    if (!s->skip_verify)
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
    if (is_configured(s->dial_cert_file))
        return cert_set(ctx, s->dial_cert_file, s->dial_key_file, error);
    return !is_configured(s->cert_file) || cert_set(ctx, s->cert_file, s->key_file, error);
}

/* ---- loading ---- */

/* `ctx` may be NULL, or have no certificate. */
static void chain_summarize(struct tls_summary *summary, SSL_CTX *ctx)
{
    STACK_OF(X509) *chain = NULL;
    if (!ctx)
        return;
    tls_summary_add_cert(summary, SSL_CTX_get0_certificate(ctx));
    SSL_CTX_get0_chain_certs(ctx, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++)
        tls_summary_add_cert(summary, sk_X509_value(chain, i));
}

/* Describes the contexts rather than the files, which may have changed again. */
static bool contexts_summarize(struct tls_contexts *c, const struct tls_settings *s,
                               struct error *error)
{
    struct tls_summary *files = c->files, dialled;
    for (size_t i = 0; i < TLS_FILE_COUNT; i++)
        tls_summary_init(&files[i]);
    tls_summary_init(&dialled);
    chain_summarize(&files[TLS_FILE_CERT], c->accepted);
    chain_summarize(&dialled, c->dialled);
    c->dial_cert_expires_first = dialled.expires_s < files[TLS_FILE_CERT].expires_s;
    tls_summary_add_dates(&files[TLS_FILE_CERT], &dialled);
    STACK_OF(X509_OBJECT) *trusted = X509_STORE_get0_objects(SSL_CTX_get_cert_store(c->dialled));
    for (int i = 0; is_configured(s->ca_file) && i < sk_X509_OBJECT_num(trusted); i++)
        tls_summary_add_cert(&files[TLS_FILE_CA],
                             X509_OBJECT_get0_X509(sk_X509_OBJECT_value(trusted, i)));
    const struct rules *rules = SSL_CTX_get_ex_data(c->dialled, rules_index);
    for (int i = 0; i < sk_X509_CRL_num(rules->crls); i++)
        tls_summary_add_crl(&files[TLS_FILE_CRL], sk_X509_CRL_value(rules->crls, i));
    bool is_ok = tls_summary_finish(&dialled, error);
    for (size_t i = 0; i < TLS_FILE_COUNT; i++)
        is_ok &= tls_summary_finish(&files[i], error);
    return is_ok;
}

bool tls_contexts_read(struct tls_contexts *c, const struct tls_settings *settings,
                       struct error *error)
{
    *c = (struct tls_contexts){ 0 };
    ERR_clear_error();
    if (is_configured(settings->cert_file)) {
        c->accepted = context_new(TLS_server_method(), settings, error);
        if (!c->accepted || !accepted_set(c->accepted, settings, error))
            goto fail;
    }
    c->dialled = context_new(TLS_client_method(), settings, error);
    if (c->dialled && dialled_set(c->dialled, settings, error) &&
        contexts_summarize(c, settings, error))
        return true;
fail:
    tls_contexts_free(c);
    return false;
}

void tls_contexts_free(struct tls_contexts *c)
{
    SSL_CTX_free(c->accepted);
    SSL_CTX_free(c->dialled);
    *c = (struct tls_contexts){ 0 };
}
