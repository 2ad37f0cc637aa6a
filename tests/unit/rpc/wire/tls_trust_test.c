/* What a filter trusts while its CA and CRL files change. */
#include <criterion/criterion.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "rpc/wire/tls.h"
#include "tests/support/loop_fixture.h"

enum { DAY_S = 86400, IDENTITIES_MAX = 16, ROUNDS = 4 };

struct identity {
    X509 *cert;
    EVP_PKEY *key;
};

static struct loop *loop;
static char dir[] = "/tmp/holdfast-trust-XXXXXX";
static struct identity identities[IDENTITIES_MAX];
static size_t identity_count;
static const struct identity *old_ca, *new_ca;
static struct tls *tls;
static struct error error;

/* `issuer` is NULL for a root. */
static const struct identity *issue(const char *name, const struct identity *issuer, long serial)
{
    cr_assert_lt(identity_count, IDENTITIES_MAX);
    struct identity *id = &identities[identity_count++];
    *id = (struct identity){ X509_new(), EVP_EC_gen("P-256") };
    issuer = issuer ? issuer : id;
    X509_EXTENSION *is_ca = X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints, "CA:TRUE");
    X509_EXTENSION *host = X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, "IP:127.0.0.1");
    cr_assert(X509_NAME_add_entry_by_NID(X509_get_subject_name(id->cert), NID_commonName,
                                         MBSTRING_ASC, (const uint8_t *)name, -1, -1, 0));
    cr_assert(X509_set_version(id->cert, X509_VERSION_3) && X509_add_ext(id->cert, is_ca, -1) &&
              X509_add_ext(id->cert, host, -1) &&
              ASN1_INTEGER_set(X509_get_serialNumber(id->cert), serial) &&
              X509_gmtime_adj(X509_getm_notBefore(id->cert), -DAY_S) &&
              X509_gmtime_adj(X509_getm_notAfter(id->cert), DAY_S) &&
              X509_set_pubkey(id->cert, id->key) &&
              X509_set_issuer_name(id->cert, X509_get_subject_name(issuer->cert)) &&
              X509_sign(id->cert, issuer->key, EVP_sha256()));
    X509_EXTENSION_free(is_ca);
    X509_EXTENSION_free(host);
    return id;
}

/* `mode` is that of fopen, here and below. */
static void cert_write(const char *path, const char *mode, const struct identity *id)
{
    FILE *out = fopen(path, mode);
    cr_assert(out && fputs("a comment\n", out) >= 0 && PEM_write_X509(out, id->cert));
    cr_assert_eq(fclose(out), 0);
}

static void own_write(const struct identity *id)
{
    cert_write("own", "w", id);
    FILE *out = fopen("own", "a");
    cr_assert(out && PEM_write_PrivateKey(out, id->key, NULL, NULL, 0, NULL, NULL));
    cr_assert_eq(fclose(out), 0);
}

/* `serial` 0 leaves the list empty. */
static void crl_write(const char *mode, const struct identity *issuer, long serial)
{
    X509_CRL *crl = X509_CRL_new();
    ASN1_TIME *now = X509_gmtime_adj(NULL, 0), *never = ASN1_TIME_new();
    cr_assert(ASN1_TIME_set_string_X509(never, "99991231235959Z") &&
              X509_CRL_set1_lastUpdate(crl, now) && X509_CRL_set1_nextUpdate(crl, never) &&
              X509_CRL_set_issuer_name(crl, X509_get_subject_name(issuer->cert)));
    if (serial != 0) {
        X509_REVOKED *entry = X509_REVOKED_new();
        ASN1_INTEGER *number = ASN1_INTEGER_new();
        cr_assert(ASN1_INTEGER_set(number, serial) &&
                  X509_REVOKED_set_serialNumber(entry, number) &&
                  X509_REVOKED_set_revocationDate(entry, now) && X509_CRL_add0_revoked(crl, entry));
        ASN1_INTEGER_free(number);
    }
    FILE *out = fopen("crl", mode);
    cr_assert(out && X509_CRL_sign(crl, issuer->key, EVP_sha256()) && PEM_write_X509_CRL(out, crl));
    cr_assert_eq(fclose(out), 0);
    ASN1_TIME_free(now);
    ASN1_TIME_free(never);
    X509_CRL_free(crl);
}

