/* The identity in a client certificate, and its expiry. The client is plain OpenSSL on memory
 * BIOs. */
#include <criterion/criterion.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "rpc/wire/tls.h"
#include "tests/support/loop_fixture.h"

enum { HOUR_S = 3600, ROUNDS = 3 };

/* Overrides libc's time() for OpenSSL, so that a test can let certificates expire. In the other
 * suites of this program it is 0, which selects the real time. */
static time_t now_s;

time_t fake_time(time_t *ret_s) __asm__("time");

time_t fake_time(time_t *ret_s)
{
    struct timespec now = { .tv_sec = now_s };
    if (now_s == 0)
        clock_gettime(CLOCK_REALTIME, &now);
    if (ret_s)
        *ret_s = now.tv_sec;
    return now.tv_sec;
}

static struct loop *loop;
static EVP_PKEY *key; /* shared by all certificates */
static X509 *ca;
static char ca_file[] = "/tmp/holdfast-ca-XXXXXX"; /* also the server's certificate and key */
static struct tls_settings settings;
static struct tls *server;

static X509 *cert_new(const struct slice *names, size_t name_count, X509 *issuer, long life_s)
{
    X509 *cert = X509_new();
    X509_NAME *subject = X509_get_subject_name(cert);
    for (size_t i = 0; i < name_count; i++)
        cr_assert(X509_NAME_add_entry_by_NID(subject, NID_commonName, V_ASN1_UTF8STRING,
                                             names[i].data, (int)names[i].size, -1, 0));
    X509_EXTENSION *is_ca = X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints, "CA:TRUE");
    cr_assert(X509_set_version(cert, X509_VERSION_3) && X509_add_ext(cert, is_ca, -1) &&
              X509_gmtime_adj(X509_getm_notBefore(cert), -HOUR_S) &&
              X509_gmtime_adj(X509_getm_notAfter(cert), life_s) && X509_set_pubkey(cert, key) &&
              X509_set_issuer_name(cert, X509_get_subject_name(issuer ? issuer : cert)) &&
              X509_sign(cert, key, EVP_sha256()));
    X509_EXTENSION_free(is_ca);
    return cert;
}

static X509 *cert_of(const char *name, X509 *issuer, long life_s)
{
    return cert_new((struct slice[]){ slice_of_text(name) }, 1, issuer, life_s);
}

static void server_open(void)
{
    struct error error;
    tls_close(server);
    cr_assert(tls_open(&server, loop_io(loop), &settings, &error), "%s", error.message);
}

static void begin(void)
{
    now_s = 1800000000;
    loop = loop_fixture_open(NULL);
    key = EVP_EC_gen("P-256");
    ca = cert_of("ca", NULL, 100 * HOUR_S);
    FILE *out = fdopen(mkstemp(ca_file), "w");
    cr_assert(out && PEM_write_X509(out, ca));
    cr_assert(PEM_write_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL));
    cr_assert_eq(fclose(out), 0);
    settings = (struct tls_settings){
        .name = "test", .cert_file = ca_file, .key_file = ca_file, .ca_file = ca_file
    };
    server_open();
}

static void end(void)
{
    tls_close(server);
    loop_close(loop);
    unlink(ca_file);
    X509_free(ca);
    EVP_PKEY_free(key);
}

TestSuite(tls_identity, .init = begin, .fini = end);

/* Takes ownership of the certificate. */
static SSL_CTX *client_new(X509 *cert)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    cr_assert(SSL_CTX_use_certificate(ctx, cert) && SSL_CTX_use_PrivateKey(ctx, key));
    X509_free(cert);
    return ctx;
}

