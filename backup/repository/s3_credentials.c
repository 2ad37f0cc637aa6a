#include "backup/repository/s3_credentials.h"

#include <stdio.h>

#include "backup/repository/s3_profile.h"
#include "base/escape.h"

struct finder {
    const struct credentials_search *search;
    struct s3_profiles profiles;
    struct credentials *found;
    struct credentials_origin *origin;
    struct error *error;
};

const char *credentials_profile(const char *profile)
{
    return profile ?: token_getenv("AWS_DEFAULT_PROFILE") ?: token_getenv("AWS_PROFILE") ?: "default";
}

static bool has(const struct finder *f, const char *profile, const char *key)
{
    return s3_profiles_find(&f->profiles, profile, key) != NULL;
}

static const char *get(struct finder *f, const char *profile, const char *key)
{
    return s3_profiles_get(&f->profiles, profile, key);
}

static bool profile_check(const struct finder *f, const char *profile)
{
    return s3_profiles_has(&f->profiles, profile) ||
           error_set(f->error,
                     "there is no section [%s] in %s; add it, or select another with profile=NAME "
                     "in the URL",
                     profile, f->search->file ?: "~/.aws/credentials or ~/.aws/config");
}

/* Keeps the first note, which is the one nearest to what the user has set. */
static void PRINTF_FORMAT(2, 3) source_note(struct finder *f, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (f->origin->source[0] == '\0')
        vsnprintf(f->origin->source, sizeof f->origin->source, format, arguments);
    va_end(arguments);
}

/* ---- sources that need no other credentials ---- */

static bool environment_has_keys(void)
{
    return token_getenv("AWS_ACCESS_KEY_ID") != NULL ||
           token_getenv("AWS_SECRET_ACCESS_KEY") != NULL;
}

static bool environment_read(struct finder *f)
{
    source_note(f, "AWS_ACCESS_KEY_ID");
    return credentials_set(f->found, token_getenv("AWS_ACCESS_KEY_ID"),
                           token_getenv("AWS_SECRET_ACCESS_KEY"),
                           token_getenv("AWS_SESSION_TOKEN")) ||
           error_set(f->error,
                     "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to valid keys");
}

static const struct s3_setting *keys_find(const struct finder *f, const char *profile)
{
    return s3_profiles_find(&f->profiles, profile, "aws_access_key_id")
               ?: s3_profiles_find(&f->profiles, profile, "aws_secret_access_key");
}

static bool keys_read(struct finder *f, const char *profile)
{
    const char *token = get(f, profile, "aws_session_token");
    if (token != NULL)
        source_note(f, "the aws_session_token of the profile %s, which expires", profile);
    return credentials_set(f->found, get(f, profile, "aws_access_key_id"),
                           get(f, profile, "aws_secret_access_key"), token) ||
           error_set(f->error,
                     "section [%s] lacks a valid aws_access_key_id or aws_secret_access_key",
                     profile);
}

/* Each of the three settings comes from the environment, if that counts, or else the profile. */
static bool web_identity_fetch(struct finder *f, const char *profile, bool uses_environment)
{
    const char *file = uses_environment ? token_getenv("AWS_WEB_IDENTITY_TOKEN_FILE") : NULL;
    const char *arn = uses_environment ? token_getenv("AWS_ROLE_ARN") : NULL;
    const char *session = uses_environment ? token_getenv("AWS_ROLE_SESSION_NAME") : NULL;
    const struct iam_role role = { .arn = arn ?: get(f, profile, "role_arn"),
                                   .session = session ?: get(f, profile, "role_session_name") };
    file = file ?: get(f, profile, "web_identity_token_file");
    if (role.arn == NULL)
        return error_set(f->error, "the web identity token in %s needs AWS_ROLE_ARN or role_arn",
                         file);
    source_note(f, "the web identity token in %s", file);
    f->origin->has_used_sts = true;
    return iam_role_assume_with_token(f->found, &f->search->sts, &role, file, f->error);
}

static bool named_source_fetch(struct finder *f, const char *profile)
{
    const char *source = get(f, profile, "credential_source");
    if (strcasecmp(source, "Environment") == 0)
        return environment_read(f);
    source_note(f, "the credential_source %s", source);
    if (strcasecmp(source, "EcsContainer") == 0)
        return iam_role_of_container(f->found, f->search->sts.client, f->error);
    if (strcasecmp(source, "Ec2InstanceMetadata") == 0)
        return iam_role_of_instance(f->found, f->search->sts.client, f->error);
    return error_set(f->error,
                     "the profile %s has an invalid credential_source: use Environment, "
                     "EcsContainer or Ec2InstanceMetadata",
                     profile);
}

/* ---- profiles ---- */

/* Returns the setting with which the profile requires a person to sign in, or NULL. */
static const char *interactive_key(const struct finder *f, const char *profile)
{
    static const char *const keys[] = { "sso_account_id", "sso_role_name", "login_session" };
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        if (has(f, profile, keys[i]))
            return keys[i];
    return NULL;
}

static bool interactive_refuse(struct finder *f, const char *profile, const char *key)
{
    return error_set(f->error,
                     "the profile %s has %s, but signing in with SSO or MFA is not supported; use "
                     "another profile with `credential_process = aws configure export-credentials "
                     "--profile %s`",
                     profile, key, SHELL_WORD(profile));
}

