/* repository.h: an object store outside the cluster.
 *
 * A URL selects the back end; repository.c lists the kinds:
 *   file:///srv/backup         a directory on a local or network file system
 *   s3://bucket/prefix         a bucket on S3 or an S3-compatible server
 *   gs://bucket/prefix         a bucket on Google Cloud Storage
 *   azblob://container/prefix  a container on Azure Blob Storage
 *   exec:COMMAND               anything else, through an external command
 * Names look like relative paths: "cluster/timeline/log/0001.seg". An object appears atomically,
 * and is durable once the call that stores it returns REPOSITORY_OK.
 *
 * Owner:    the caller of repository_open.
 * Lifetime: open .. close.
 * Thread:   one at a time per handle; several handles of one repository may be used concurrently.
 *           Every call blocks, so the loop uses jobs. repository_cancel is safe from any thread.
 * Bounds:   memory: the caller's buffers, one copy of an object that is being stored, and at most
 *           33 MiB per listing, whatever the repository holds. A call gives up on an unavailable
 *           store within seconds, unless the handle has patience (patience.h).
 * Errors:   an enum; repository_error has a message that names the object and suggests a fix.
 *           REPOSITORY_E_ABSENT, and the end of a listing, rest on a complete and valid response
 *           of the store itself. */
#ifndef BACKUP_REPOSITORY_REPOSITORY_H
#define BACKUP_REPOSITORY_REPOSITORY_H

#include <stdatomic.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/slice.h"

enum {
    REPOSITORY_NAME_BYTES_MAX = 512, /* with the NUL */
    /* Per listing, so that a hostile server cannot make one last forever. */
    REPOSITORY_LIST_OBJECTS_MAX = 1 << 24,
};

#define REPOSITORY_ERRORS(X)                                                                      \
    X(REPOSITORY_OK, "ok")                                                                        \
    X(REPOSITORY_E_ABSENT, "no such object in the repository")                                    \
    X(REPOSITORY_E_EXISTS, "the object already exists")                                           \
    X(REPOSITORY_E_OBSTRUCTED, "the name is occupied by something that is not a readable object") \
    X(REPOSITORY_E_NAME, "invalid object name")                                                   \
    X(REPOSITORY_E_URL, "invalid repository URL")                                                 \
    X(REPOSITORY_E_DENIED, "access to the repository was denied")                                 \
    X(REPOSITORY_E_LOCKED, "the object is protected by a retention lock")                         \
    X(REPOSITORY_E_COLD, "the object is in cold storage")                                         \
    X(REPOSITORY_E_FULL, "the repository is full")                                                \
    X(REPOSITORY_E_UNAVAILABLE, "the repository is temporarily unavailable")                      \
    X(REPOSITORY_E_UNSUPPORTED, "the repository does not support conditional writes")             \
    X(REPOSITORY_E_IO, "the repository failed")                                                   \
    X(REPOSITORY_E_TOO_LARGE, "the object is larger than expected")                               \
    X(REPOSITORY_E_CANCELLED, "the operation was cancelled")                                      \
    X(REPOSITORY_E_NOMEM, "out of memory")

enum repository_err { REPOSITORY_ERRORS(ERROR_CONSTANT) };

const char *repository_strerror(enum repository_err err);

struct repository;

/* Never creates the repository, since a missing directory may be an unmounted disk. `error` is
 * written only on failure. */
enum repository_err repository_open(struct repository **ret_repository, const char *url,
                                    struct error *error) MUST_USE;

/* The type of repository_open, which the simulator replaces. */
typedef enum repository_err repository_open_fn(struct repository **ret_repository, const char *url,
                                               struct error *error);

void repository_close(struct repository *repository); /* accepts NULL */

/* The keys that encrypt and sign objects. The repository only stores the pointer, for the code
 * that packs and unpacks them. Borrowed; initially NULL. */
struct backup_keys;
void repository_keys_set(struct repository *repository, const struct backup_keys *keys);
const struct backup_keys *repository_keys(const struct repository *repository);

