/* The options of an S3 URL. Those that it lacks come from the environment and the profile, as in
 * boto3. They are looked up with the first credentials, so that opening reads no file, and a file
 * that is missing fails requests only until it appears. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/s3.h"
#include "backup/repository/s3_profile.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

enum {
    LOCK_DAYS_MAX = 400, /* a lock cannot be undone, and storage costs money */
    DNS_LABEL_BYTES_MAX = 63,
};

static bool is_made_of(const char *text, const char *letters)
{
    return text[0] != '\0' && text[strspn(text, letters)] == '\0';
}

/* ---- the address ---- */

/* The region becomes part of a host name, and may come from a response. */
static bool region_is_valid(const struct s3_bucket *s3, const char *region)
{
    return is_made_of(region, LETTERS "-_") && strlen(region) < sizeof s3->region;
}

struct partition {
    const char *region_prefix, *domain, *name;
};

static const struct partition *partition_of(const char *region)
{
    static const struct partition partitions[] = {
        { "cn-", "amazonaws.com.cn", "aws-cn" },
        { "eusc-", "amazonaws.eu", "aws-eusc" },
        { "us-gov-", "amazonaws.com", "aws-us-gov" },
        { "us-iso-", "c2s.ic.gov", "aws-iso" },
        { "us-isob-", "sc2s.sgov.gov", "aws-iso-b" },
        { "eu-isoe-", "cloud.adc-e.uk", "aws-iso-e" },
        { "us-isof-", "csp.hci.ic.gov", "aws-iso-f" },
        { "", "amazonaws.com", "aws" },
    };
    const struct partition *partition = partitions;
    while (!text_has_prefix(region, partition->region_prefix))
        partition++;
    return partition;
}

const char *s3_partition(const struct s3_bucket *s3)
{
    const struct partition *partition = partition_of(s3->region);
    const char *domain = strstr(s3->base.host, partition->domain);
    return domain != NULL && strcmp(domain, partition->domain) == 0 ? partition->name : NULL;
}

struct endpoint {
    char text[128];
};

static struct endpoint amazon_endpoint(const char *service, const char *region)
{
    struct endpoint endpoint;
    snprintf(endpoint.text, sizeof endpoint.text, "https://%s.%s.%s", service, region,
             partition_of(region)->domain);
    return endpoint;
}

/* A wildcard certificate covers one label, and an IP address has no names below it. */
static bool name_fits_host(const struct bucket *b)
{
    char host[BUCKET_URL_BYTES_MAX];
    struct in_addr address;
    snprintf(host, sizeof host, "%.*s", (int)strcspn(b->host, ":"), b->host);
    return is_made_of(b->name, b->is_secure ? LETTERS "-" : LETTERS "-.") &&
           strlen(b->name) <= DNS_LABEL_BYTES_MAX && host[0] != '[' &&
           inet_pton(AF_INET, host, &address) != 1;
}

/* By default, only Amazon is addressed by virtual host: others rarely have the DNS records. */
static bool address_set(struct s3_bucket *s3, struct error *error)
{
    struct bucket *b = &s3->base;
    const char *region = bucket_option(b, "region") ?: "us-east-1";
    const char *endpoint = bucket_option(b, "endpoint");
    bool is_amazon = endpoint == NULL || endpoint[0] == '\0';
    const char *addressing = bucket_option(b, "addressing") ?: "auto";
    bool is_auto = strcmp(addressing, "auto") == 0, is_virtual = strcmp(addressing, "virtual") == 0;
    char host[BUCKET_URL_BYTES_MAX];
    if (!region_is_valid(s3, region))
        return bucket_url_fail(b, error, "invalid region", region);
    if (!is_auto && !is_virtual && strcmp(addressing, "path") != 0)
        return bucket_url_fail(b, error, "invalid addressing style", addressing);
    memcpy(s3->region, region, strlen(region) + 1);
    if (!bucket_endpoint_set(b, is_amazon ? amazon_endpoint("s3", region).text : endpoint, error))
        return false;
    s3->is_path_style = !(is_auto ? is_amazon : is_virtual) || !name_fits_host(b);
    if (s3->is_path_style)
        return true;
    if (snprintf(host, sizeof host, "%s.%s", b->name, b->host) >= (int)sizeof host)
        return bucket_url_fail(b, error, "invalid endpoint", b->host);
    memcpy(b->host, host, sizeof host);
    return true;
}

bool s3_region_follow(struct s3_bucket *s3, const char *region)
{
    struct error ignored;
    return region_is_valid(s3, region) && strcmp(region, s3->region) != 0 &&
           bucket_option_set(&s3->base, "region", region, &ignored) && address_set(s3, &ignored);
}

/* ---- the URL ---- */

/* Returns false unless the text is a number from 1 to LOCK_DAYS_MAX. */
static bool days_read(const char *text, uint32_t *ret_days)
{
    char *end;
    unsigned long days = strtoul(text, &end, 10);
    *ret_days = (uint32_t)days;
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && days >= 1 && days <= LOCK_DAYS_MAX;
}

