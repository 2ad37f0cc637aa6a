#include "rpc/wire/tls_verify.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/flags.h"
#include "rpc/wire/tls_chain.h"
#include "rpc/wire/tls_internal.h"
#include "rpc/wire/tls_issue.h"

static BIO *bio_open(struct slice text)
{
    return text.size > 0 && text.size < INT_MAX ? BIO_new_mem_buf(text.data, (int)text.size)
                                                : nullptr;
}

static STACK_OF(X509) * certs_read(struct slice text)
{
    STACK_OF(X509) *certs = sk_X509_new_null();
    BIO *in = bio_open(text);
    for (X509 *cert; certs && in && (cert = PEM_read_bio_X509(in, nullptr, nullptr, nullptr));)
        if (sk_X509_push(certs, cert) <= 0)
            X509_free(cert);
    BIO_free(in);
    return certs;
}

static bool chain_check(STACK_OF(X509) * chain, STACK_OF(X509) * cas, bool is_client,
                        struct error *error)
{
    X509_STORE *trusted = X509_STORE_new();
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    bool ok = trusted && store && X509_STORE_set_flags(trusted, X509_V_FLAG_PARTIAL_CHAIN) == 1;
    for (int i = 0; ok && i < sk_X509_num(cas); i++)
        ok = X509_STORE_add_cert(trusted, sk_X509_value(cas, i)) == 1;
    if (ok)
        X509_STORE_set_get_issuer(trusted, tls_chain_issuer);
    if (!ok || X509_STORE_CTX_init(store, trusted, sk_X509_value(chain, 0), chain) != 1)
        ok = error_set(error, "out of memory");
    else if (!tls_chain_verify(store, is_client))
        ok = error_set(error, "%s",
                       X509_STORE_CTX_get_error(store) != X509_V_ERR_INVALID_PURPOSE
                           ? X509_verify_cert_error_string(X509_STORE_CTX_get_error(store))
                       : is_client ? "its extended key usage lacks clientAuth"
                                   : "its extended key usage lacks serverAuth");
    X509_STORE_CTX_free(store);
    X509_STORE_free(trusted);
    return ok;
}

bool tls_verify(const struct tls_verify *request, struct error *error)
{
    STACK_OF(X509) *chain = certs_read(request->chain);
    STACK_OF(X509) *cas = certs_read(request->cas);
    X509 *cert = sk_X509_value(chain, 0);
    bool ok = (cert || error_set(error, "it has no certificate in PEM format")) &&
              chain_check(chain, cas, request->is_client, error) &&
              (!request->host || tls_cert_is_for_host(cert, request->host) ||
               error_set(error, "it is not valid for %s", request->host)) &&
              (!request->common_name || tls_cert_has_cn(cert, request->common_name) ||
               error_set(error, "its common name is not %s", request->common_name));
    sk_X509_pop_free(chain, X509_free);
    sk_X509_pop_free(cas, X509_free);
    ERR_clear_error();
    return ok;
}

static bool crl_has(X509_CRL *crl, struct slice serial)
{
    char text[TLS_ID_TEXT_BYTES];
    X509_REVOKED *entry;
    if (snprintf(text, sizeof text, "%.*s", (int)serial.size, serial.data) >= (int)sizeof text)
        return false;
    BIGNUM *number = nullptr;
    ASN1_INTEGER *integer =
        BN_hex2bn(&number, text) > 0 ? BN_to_ASN1_INTEGER(number, nullptr) : nullptr;
    bool has = integer && X509_CRL_get0_by_serial(crl, &entry, integer) == 1;
    ASN1_INTEGER_free(integer);
    BN_free(number);
    return has;
}

bool tls_verify_crl(struct slice text, struct slice ca, const char *serials)
{
    STACK_OF(X509) *cas = certs_read(ca);
    BIO *in = bio_open(text);
    X509_CRL *crl = in ? PEM_read_bio_X509_CRL(in, nullptr, nullptr, nullptr) : nullptr;
    bool ok = crl && sk_X509_num(cas) > 0 &&
              X509_CRL_verify(crl, X509_get0_pubkey(sk_X509_value(cas, 0))) == 1;
    int count = 0;
    for (struct slice rest = slice_of_text(serials), item; ok && flag_list_next(&rest, &item);
         count++)
        ok = crl_has(crl, item);
    ok = ok && sk_X509_REVOKED_num(X509_CRL_get_REVOKED(crl)) <= count;
    X509_CRL_free(crl);
    BIO_free(in);
    sk_X509_pop_free(cas, X509_free);
    ERR_clear_error();
    return ok;
}
