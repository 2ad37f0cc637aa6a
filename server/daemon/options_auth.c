/* Reads --require-auth and --initial-root-password-file. Only the password's hash is kept. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include <openssl/crypto.h>

#include "base/bom.h"
#include "rpc/wire/addr.h"
#include "server/daemon/options_internal.h"

/* A BOM, the longest password, a line ending, a byte that reveals a longer file, and the NUL. */
enum { TEXT_BYTES = BOM_BYTES + PASSWORD_BYTES_MAX + 4 };

static bool password_read(const char *path, char ret_text[TEXT_BYTES], struct error *error)
{
    FILE *file = fopen(path, "re");
    if (!file)
        return error_set(error, "cannot open %.200s: %s", path, strerror(errno));
    setbuf(file, NULL); /* a buffer would keep a copy */
    size_t size = fread(ret_text, 1, TEXT_BYTES - 1, file);
    int err = ferror(file) ? errno : 0;
    IGNORE(fclose(file) != 0, "it was only read");
    if (err != 0)
        return error_set(error, "cannot read %.200s: %s", path, strerror(err));
    size = bom_remove(ret_text, size);
    size -= size > 0 && ret_text[size - 1] == '\n';
    size -= size > 0 && ret_text[size - 1] == '\r';
    ret_text[size] = '\0';
    if (size == 0 || size > PASSWORD_BYTES_MAX || strcspn(ret_text, "\r\n") != size)
        return error_set(error, "%.200s must contain a single line of 1 to %d bytes", path,
                         PASSWORD_BYTES_MAX);
    return true;
}

static bool root_password_hash(struct options *o, struct error *error)
{
    char text[TEXT_BYTES];
    uint8_t salt[PASSWORD_SALT_BYTES];
    bool ok = password_read(o->root_password_file, text, error);
    if (ok && (getrandom(salt, sizeof salt, 0) != sizeof salt ||
               !password_hash(text, (uint32_t)o->bcrypt_cost, salt, o->root_password_hash)))
        ok = error_set(error, "cannot hash the password");
    OPENSSL_cleanse(text, sizeof text);
    if (!ok)
        error_wrap(error, "--initial-root-password-file");
    return ok;
}

static bool has_certificate_users(const struct options *o)
{
    for (size_t i = 0; i < o->listen_client_urls.count; i++) {
        struct addr_url url;
        const char *why;
        if (addr_parse_url(slice_of_text(o->listen_client_urls.texts[i]), &url, &why) && url.tls)
            return o->client_tls.client_cert_auth;
    }
    return false;
}

bool options_read_auth(struct options *o, struct error *error)
{
    if (o->root_password_file[0] != '\0') {
        o->require_auth = true;
        return root_password_hash(o, error);
    }
    return !o->require_auth || has_certificate_users(o) ||
           error_set(error, "--require-auth would lock out every client: set --client-cert-auth "
                            "with an https URL in --listen-client-urls, or set "
                            "--initial-root-password-file");
}