bool s3_options_read(struct bucket *b, struct error *error)
{
    struct s3_bucket *s3 = (struct s3_bucket *)b;
    const char *lock = bucket_option(b, "lock"), *key = bucket_option(b, "kms-key");
    if (lock != NULL && !days_read(lock, &s3->lock_days))
        return bucket_url_fail(b, error, "invalid lock duration (1 to 400 days)", lock);
    if (key != NULL && !is_made_of(key, LETTERS "-_:/."))
        return bucket_url_fail(b, error, "invalid KMS key", key);
    return address_set(s3, error);
}

/* ---- the environment and the profile ---- */

/* `key` is the service's endpoint_url in a [services] section. Returns NULL for Amazon's own. */
static const char *endpoint_find(struct s3_profiles *p, const char *profile, const char *variable,
                                 const char *key)
{
    char section[256];
    const char *ignores = token_getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")
                              ?: s3_profiles_get(p, profile, "ignore_configured_endpoint_urls");
    if (ignores != NULL && strcasecmp(ignores, "true") == 0)
        return NULL;
    snprintf(section, sizeof section, "services %s", s3_profiles_get(p, profile, "services") ?: "");
    return token_getenv(variable)
               ?: token_getenv("AWS_ENDPOINT_URL")
               ?: s3_profiles_get(p, section, key) ?: s3_profiles_get(p, profile, "endpoint_url");
}

static bool defaults_take(struct s3_bucket *s3, struct s3_profiles *p, struct error *error)
{
    struct bucket *b = &s3->base;
    const char *profile = credentials_profile(bucket_option(b, "profile"));
    const char *const defaults[][2] = {
        { "endpoint", endpoint_find(p, profile, "AWS_ENDPOINT_URL_S3", "s3.endpoint_url") },
        { "sts", endpoint_find(p, profile, "AWS_ENDPOINT_URL_STS", "sts.endpoint_url") },
        { "region", token_getenv("AWS_REGION")
                        ?: token_getenv("AWS_DEFAULT_REGION")
                        ?: s3_profiles_get(p, profile, "region") ?: s3->region },
        { "addressing", s3_profiles_get(p, profile, "s3.addressing_style") },
        { "ca", s3_profiles_get(p, profile, "ca_bundle") },
        /* A file's profile is the same everywhere, but another machine may lack the user's. */
        { "profile", bucket_option(b, "credentials") != NULL ? profile : NULL },
    };
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++)
        if (bucket_option(b, defaults[i][0]) == NULL &&
            !bucket_option_set(b, defaults[i][0], defaults[i][1], error))
            return false;
    return (address_set(s3, error) ||
            error_wrap(error, "with the AWS_ variables and the profile %s", profile)) &&
           bucket_exchange_open(b, error);
}

bool s3_defaults_load(struct s3_bucket *s3, const char *credentials_file, struct error *error)
{
    struct s3_profiles p;
    s3_profiles_init(&p);
    bool ok = s3_profiles_read_config(&p, error) &&
              s3_profiles_read_credentials(&p, credentials_file, error) &&
              defaults_take(s3, &p, error);
    s3_profiles_done(&p);
    return ok;
}

/* ---- credentials ---- */

static bool source_search(const struct identity_source *source, const struct token_client *client,
                          struct credentials *ret_credentials, struct credentials_origin *origin,
                          struct error *error)
{
    const char *region = source->options[IDENTITY_REGION];
    const struct endpoint amazon = amazon_endpoint("sts", region);
    const struct credentials_search search = {
        .file = source->options[IDENTITY_FILE],
        .profile = source->options[IDENTITY_PROFILE],
        .sts = { client, source->options[IDENTITY_STS] ?: amazon.text, region },
    };
    return credentials_find(ret_credentials, &search, origin, error);
}

static bool source_fetch(const struct identity_source *source, const struct token_client *client,
                         struct credentials *ret_credentials, struct error *error)
{
    return source_search(source, client, ret_credentials, nullptr, error);
}

static struct identity_source source_of(const struct bucket *b)
{
    return (struct identity_source){
        .fetch = source_fetch,
        .options = { [IDENTITY_FILE] = bucket_option(b, "credentials"),
                     [IDENTITY_PROFILE] = bucket_option(b, "profile"),
                     [IDENTITY_STS] = bucket_option(b, "sts"),
                     [IDENTITY_REGION] = ((const struct s3_bucket *)b)->region },
    };
}

/* Once a request may have been sent, the address stays, whatever becomes of the files. */
bool s3_identify(struct bucket *b, struct identity_source *source, struct error *error)
{
    if (!s3_defaults_load((struct s3_bucket *)b, bucket_option(b, "credentials"), error))
        return false;
    *source = source_of(b);
    return true;
}

bool s3_credentials_export(struct bucket *b, struct portable *portable, struct error *error)
{
    struct token *file = &portable->credentials;
    struct credentials_origin origin = { .profiles = buffer_text(file->text, sizeof file->text) };
    const struct identity_source source = source_of(b);
    const struct token_client client = { &b->base.is_cancelled, bucket_option(b, "ca"), true };
    struct credentials found;
    bool ok = source_search(&source, &client, &found, &origin, error);
    explicit_bzero(&found, sizeof found);
    if (!ok)
        return false;
    snprintf(portable->source, sizeof portable->source, "%s", origin.source);
    /* AWS_ENDPOINT_URL stands for STS too, which few of its users need. */
    return origin.has_used_sts || bucket_option_set(b, "sts", NULL, error);
}