/* Returns the user, "" for none, or "refused". Resumes *session, if any, and replaces it. */
static const char *connect_as(SSL_CTX *ctx, SSL_SESSION **session)
{
    static char user[300];
    const struct wire_filter_ops *ops = tls_filter(server)->ops;
    void *state = ops->open(tls_filter(server), WIRE_ACCEPTED, NULL);
    SSL *client = SSL_new(ctx);
    SSL_set_bio(client, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_connect_state(client);
    cr_assert(SSL_set_session(client, *session));
    enum wire_handshake progress = WIRE_HANDSHAKE_PENDING;
    for (int i = 0; i < ROUNDS; i++) {
        uint8_t bytes[8192];
        struct buffer out = buffer_growable(BUFFER_UNCAPPED);
        SSL_read(client, bytes, 1); /* drives the handshake, then reads the ticket */
        int size = BIO_read(SSL_get_wbio(client), bytes, sizeof bytes);
        if (size <= 0 || progress != WIRE_HANDSHAKE_PENDING)
            continue;
        cr_assert(ops->take(state, slice_of(bytes, (size_t)size)));
        progress = ops->handshake(state);
        cr_assert(ops->drain(state, &out));
        BIO_write(SSL_get_rbio(client), out.data, (int)out.size);
        buffer_done(&out);
    }
    cr_assert_neq(progress, WIRE_HANDSHAKE_PENDING);
    bool is_done = progress == WIRE_HANDSHAKE_DONE;
    ops->handshake_done(state, is_done, NULL);
    snprintf(user, sizeof user, "%s",
             !is_done           ? "refused"
             : ops->user(state) ? ops->user(state)
                                : "");
    SSL_set_shutdown(client, SSL_SENT_SHUTDOWN); /* otherwise the session is discarded */
    SSL_SESSION_free(*session);
    *session = SSL_get1_session(client);
    SSL_free(client);
    ops->close(state);
    return user;
}

static const char *user_of(const struct slice *names, size_t name_count)
{
    SSL_SESSION *session = NULL;
    SSL_CTX *ctx = client_new(cert_new(names, name_count, ca, HOUR_S));
    const char *user = connect_as(ctx, &session);
    SSL_SESSION_free(session);
    SSL_CTX_free(ctx);
    return user;
}

Test(tls_identity, the_user_is_the_whole_last_common_name)
{
    char long_name[300];
    memset(long_name, 'x', sizeof long_name);
    const struct slice root = slice_of_text("root");
    const struct slice ann = slice_of_text("ann");
    const struct {
        struct slice names[2];
        size_t count;
        const char *user;
    } rows[] = {
        { { root }, 1, "root" },
        { { root, ann }, 2, "ann" },
        { { ann, root }, 2, "root" },
        { { slice_of("root\0.ann", 9) }, 1, "" },
        { { root, slice_of("root\0", 5) }, 2, "" },
        { { slice_of(long_name, sizeof long_name) }, 1, "" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cr_expect_str_eq(user_of(rows[i].names, rows[i].count), rows[i].user, "row %zu", i);
    settings.allowed_cns = "root";
    server_open();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *allowed = strcmp(rows[i].user, "root") == 0 ? "root" : "refused";
        cr_expect_str_eq(user_of(rows[i].names, rows[i].count), allowed, "row %zu", i);
    }
}

static const char *user_with_host(struct slice host)
{
    X509 *cert = cert_of("node.a.example", ca, HOUR_S);
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    GENERAL_NAME *name = GENERAL_NAME_new();
    ASN1_IA5STRING *text = ASN1_IA5STRING_new();
    cr_assert(ASN1_STRING_set(text, host.data, (int)host.size));
    GENERAL_NAME_set0_value(name, GEN_DNS, text);
    cr_assert(sk_GENERAL_NAME_push(names, name) &&
              X509_add1_ext_i2d(cert, NID_subject_alt_name, names, 0, 0) &&
              X509_sign(cert, key, EVP_sha256()));
    GENERAL_NAMES_free(names);
    SSL_SESSION *session = NULL;
    SSL_CTX *ctx = client_new(cert);
    const char *user = connect_as(ctx, &session);
    SSL_SESSION_free(session);
    SSL_CTX_free(ctx);
    return user;
}

Test(tls_identity, an_allowed_host_must_match_a_whole_alternative_name)
{
    settings.allowed_hostnames = "node.a.example,.b.example";
    server_open();
    cr_expect_str_neq(user_with_host(slice_of_text("node.a.example")), "refused");
    cr_expect_str_neq(user_with_host(slice_of_text("*.a.example")), "refused");
    cr_expect_str_eq(user_with_host(slice_of("node.a.example\0.evil", 20)), "refused");
    cr_expect_str_eq(user_with_host(slice_of_text("no*.a.example")), "refused");
    cr_expect_str_eq(user_with_host(slice_of_text("node.b.example")), "refused");
}

/* Takes ownership of ctx, whose certificate chain must expire in 100 s. */
static void expect_resumption_until_expiry(SSL_CTX *ctx, int version)
{
    SSL_SESSION *session = NULL;
    uint64_t resumed = tls_counters(server)->handshakes_resumed;
    cr_assert(SSL_CTX_set_max_proto_version(ctx, version));
    for (int i = 0; i < 3; i++, now_s += 40)
        cr_expect_str_eq(connect_as(ctx, &session), "ann");
    cr_expect_eq(tls_counters(server)->handshakes_resumed, resumed + 2);
    cr_expect_str_eq(connect_as(ctx, &session), "refused");
    SSL_SESSION_free(session);
    SSL_CTX_free(ctx);
}

Test(tls_identity, a_session_ends_when_a_certificate_of_its_chain_expires)
{
    static const int versions[] = { TLS1_2_VERSION, TLS1_3_VERSION };
    for (size_t i = 0; i < 2; i++) {
        expect_resumption_until_expiry(client_new(cert_of("ann", ca, 100)), versions[i]);
        X509 *intermediate = cert_of("intermediate", ca, 100);
        SSL_CTX *ctx = client_new(cert_of("ann", intermediate, HOUR_S));
        cr_assert(SSL_CTX_add0_chain_cert(ctx, intermediate));
        expect_resumption_until_expiry(ctx, versions[i]);
    }
}
