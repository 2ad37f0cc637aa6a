/* s3_credentials.h: finds the keys with which requests to S3 are signed.
 *
 * The first of these places that has any (s3_role.h has those of AWS's services):
 *   - the file that the options name
 *   - the environment: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN
 *   - AWS_SHARED_CREDENTIALS_FILE, or else ~/.aws/credentials
 * Such a file has a section for each profile, and AWS_PROFILE says which one is used.
 *
 * Thread: any, while nobody changes the environment. Errors: false, and one line in `error`. */
#ifndef SERVER_BACKUP_REPOSITORY_S3_CREDENTIALS_H
#define SERVER_BACKUP_REPOSITORY_S3_CREDENTIALS_H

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
