/* s3_credentials.h: finds the credentials for S3. The sources, in boto3's order:
 *   1. AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN
 *   2. the profile's role_arn, with the credentials of its source_profile or credential_source
 *   3. AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or the profile's equivalents
 *   4. the profile's keys, or its credential_process
 *   5. the role of the container, or else of the instance
 * The first that is configured decides. If it fails or is not supported, the next is not tried,
 * because that would be another identity.
 *
 * Thread:   any, provided that the environment is not modified; blocking, and cancellable.
 * Bounds:   S3_ROLE_CHAIN_MAX roles that are assumed in turn.
 * Errors:   false, with a message in `error` that includes no secret. */
#ifndef BACKUP_REPOSITORY_S3_CREDENTIALS_H
#define BACKUP_REPOSITORY_S3_CREDENTIALS_H

#include "backup/repository/s3_role.h"
#include "base/buffer.h"

enum { S3_ROLE_CHAIN_MAX = 8 };

struct credentials_search {
    const char *file;    /* has the profiles, and rules out 1, 5 and the variables of 3; or NULL */
    const char *profile; /* rules out 1 and the variables of 3; NULL: the environment selects it */
    struct sts sts;
};

/* What another machine would need to obtain the same credentials. */
struct credentials_origin {
    struct buffer profiles; /* receives the settings that were used, as a credentials file */
    char source[256];       /* anything but `file` and the machine's own role; "": nothing */
    bool has_used_sts;
};

/* Returns the name of the profile in effect, given the one in the URL or NULL. */
const char *credentials_profile(const char *profile);

/* `origin` may be NULL. Otherwise, the caller supplies its buffer and zeroes the rest. */
bool credentials_find(struct credentials *ret_credentials, const struct credentials_search *search,
                      struct credentials_origin *origin, struct error *error) MUST_USE;

#endif
