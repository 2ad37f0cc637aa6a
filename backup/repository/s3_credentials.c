#include "backup/repository/s3_credentials.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/token.h"

/* ---- credentials files ---- */

static char *trimmed(char *text)
{
    static const char blanks[] = " \t\r\n";
    text += strspn(text, blanks);
    for (size_t size = strlen(text); size > 0 && strchr(blanks, text[size - 1]) != NULL; size--)
        text[size - 1] = '\0';
    return text;
}

static bool value_copy(char *to, size_t size, const char *value)
{
    size_t value_bytes = strlen(value);
    if (value_bytes >= size)
        return false;
    memcpy(to, value, value_bytes + 1);
    return true;
}

/* Returns false if the value is too long. */
static bool line_parse(struct credentials *c, char *line)
{
    char *value = strchr(line, '=');
    if (value == NULL || line[0] == '#' || line[0] == ';')
        return true;
    *value++ = '\0';
    const char *name = trimmed(line);
    value = trimmed(value);
    if (strcmp(name, "aws_access_key_id") == 0)
        return value_copy(c->key_id, sizeof c->key_id, value);
    if (strcmp(name, "aws_secret_access_key") == 0)
        return value_copy(c->secret, sizeof c->secret, value);
    if (strcmp(name, "aws_session_token") == 0)
        return value_copy(c->token, sizeof c->token, value);
    return true;
}

static bool profile_read(struct credentials *c, FILE *file, const char *profile)
{
    char *line = NULL;
    size_t capacity = 0;
    bool ok = true, is_ours = false;
    while (ok && getline(&line, &capacity, file) >= 0) {
        char *text = trimmed(line);
        char *end = text[0] == '[' ? strchr(text, ']') : NULL;
        if (end != NULL) {
            *end = '\0';
            is_ours = strcmp(trimmed(text + 1), profile) == 0;
        } else if (is_ours) {
            ok = line_parse(c, text);
        }
    }
    free(line);
    return ok && c->key_id[0] != '\0' && c->secret[0] != '\0';
}

static bool file_find(struct credentials *c, const char *path, struct error *error)
{
    const char *profile = token_getenv("AWS_PROFILE");
    profile = profile != NULL ? profile : "default";
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return error_set(error, "cannot read the credentials in %s: %s", path, strerror(errno));
    bool ok = profile_read(c, file, profile);
    fclose(file);
    return ok ||
           error_set(error, "%s lacks aws_access_key_id or aws_secret_access_key in section [%s]",
                     path, profile);
}

/* ---- all sources ---- */

/* *ret_is_set is false if the environment has no credentials at all. */
static bool environment_find(struct credentials *c, bool *ret_is_set, struct error *error)
{
    const char *key_id = token_getenv("AWS_ACCESS_KEY_ID");
    const char *secret = token_getenv("AWS_SECRET_ACCESS_KEY");
    const char *token = token_getenv("AWS_SESSION_TOKEN");
    *ret_is_set = key_id != NULL || secret != NULL;
    if (key_id == NULL || secret == NULL)
        return error_set(error, "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    return (value_copy(c->key_id, sizeof c->key_id, key_id) &&
            value_copy(c->secret, sizeof c->secret, secret) &&
            value_copy(c->token, sizeof c->token, token != NULL ? token : "")) ||
           error_set(error, "the credentials in the environment are too long");
}

bool credentials_find(struct credentials *ret_credentials, const char *file, struct error *error)
{
    char path[4096];
    bool is_set;
    *ret_credentials = (struct credentials){ 0 };
    if (file != NULL)
        return file_find(ret_credentials, file, error);
    if (environment_find(ret_credentials, &is_set, error))
        return true;
    if (is_set)
        return false;
    file = token_getenv("AWS_SHARED_CREDENTIALS_FILE");
    if (file != NULL)
        return file_find(ret_credentials, file, error);
    const char *home = token_getenv("HOME");
    snprintf(path, sizeof path, "%s/.aws/credentials", home != NULL ? home : "");
    if (file_find(ret_credentials, path, error))
        return true;
    return error_set(error,
                     "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add "
                     "credentials=FILE to the URL (a file like ~/.aws/credentials)");
}
