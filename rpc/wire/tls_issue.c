#include "rpc/wire/tls_issue.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <unistd.h>

#include "base/file_system.h"
#include "base/flags.h"

enum {
    BACKDATED_S = 3600, /* for clocks that lag */
    PEM_BYTES_MAX = 64 << 10,
};

struct pair {
    X509 *cert;
    EVP_PKEY *key;
};

static void pair_done(struct pair *p)
{
    X509_free(p->cert);
    EVP_PKEY_free(p->key);
}

/* ---- reading ---- */

static BIO *bio_of(struct slice text)
{
    return text.size > 0 && text.size < INT_MAX ? BIO_new_mem_buf(text.data, (int)text.size) : NULL;
}

/* Returns the part of the text that has been read since `at`, and advances that. */
static struct slice bio_consumed(BIO *in, struct slice text, size_t *at)
{
    size_t from = *at;
    *at = text.size - BIO_ctrl_pending(in);
    return slice_of(text.data + from, *at - from);
}

/* Leaves out what the text lacks. *ret_parts is where the certificate and the key were found. */
static struct pair pair_read(struct tls_pair text, struct tls_pair *ret_parts)
{
    static char no_password[] = "";
    BIO *certs = bio_of(text.cert);
    BIO *keys = bio_of(text.key);
    struct pair p = { .cert = certs ? PEM_read_bio_X509(certs, NULL, NULL, NULL) : NULL };
    size_t at = 0;
    *ret_parts = (struct tls_pair){ 0 };
    if (p.cert)
        ret_parts->cert = bio_consumed(certs, text.cert, &(size_t){ 0 });
    while (p.cert && keys && (p.key = PEM_read_bio_PrivateKey(keys, NULL, NULL, no_password))) {
        struct slice part = bio_consumed(keys, text.key, &at);
        if (X509_check_private_key(p.cert, p.key) == 1) {
            ret_parts->key = part;
            break;
        }
        EVP_PKEY_free(p.key);
    }
    BIO_free(certs);
    BIO_free(keys);
    ERR_clear_error();
    return p;
}

static bool ca_read(struct tls_pair text, struct pair *ret_ca, struct error *error)
{
    struct tls_pair parts;
    *ret_ca = pair_read(text, &parts);
    return ret_ca->key || error_set(error, "the CA's certificate or its private key is missing");
}

static void id_format(const ASN1_STRING *id, char ret_text[TLS_ID_TEXT_BYTES])
{
    struct buffer text = buffer_text(ret_text, TLS_ID_TEXT_BYTES);
    for (int i = 0; id && i < ASN1_STRING_length(id); i++)
        buffer_add_format(&text, "%02X", ASN1_STRING_get0_data(id)[i]);
}

/* A certificate without the extension gets what that would hold (RFC 5280, 4.2.1.2). */
static void key_id_format(X509 *cert, char ret_text[TLS_ID_TEXT_BYTES])
{
    uint8_t hash[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    struct buffer text = buffer_text(ret_text, TLS_ID_TEXT_BYTES);
    if (X509_get0_subject_key_id(cert))
        id_format(X509_get0_subject_key_id(cert), ret_text);
    else if (X509_pubkey_digest(cert, EVP_sha1(), hash, &size) == 1)
        for (unsigned i = 0; i < size; i++)
            buffer_add_format(&text, "%02X", hash[i]);
}

static int64_t unix_s_of(const ASN1_TIME *when)
{
    struct tm fields;
    return ASN1_TIME_to_tm(when, &fields) == 1 ? timegm(&fields) : 0;
}

bool tls_identify(struct tls_pair pair, struct tls_identity *ret_identity)
{
    struct tls_pair parts;
    struct pair p = pair_read(pair, &parts);
    if (!p.cert)
        return false;
    *ret_identity = (struct tls_identity){ .from_s = unix_s_of(X509_get0_notBefore(p.cert)),
                                           .until_s = unix_s_of(X509_get0_notAfter(p.cert)),
                                           .text = parts.cert,
                                           .key = parts.key };
    id_format(X509_get0_serialNumber(p.cert), ret_identity->serial);
    key_id_format(p.cert, ret_identity->key_id);
    pair_done(&p);
    return true;
}

/* ---- certificates ---- */

static bool extension_add(X509 *cert, X509 *issuer, int id, const char *value)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, id, value);
    bool is_added = extension && X509_add_ext(cert, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return is_added;
}

