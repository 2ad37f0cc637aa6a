/* kind.h: the interface of a repository back end ("kind"). repository.c lists the kinds.
 *
 * A kind's own structs start with the ones below. Before calling a kind, repository.c validates
 * names and prefixes and checks for cancellation. It also validates the results of `get` and
 * `list`, so a kind passes on whatever it receives and may list more than was requested. */
#ifndef BACKUP_REPOSITORY_KIND_H
#define BACKUP_REPOSITORY_KIND_H

#include <stdatomic.h>

#include "backup/repository/repository.h"
#include "base/assert.h"
#include "base/error.h"

struct patience;
struct repository_kind;

struct repository {
    const struct repository_kind *kind;
    const struct backup_keys *keys;
    struct patience *patience; /* NULL: none */
    const char *host;          /* of a bucket; NULL: none */
    atomic_bool is_cancelled; /* a kind polls this while it waits */
    atomic_uint progress;     /* a kind increments this whenever a long call transfers data */
    struct error error;
    bool had_outage;
    bool has_refused_removal;
    bool was_refused;
    size_t wanted_names;         /* by the running listing; see repository_page_names */
    uint64_t rewound_ms;         /* the time of a view; 0: this is none */
    const atomic_bool *may_send; /* NULL: always; a kind reads it before it repeats a put */
};

struct repository_put {
    struct repository *repository;
    enum repository_mode mode;
    char name[REPOSITORY_NAME_BYTES_MAX];
};

struct repository_kind {
    const char *scheme; /* including the separator: "file://" */
    const char *syntax; /* the URL syntax, for error messages */

    /* `location` is the URL after the scheme. The kind allocates its struct with calloc and sets
     * its own fields. It returns nothing after an error. */
    enum repository_err (*open)(struct repository **ret_repository, const char *location,
                                struct error *error);
    void (*close)(struct repository *repository);

    /* put_begin allocates with calloc. put_write follows once, unless the object is empty, with
     * bytes that stay valid until put_free. */
    enum repository_err (*put_begin)(struct repository *repository, const char *name,
                                     enum repository_mode mode, struct repository_put **ret_put);
    enum repository_err (*put_write)(struct repository_put *put, struct slice bytes);
    enum repository_err (*put_commit)(struct repository_put *put); /* does not free */
    void (*put_free)(struct repository_put *put);                  /* discards an uncommitted put */
    /* NULL: a put reaches the store as it is written, so two open ones overlap. */
    void (*put_overlapping)(struct repository *repository, const char *name,
                            enum repository_err ret_errs[2]);
    /* NULL: the condition and the creation are one step. */
    void (*put_together)(struct repository *repository, const char *name,
                         enum repository_err ret_errs[2]);

    enum repository_err (*get)(struct repository *repository, const char *name, uint64_t offset,
                               uint8_t *to, size_t size, struct repository_got *ret_got);
    enum repository_err (*list)(struct repository *repository, const char *prefix,
                                const char *after, repository_visit_fn *visit, void *owner);
    /* NULL: directories are derived from `list`. */
    enum repository_err (*list_dirs)(struct repository *repository, const char *prefix,
                                     const char *after, repository_visit_fn *visit, void *owner);
    enum repository_err (*remove)(struct repository *repository, const char *name);
    /* Spends time between the attempts of a patient call. NULL: no call is repeated. */
    void (*pause)(struct repository *repository, uint32_t ms);
    /* NULL: every store of this kind will do. */
    enum repository_err (*vet)(struct repository *repository, const char *dir);
    /* NULL: object lock is not supported. */
    enum repository_err (*lock_days)(struct repository *repository, uint32_t *ret_days);
    /* NULL: the store has no clock. */
    enum repository_err (*stored_ms)(struct repository *repository, const char *name,
                                     uint64_t *ret_wall_ms);
    /* Both NULL: the store keeps no old versions. A view is the same struct under another kind. */
    enum repository_err (*list_versions)(struct repository *repository, const char *prefix,
                                         bool lists_dirs, repository_visit_fn *visit, void *owner);
    const struct repository_kind *view;
};

extern const struct repository_kind repository_file_kind;
extern const struct repository_kind repository_s3_kind;
extern const struct repository_kind repository_gcs_kind;
extern const struct repository_kind repository_azure_kind;
extern const struct repository_kind repository_exec_kind;

/* repository_put in two steps, so that two puts can overlap. Commit and abort free the put. */
enum repository_err repository_put_stage(struct repository *repository, const char *name,
                                         enum repository_mode mode, struct slice bytes,
                                         struct repository_put **ret_put) MUST_USE;
enum repository_err repository_put_commit(struct repository_put *put) MUST_USE;
void repository_put_abort(struct repository_put *put);

/* Sleeps, but returns soon after repository_cancel. */
void repository_sleep(struct repository *repository, uint32_t ms);

/* Sets the error, and returns err. */
enum repository_err repository_fail(struct repository *repository, enum repository_err err,
                                    const char *format, ...) PRINTF_FORMAT(3, 4);

/* Likewise, for a listing that exceeds REPOSITORY_LIST_OBJECTS_MAX. */
enum repository_err repository_fail_long_list(struct repository *repository, const char *prefix);

/* Returns how many names the running listing should ask for in a page, counting pages from 0. */
enum { REPOSITORY_PAGE_NAMES_MAX = 1000 };
size_t repository_page_names(const struct repository *repository, size_t page);

/* For long loops: counts as progress, and fails with REPOSITORY_E_CANCELLED after
 * repository_cancel. */
enum repository_err repository_check_cancelled(struct repository *repository);

/* Whether this is a valid object name: path components of letters, digits and -_.+=, none of which
 * starts with a dot. */
bool repository_name_is_valid(const char *name);

/* Classifies the errno of a file system call. */
enum repository_err repository_err_of_errno(int number);

#endif