/* The middle of a rotation: both CAs are trusted, and each has an empty CRL. */
static void begin(void)
{
    static const struct tls_settings settings = {
        .name = "test", .cert_file = "own", .key_file = "own", .ca_file = "ca", .crl_file = "crl"
    };
    cr_assert(mkdtemp(dir) && chdir(dir) == 0);
    loop = loop_fixture_open(NULL);
    old_ca = issue("old", NULL, 1);
    new_ca = issue("new", NULL, 2);
    own_write(issue("node", new_ca, 3));
    cert_write("ca", "w", old_ca);
    cert_write("ca", "a", new_ca);
    crl_write("w", old_ca, 0);
    crl_write("a", new_ca, 0);
    cr_assert(tls_open(&tls, loop_io(loop), &settings, &error), "%s", error.message);
}

static void end(void)
{
    tls_close(tls);
    loop_close(loop);
    for (size_t i = 0; i < identity_count; i++) {
        X509_free(identities[i].cert);
        EVP_PKEY_free(identities[i].key);
    }
    cr_expect(unlink("own") == 0 && unlink("ca") == 0 && unlink("crl") == 0 && rmdir(dir) == 0);
}

TestSuite(tls_trust, .init = begin, .fini = end);

/* ---- digests ---- */

static uint64_t digest_of(const char *path)
{
    char pem[16 << 10];
    FILE *file = fopen(path, "r");
    cr_assert(file, "%s", path);
    size_t size = fread(pem, 1, sizeof pem, file);
    fclose(file);
    uint64_t digest;
    cr_assert(tls_file_digest(slice_of(pem, size), &digest), "%s", path);
    return digest;
}

Test(tls_trust, the_digest_is_of_what_is_loaded)
{
    static const char *const paths[TLS_FILE_COUNT] = { "own", "ca", "crl" };
    for (enum tls_file i = 0; i < TLS_FILE_COUNT; i++)
        cr_expect_eq(tls_file_status(tls, i).digest, digest_of(paths[i]), "%s", paths[i]);
    cert_write("own", "a", new_ca);
    cert_write("ca", "w", new_ca);
    crl_write("w", new_ca, 7);
    for (enum tls_file i = 0; i < TLS_FILE_COUNT; i++)
        cr_expect_neq(tls_file_status(tls, i).digest, digest_of(paths[i]), "%s", paths[i]);
    tls_refresh(tls);
    for (enum tls_file i = 0; i < TLS_FILE_COUNT; i++)
        cr_expect_eq(tls_file_status(tls, i).digest, digest_of(paths[i]), "%s", paths[i]);
}

Test(tls_trust, the_digest_ignores_order_and_duplicates)
{
    uint64_t digest = digest_of("ca");
    cert_write("ca", "w", new_ca);
    cert_write("ca", "a", old_ca);
    cert_write("ca", "a", new_ca);
    tls_refresh(tls);
    cr_expect_eq(digest_of("ca"), digest);
    cr_expect_eq(tls_file_status(tls, TLS_FILE_CA).digest, digest);
    cr_expect_not(tls_file_digest(slice_of_text("no PEM"), &digest));
    cr_expect_not(tls_file_digest((struct slice){ 0 }, &digest));
}

/* ---- expiry ---- */

/* Changes the dates of a root, relative to the filter's clock. */
static void dates_set(const struct identity *id, long life_s, long left_s)
{
    struct io *io = loop_io(loop);
    time_t now_s = (time_t)(io->ops->wall_ms(io) / 1000);
    cr_assert(X509_time_adj(X509_getm_notBefore(id->cert), left_s - life_s, &now_s) &&
              X509_time_adj(X509_getm_notAfter(id->cert), left_s, &now_s) &&
              X509_sign(id->cert, id->key, EVP_sha256()));
}

