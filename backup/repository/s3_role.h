/* s3_role.h: obtains temporary credentials for an IAM role. The environment selects the source:
 *
 *   AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ROLE_ARN            STS, for a Kubernetes pod
 *   AWS_CONTAINER_CREDENTIALS_FULL_URI, …_RELATIVE_URI   the container's agent
 *   neither                                              the instance metadata service
 *
 * The credentials last for hours. Once they expire, the server rejects them and the caller requests
 * new ones.
 *
 * Thread:   any, provided that the environment is not modified; blocking. */
#ifndef BACKUP_REPOSITORY_S3_ROLE_H
#define BACKUP_REPOSITORY_S3_ROLE_H

#include "backup/repository/s3_credentials.h"
#include "backup/repository/token.h"
#include "base/error.h"

/* Returns false if the service does not exist or refuses. Sets `error` only if there is a
 * service. */
bool iam_role_find(struct credentials *ret_credentials, const char *region,
                   const struct token_client *client, struct error *error) MUST_USE;

#endif
