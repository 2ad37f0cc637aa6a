/* gcs_subject.h: obtains the token with which an external account proves its identity to Google:
 * from a file, a URL or a program, or by signing a request with AWS credentials.
 *
 * Sources:  Google's AIP-4117.
 * Thread:   as in token.h. */
#ifndef BACKUP_REPOSITORY_GCS_SUBJECT_H
#define BACKUP_REPOSITORY_GCS_SUBJECT_H

#include "backup/repository/token.h"
#include "cloud.pb-c.h"

bool gcs_subject_fetch(const struct token_client *client, const Holdfastpb__GcsKey *account,
                       struct token *ret_token, struct error *error) MUST_USE;

#endif
