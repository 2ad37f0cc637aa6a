/* bucket.h: what the repositories on S3, Google Cloud Storage and Azure Blob Storage have in
 * common.
 *
 * This layer parses the URL, retries requests, replaces rejected credentials and pages through
 * listings. A `struct bucket_service` supplies the service's dialect: how it addresses and
 * authorizes a request, words an error, lists, and stores an object. Every object takes one
 * request, which all three services allow for up to 5 GB.
 *
 * Owner:    as in repository.h. A service's own struct starts with `struct bucket`.
 * Thread:   one at a time. A call blocks for up to 20 s plus its last attempt (exchange.h).
 * Bounds:   the caller's buffer, and a page of a listing.
 * Errors:   bucket_call and bucket_stat leave the reason in `why`, so that their caller can still
 *           decide that it is no failure. bucket_fail makes it the repository's error. */
#ifndef BACKUP_REPOSITORY_BUCKET_H
#define BACKUP_REPOSITORY_BUCKET_H

#include "backup/repository/exchange.h"
#include "backup/repository/identity.h"
#include "backup/repository/kind.h"
#include "backup/repository/portable.h"
#include "base/buffer.h"

enum {
    BUCKET_URL_BYTES_MAX = 1024,                          /* all with the NUL */
    BUCKET_KEY_BYTES_MAX = 2 * REPOSITORY_NAME_BYTES_MAX, /* the prefix and a name */
    BUCKET_QUERY_BYTES_MAX = 8192,
    BUCKET_PUT_ID_BYTES = 33,
    BUCKET_OPTIONS_MAX = 12,
    BUCKET_HEADERS_MAX = 16,
};

struct bucket_service;

struct bucket {
    struct repository base;
    const struct bucket_service *service;
    const char *name;                       /* of the bucket or container */
    char prefix[REPOSITORY_NAME_BYTES_MAX]; /* "" or ends with a slash */
    /* Set by bucket_endpoint_set. */
    bool is_secure;
    char host[BUCKET_URL_BYTES_MAX]; /* with the port, as in the Host header */
    char root[BUCKET_URL_BYTES_MAX]; /* the endpoint's path, without a trailing slash */
    struct exchange *exchange; /* has the headers of the last response */
    struct error why;
    struct credentials credentials; /* of the current request */
    /* Internal. */
    struct identity *identity; /* NULL until the first request */
    char location[BUCKET_URL_BYTES_MAX];
    char words[BUCKET_URL_BYTES_MAX]; /* `location`, split up */
    const char *options[BUCKET_OPTIONS_MAX];
    char values[BUCKET_OPTIONS_MAX][BUCKET_URL_BYTES_MAX]; /* of bucket_option_set */
};

/* ---- requests (bucket_call.c) ---- */

struct bucket_call {
    const char *method;
    const char *key;              /* of the object; "": the bucket itself */
    const char *query;            /* built with url_query_add, sorted by name; NULL: none */
    const char *range;            /* "bytes=0-9"; NULL: all */
    const char *put_id;           /* in the request that sets a new object's metadata, or NULL */
    bool if_absent;               /* only if no object has this key */
    const atomic_bool *may_retry; /* NULL: always */
    struct exchange_hold *hold;   /* NULL: none */
    bool has_wrong_digest;        /* S3 then checks the permission, but stores nothing */
    struct slice body;
    uint8_t *to; /* receives the response body */
    size_t capacity;
    /* Interprets the body of a successful response, since a service can still fail after it has
     * sent status 200. REPOSITORY_E_UNAVAILABLE repeats the request. Sets `why`. NULL: none. */
    enum repository_err (*read)(struct bucket *b, struct slice body, void *owner);
    void *owner;
};

struct bucket_response {
    long status;
    size_t size;       /* of the body */
    bool is_uncertain; /* an earlier attempt may also have taken effect */
};

/* Retries while the service or its token service is unreachable or busy, and once more if it denies
 * the request and the credentials have changed. */
enum repository_err bucket_call(struct bucket *b, const struct bucket_call *call,
                                struct bucket_response *ret_response) MUST_USE;

/* A call, as it is sent. */
struct bucket_request {
    struct buffer target; /* the path and query; it starts with `root` */
    struct buffer texts;  /* of the headers */
    const char *headers[BUCKET_HEADERS_MAX];
    size_t header_count;
};

