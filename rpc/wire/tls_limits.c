#include "rpc/wire/tls_limits.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

/* A read past the end yields an empty slice and consumes the rest. OpenSSL rejects the message at
 * the same point, and everything it has decoded by then has been checked. */
static struct slice take(struct slice *from, size_t size)
{
    if (size > from->size) {
        from->size = 0;
        return *from;
    }
    struct slice taken = slice_of(from->data, size);
    *from = slice_of(from->data + size, from->size - size);
    return taken;
}

static size_t take_number(struct slice *from, size_t width)
{
    struct slice bytes = take(from, width);
    size_t number = 0;
    for (size_t i = 0; i < bytes.size; i++)
        number = number << 8 | bytes.data[i];
    return number;
}

/* Reads a vector (RFC 8446 §3.4) with a length prefix of `width` bytes. */
static struct slice take_vector(struct slice *from, size_t width)
{
    return take(from, take_number(from, width));
}

/* OpenSSL decodes every key before it looks at the length of the chain. That is slowest by far on a
 * curve of the sender's choice, which RFC 5480 forbids, and which has to name its field type. */
static const char *chain_check(struct slice body, bool is_tls13)
{
    static const char field_type_oid[] = "\x2a\x86\x48\xce\x3d\x01";
    if (body.size > TLS_CHAIN_BYTES_MAX)
        return "the certificate chain is too large";
    if (memmem(body.data, body.size, field_type_oid, sizeof field_type_oid - 1))
        return "a certificate has explicit elliptic curve parameters";
    if (is_tls13)
        take_vector(&body, 1); /* request context */
    size_t count = 0;
    for (struct slice certs = take_vector(&body, 3); certs.size > 0; count++) {
        take_vector(&certs, 3);
        if (is_tls13)
            take_vector(&certs, 2); /* extensions */
    }
    return count > TLS_CHAIN_CERTS_MAX ? "the certificate chain is too long" : NULL;
}

const char *tls_check_message(struct slice message, bool is_tls13)
{
    size_t type = take_number(&message, 1);
    take(&message, 3);
    if (type == SSL3_MT_CLIENT_HELLO && message.size > TLS_HELLO_BYTES_MAX)
        return "the ClientHello is too large";
    return type == SSL3_MT_CERTIFICATE ? chain_check(message, is_tls13) : NULL;
}

const char *tls_check_hello(SSL *ssl)
{
    static const unsigned lists[] = {
        TLSEXT_TYPE_application_layer_protocol_negotiation,
        TLSEXT_TYPE_signature_algorithms,
        TLSEXT_TYPE_signature_algorithms_cert,
        TLSEXT_TYPE_status_request,
        TLSEXT_TYPE_supported_groups,
    };
    const unsigned char *data;
    if (SSL_client_hello_get0_ciphers(ssl, &data) > TLS_HELLO_LIST_BYTES_MAX)
        return "the ClientHello has too many cipher suites";
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        size_t size;
        if (SSL_client_hello_get0_ext(ssl, lists[i], &data, &size) == 1 &&
            size > TLS_HELLO_LIST_BYTES_MAX)
            return "an extension of the ClientHello is too large";
    }
    return NULL;
}

/* OpenSSL copies the issuer's name for each such point. RFC 5280 advises against them. */
static bool has_relative_distribution_point(const X509 *cert)
{
    enum { RELATIVE_NAME = 1 };
    ERR_set_mark();
    CRL_DIST_POINTS *points = X509_get_ext_d2i(cert, NID_crl_distribution_points, NULL, NULL);
    ERR_pop_to_mark();
    bool is_found = false;
    for (int i = 0; i < sk_DIST_POINT_num(points) && !is_found; i++) {
        const DIST_POINT_NAME *name = sk_DIST_POINT_value(points, i)->distpoint;
        is_found = name && name->type == RELATIVE_NAME;
    }
    CRL_DIST_POINTS_free(points);
    return is_found;
}

const char *tls_check_certs(const STACK_OF(X509) * certs)
{
    for (int i = 0; i < sk_X509_num(certs); i++) {
        if (has_relative_distribution_point(sk_X509_value(certs, i)))
            return "a certificate has a CRL distribution point with a relative name";
    }
    return NULL;
}
