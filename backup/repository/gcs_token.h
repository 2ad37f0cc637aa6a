/* gcs_token.h: obtains an access token for Google Cloud Storage, like Google's Application Default
 * Credentials. The sources, in order:
 *   - the file named in the URL or in GOOGLE_APPLICATION_CREDENTIALS
 *   - the file that `gcloud auth application-default login` has written
 *   - the metadata server, which serves a VM's account and GKE's Workload Identity
 * A file holds a service account's key, a user's refresh token, or an external account (Workload
 * Identity Federation). Any of these may go on to impersonate a service account.
 *
 * Sources:  RFC 7523 and 8693; Google's AIP-4110 to AIP-4117.
 * Thread:   as in token.h. */
#ifndef BACKUP_REPOSITORY_GCS_TOKEN_H
#define BACKUP_REPOSITORY_GCS_TOKEN_H

#include "backup/repository/identity.h"
#include "backup/repository/portable.h"

/* For struct identity_source. */
bool gcs_token_fetch(const struct identity_source *source, const struct token_client *client,
                     struct credentials *ret_credentials, struct error *error) MUST_USE;

/* Sets portable's credentials and their source. `file` is the URL's, and may be NULL. */
bool gcs_token_export(const char *file, struct portable *portable, struct error *error) MUST_USE;

#endif
