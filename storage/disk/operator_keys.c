#include "storage/disk/operator_keys.h"

#include <errno.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/bom.h"
#include "base/log.h"
#include "base/number.h"

enum { DIGITS = 2 * CIPHER_KEY_BYTES, LINE_BYTES_MAX = 256 };

#define COMMAND_PREFIX "command:"

static bool refuse(struct error *error, const char *source, const char *why)
{
    return error_set(error, "--encryption-key%s%.200s: %s", source[0] != '\0' ? " " : "", source,
                     why);
}

static bool key_parse(const char *digits, uint8_t *ret_key)
{
    for (size_t i = 0; i < CIPHER_KEY_BYTES; i++) {
        int high = number_hex_digit(digits[2 * i]);
        int low = high < 0 ? -1 : number_hex_digit(digits[2 * i + 1]);
        if (low < 0)
            return false;
        ret_key[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

/* Returns NULL, or an error message. */
static const char *lines_read(FILE *in, struct operator_keys *keks)
{
    char line[LINE_BYTES_MAX];
    const char *why = NULL;
    while (!why && fgets(line, sizeof line, in)) {
        size_t size = bom_remove(line, strcspn(line, "\r\n"));
        if (size == 0)
            continue;
        if (keks->count == CIPHER_KEYS_MAX)
            why = "too many keys";
        else if (size != DIGITS || !key_parse(line, keks->keys[keks->count++]))
            why = "a key must be a line of 64 hexadecimal digits; generate one with: openssl rand "
                  "-hex 32";
    }
    OPENSSL_cleanse(line, sizeof line);
    if (!why && ferror(in))
        why = "cannot be read";
    return !why && keks->count == 0 ? "no key found" : why;
}

/* A service reads a file that belongs to root through its group. */
static void warn_if_exposed(const char *path, FILE *in)
{
    struct stat st;
    if (fstat(fileno(in), &st) == 0 && S_ISREG(st.st_mode) &&
        (st.st_mode & (S_IRWXG | S_IRWXO) & ~(st.st_uid == 0 ? (mode_t)S_IRGRP : 0)))
        LOG_WARNF("the encryption key file is accessible to other users; run chmod 600 on it",
                  log_text("file", path));
}

static bool path_read(const char *source, const char *path, bool check_mode,
                      struct operator_keys *keks, struct error *error)
{
    FILE *in = fopen(path, "re");
    if (!in)
        return refuse(error, source, strerror(errno));
    if (check_mode)
        warn_if_exposed(path, in);
    const char *why = lines_read(in, keks);
    fclose(in);
    return !why || refuse(error, source, why);
}

static bool file_read(const char *source, const char *path, struct operator_keys *keks,
                      struct error *error)
{
    return path_read(source, path, true, keks, error);
}

static bool command_read(const char *source, const char *command, struct operator_keys *keks,
                         struct error *error)
{
    FILE *in = popen(command, "re");
    if (!in)
        return refuse(error, source, strerror(errno));
    const char *why = lines_read(in, keks);
    int status = pclose(in);
    if (status != 0)
        why = "the command failed";
    return !why || refuse(error, source, why);
}

static bool credential_read(const char *source, const char *name, struct operator_keys *keks,
                            struct error *error)
{
    char path[PATH_MAX];
    const char *directory = getenv("CREDENTIALS_DIRECTORY");
    if (!directory)
        return refuse(error, source,
                      "the service has no credentials: see LoadCredential= in "
                      "systemd.exec(5)");
    if ((size_t)snprintf(path, sizeof path, "%s/%s", directory, name) >= sizeof path)
        return refuse(error, source, strerror(ENAMETOOLONG));
    /* systemd grants access through an ACL, which makes the file look group-readable. */
    return path_read(source, path, false, keks, error);
}

static const struct {
    const char *prefix;
    bool (*read)(const char *source, const char *rest, struct operator_keys *keks,
                 struct error *error);
} sources[] = {
    { "file:", file_read },
    { COMMAND_PREFIX, command_read },
    { "credential:", credential_read },
};

bool operator_keys_read(const char *source, struct operator_keys *ret_keks, struct error *error)
{
    *ret_keks = (struct operator_keys){ 0 };
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        size_t size = strlen(sources[i].prefix);
        if (strncmp(source, sources[i].prefix, size) == 0)
            return sources[i].read(source, source + size, ret_keks, error);
    }
    /* Do not echo the source: it may be the key itself. */
    return refuse(error, "", "expected file:PATH, command:COMMAND or credential:NAME");
}

/* Even invalid output may pass, since a pipeline hides the failure of all but its last command. */
bool operator_keys_can_retry(const char *source)
{
    return strncmp(source, COMMAND_PREFIX, strlen(COMMAND_PREFIX)) == 0;
}
