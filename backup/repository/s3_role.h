/* s3_role.h: obtains temporary credentials for S3, from STS, a metadata service or a program.
 * s3_credentials.h chooses among these.
 *
 * Thread:   any, provided that the environment is not modified; blocking, and cancellable.
 * Errors:   as in token.h. The credentials are then undefined. */
#ifndef BACKUP_REPOSITORY_S3_ROLE_H
#define BACKUP_REPOSITORY_S3_ROLE_H

#include "backup/repository/token.h"

/* `token` may be NULL. Returns false if another value is NULL or "", or if any is invalid. */
bool credentials_set(struct credentials *ret_credentials, const char *key_id, const char *secret,
                     const char *token) MUST_USE;

/* ---- STS ---- */

struct sts {
    const struct token_client *client;
    const char *endpoint; /* a URL */
    const char *region;
};

struct iam_role {
    const char *arn;
    /* Each may be NULL. */
    const char *session;
    const char *external_id;
    const char *duration_s;
};

/* The variable parts of a POST to STS. */
struct sts_call {
    const char *query; /* encoded and sorted; may be "" */
    const char *body;
    const char *header; /* one more to sign, which must sort after Amazon's; NULL: none */
};

struct sts_headers {
    const char *headers[5]; /* "name:value"; the last is the authorization */
    size_t count;
    char texts[TOKEN_BYTES_MAX + 4096];
};

bool sts_sign(struct sts_headers *ret_headers, const struct sts *sts,
              const struct credentials *credentials, const struct sts_call *call,
              struct error *error) MUST_USE;

/* Replaces the credentials with those of a role that they may assume. */
bool iam_role_assume(struct credentials *credentials, const struct sts *sts,
                     const struct iam_role *role, struct error *error) MUST_USE;

/* Presents an OpenID Connect token instead, such as that of a Kubernetes pod. */
bool iam_role_assume_with_token(struct credentials *ret_credentials, const struct sts *sts,
                                const struct iam_role *role, const char *token_file,
                                struct error *error) MUST_USE;

/* ---- this machine ---- */

/* Whether AWS_CONTAINER_CREDENTIALS_FULL_URI or …_RELATIVE_URI names an agent. */
bool iam_role_is_in_container(void);
bool iam_role_of_container(struct credentials *ret_credentials, const struct token_client *client,
                           struct error *error) MUST_USE;

/* Takes a second to fail where there is no metadata service. */
bool iam_role_of_instance(struct credentials *ret_credentials, const struct token_client *client,
                          struct error *error) MUST_USE;

/* Runs a profile's credential_process. The command line may have quotes, but there is no shell. */
bool credentials_of_process(struct credentials *ret_credentials, const char *command_line,
                            const atomic_bool *is_cancelled, struct error *error) MUST_USE;

#endif