static bool hosts_add(X509 *cert, const char *hosts)
{
    char storage[8192];
    struct buffer names = buffer_text(storage, sizeof storage);
    buffer_add_text(&names, "DNS:localhost");
    for (struct slice rest = slice_of_text(hosts), item; flag_list_next(&rest, &item);) {
        char host[256];
        uint8_t address[sizeof(struct in6_addr)];
        if (item.size >= sizeof host)
            return false;
        slice_copy_text(host, item);
        bool is_address =
            inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
        if (item.size > 0)
            buffer_add_format(&names, ",%s:%s", is_address ? "IP" : "DNS", host);
    }
    return !names.has_overflowed && extension_add(cert, cert, NID_subject_alt_name, storage);
}

static bool extensions_add(X509 *cert, X509 *issuer, const struct tls_issue *request)
{
    static const struct {
        const char *constraints, *usage, *extended_usage;
        bool has_hosts;
    } profiles[] = {
        [TLS_FOR_CA] = { "critical,CA:TRUE", "critical,keyCertSign,cRLSign", NULL, false },
        [TLS_FOR_NODE] = { "critical,CA:FALSE", "critical,digitalSignature",
                           "serverAuth,clientAuth", true },
        [TLS_FOR_CLIENT] = { "critical,CA:FALSE", "critical,digitalSignature", "clientAuth",
                             false },
        [TLS_FOR_ITSELF] = { "critical,CA:TRUE", "critical,digitalSignature,keyCertSign",
                             "serverAuth,clientAuth", true },
    };
    const __typeof__(profiles[0]) *p = &profiles[request->purpose];
    return extension_add(cert, issuer, NID_basic_constraints, p->constraints) &&
           extension_add(cert, issuer, NID_key_usage, p->usage) &&
           (!p->extended_usage ||
            extension_add(cert, issuer, NID_ext_key_usage, p->extended_usage)) &&
           extension_add(cert, issuer, NID_subject_key_identifier, "hash") &&
           (issuer == cert ||
            extension_add(cert, issuer, NID_authority_key_identifier, "keyid,issuer")) &&
           (!p->has_hosts || hosts_add(cert, request->hosts));
}

static bool name_add(X509_NAME *name, const char *field, const char *text)
{
    return X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8, (const unsigned char *)text, -1,
                                      -1, 0) == 1;
}

static bool fill(const struct pair *p, const struct pair *ca, const struct tls_issue *request)
{
    uint64_t serial;
    X509_NAME *name = X509_get_subject_name(p->cert);
    return RAND_bytes((unsigned char *)&serial, sizeof serial) == 1 &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(p->cert), serial >> 1) == 1 &&
           X509_set_version(p->cert, X509_VERSION_3) == 1 &&
           X509_gmtime_adj(X509_getm_notBefore(p->cert), -BACKDATED_S) &&
           X509_time_adj_ex(X509_getm_notAfter(p->cert), (int)request->days, 0, NULL) &&
           name_add(name, "O", "holdfast") &&
           (!request->common_name || name_add(name, "CN", request->common_name)) &&
           X509_set_issuer_name(p->cert, X509_get_subject_name(ca->cert)) == 1 &&
           X509_set_pubkey(p->cert, p->key) == 1 && extensions_add(p->cert, ca->cert, request) &&
           X509_sign(p->cert, ca->key, EVP_sha256()) > 0;
}

/* Moves what has been written to the BIO. */
static bool bio_take(BIO *out, struct buffer *to)
{
    char *data;
    long size = BIO_get_mem_data(out, &data);
    return buffer_add(to, slice_of(data, (size_t)size)) && BIO_reset(out) == 1;
}

bool tls_issue(const struct tls_issue *request, struct buffer *cert, struct buffer *key,
               struct error *error)
{
    struct pair ca = { 0 };
    struct pair made = { .cert = X509_new(), .key = EVP_EC_gen("P-256") };
    BIO *out = BIO_new(BIO_s_mem());
    bool has_ca = request->purpose == TLS_FOR_NODE || request->purpose == TLS_FOR_CLIENT;
    bool ok = (!has_ca || ca_read(request->ca, &ca, error)) &&
              ((out && made.cert && made.key && fill(&made, has_ca ? &ca : &made, request) &&
                PEM_write_bio_X509(out, made.cert) == 1 && bio_take(out, cert) &&
                PEM_write_bio_PrivateKey(out, made.key, NULL, NULL, 0, NULL, NULL) == 1 &&
                bio_take(out, key)) ||
               error_set(error, "its name or one of its hosts is invalid or too long"));
    BIO_free(out);
    pair_done(&made);
    pair_done(&ca);
    ERR_clear_error();
    return ok;
}

