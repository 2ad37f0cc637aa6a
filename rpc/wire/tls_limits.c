#include "rpc/wire/tls_limits.h"

#include <openssl/ec.h>
#include <openssl/ssl.h>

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

/* ---- ClientHello ---- */

static const char HELLO_TOO_LARGE[] = "the ClientHello is too large";

/* Advances *at by one byte through a header and its body. The last `width` bytes of the header are
 * the body's length. Returns that length, or 0 while the header is incomplete. */
static size_t frame_advance(uint8_t *header, size_t size, size_t width, size_t *at, uint8_t byte)
{
    if (*at < size)
        header[*at] = byte;
    if (++*at < size)
        return 0;
    struct slice field = slice_of(header + size - width, width);
    size_t length = take_number(&field, width);
    if (*at == size + length)
        *at = 0;
    return length;
}

const char *tls_check_framing(struct tls_framing *f, struct slice bytes, bool is_tls13)
{
    for (size_t i = 0; i < bytes.size && !f->is_encrypted; i++) {
        bool is_body = f->record_at >= sizeof f->record_header;
        frame_advance(f->record_header, sizeof f->record_header, 2, &f->record_at, bytes.data[i]);
        uint8_t type = f->record_header[0];
        f->is_encrypted = type == SSL3_RT_CHANGE_CIPHER_SPEC && !is_tls13;
        if (!is_body || type != SSL3_RT_HANDSHAKE)
            continue;
        size_t length = frame_advance(f->message_header, sizeof f->message_header, 3,
                                      &f->message_at, bytes.data[i]);
        if (f->message_header[0] == SSL3_MT_CLIENT_HELLO && length > TLS_HELLO_BYTES_MAX)
            return HELLO_TOO_LARGE;
    }
    return NULL;
}

static bool extension_fits(unsigned type, struct slice data)
{
    switch (type) {
    case TLSEXT_TYPE_key_share:
    case TLSEXT_TYPE_padding:
    case TLSEXT_TYPE_psk:
    case TLSEXT_TYPE_session_ticket:
        return true;
    case TLSEXT_TYPE_certificate_authorities: {
        size_t count = 0;
        for (struct slice names = take_vector(&data, 2); names.size > 0; count++)
            take_vector(&names, 2);
        return count <= TLS_HELLO_CA_NAMES_MAX;
    }
    case TLSEXT_TYPE_signature_algorithms_cert: /* SSL_extension_supported omits it */
        return data.size <= TLS_HELLO_LIST_BYTES_MAX;
    default: /* OpenSSL stores most extensions that it supports, and skips the rest */
        return data.size <= TLS_HELLO_LIST_BYTES_MAX || !SSL_extension_supported(type);
    }
}

static const char *hello_check(struct slice body)
{
    if (body.size > TLS_HELLO_BYTES_MAX)
        return HELLO_TOO_LARGE;
    take(&body, 2 + SSL3_RANDOM_SIZE);
    take_vector(&body, 1); /* session ID */
    if (take_vector(&body, 2).size > TLS_HELLO_LIST_BYTES_MAX)
        return "the ClientHello has too many cipher suites";
    take_vector(&body, 1); /* compression methods */
    for (struct slice extensions = take_vector(&body, 2); extensions.size > 0;) {
        unsigned type = (unsigned)take_number(&extensions, 2);
        if (!extension_fits(type, take_vector(&extensions, 2)))
            return "an extension of the ClientHello is too large";
    }
    return NULL;
}

/* ---- certificates ---- */

enum {
    DER_BITS = 0x03,
    DER_OCTETS = 0x04,
    DER_OID = 0x06,
    DER_SEQUENCE = 0x10,
    DER_SET = 0x11,
    DER_LONG_TAG = 0x1f,
    DER_CONSTRUCTED = 0x20,
    DER_CONTEXT = 0x80,
    DER_LONG_LENGTH = 0x80,
    DER_DEPTH_MAX = 24,
};

static const char NOT_DER[] = "a certificate is not valid DER";

/* Accepts only DER. OpenSSL also accepts BER, which could hide elements from the count. */
static bool der_take(struct slice *from, size_t *ret_tag, struct slice *ret_content)
{
    if (from->size < 2)
        return false;
    size_t tag = take_number(from, 1);
    size_t size = take_number(from, 1);
    if ((tag & DER_LONG_TAG) == DER_LONG_TAG || tag == DER_SEQUENCE || tag == DER_SET ||
        tag == (DER_OCTETS | DER_CONSTRUCTED) || size == DER_LONG_LENGTH ||
        size > DER_LONG_LENGTH + 4)
        return false;
    if (size > DER_LONG_LENGTH)
        size = take_number(from, size - DER_LONG_LENGTH);
    *ret_tag = tag;
    *ret_content = take(from, size);
    return ret_content->size == size;
}

static bool oid_is_below(struct slice oid, const char *arc)
{
    return oid.size > strlen(arc) && memcmp(oid.data, arc, strlen(arc)) == 0;
}