Test(tls_trust, urgency_is_proportional_for_short_lived_certificates)
{
    enum { HOUR_S = 3600, YEAR_S = 365 * DAY_S };
    static const struct {
        long life_s, left_s;
        enum tls_urgency urgency;
    } rows[] = {
        { 5 * YEAR_S, 91 * DAY_S, TLS_URGENCY_NONE },
        { 5 * YEAR_S, 89 * DAY_S, TLS_URGENCY_DUE },
        { 5 * YEAR_S, 15 * DAY_S, TLS_URGENCY_DUE },
        { 5 * YEAR_S, 13 * DAY_S, TLS_URGENCY_CRITICAL },
        { YEAR_S, 89 * DAY_S, TLS_URGENCY_DUE },
        { 90 * DAY_S, 29 * DAY_S, TLS_URGENCY_NONE },
        { 90 * DAY_S, 4 * DAY_S, TLS_URGENCY_DUE },
        { 90 * DAY_S, 3 * DAY_S, TLS_URGENCY_CRITICAL },
        { DAY_S, 8 * HOUR_S, TLS_URGENCY_NONE },
        { DAY_S, 5 * HOUR_S, TLS_URGENCY_DUE },
        { DAY_S, HOUR_S / 2, TLS_URGENCY_CRITICAL },
        { DAY_S, -1, TLS_URGENCY_CRITICAL },
    };
    const struct identity *own = issue("own", NULL, 7);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        dates_set(own, rows[i].life_s, rows[i].left_s);
        own_write(own);
        tls_refresh(tls);
        cr_expect_eq(tls_file_status(tls, TLS_FILE_CERT).urgency, rows[i].urgency, "row %zu", i);
    }
}

Test(tls_trust, an_expiring_ca_is_critical_only_without_a_successor)
{
    dates_set(old_ca, 3650 * DAY_S, 13 * DAY_S);
    cert_write("ca", "w", old_ca);
    tls_refresh(tls);
    cr_expect_eq(tls_file_status(tls, TLS_FILE_CA).urgency, TLS_URGENCY_CRITICAL);
    cert_write("ca", "a", new_ca);
    tls_refresh(tls);
    cr_expect_eq(tls_file_status(tls, TLS_FILE_CA).urgency, TLS_URGENCY_DUE);
}

/* ---- connections to a plain OpenSSL peer, through memory ---- */

struct peer {
    const struct identity *id;
    const struct identity *intermediate; /* sent along; may be NULL */
    enum wire_side side;                 /* the filter's */
    int version;
    SSL_SESSION *session; /* of the last connection, which the next one tries to resume */
    void *state;
    bool is_resumed;
    bool is_closed; /* by the filter */
};

static void on_revoked(void *owner)
{
    ((struct peer *)owner)->is_closed = true;
}

static SSL *peer_ssl(const struct peer *p)
{
    SSL_CTX *ctx = SSL_CTX_new(p->side == WIRE_DIALLED ? TLS_server_method() : TLS_client_method());
    SSL *ssl = SSL_new(ctx);
    SSL_CTX_free(ctx);
    cr_assert(SSL_use_certificate(ssl, p->id->cert) && SSL_use_PrivateKey(ssl, p->id->key) &&
              SSL_set_max_proto_version(ssl, p->version) &&
              (!p->intermediate || SSL_add1_chain_cert(ssl, p->intermediate->cert)));
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    if (p->side == WIRE_DIALLED) {
        SSL_set_accept_state(ssl);
    } else {
        SSL_set_connect_state(ssl);
        cr_assert(SSL_set_session(ssl, p->session));
    }
    return ssl;
}

/* Replaces the peer's connection. Returns whether the filter accepts the new one. */
static bool peer_connect(struct peer *p)
{
    const struct wire_filter_ops *ops = tls_filter(tls)->ops;
    if (p->state)
        ops->close(p->state);
    p->state = ops->open(tls_filter(tls), p->side, "127.0.0.1");
    SSL *ssl = peer_ssl(p);
    enum wire_handshake progress = WIRE_HANDSHAKE_PENDING;
    for (int i = 0; i < ROUNDS; i++) {
        uint8_t bytes[8192];
        struct buffer out = buffer_growable(BUFFER_UNCAPPED);
        SSL_read(ssl, bytes, 1); /* drives the handshake, then reads the ticket */
        int size = BIO_read(SSL_get_wbio(ssl), bytes, sizeof bytes);
        cr_assert(size <= 0 || ops->take(p->state, slice_of(bytes, (size_t)size)));
        if (progress == WIRE_HANDSHAKE_PENDING)
            progress = ops->handshake(p->state);
        cr_assert(ops->drain(p->state, &out));
        BIO_write(SSL_get_rbio(ssl), out.data, (int)out.size);
        buffer_done(&out);
    }
    cr_assert_neq(progress, WIRE_HANDSHAKE_PENDING);
    SSL_set_shutdown(ssl, SSL_SENT_SHUTDOWN); /* otherwise the session is discarded */
    SSL_SESSION_free(p->session);
    p->session = SSL_get1_session(ssl);
    p->is_resumed = SSL_session_reused(ssl);
    p->is_closed = false;
    SSL_free(ssl);
    return progress == WIRE_HANDSHAKE_DONE && ops->watch(p->state, on_revoked, p);
}