/* Adds "name:value". A header that does not fit fails the call. */
void bucket_header_add(struct bucket_request *request, const char *format, ...) PRINTF_FORMAT(2, 3);

/* The MD5 hash in base64, with which a service verifies a body; "" where MD5 is disabled. */
struct bucket_md5 {
    char text[25];
};
struct bucket_md5 bucket_md5(struct slice body);

/* The meaning of an HTTP status of 300 or more, unless the service knows better. Any server can
 * send 404, so that does not mean that an object is absent. */
enum repository_err bucket_err_of_status(long status);

/* Sets `why` from a response's status and its error code and message, which may be "". */
enum repository_err bucket_refusal(struct bucket *b, enum repository_err err, long status,
                                   const char *code, const char *message);

/* Sets `why` for a response that is incomplete, or not one that the service gives. Such a response
 * may come from a proxy, and says nothing about the bucket. */
enum repository_err bucket_malformed(struct bucket *b);

/* Likewise for a response with status 200 that breaks off, or holds an error. */
enum repository_err bucket_broken_off(struct bucket *b);

/* Checks that the XML is a whole document with this root element, and sets `why` otherwise. */
struct xml;
enum repository_err bucket_xml_check(struct bucket *b, const struct xml *xml, const char *root);

/* ---- the URL and reads (bucket.c) ---- */

/* Returns the value of one of the service's options, or NULL. */
const char *bucket_option(const struct bucket *b, const char *name);

/* Copies a value that did not come from the URL, where portable.h then records it. NULL: none. */
bool bucket_option_set(struct bucket *b, const char *name, const char *value, struct error *error)
    MUST_USE;

/* Makes the option `ca` take effect. bucket_open has done so for the URL and the environment. */
bool bucket_exchange_open(struct bucket *b, struct error *error) MUST_USE;

/* Both set `error`, and return false if the URL is invalid. */
bool bucket_url_fail(const struct bucket *b, struct error *error, const char *what,
                     const char *word);
bool bucket_endpoint_set(struct bucket *b, const char *endpoint, struct error *error) MUST_USE;

struct bucket_key {
    char text[BUCKET_KEY_BYTES_MAX];
};
struct bucket_key bucket_key_of(const struct bucket *b, const char *name);

/* Reports "cannot VERB NAME: WHY". Passes REPOSITORY_OK through. */
enum repository_err bucket_fail(struct bucket *b, enum repository_err err, const char *verb,
                                const char *name);

struct bucket_stat {
    uint64_t bytes;
    uint64_t stored_ms; /* 0: unknown */
    char put_id[BUCKET_PUT_ID_BYTES];
};

/* Requests `size` bytes, at least one, and checks that the response holds that range. `query` may
 * be NULL. Leaves the reason in `why`, and the response's status in *ret_status. */
enum repository_err bucket_range_get(struct bucket *b, const char *key, const char *query,
                                     uint64_t offset, uint8_t *to, size_t size,
                                     struct repository_got *ret_got, long *ret_status) MUST_USE;

/* For a service's `stat`: reads the metadata with a HEAD request. */
enum repository_err bucket_head(struct bucket *b, const char *key, const char *put_id_header,
                                struct bucket_stat *ret_stat) MUST_USE;

/* ---- listings (bucket_list.c) ---- */

struct bucket_listing {
    struct bucket_key prefix;
    struct bucket_key after; /* "": from the start. A service that cannot skip ignores it */
    bool lists_dirs;
    char page_keys[8];                     /* the size of the next page, in decimal */
    char next[BUCKET_QUERY_BYTES_MAX / 4]; /* the continuation token; "": none */
    /* Internal. */
    const struct bucket *bucket;
    repository_visit_fn *visit;
    void *owner;
    bool is_stopped;
};

/* For a service's `page_read`: passes on an object's key, or a directory's with its slash. */
void bucket_listing_add(struct bucket_listing *listing, const char *key, uint64_t bytes);

/* Likewise: sets `next`. Returns false if the token is too long. */
bool bucket_listing_continue(struct bucket_listing *listing, const char *token) MUST_USE;

/* ---- puts (bucket_put.c) ---- */

struct bucket_put {
    struct repository_put base;
    struct bucket *bucket;
    struct bucket_key key;
    char id[BUCKET_PUT_ID_BYTES];
    struct slice body;
    struct exchange_hold *hold;
};

