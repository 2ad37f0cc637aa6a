#include "server/daemon/auth_token.h"

#include <stdlib.h>

#include "base/duration.h"
#include "base/log.h"
#include "server/daemon/daemon.h"

enum { DEFAULT_TTL_MS = 5 * 60 * 1000 }; /* as in etcd */

static bool refuse(struct error *error, const char *why, const char *what)
{
    return error_set(error, "--auth-token: %s%.300s", why, what);
}

/* Parses one NAME=VALUE option. */
static bool option_parse(struct jwt_options *o, char *option, struct error *error)
{
    char *value = strchr(option, '=');
    const char *why;
    if (!value)
        return refuse(error, "expected an option of the form NAME=VALUE, got ", option);
    *value++ = '\0';
    if (strcmp(option, "sign-method") == 0)
        o->sign_method = value;
    else if (strcmp(option, "pub-key") == 0)
        o->public_key_file = value;
    else if (strcmp(option, "priv-key") == 0)
        o->private_key_file = value;
    else if (strcmp(option, "ttl") != 0)
        LOG_WARNF(
            "--auth-token: ignoring an option other than sign-method, pub-key, priv-key and ttl",
            log_text("option", option));
    else if (!duration_parse(value, &o->ttl_ms, &why))
        return refuse(error, "expected a duration such as 10m for ttl, got ", value);
    return true;
}

static bool jwt_open_with(struct jwt **ret_jwt, char *text, struct error *error)
{
    struct jwt_options options = {
        .sign_method = "", .public_key_file = "", .private_key_file = "", .ttl_ms = DEFAULT_TTL_MS
    };
    char *rest = text;
    strsep(&rest, ",");
    while (rest) {
        if (!option_parse(&options, strsep(&rest, ","), error))
            return false;
    }
    return jwt_open(ret_jwt, &options, error) || error_wrap(error, "--auth-token");
}

bool auth_token_open(struct jwt **ret_jwt, const char *flag, struct error *error)
{
    *ret_jwt = NULL;
    if (strcmp(flag, "simple") == 0 || text_has_prefix(flag, "simple,"))
        return true;
    if (strncmp(flag, "jwt,", 4) != 0)
        return refuse(error, "expected simple, or jwt with options, got ", flag);
    char *text = strdup(flag);
    bool ok = text ? jwt_open_with(ret_jwt, text, error) : refuse(error, "out of memory", "");
    free(text);
    return ok;
}