/* Returns the message of the last failed call, escaped for a terminal. Valid until the next call.
 */
const char *repository_error(const struct repository *repository);

/* Copies that message and its cause. Returns false. */
bool repository_explain(const struct repository *repository, struct error *error);

/* Whether any call has failed for a reason that may pass, such as a timeout or expired credentials,
 * as opposed to what the repository holds. */
bool repository_had_outage(const struct repository *repository);

/* Returns the host that serves a bucket, or "". */
const char *repository_host(const struct repository *repository);

/* Returns a number that changes with every call, and while a call transfers data, so that a
 * deadline can tell a slow repository from one that hangs. Safe from any thread. */
unsigned repository_progress(const struct repository *repository);

/* Makes the running call and all later ones fail with REPOSITORY_E_CANCELLED. Closing still
 * works. */
void repository_cancel(struct repository *repository);

/* ---- writing ---- */

enum repository_mode {
    REPOSITORY_IF_ABSENT, /* only one writer succeeds; the others get REPOSITORY_E_EXISTS */
    REPOSITORY_REPLACE,
};

enum repository_err repository_put(struct repository *repository, const char *name,
                                   enum repository_mode mode, struct slice bytes) MUST_USE;

/* Stores a new object; every archive object is written with this function. If the name exists, its
 * content is read back rather than assumed to be ours:
 *   REPOSITORY_OK            the name holds exactly these bytes, from this call or an earlier one
 *   REPOSITORY_E_EXISTS      it holds another object, which counts only if the caller verifies it
 *   REPOSITORY_E_OBSTRUCTED  it is occupied by a directory, a link or an unreadable file
 * Retrying helps with neither error: the caller needs another name, or fails. Encryption is
 * randomized, so a retry after any other error should pass the same bytes. */
enum repository_err repository_create(struct repository *repository, const char *name,
                                      struct slice bytes) MUST_USE;

/* A put that has failed is repeated only while this flag is set. Borrowed; initially NULL: always.
 */
void repository_may_send_set(struct repository *repository, const atomic_bool *may_send);

/* Whether the last repository_create has certainly stored nothing, and never will. After any
 * other failure, such as a timeout, the object may appear at any later time. */
bool repository_put_was_refused(const struct repository *repository);

/* Tests whether REPOSITORY_IF_ABSENT is atomic, with two puts of a name that must be new. The first
 * is held open while the second runs, which exposes a store that evaluates the condition before it
 * has received the body. They store the texts "first" and "second". Takes a few seconds at most,
 * unless the store hangs. Sets the result of each put; repository_error describes one that has
 * failed with anything but REPOSITORY_E_EXISTS. */
void repository_put_overlapping(struct repository *repository, const char *name,
                                enum repository_err ret_errs[2]);

/* The same, but both puts are held open and then released at the same instant, which exposes a
 * store that evaluates the condition after the body, and stores the object without a lock. Such a
 * race is not won every time. Returns false, and does nothing, for a directory: a link is one step.
 */
bool repository_put_together(struct repository *repository, const char *name,
                             enum repository_err ret_errs[2]) MUST_USE;

/* ---- reading ---- */

struct repository_got {
    size_t size;    /* bytes read; less than requested only at the end of the object */
    uint64_t total; /* size of the whole object */
};

/* Reads up to `size` bytes at `offset`. An offset past the end reads nothing. */
enum repository_err repository_get(struct repository *repository, const char *name, uint64_t offset,
                                   uint8_t *to, size_t size, struct repository_got *ret_got)
    MUST_USE;

/* Reads a whole object; the caller frees *ret_bytes. Returns REPOSITORY_E_TOO_LARGE if it exceeds
 * size_max. */
enum repository_err repository_get_whole(struct repository *repository, const char *name,
                                         size_t size_max, uint8_t **ret_bytes, size_t *ret_size)
    MUST_USE;