/* Sends the request that stores the object, after filling in its key, ID and condition. */
enum repository_err bucket_put_create(struct bucket_put *put, struct bucket_call call) MUST_USE;

/* ---- a service ---- */

struct bucket_service {
    size_t struct_bytes;
    const char *options[BUCKET_OPTIONS_MAX]; /* the names that the URL may have */
    const char *syntax;                      /* of the URL, for error messages */
    const char *ca_variable;                 /* the default of `ca`, which each service has */
    bool has_bare_404; /* for a download, so that only `stat` can show that an object is absent */
    /* For the warnings of portable.h. */
    const char *identity;                 /* what a machine needs if the URL has no credentials */
    const char *credentials_file;         /* what it could name instead */
    const char *credentials_variables[3]; /* that supply credentials, in order; NULL-terminated */

    /* Validates the options, and sets the endpoint. Sends no request to the bucket. */
    bool (*open)(struct bucket *b, struct error *error);
    /* Describes where the credentials come from, except for the CA and the clock. Precedes the
     * first request. */
    bool (*identify)(struct bucket *b, struct identity_source *source, struct error *error);
    /* Sets the credentials and their source. NULL: the whole file, or one of the variables. */
    bool (*credentials_export)(struct bucket *b, struct portable *portable, struct error *error);
    /* Sets `why` if it fails. */
    bool (*request_make)(struct bucket *b, const struct bucket_call *call,
                         struct bucket_request *request);
    /* Interprets a response with a status of 300 or more, and sets `why`. Returns
     * REPOSITORY_E_ABSENT only if the service itself says so. */
    enum repository_err (*refusal_read)(struct bucket *b, const struct exchange_response *response);

    /* These set `why`, like bucket_call. */
    enum repository_err (*stat)(struct bucket *b, const char *key, struct bucket_stat *ret_stat);
    void (*page_query)(const struct bucket_listing *listing, struct buffer *query);
    /* Sets listing->next, which is "" on entry. Adds nothing from a page that is incomplete. */
    enum repository_err (*page_read)(struct bucket *b, struct slice body,
                                     struct bucket_listing *listing);
    enum repository_err (*put)(struct bucket_put *put);
};

/* ---- the operations of kind.h ---- */

enum repository_err bucket_open(const struct bucket_service *service,
                                struct repository **ret_repository, const char *location,
                                struct error *error);
void bucket_close(struct repository *repository);
enum repository_err bucket_put_begin(struct repository *repository, const char *name,
                                     enum repository_mode mode, struct repository_put **ret_put);
enum repository_err bucket_put_write(struct repository_put *base, struct slice bytes);
enum repository_err bucket_put_commit(struct repository_put *base);
void bucket_put_free(struct repository_put *base);
void bucket_put_overlapping(struct repository *repository, const char *name,
                            enum repository_err ret_errs[2]);
void bucket_put_together(struct repository *repository, const char *name,
                         enum repository_err ret_errs[2]);
enum repository_err bucket_get(struct repository *repository, const char *name, uint64_t offset,
                               uint8_t *to, size_t size, struct repository_got *ret_got);
enum repository_err bucket_stored_ms(struct repository *repository, const char *name,
                                     uint64_t *ret_wall_ms);
enum repository_err bucket_list(struct repository *repository, const char *prefix,
                                const char *after, repository_visit_fn *visit, void *owner);
enum repository_err bucket_list_dirs(struct repository *repository, const char *prefix,
                                     const char *after, repository_visit_fn *visit, void *owner);
enum repository_err bucket_remove(struct repository *repository, const char *name);
enum repository_err bucket_lock_unknown(struct repository *repository, uint32_t *ret_days);

/* All but `open`, `remove` and `lock_days`. */
#define BUCKET_OPERATIONS                                                                \
    .close = bucket_close, .put_begin = bucket_put_begin, .put_write = bucket_put_write, \
    .put_commit = bucket_put_commit, .put_free = bucket_put_free,                        \
    .put_overlapping = bucket_put_overlapping, .put_together = bucket_put_together,      \
    .get = bucket_get, .stored_ms = bucket_stored_ms, .list = bucket_list,               \
    .list_dirs = bucket_list_dirs, .pause = repository_sleep

#endif
