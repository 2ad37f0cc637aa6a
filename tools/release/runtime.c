/* Linked into the static programs of a release, and only those. They run on any distribution, so
 * they must not load that distribution's plug-ins, which were built for another C library, nor
 * assume Debian's paths. Go's standard library, and therefore etcd, behaves in the same way. */
#include <nss.h>
#include <openssl/crypto.h>
#include <stddef.h>
#include <unistd.h>

#include "base/assert.h"

__attribute__((constructor)) static void plugins_disable(void)
{
    /* These two sources are built into glibc. Any other in nsswitch.conf is a shared object. */
    IGNORE(__nss_configure_lookup("hosts", "files dns") != 0, "it fails only without memory");
    /* openssl.cnf can name providers and engines, and is written for the system's version. */
    IGNORE(OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) != 1,
           "the first use of OpenSSL then fails, and reports it");
}

/* OpenSSL calls these two unless SSL_CERT_FILE and SSL_CERT_DIR are set. */
const char *__wrap_X509_get_default_cert_file(void);
const char *__wrap_X509_get_default_cert_dir(void);

const char *__wrap_X509_get_default_cert_file(void)
{
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, RHEL, Amazon Linux */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    };
    for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; i++)
        if (access(bundles[i], R_OK) == 0)
            return bundles[i];
    return "/etc/ssl/cert.pem";
}

const char *__wrap_X509_get_default_cert_dir(void)
{
    return "/etc/ssl/certs";
}
