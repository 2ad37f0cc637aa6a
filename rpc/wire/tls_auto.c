#include "rpc/wire/tls_auto.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "rpc/wire/tls_issue.h"

static bool name_files(struct tls_auto *self, const char *dir, struct error *error)
{
    int cert = snprintf(self->cert_file, sizeof self->cert_file, "%s/cert.pem", dir);
    int key = snprintf(self->key_file, sizeof self->key_file, "%s/key.pem", dir);
    if (cert > 0 && cert < TLS_AUTO_PATH_BYTES && key > 0 && key < TLS_AUTO_PATH_BYTES)
        return true;
    return error_set(error, "the path of the data directory is too long");
}

static bool is_unexpired(const char *cert_file)
{
    FILE *in = fopen(cert_file, "re");
    X509 *cert = in ? PEM_read_X509(in, NULL, NULL, NULL) : NULL;
    bool is_valid = cert && X509_cmp_current_time(X509_get0_notAfter(cert)) > 0;
    X509_free(cert);
    if (in)
        IGNORE(fclose(in) != 0, "opened read-only");
    ERR_clear_error();
    return is_valid;
}

bool tls_auto_make(struct tls_auto *self, const char *dir, const char *hosts, uint32_t years,
                   struct error *error)
{
    ASSERT(years > 0 && years <= 100);
    if (!name_files(self, dir, error))
        return false;
    if (is_unexpired(self->cert_file) && access(self->key_file, R_OK) == 0)
        return true;
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return error_set(error, "cannot create %.300s: %s", dir, strerror(errno));
    const struct tls_issue request = { .purpose = TLS_FOR_ITSELF,
                                       .hosts = hosts,
                                       .days = 365 * years };
    return tls_issue_files(&request, self->cert_file, self->key_file, error);
}