/* Gets the time at which an object was stored, by the store's own clock; 0: it does not say. */
enum repository_err repository_stored_ms(struct repository *repository, const char *name,
                                         uint64_t *ret_wall_ms) MUST_USE;

/* ---- listing and removing ---- */

struct repository_entry {
    const char *name; /* valid during the call */
    uint64_t bytes;
    uint64_t hidden_ms; /* when it was removed or overwritten; see "old versions" below */
};

/* Returns false to stop the listing. It may use other handles of the repository, but not this
 * one. */
typedef bool repository_visit_fn(void *owner, const struct repository_entry *entry);

/* Visits, in byte order, the objects whose names start with `prefix` and sort after `after`. Both
 * may be "". This holds even for a hostile server: other names and invalid ones are skipped, and a
 * listing fails if it is out of order or exceeds REPOSITORY_LIST_OBJECTS_MAX. Names and sizes are
 * not authenticated. Not every store can skip to `after`, so the names before it may cost as much
 * as the others; see backup/format/series.h. */
enum repository_err repository_list(struct repository *repository, const char *prefix,
                                    const char *after, repository_visit_fn *visit, void *owner)
    MUST_USE;

/* Likewise, for a visitor that expects to stop after `wanted` names, though it may go on. To fill a
 * page, a versioned bucket has to pass every removed name on the way, so asking for more names than
 * exist costs as much as all that ever did (A1). 0: a usual page. */
enum repository_err repository_list_first(struct repository *repository, const char *prefix,
                                          size_t wanted, repository_visit_fn *visit, void *owner)
    MUST_USE;

/* Visits the directories directly below `prefix`, which is "" or ends with a slash, in the same
 * order and under the same limit. Their names include the prefix and end with a slash; they may be
 * empty. After an error, the names that were
 * visited are valid but incomplete. `after` is "" or the name of such a directory. */
enum repository_err repository_list_dirs(struct repository *repository, const char *prefix,
                                         const char *after, repository_visit_fn *visit, void *owner)
    MUST_USE;

/* Succeeds if the object does not exist. A removed object may reappear after a power failure. */
enum repository_err repository_remove(struct repository *repository, const char *name) MUST_USE;

/* False once the repository has refused a removal through this handle. Optional cleanup then stops.
 */
bool repository_may_remove(const struct repository *repository);

/* Fails if the store is of a type that cannot hold a repository. `dir`, which has no trailing
 * slash, must hold an object. */
enum repository_err repository_vet(struct repository *repository, const char *dir) MUST_USE;

/* Gets the number of days for which object lock protects each new object; 0: none. */
enum repository_err repository_lock_days(struct repository *repository, uint32_t *ret_days)
    MUST_USE;

/* ---- old versions ----
 *
 * A versioned S3 bucket keeps the objects that were removed or overwritten. These are *hidden*.
 * Times are Unix times by the store's own clock. */

/* Makes the handle a read-only view of the repository as it was at that time, inclusive. Sends no
 * request. A view lacks all later timeline records, so it must never decide a fence, a promotion or
 * a vote. That is why no URL can name one. */
enum repository_err repository_rewind(struct repository *repository, uint64_t wall_ms) MUST_USE;
bool repository_is_rewound(const struct repository *repository);

/* Like repository_list_first, but a view also visits the names that had been removed by its time.
 * It has to page through those, so a reader should stop once they show that it has gone far enough
 * (A1). */
enum repository_err repository_list_with_removed(struct repository *repository, const char *prefix,
                                                 size_t wanted, repository_visit_fn *visit,
                                                 void *owner) MUST_USE;

/* Visits every version of the objects whose names start with `prefix`, by name and then newest
 * first. With `lists_dirs`, it visits the directories directly below the prefix instead, including
 * those whose objects are all hidden. The visitor must validate the names. Returns
 * REPOSITORY_E_UNSUPPORTED if the store has no versions, or refuses to list them. */
enum repository_err repository_list_versions(struct repository *repository, const char *prefix,
                                             bool lists_dirs, repository_visit_fn *visit,
                                             void *owner) MUST_USE;

#endif
