/* azure_token.h: finds the credentials for Azure Blob Storage. The sources, in order:
 *   - a shared access signature (SAS), in the file named in the URL or in AZURE_STORAGE_SAS_TOKEN.
 *     Unlike an account key, it can be limited to one container, and withhold the right to delete.
 *   - AZURE_FEDERATED_TOKEN_FILE, AZURE_CLIENT_ID and AZURE_TENANT_ID: AKS's workload identity
 *   - the instance metadata service: a VM's managed identity, which AZURE_CLIENT_ID may select
 *
 * Sources:  Microsoft's "OAuth 2.0 client credentials flow", and "How to use managed identities for
 *           Azure resources on an Azure VM to acquire an access token".
 * Thread:   as in token.h. */
#ifndef BACKUP_REPOSITORY_AZURE_TOKEN_H
#define BACKUP_REPOSITORY_AZURE_TOKEN_H

#include "backup/repository/identity.h"

/* For struct identity_source. */
bool azure_token_fetch(const struct identity_source *source, const struct token_client *client,
                       struct credentials *ret_credentials, struct error *error) MUST_USE;

#endif
