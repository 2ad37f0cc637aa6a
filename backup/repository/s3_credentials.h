/* s3_credentials.h: finds static credentials for S3. See s3_role.h for IAM roles.
 *
 * The sources, in order of precedence:
 *   - the file named in the options
 *   - the environment: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN
 *   - AWS_SHARED_CREDENTIALS_FILE, or else ~/.aws/credentials
 * A file has one section per profile, and AWS_PROFILE selects one.
 *
 * Thread:   any, provided that the environment is not modified.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_REPOSITORY_S3_CREDENTIALS_H
#define BACKUP_REPOSITORY_S3_CREDENTIALS_H

#include "base/assert.h"
#include "base/error.h"
#include "base/slice.h"

struct credentials {
    char key_id[160];
    char secret[160];
    char token[8192]; /* "": none */
};

/* `file` may be NULL. */
bool credentials_find(struct credentials *ret_credentials, const char *file, struct error *error)
    MUST_USE;

#endif
