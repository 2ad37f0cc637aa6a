/* s3_role.h: asks a service for the keys of a role: what runs at AWS needs no keys of its own.
 *
 *   AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ROLE_ARN                 the token service (a pod of
 * Kubernetes) AWS_CONTAINER_CREDENTIALS_FULL_URI, …_RELATIVE_URI        the agent of a container
 *   neither                                                   the machine's own metadata service
 *
 * The keys are valid for hours. When they have expired, the server refuses them, and the caller
 * asks again. Thread: any, while nobody changes the environment; blocks. */
#ifndef SERVER_BACKUP_REPOSITORY_S3_ROLE_H
#define SERVER_BACKUP_REPOSITORY_S3_ROLE_H

#include <stdatomic.h>

#include "base/error.h"
#include "server/backup/repository/s3_credentials.h"

/* False: there is no such service, or it refuses. `error` is written if the environment names one.
 */
bool role_find(struct credentials *ret_credentials, const char *region,
               const atomic_bool *is_cancelled, struct error *error) MUST_USE;

#endif
