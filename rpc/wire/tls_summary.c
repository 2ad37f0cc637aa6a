/* Describes the certificates and CRLs of a file: their digest, and when they expire. */
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/bytes.h"
#include "rpc/wire/tls_internal.h"

enum { DUE_DAYS = 90, CRITICAL_DAYS = 14, LONG_LIFE_DAYS = 360 };

/* An unreadable date counts as long past. */
static int64_t unix_time_s(const ASN1_TIME *date)
{
    int days, seconds;
    ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
    bool is_known = epoch && ASN1_TIME_diff(&days, &seconds, epoch, date) == 1;
    ASN1_TIME_free(epoch);
    return is_known ? (int64_t)days * TLS_DAY_S + seconds : 0;
}

static void lower(int64_t *time_s, int64_t other_s)
{
    if (other_s < *time_s)
        *time_s = other_s;
}

/* The digest is a sum, so that the order does not matter. Duplicates are skipped, because OpenSSL
 * drops those in a CA file. */
static void hash_add(struct tls_summary *s, const uint8_t sha256[SHA256_DIGEST_LENGTH])
{
    for (size_t at = 0; at < s->hashes.size; at += SHA256_DIGEST_LENGTH)
        if (memcmp(s->hashes.data + at, sha256, SHA256_DIGEST_LENGTH) == 0)
            return;
    s->has_failed |= !buffer_add(&s->hashes, slice_of(sha256, SHA256_DIGEST_LENGTH));
    s->digest += get_le64(sha256);
    s->count++;
}

void tls_summary_init(struct tls_summary *s)
{
    *s = (struct tls_summary){
        .expires_s = TLS_NO_EXPIRY,
        .due_s = TLS_NO_EXPIRY,
        .critical_s = TLS_NO_EXPIRY,
        .hashes = buffer_growable(BUFFER_UNCAPPED), /* smaller than the file */
    };
}

void tls_summary_add_cert(struct tls_summary *s, const X509 *cert)
{
    uint8_t sha256[SHA256_DIGEST_LENGTH] = { 0 };
    if (!cert)
        return;
    s->has_failed |= X509_digest(cert, EVP_sha256(), sha256, NULL) != 1;
    hash_add(s, sha256);
    int64_t expires_s = unix_time_s(X509_get0_notAfter(cert));
    int64_t life_s = expires_s - unix_time_s(X509_get0_notBefore(cert));
    lower(&life_s, (int64_t)LONG_LIFE_DAYS * TLS_DAY_S);
    int64_t critical_s = expires_s - life_s * CRITICAL_DAYS / LONG_LIFE_DAYS;
    lower(&s->expires_s, expires_s);
    lower(&s->due_s, expires_s - life_s * DUE_DAYS / LONG_LIFE_DAYS);
    lower(&s->critical_s, critical_s);
    if (critical_s > s->all_critical_s)
        s->all_critical_s = critical_s;
}

void tls_summary_add_crl(struct tls_summary *s, const X509_CRL *crl)
{
    uint8_t sha256[SHA256_DIGEST_LENGTH] = { 0 };
    if (!crl)
        return;
    s->has_failed |= X509_CRL_digest(crl, EVP_sha256(), sha256, NULL) != 1;
    hash_add(s, sha256);
    if (X509_CRL_get0_nextUpdate(crl))
        lower(&s->expires_s, unix_time_s(X509_CRL_get0_nextUpdate(crl)));
}

void tls_summary_add_dates(struct tls_summary *s, const struct tls_summary *other)
{
    lower(&s->expires_s, other->expires_s);
    lower(&s->due_s, other->due_s);
    lower(&s->critical_s, other->critical_s);
}

bool tls_summary_finish(struct tls_summary *s, struct error *error)
{
    buffer_done(&s->hashes);
    return !s->has_failed || error_set(error, "out of memory");
}

bool tls_file_digest(struct slice pem, uint64_t *ret_digest)
{
    struct error ignored;
    BIO *in = pem.size <= INT_MAX ? BIO_new_mem_buf(pem.data, (int)pem.size) : NULL;
    STACK_OF(X509_INFO) *items = in ? PEM_X509_INFO_read_bio(in, NULL, NULL, NULL) : NULL;
    BIO_free(in);
    ERR_clear_error();
    if (!items)
        return false;
    struct tls_summary s;
    tls_summary_init(&s);
    for (int i = 0; i < sk_X509_INFO_num(items); i++) {
        tls_summary_add_cert(&s, sk_X509_INFO_value(items, i)->x509);
        tls_summary_add_crl(&s, sk_X509_INFO_value(items, i)->crl);
    }
    sk_X509_INFO_pop_free(items, X509_INFO_free);
    if (!tls_summary_finish(&s, &ignored) || s.count == 0)
        return false;
    *ret_digest = s.digest;
    return true;
}