/* id-ce and id-pe: the extensions whose values OpenSSL decodes. */
static bool is_standard_extension(struct slice oid)
{
    return oid_is_below(oid, "\x55\x1d") || oid_is_below(oid, "\x2b\x06\x01\x05\x05\x07\x01");
}

/* Two features cost far more than their size suggests. RFC 5480 forbids the first, and RFC 5280
 * advises against the second, for which OpenSSL copies the issuer's name each time. */
static const char *element_check(size_t tag, struct slice content, bool is_in_extension)
{
    if (tag == DER_OID && oid_is_below(content, "\x2a\x86\x48\xce\x3d\x01"))
        return "a certificate has explicit elliptic curve parameters";
    if (is_in_extension && tag == (DER_CONTEXT | DER_CONSTRUCTED) && content.size > 0 &&
        (content.data[0] & ~DER_CONSTRUCTED) == (DER_CONTEXT | 1))
        return "a certificate has a CRL distribution point with a relative name";
    return NULL;
}

/* OpenSSL ignores the constructed bit of an IMPLICIT SEQUENCE OF, so a primitive element with a
 * context tag may be a list of names or sequences. If it starts like one, count it as the longest
 * list that would fit. */
static size_t hidden_count(size_t tag, struct slice content)
{
    if (!(tag & DER_CONTEXT) || (tag & DER_CONSTRUCTED) || content.size == 0)
        return 0;
    uint8_t first = content.data[0];
    bool may_be_list = (first & DER_CONTEXT) || (first & ~DER_CONSTRUCTED) == DER_SEQUENCE ||
                       (first & ~DER_CONSTRUCTED) == DER_LONG_TAG;
    return may_be_list ? content.size / 2 : 0;
}

/* Decompressing a point can take ten times as long as the rest of a handshake. Go, and therefore
 * etcd, also rejects such keys. *is_ec_key records that the next bit string is a point. */
static bool is_compressed_key(size_t tag, struct slice content, bool *is_ec_key)
{
    if (tag == DER_OID && oid_is_below(content, "\x2a\x86\x48\xce\x3d\x02"))
        *is_ec_key = true;
    if (!*is_ec_key || (tag & ~(size_t)DER_CONSTRUCTED) != DER_BITS)
        return false;
    *is_ec_key = false;
    return tag != DER_BITS || content.size < 2 || content.data[1] != POINT_CONVERSION_UNCOMPRESSED;
}

static const char *cert_check(struct slice cert, size_t *element_count)
{
    struct level {
        struct slice rest;
        bool is_in_extension;
        bool has_extension_oid;
    } levels[DER_DEPTH_MAX] = { { .rest = cert } };
    bool is_ec_key = false;
    for (size_t depth = 1; depth > 0;) {
        struct level *at = &levels[depth - 1];
        size_t tag;
        struct slice content;
        if (at->rest.size == 0) {
            depth--;
            continue;
        }
        if (depth == DER_DEPTH_MAX || !der_take(&at->rest, &tag, &content))
            return NOT_DER;
        if (is_compressed_key(tag, content, &is_ec_key))
            return "a certificate has a compressed elliptic curve key";
        *element_count += 1 + hidden_count(tag, content);
        if (*element_count > TLS_CHAIN_ELEMENTS_MAX)
            return "the certificate chain has too many names or extensions";
        const char *why = element_check(tag, content, at->is_in_extension);
        if (why)
            return why;
        if (tag == DER_OID)
            at->has_extension_oid = !at->is_in_extension && is_standard_extension(content);
        bool is_value = tag == DER_OCTETS && at->has_extension_oid;
        if (is_value || (tag & DER_CONSTRUCTED))
            levels[depth++] = (struct level){ .rest = content,
                                              .is_in_extension = is_value || at->is_in_extension };
    }
    return NULL;
}

static const char *chain_check(struct slice body, bool is_tls13)
{
    if (body.size > TLS_CHAIN_BYTES_MAX)
        return "the certificate chain is too large";
    if (is_tls13)
        take_vector(&body, 1); /* request context */
    struct slice certs = take_vector(&body, 3);
    size_t element_count = 0;
    for (size_t count = 1; certs.size > 0; count++) {
        struct slice cert = take_vector(&certs, 3);
        if (count > TLS_CHAIN_CERTS_MAX)
            return "the certificate chain is too long";
        if (cert.size > TLS_CERT_BYTES_MAX)
            return "a certificate is too large";
        const char *why = cert_check(cert, &element_count);
        if (why)
            return why;
        if (is_tls13)
            take_vector(&certs, 2); /* extensions */
    }
    return NULL;
}

const char *tls_check_message(struct slice message, bool is_tls13)
{
    size_t type = take_number(&message, 1);
    take(&message, 3);
    if (type == SSL3_MT_CLIENT_HELLO)
        return hello_check(message);
    return type == SSL3_MT_CERTIFICATE ? chain_check(message, is_tls13) : NULL;
}
