/* What a filter trusts while its CA and CRL files change. */
#include <criterion/criterion.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "rpc/wire/tls.h"
#include "tests/support/loop_fixture.h"

enum { DAY_S = 86400, IDENTITIES_MAX = 16 };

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
    uint64_t digest;
    cr_assert(tls_file_digest(path, &digest, &error), "%s", error.message);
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
    cr_expect_not(tls_file_digest("/dev/null", &digest, &error));
    cr_expect_not(tls_file_digest("missing", &digest, &error));
    cr_expect(strstr(error.message, "missing: No such file"), "%s", error.message);
}
