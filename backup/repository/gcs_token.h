/* gcs_token.h: obtains an access token for Google Cloud Storage. The sources, in order:
 *   - a service account's key, in the file named in the URL or in GOOGLE_APPLICATION_CREDENTIALS
 *   - the metadata server, which serves a VM's account and GKE's Workload Identity
 *
 * Sources:  RFC 7523; Google's "Using OAuth 2.0 for Server to Server Applications".
 * Thread:   as in token.h. */
#ifndef BACKUP_REPOSITORY_GCS_TOKEN_H
#define BACKUP_REPOSITORY_GCS_TOKEN_H

#include "backup/repository/token.h"

/* Returns the Authorization header. `file` may be NULL. */
bool gcs_token_find(const struct token_client *client, const char *file, struct token *ret_header,
                    struct error *error) MUST_USE;

#endif
