#include "rpc/wire/tls_issue.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "base/file_system.h"

struct pair {
    X509 *cert;
    EVP_PKEY *key;
};

static void pair_done(struct pair *p)
{
    X509_free(p->cert);
    EVP_PKEY_free(p->key);
}

/* ---- contents ---- */

static bool extension_add(X509 *cert, int id, const char *value)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, cert, cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, id, value);
    bool is_added = extension && X509_add_ext(cert, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return is_added;
}

static bool hosts_add(X509 *cert, const struct tls_issue *request)
{
    char storage[4096];
    struct buffer names = buffer_text(storage, sizeof storage);
    buffer_add_text(&names, "DNS:localhost");
    for (size_t i = 0; i < request->host_count; i++) {
        const char *host = request->hosts[i];
        uint8_t address[sizeof(struct in6_addr)];
        bool is_address =
            inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
        buffer_add_format(&names, ",%s:%s", is_address ? "IP" : "DNS", host);
    }
    return !names.has_overflowed && extension_add(cert, NID_subject_alt_name, storage);
}

static bool name_add(X509_NAME *name, const char *field, const char *text)
{
    return X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8, (const unsigned char *)text, -1,
                                      -1, 0) == 1;
}

static bool fill(const struct pair *p, const struct tls_issue *request)
{
    uint64_t serial;
    bool is_client = request->host_count == 0 && !request->is_ca;
    X509_NAME *name = X509_get_subject_name(p->cert);
    return RAND_bytes((unsigned char *)&serial, sizeof serial) == 1 &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(p->cert), serial >> 1) == 1 &&
           X509_set_version(p->cert, X509_VERSION_3) == 1 &&
           X509_gmtime_adj(X509_getm_notBefore(p->cert), -3600) &&
           X509_time_adj_ex(X509_getm_notAfter(p->cert), (int)request->days, 0, NULL) &&
           name_add(name, "O", "holdfast") &&
           (!request->common_name || name_add(name, "CN", request->common_name)) &&
           X509_set_pubkey(p->cert, p->key) == 1 &&
           extension_add(p->cert, NID_basic_constraints,
                         request->is_ca ? "critical,CA:TRUE" : "critical,CA:FALSE") &&
           extension_add(p->cert, NID_ext_key_usage,
                         is_client ? "clientAuth" : "serverAuth,clientAuth") &&
           (is_client || hosts_add(p->cert, request));
}

static bool sign(const struct pair *p, const struct pair *ca)
{
    return X509_set_issuer_name(p->cert, X509_get_subject_name(ca->cert)) == 1 &&
           X509_sign(p->cert, ca->key, EVP_sha256()) > 0;
}

/* ---- files ---- */

static bool ca_read(const struct tls_issue *request, struct pair *ret_ca, struct error *error)
{
    FILE *cert = fopen(request->ca_cert_file, "re");
    FILE *key = fopen(request->ca_key_file, "re");
    ret_ca->cert = cert ? PEM_read_X509(cert, NULL, NULL, NULL) : NULL;
    ret_ca->key = key ? PEM_read_PrivateKey(key, NULL, NULL, NULL) : NULL;
    if (cert)
        IGNORE(fclose(cert) != 0, "opened read-only");
    if (key)
        IGNORE(fclose(key) != 0, "opened read-only");
    if (!ret_ca->cert || !ret_ca->key)
        return error_set(error, "cannot read the CA certificate %.200s and its key %.200s",
                         request->ca_cert_file, request->ca_key_file);
    return X509_check_private_key(ret_ca->cert, ret_ca->key) == 1 ||
           error_set(error, "%.200s is not the key of the CA certificate %.200s",
                     request->ca_key_file, request->ca_cert_file);
}

static FILE *create(const char *path, mode_t mode)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
    FILE *out = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (fd >= 0 && !out)
        close(fd);
    return out;
}

static bool close_durably(FILE *out, const char *path)
{
    bool is_synced = fflush(out) == 0 && fsync(fileno(out)) == 0;
    return fclose(out) == 0 && is_synced && file_system_sync_parent(path);
}

static bool write_both(const struct tls_issue *request, const struct pair *p)
{
    FILE *key_out = create(request->key_file, 0600);
    bool is_ok = key_out && PEM_write_PrivateKey(key_out, p->key, NULL, NULL, 0, NULL, NULL) == 1;
    if (key_out)
        is_ok &= close_durably(key_out, request->key_file);
    FILE *cert_out = create(request->cert_file, 0644);
    is_ok &= cert_out && PEM_write_X509(cert_out, p->cert) == 1;
    if (cert_out)
        is_ok &= close_durably(cert_out, request->cert_file);
    return is_ok;
}

static bool issue(const struct tls_issue *request, const struct pair *ca, struct error *error)
{
    struct pair made = { .cert = X509_new(), .key = EVP_EC_gen("P-256") };
    bool is_made =
        made.cert && made.key && fill(&made, request) && sign(&made, ca->cert ? ca : &made);
    bool is_ok = is_made && write_both(request, &made);
    if (!is_ok)
        error_set(error, "cannot create the certificate %.300s: %s", request->cert_file,
                  is_made ? strerror(errno) : "invalid host name");
    pair_done(&made);
    return is_ok;
}

bool tls_issue(const struct tls_issue *request, struct error *error)
{
    struct pair ca = { 0 };
    bool is_ok =
        (!request->ca_cert_file || ca_read(request, &ca, error)) && issue(request, &ca, error);
    pair_done(&ca);
    ERR_clear_error();
    return is_ok;
}

bool tls_serial_read(const char *cert_file, char ret_serial[TLS_SERIAL_TEXT_BYTES],
                     struct error *error)
{
    FILE *in = fopen(cert_file, "re");
    if (!in)
        return error_set(error, "cannot read %.300s: %s", cert_file, strerror(errno));
    X509 *cert = PEM_read_X509(in, NULL, NULL, NULL);
    IGNORE(fclose(in) != 0, "opened read-only");
    const ASN1_INTEGER *serial = cert ? X509_get0_serialNumber(cert) : NULL;
    struct buffer text = buffer_text(ret_serial, TLS_SERIAL_TEXT_BYTES);
    for (int i = 0; serial && i < ASN1_STRING_length(serial); i++)
        buffer_add_format(&text, "%02X", ASN1_STRING_get0_data(serial)[i]);
    X509_free(cert);
    ERR_clear_error();
    return (text.size > 0 && !text.has_overflowed) ||
           error_set(error, "%.300s is not a valid certificate", cert_file);
}