/* Connects in every way, reloads the files, which the caller has changed, and connects again. */
static void expect_after_reload(const struct identity *id, const struct identity *intermediate,
                                bool is_trusted)
{
    static const struct {
        enum wire_side side;
        int version;
        int resumptions;
    } ways[] = {
        { WIRE_DIALLED, TLS1_3_VERSION, 0 },
        { WIRE_ACCEPTED, TLS1_3_VERSION, 0 },
        { WIRE_ACCEPTED, TLS1_3_VERSION, 2 },
        { WIRE_ACCEPTED, TLS1_2_VERSION, 2 },
    };
    enum { WAYS = sizeof ways / sizeof ways[0] };
    struct peer peers[WAYS];
    for (size_t i = 0; i < WAYS; i++) {
        peers[i] = (struct peer){
            .id = id, .intermediate = intermediate, .side = ways[i].side, .version = ways[i].version
        };
        for (int k = 0; k <= ways[i].resumptions; k++)
            cr_assert(peer_connect(&peers[i]) && peers[i].is_resumed == (k > 0), "way %zu", i);
    }
    uint64_t reloads = tls_counters(tls)->reloads;
    tls_refresh(tls);
    cr_assert_eq(tls_counters(tls)->reloads, reloads + 1);
    for (size_t i = 0; i < WAYS; i++) {
        cr_expect_eq(peers[i].is_closed, !is_trusted, "way %zu", i);
        cr_expect_eq(peer_connect(&peers[i]), is_trusted, "way %zu", i);
        tls_filter(tls)->ops->close(peers[i].state);
        SSL_SESSION_free(peers[i].session);
    }
}

Test(tls_trust, a_crl_revokes_its_own_cas_certificate)
{
    crl_write("w", new_ca, 0);
    crl_write("a", old_ca, 7);
    expect_after_reload(issue("lost", old_ca, 7), NULL, false);
}

Test(tls_trust, a_crl_revokes_the_certificate_of_a_ca_whose_key_is_lost)
{
    crl_write("w", old_ca, 0);
    crl_write("a", new_ca, 7);
    expect_after_reload(issue("lost", old_ca, 7), NULL, false);
}

Test(tls_trust, a_ca_needs_no_crl)
{
    crl_write("w", new_ca, 7);
    expect_after_reload(issue("kept", old_ca, 8), NULL, true);
}

Test(tls_trust, a_ca_is_not_revoked_by_the_serial_number_of_another_certificate)
{
    crl_write("w", new_ca, ASN1_INTEGER_get(X509_get0_serialNumber(old_ca->cert)));
    expect_after_reload(issue("kept", old_ca, 8), NULL, true);
}

Test(tls_trust, removing_a_ca_ends_its_connections_and_sessions)
{
    const struct identity *intermediate = issue("intermediate", old_ca, 6);
    cert_write("ca", "w", new_ca);
    expect_after_reload(issue("lost", intermediate, 7), intermediate, false);
}

Test(tls_trust, removing_a_ca_spares_the_connections_of_another)
{
    const struct identity *intermediate = issue("intermediate", new_ca, 6);
    cert_write("ca", "w", new_ca);
    expect_after_reload(issue("kept", intermediate, 7), intermediate, true);
}

Test(tls_trust, renewing_a_ca_spares_its_connections)
{
    cr_assert(X509_gmtime_adj(X509_getm_notAfter(new_ca->cert), 2 * DAY_S) &&
              X509_sign(new_ca->cert, new_ca->key, EVP_sha256()));
    cert_write("ca", "w", new_ca);
    expect_after_reload(issue("kept", new_ca, 7), NULL, true);
}

Test(tls_trust, a_crl_may_be_valid_until_the_year_9999)
{
    cr_expect_gt(tls_file_status(tls, TLS_FILE_CRL).days_left, 7000 * 365);
}