static bool has_credentials(const struct finder *f, const char *profile)
{
    return has(f, profile, "role_arn") || has(f, profile, "web_identity_token_file") ||
           has(f, profile, "credential_process") || keys_find(f, profile) != NULL ||
           interactive_key(f, profile) != NULL;
}

static bool has_role(const struct finder *f, const char *profile)
{
    return has(f, profile, "role_arn") && !has(f, profile, "web_identity_token_file");
}

/* Obtains the credentials that a profile has without the help of another. */
static bool own_fetch(struct finder *f, const char *profile)
{
    const struct s3_setting *keys = keys_find(f, profile);
    if (has(f, profile, "web_identity_token_file"))
        return web_identity_fetch(f, profile, false);
    if (interactive_key(f, profile) != NULL)
        return interactive_refuse(f, profile, interactive_key(f, profile));
    if (has(f, profile, "credential_process") &&
        (keys == NULL || keys->format == S3_PROFILE_CONFIG)) {
        source_note(f, "the credential_process of the profile %s", profile);
        return credentials_of_process(f->found, get(f, profile, "credential_process"),
                                      f->search->sts.client->is_cancelled, f->error) ||
               error_wrap(f->error, "the credential_process of the profile %s", profile);
    }
    return keys_read(f, profile);
}

static bool role_check(struct finder *f, const char *profile)
{
    if (has(f, profile, "mfa_serial"))
        return interactive_refuse(f, profile, "mfa_serial");
    return has(f, profile, "source_profile") != has(f, profile, "credential_source") ||
           error_set(f->error,
                     "the profile %s has role_arn, so it needs either source_profile or "
                     "credential_source",
                     profile);
}

/* Follows source_profile to the first credentials, and then assumes the roles in reverse. A
 * source's keys take precedence over its role, which lets a profile be its own source. */
static bool profile_fetch(struct finder *f, const char *profile)
{
    const char *chain[S3_ROLE_CHAIN_MAX];
    size_t count = 0;
    while (profile != NULL && has_role(f, profile) && (count == 0 || !keys_find(f, profile))) {
        if (count == S3_ROLE_CHAIN_MAX)
            return error_set(f->error,
                             "the source_profile of the profile %s leads into a loop, or through "
                             "more than %d roles",
                             chain[0], S3_ROLE_CHAIN_MAX);
        if (!role_check(f, profile))
            return false;
        chain[count++] = profile;
        profile = get(f, profile, "source_profile");
    }
    bool ok = profile != NULL ? profile_check(f, profile) && own_fetch(f, profile)
                              : named_source_fetch(f, chain[count - 1]);
    while (ok && count > 0) {
        profile = chain[--count];
        const struct iam_role role = { .arn = get(f, profile, "role_arn"),
                                       .session = get(f, profile, "role_session_name"),
                                       .external_id = get(f, profile, "external_id"),
                                       .duration_s = get(f, profile, "duration_seconds") };
        f->origin->has_used_sts = true;
        ok = iam_role_assume(f->found, &f->search->sts, &role, f->error);
    }
    return ok;
}

/* ---- all sources ---- */

static bool machine_fetch(struct finder *f)
{
    const struct token_client *client = f->search->sts.client;
    if (iam_role_is_in_container())
        return iam_role_of_container(f->found, client, f->error);
    if (iam_role_of_instance(f->found, client, f->error))
        return true;
    return f->error->cause != CAUSE_TRANSIENT &&
           error_wrap(f->error,
                      "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
                      "add credentials=FILE to the URL (a file like ~/.aws/credentials)");
}

static bool find(struct finder *f)
{
    const char *file = f->search->file, *profile = credentials_profile(f->search->profile);
    bool uses_environment = file == NULL && f->search->profile == NULL;
    if ((file == NULL && !s3_profiles_read_config(&f->profiles, f->error)) ||
        !s3_profiles_read_credentials(&f->profiles, file, f->error))
        return false;
    if ((file != NULL || strcmp(profile, "default") != 0) && !profile_check(f, profile))
        return false;
    if (file != NULL)
        return profile_fetch(f, profile) || error_wrap(f->error, "%s", file);
    if (uses_environment && environment_has_keys())
        return environment_read(f);
    if (uses_environment && !has_role(f, profile) &&
        (token_getenv("AWS_WEB_IDENTITY_TOKEN_FILE") || has(f, profile, "web_identity_token_file")))
        return web_identity_fetch(f, profile, true);
    if (!has_credentials(f, profile))
        return machine_fetch(f);
    source_note(f, "your AWS profile %s", profile);
    return profile_fetch(f, profile);
}

bool credentials_find(struct credentials *ret_credentials, const struct credentials_search *search,
                      struct credentials_origin *origin, struct error *error)
{
    struct credentials_origin unwanted = { 0 };
    struct finder f = {
        .search = search, .found = ret_credentials, .origin = origin ?: &unwanted, .error = error
    };
    s3_profiles_init(&f.profiles);
    bool ok =
        find(&f) && (origin == NULL || s3_profiles_write_used(&f.profiles, &origin->profiles) ||
                     error_set(error, "the profiles in use are too large"));
    s3_profiles_done(&f.profiles);
    return ok;
}
