/* s3.h: the parts of the S3 service (s3.c), whose contracts are in bucket.h. */
#ifndef BACKUP_REPOSITORY_S3_H
#define BACKUP_REPOSITORY_S3_H

#include "backup/repository/bucket.h"
#include "backup/repository/s3_credentials.h"

enum { S3_VERSION_ID_BYTES = 1025 }; /* with the NUL */

/* The version of an object that a view reads. */
struct s3_version {
    char name[REPOSITORY_NAME_BYTES_MAX]; /* "": none */
    char id[S3_VERSION_ID_BYTES];
    uint64_t bytes;
};

struct s3_bucket {
    struct bucket base;
    char region[64];
    bool is_path_style; /* the bucket's name is in the path rather than in the host name */
    uint32_t lock_days; /* for new objects; 0: the bucket's default */
    bool is_refusal_lasting;     /* the last error is the store's own verdict on such a request */
    bool lacks_feature;          /* it is NotImplemented */
    struct s3_version last_read; /* saves a listing for each further range */
};

/* ---- s3_options.c ---- */

bool s3_options_read(struct bucket *b, struct error *error);
bool s3_identify(struct bucket *b, struct identity_source *source, struct error *error);
bool s3_credentials_export(struct bucket *b, struct portable *portable, struct error *error);

/* Fills in the options that the URL lacks, as the first request does. The file may be NULL. */
bool s3_defaults_load(struct s3_bucket *s3, const char *credentials_file, struct error *error);

/* Returns the AWS partition, as in an ARN, or NULL if the endpoint is not Amazon's. */
const char *s3_partition(const struct s3_bucket *s3);

/* Sends later requests to the region that a response has named. False: it is invalid, or in use. */
bool s3_region_follow(struct s3_bucket *s3, const char *region);

/* ---- s3_request.c ---- */

bool s3_request_make(struct bucket *b, const struct bucket_call *call,
                     struct bucket_request *request);
enum repository_err s3_refusal_read(struct bucket *b, const struct exchange_response *response);
enum repository_err s3_stat(struct bucket *b, const char *key, struct bucket_stat *ret_stat);

/* Checks that `xml` is a complete listing with this root element, and sets `why` otherwise. */
struct xml;
enum repository_err s3_page_check(struct bucket *b, const struct xml *xml, const char *root,
                                  bool *ret_is_truncated) MUST_USE;

/* Listings request their keys URL-encoded, because XML cannot carry all that another writer may
 * choose. Not every server complies. */
bool s3_page_is_encoded(const struct xml *xml);

/* Decodes such a key in place. One that contains a NUL becomes "". */
void s3_key_decode(char *key);

/* Whether the object exists and is still protected by object lock. */
bool s3_is_locked(struct bucket *b, const char *key);

/* ---- s3_put.c ---- */

enum repository_err s3_put(struct bucket_put *put);

/* Returns the name of the product at this host, or else the host. */
const char *s3_product_name(const char *host);

/* ---- s3_versions.c: the operations of kind.h ---- */

enum repository_err s3_list_versions(struct repository *repository, const char *prefix,
                                     bool lists_dirs, repository_visit_fn *visit, void *owner);
extern const struct repository_kind s3_view_kind;

#endif