static bool file_write(const char *path, const struct buffer *text, mode_t mode,
                       struct error *error)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
    bool ok = (fd >= 0 && dprintf(fd, "%s", (const char *)text->data) >= 0 && fsync(fd) == 0 &&
               file_system_sync_parent(path)) ||
              error_set(error, "%s", strerror(errno));
    if (fd >= 0)
        close(fd);
    return ok;
}

bool tls_issue_files(const struct tls_issue *request, const char *cert_file, const char *key_file,
                     struct error *error)
{
    struct buffer cert = buffer_growable(PEM_BYTES_MAX);
    struct buffer key = buffer_growable(PEM_BYTES_MAX);
    bool ok = tls_issue(request, &cert, &key, error) && file_write(key_file, &key, 0600, error) &&
              file_write(cert_file, &cert, 0644, error);
    buffer_done(&cert);
    buffer_done(&key);
    return ok || error_wrap(error, "cannot create the certificate %.300s", cert_file);
}

/* ---- revocation lists ---- */

static bool revoked_add(X509_CRL *crl, struct slice serial, ASN1_TIME *now)
{
    char text[TLS_ID_TEXT_BYTES];
    BIGNUM *number = NULL;
    if (serial.size >= sizeof text)
        return false;
    slice_copy_text(text, serial);
    ASN1_INTEGER *integer = BN_hex2bn(&number, text) > 0 ? BN_to_ASN1_INTEGER(number, NULL) : NULL;
    X509_REVOKED *entry = X509_REVOKED_new();
    bool ok = integer && entry && X509_REVOKED_set_serialNumber(entry, integer) == 1 &&
              X509_REVOKED_set_revocationDate(entry, now) == 1 &&
              X509_CRL_add0_revoked(crl, entry) == 1;
    if (!ok)
        X509_REVOKED_free(entry);
    ASN1_INTEGER_free(integer);
    BN_free(number);
    return ok;
}

static bool crl_extensions_add(X509_CRL *crl, X509 *ca, uint64_t count)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, ca, NULL, NULL, crl, 0);
    X509_EXTENSION *id =
        X509V3_EXT_conf_nid(NULL, &context, NID_authority_key_identifier, "keyid,issuer");
    ASN1_INTEGER *number = ASN1_INTEGER_new();
    bool ok = id && X509_CRL_add_ext(crl, id, -1) == 1 && number &&
              ASN1_INTEGER_set_uint64(number, count) == 1 &&
              X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, 0, 0) == 1;
    X509_EXTENSION_free(id);
    ASN1_INTEGER_free(number);
    return ok;
}

static bool crl_fill(X509_CRL *crl, const struct pair *ca, const char *serials)
{
    static const char never[] = "99991231235959Z"; /* RFC 5280, 4.1.2.5 */
    ASN1_TIME *when = X509_gmtime_adj(NULL, -BACKDATED_S);
    uint64_t count = 0;
    bool ok = when && X509_CRL_set_version(crl, X509_CRL_VERSION_2) == 1 &&
              X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca->cert)) == 1 &&
              X509_CRL_set1_lastUpdate(crl, when) == 1;
    for (struct slice rest = slice_of_text(serials), item; ok && flag_list_next(&rest, &item);
         count++)
        ok = revoked_add(crl, item, when);
    ok = ok && ASN1_TIME_set_string_X509(when, never) == 1 &&
         X509_CRL_set1_nextUpdate(crl, when) == 1 && X509_CRL_sort(crl) == 1 &&
         crl_extensions_add(crl, ca->cert, count) && X509_CRL_sign(crl, ca->key, EVP_sha256()) > 0;
    ASN1_TIME_free(when);
    return ok;
}

bool tls_issue_crl(struct tls_pair ca_text, const char *serials, struct buffer *crl,
                   struct error *error)
{
    struct pair ca;
    X509_CRL *made = X509_CRL_new();
    BIO *out = BIO_new(BIO_s_mem());
    bool ok = ca_read(ca_text, &ca, error) &&
              ((made && out && crl_fill(made, &ca, serials) &&
                PEM_write_bio_X509_CRL(out, made) == 1 && bio_take(out, crl)) ||
               error_set(error, "a serial number is invalid"));
    BIO_free(out);
    X509_CRL_free(made);
    pair_done(&ca);
    ERR_clear_error();
    return ok;
}
