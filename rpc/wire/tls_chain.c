#include "rpc/wire/tls_chain.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

static bool is_current(const X509 *cert)
{
    return X509_cmp_current_time(X509_get0_notBefore(cert)) < 0 &&
           X509_cmp_current_time(X509_get0_notAfter(cert)) > 0;
}

/* During a rotation, two CAs have the same name. Without key identifiers, OpenSSL would take the
 * first, and fail on its signature. */
int tls_chain_issuer(X509 **ret_issuer, X509_STORE_CTX *store, X509 *cert)
{
    STACK_OF(X509) *named = X509_STORE_CTX_get1_certs(store, X509_get_issuer_name(cert));
    X509 *found = NULL;
    ERR_set_mark();
    for (int i = 0; sk_X509_num(named) > 1 && i < sk_X509_num(named) && !found; i++) {
        X509 *ca = sk_X509_value(named, i);
        if (is_current(ca) && X509_check_issued(ca, cert) == X509_V_OK &&
            X509_verify(cert, X509_get0_pubkey(ca)) == 1 && X509_up_ref(ca) == 1)
            found = ca;
    }
    ERR_pop_to_mark();
    sk_X509_pop_free(named, X509_free);
    *ret_issuer = found;
    return found ? 1 : X509_STORE_CTX_get1_issuer(ret_issuer, store, cert);
}

/* OpenSSL takes a certificate for self-signed if it has the name of its CA and no key identifiers.
 * Returns a copy of such a one that has a longer name in memory, or else NULL. Its signature is
 * checked against the original encoding, which OpenSSL keeps. */
static X509 *renamed_if_ambiguous(X509 *cert)
{
    ERR_set_mark();
    bool is_ambiguous = X509_self_signed(cert, 0) == 1 && X509_self_signed(cert, 1) == 0;
    ERR_pop_to_mark();
    X509 *copy = is_ambiguous ? X509_dup(cert) : NULL;
    if (copy && X509_NAME_add_entry_by_NID(X509_get_subject_name(copy), NID_title, MBSTRING_ASC,
                                           (const unsigned char *)"leaf", -1, -1, 0) == 1)
        return copy;
    X509_free(copy);
    return NULL;
}

/* Only the extended key usage counts, in each certificate that has one. */
static bool usage_check(X509_STORE_CTX *store, bool is_client)
{
    uint32_t accepted = XKU_ANYEKU | (is_client ? XKU_SSL_CLIENT : XKU_SSL_SERVER);
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (!(X509_get_extended_key_usage(sk_X509_value(chain, i)) & accepted)) {
            X509_STORE_CTX_set_error(store, X509_V_ERR_INVALID_PURPOSE);
            return false;
        }
    }
    return true;
}

bool tls_chain_verify(X509_STORE_CTX *store, bool is_client)
{
    X509 *cert = X509_STORE_CTX_get0_cert(store);
    X509 *renamed = renamed_if_ambiguous(cert);
    if (renamed)
        X509_STORE_CTX_set_cert(store, renamed);
    X509_VERIFY_PARAM_set_purpose(X509_STORE_CTX_get0_param(store), X509_PURPOSE_ANY);
    bool is_valid = X509_verify_cert(store) == 1 && usage_check(store, is_client);
    X509_STORE_CTX_set_cert(store, cert);
    X509_free(renamed); /* the chain has a reference of its own */
    return is_valid;
}
