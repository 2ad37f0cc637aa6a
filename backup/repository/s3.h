/* s3.h: declarations shared by s3.c and s3_put.c. */
#ifndef BACKUP_REPOSITORY_S3_H
#define BACKUP_REPOSITORY_S3_H

#include "backup/repository/kind.h"
#include "backup/repository/s3_client.h"

struct s3_repository {
    struct repository base;
    struct s3_client *client;
    char prefix[REPOSITORY_NAME_BYTES_MAX]; /* "" or ends with a slash */
    uint32_t lock_days;                     /* for new objects; 0: the bucket's default */
};

struct s3_key {
    char text[S3_KEY_BYTES_MAX];
};

struct s3_key s3_key_of(const struct s3_repository *r, const char *name);

/* Reports the client's error. */
enum repository_err s3_fail(struct s3_repository *r, enum s3_err err, const char *verb,
                            const char *name);

/* Whether the object exists and is still protected by object lock. */
bool s3_object_is_locked(struct s3_repository *r, const struct s3_key *key);

/* ---- s3_put.c ---- */

enum repository_err s3_put_begin(struct repository *repository, const char *name,
                                 enum repository_mode mode, struct repository_put **ret_put);
enum repository_err s3_put_write(struct repository_put *base, struct slice bytes);
enum repository_err s3_put_commit(struct repository_put *base);
void s3_put_free(struct repository_put *base);

#endif
